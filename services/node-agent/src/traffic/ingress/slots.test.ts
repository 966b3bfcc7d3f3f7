import type { Ipv4, Port } from "@trireme/api";
import { expect, it } from "vitest";
import { assignNamespace, assignSlots, parseServerState, serverCommands } from "./slots.ts";

const at = (last: number) => ({ ip: `10.0.0.${last}` as Ipv4, port: 80 as Port });
const addresses = (slots: ReturnType<typeof assignSlots>) => slots.map((slot) => slot?.ip.slice(7));

it("endpoints keep their slots, and new ones use free slots", () => {
  const first = assignSlots([], [at(1), at(2), at(3)]);
  expect(addresses(first)).toEqual(["1", "2", "3", undefined]);
  expect(addresses(assignSlots(first, [at(4), at(3), at(1)]))).toEqual(["1", undefined, "3", "4"]);
  expect(assignSlots(first, [1, 2, 3, 4, 5].map(at))).toHaveLength(8);
  expect(addresses(assignSlots(first, []))).toEqual([undefined, undefined, undefined, undefined]);
});

it("keeps room for the expected endpoints, unless the namespace would have too many slots", () => {
  const sizeOf = (expected: number) =>
    assignNamespace(new Map(), [{ name: "b", endpoints: [at(1)], expected }])[0]![1].length;
  expect([0, 4, 25, 26, 9000].map(sizeOf)).toEqual([4, 32, 32, 64, 4]);
});

it("a namespace cannot multiply its endpoints by its backends", () => {
  const endpoints = Array.from({ length: 100 }, (_, index) => at(index));
  const backends = Array.from({ length: 1000 }, (_, index) => ({ name: `b${index}`, endpoints }));
  const few = new Map(assignNamespace(new Map(), backends.slice(0, 50)));
  expect(few.get("b49")!.filter(Boolean)).toHaveLength(100);
  const many = new Map(assignNamespace(few, backends));
  expect(new Set([...many.values()].map((slots) => `${slots.filter(Boolean).length}/${slots.length}`))).toEqual(
    new Set(["8/8"]),
  );
  expect(new Set([...many.values()].flatMap(addresses)).size).toBe(100);
  expect(new Map(assignNamespace(many, backends))).toEqual(many);
});

it("new endpoints serve before others are removed", () => {
  const present = new Map([["b", [at(1), at(2), undefined]]]);
  expect(serverCommands(present, new Map([["b", [at(1), undefined, at(3)]]]))).toEqual([
    "set server b/s3 addr 10.0.0.3 port 80",
    "set server b/s3 state ready",
    "set server b/s2 state maint",
  ]);
  expect(serverCommands(present, present)).toEqual([]);
});

it("parses the servers of the process", () => {
  const output = `1
# be_id be_name srv_id srv_name srv_addr srv_op_state srv_admin_state srv_port
3 n:x:web:80 1 s1 10.0.0.1 2 0 80
3 n:x:web:80 2 s2 0.0.0.0 0 5 0
3 n:x:web:80 3 s3 10.0.0.3 2 4 80

`;
  expect([...parseServerState(output)]).toEqual([["n:x:web:80", [at(1), undefined, at(3)]]]);
});
