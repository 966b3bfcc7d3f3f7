import type { Rotation } from "@trireme/pki";
import { expect, it } from "vitest";
import { isExclusive } from "./rotate-all.ts";

const one = { name: "one", role: "server", hostId: "1" } as const;
const two = { name: "two", role: "server", hostId: "2" } as const;
const node = { name: "node", role: "node", hostId: "3" } as const;

it.each([
  ["all its machines remain", [one, two, node], true],
  ["a node was removed, which had no keys", [one, two], true],
  ["a server was removed, which may have its keys", [one, node], false],
  ["a server was replaced", [one, { ...two, hostId: "4" }, node], false],
])("decides whether a rotation of all keys can be continued after %s", (_, hosts, expected) => {
  expect(isExclusive({ all: { hosts: [one, two, node] } } as unknown as Rotation, hosts)).toBe(expected);
  expect(isExclusive({} as Rotation, hosts)).toBe(false);
});
