import type { Node } from "@trireme/api";
import { expect, it } from "vitest";
import { watchedNodes } from "./detours.ts";

const node = (name: string, address: string): Node =>
  ({ metadata: { name }, status: { addresses: [{ type: "InternalIP", address }] } }) as Node;

it("takes a detour through any node, but with encryption only through a server", () => {
  const nodes = [node("c", "10.0.0.3"), node("a", "10.0.0.1"), node("impostor", "10.0.0.2")];
  const servers = [
    { name: "b", address: "10.0.0.2" },
    { name: "c", address: "10.0.0.3" },
  ];
  expect(watchedNodes(nodes, undefined).witnesses).toEqual(["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
  expect(watchedNodes(nodes, servers).witnesses).toEqual(["10.0.0.3"]);
});
