import type { Node } from "@trireme/api";
import { peerView } from "@trireme/contracts";
import { expect, it } from "vitest";
import { hasReturned, isDead } from "./lost-nodes.ts";

const node = (status: string, bootID?: string): Node =>
  peerView({
    metadata: { name: "a" },
    status: { conditions: [{ type: "Ready", status }], nodeInfo: { bootID } },
  } as Node);

it("detects a node that is ready again, or that has rebooted before its loss was noticed", () => {
  expect(hasReturned(node("Unknown", "a"), node("True", "a"))).toBe(true);
  expect(hasReturned(node("True", "a"), node("True", "b"))).toBe(true);
  expect(hasReturned(node("True", "a"), node("Unknown", "a"))).toBe(false);
  // A new Node has no boot ID yet.
  expect(hasReturned(node("True"), node("True", "a"))).toBe(false);
});

it("counts a node as dead from a silence of its kernel until it is ready or removed", () => {
  expect(isDead(node("Unknown"), false, false)).toBe(false);
  expect(isDead(node("Unknown"), true, false)).toBe(true);
  expect(isDead(node("Unknown"), false, true)).toBe(true);
  expect(isDead(node("True"), true, true)).toBe(false);
  expect(isDead(undefined, true, true)).toBe(false);
});
