import { setImmediate } from "node:timers/promises";
import type { EndpointSlice, Node } from "@trireme/api";
import { ManualClock } from "@trireme/base";
import { peerView } from "@trireme/contracts";
import { probePort } from "@trireme/system";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, vi } from "vitest";
import { LostNodes, type LostNodesOptions, hasReturned } from "./lost-nodes.ts";
import { endpointsOf } from "./proxy/endpoints.ts";
import { NO_NETWORK } from "./proxy/node-network.ts";

vi.mock("@trireme/system", { spy: true });
vi.mock("./network/half-open.ts");

const node = (status: string, bootID?: string): Node =>
  peerView({
    metadata: { name: "a" },
    status: { conditions: [{ type: "Ready", status }], nodeInfo: { bootID }, addresses: [{ type: "InternalIP", address: "192.0.2.1" }] },
  } as Node);

it("detects a node that is ready again, or that has rebooted before its loss was noticed", () => {
  expect(hasReturned(node("Unknown", "a"), node("True", "a"))).toBe(true);
  expect(hasReturned(node("True", "a"), node("True", "b"))).toBe(true);
  expect(hasReturned(node("True", "a"), node("Unknown", "a"))).toBe(false);
  // A new Node has no boot ID yet.
  expect(hasReturned(node("True"), node("True", "a"))).toBe(false);
});

it("skips the endpoints of a node only while it is not ready and its kernel is silent", async () => {
  const clock = new ManualClock(0);
  const peer = node("Unknown");
  const nodes = { get: () => peer, list: () => [peer], onChange: vi.fn(), synced: Promise.resolve() };
  const cri = { listPodSandbox: async () => [] };
  const lost = new LostNodes({ node: "b", nodes, cri, clock, log: silentLogger } as unknown as LostNodesOptions);
  const slice = { ports: [{ port: 80 }], endpoints: [{ addresses: ["10.244.1.2"], nodeName: "a" }] } as EndpointSlice;
  const counts: number[] = [];
  lost.onChange(() => {
    counts.push(endpointsOf([slice], { port: 80 }, { ...NO_NETWORK, deadNodes: lost.dead }, () => undefined).length);
  });
  vi.mocked(probePort).mockResolvedValue("open");
  await lost.start();
  await setImmediate();
  expect(counts).toEqual([]);
  vi.mocked(probePort).mockResolvedValue("silent");
  clock.advance(1000);
  await setImmediate();
  expect(counts).toEqual([0]);
  nodes.onChange.mock.lastCall![0]({ type: "modified", object: node("True"), old: peer });
  expect(counts).toEqual([0, 1]);
});
