import type { HealthReport, Lease, Pod } from "@trireme/api";
import { expect, it } from "vitest";
import { type Action, type HostState, type Observed, afterAction, obstacleOf } from "./health.ts";

const BEFORE = 10_000;
const FAULT = 20_000;
const AFTER = 30_000;
const time = (ms: number): string => new Date(ms).toISOString();
const labels = { app: "web" };

const pod = (nodeName: string, startedAt = BEFORE): Pod =>
  ({
    metadata: { name: "web-1", labels },
    spec: { nodeName },
    status: {
      conditions: [{ type: "Ready", status: "True" }],
      containerStatuses: [{ state: { running: { startedAt: time(startedAt) } } }],
    },
  }) as unknown as Pod;

const leases = (controllers: number, node1: number): Lease[] => [
  { metadata: { namespace: "kube-system", name: "trireme-controllers" }, spec: { renewTime: time(controllers) } },
  { metadata: { namespace: "kube-node-lease", name: "node1" }, spec: { renewTime: time(node1) } },
];

const report = (state: string, reason?: string): HealthReport =>
  ({
    applications: [{ name: "shop", state, reason, services: [{ name: "web", kind: "Deployment", state, desired: 1 }] }],
  }) as unknown as HealthReport;

/** Returns the obstacle after these actions on a host. By default, the cluster has not detected any. */
function after(host: string, actions: readonly Action[], changes: Partial<Observed> = {}): string | undefined {
  const hosts = new Map<string, HostState>();
  for (const action of actions) hosts.set(host, afterAction(hosts.get(host), action, FAULT));
  const web = { kind: "Deployment", metadata: { name: "web" }, spec: { selector: { matchLabels: labels } } };
  const observed = { report: report("Healthy"), pods: [pod("node1")], leases: leases(AFTER, AFTER) };
  return obstacleOf({ ...observed, workloads: [web], ...changes }, hosts);
}

const LACKING = "web has 0 of 1 pods ready on working nodes";

it.each<[Action[], string | undefined]>([
  [[], undefined],
  [["kill"], LACKING],
  [["freeze"], LACKING],
  [["cut"], LACKING],
  [["freeze", "thaw"], undefined],
  [["cut", "heal"], undefined],
  [["stall"], LACKING],
  [["stall", "cut", "heal"], undefined],
  [["freeze", "cut", "heal"], LACKING],
  [["freeze", "start"], LACKING],
  [["kill", "start"], LACKING],
])("does not trust a ready pod of a host with a fault: %j", (actions, obstacle) => {
  expect(after("node1", actions)).toBe(obstacle);
});

it("accepts a replacement, and a container that has started after a boot", () => {
  expect(after("node1", ["kill"], { pods: [pod("node1"), pod("node2")] })).toBeUndefined();
  expect(after("node1", ["cut", "kill", "start"], { pods: [pod("node1", AFTER)] })).toBeUndefined();
});

it("waits until the controllers and a healed node have reported since the fault", () => {
  expect(after("server1", ["kill"], { leases: leases(BEFORE, AFTER) })).toContain("controllers");
  expect(after("server1", ["kill"], { leases: leases(AFTER, BEFORE) })).toBeUndefined();
  expect(after("node1", ["cut", "heal"], { leases: leases(AFTER, BEFORE) })).toContain("node1 has not reported");
});

it("returns the cause of the cluster's verdict, and needs a verdict", () => {
  expect(after("node1", ["kill"], { report: report("Down", "web was on node1") })).toBe(
    "shop is down: web was on node1",
  );
  expect(after("node1", [], { report: undefined })).toBe("no application is running");
});
