import type { Node } from "@trireme/api";
import { expect, it } from "vitest";
import { compareMemory } from "./old-memory.ts";

/** Returns a server of 2 GB. */
function server(ready = "True", unschedulable = false): Node {
  const status = { allocatable: { memory: "910Mi" }, conditions: [{ type: "Ready", status: ready }] };
  return { metadata: { name: "server" }, spec: { unschedulable }, status } as Node;
}

const TWO = "db 600MiB / 1.9GiB\nweb 512.5MiB / 1.9GiB";
const TOGETHER = /containers use 1.2 GB .* together may use only 954.2 MB/;

it.each([
  ["fit", "db 600MiB / 1.9GiB\nweb 0B / 0B", [server()], undefined],
  ["exceed the only node", TWO, [server()], TOGETHER],
  ["nearly fill it", "db 850MiB / 1.9GiB", [server()], /containers use 891.3 MB/],
  ["fit on two nodes", TWO, [server(), server()], undefined],
  ["need a node that accepts no pods", TWO, [server(), server("Unknown"), server("True", true)], TOGETHER],
  ["have one that fits on no node", "db 1.1GiB / 4GiB", [server(), server()], /db uses 1.2 GB .* largest node/],
])("compares the memory of containers that %s", (_, stats, nodes, warning) => {
  expect(compareMemory(stats, nodes)).toEqual(warning ? [expect.stringMatching(warning)] : []);
});
