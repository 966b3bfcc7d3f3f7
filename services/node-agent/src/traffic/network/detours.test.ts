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
import { ManualClock } from "@trireme/base";
import { type Reachability, watchMachines } from "@trireme/machine";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, vi } from "vitest";
import { Detours } from "./detours.ts";

vi.mock("@trireme/machine", () => ({ watchMachines: vi.fn() }));

const [A, B, C] = ["10.0.0.1", "10.0.0.2", "10.0.0.3"] as const;

it("takes a detour among three nodes while a link is broken, and none to a dead node", () => {
  const nodes = [C, A, B].map((address) => ({ status: { addresses: [{ type: "InternalIP", address }] } }) as Node);
  const changes: object[] = [];
  const onChange = (): void => void changes.push(Object.fromEntries(detours.current));
  const detours = new Detours(A, { list: () => nodes }, onChange, new ManualClock(), silentLogger);
  detours.update();
  const { onRound, watched } = vi.mocked(watchMachines).mock.lastCall![0];
  expect(watched().witnesses).toEqual([A, B, C]);
  const broken: Reachability = { type: "linkBroken", via: C };
  for (const finding of [broken, broken, { type: "dead" } as const]) onRound(new Map([[B, finding]]));
  expect(changes).toEqual([{ [B]: C }, {}]);
});
