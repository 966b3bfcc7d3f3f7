import { HOST_LABEL, type KubeObject, LEASES, type Lease, NODES, type Node, findCondition } from "@trireme/api";
import { ManualClock } from "@trireme/base";
import { NODE_SHUTTING_DOWN, isNodeDead, outageOf } from "@trireme/contracts";
import type { MachineWatchOptions, Reachability } from "@trireme/machine";
import { hostRecordName } from "@trireme/pki";
import { silentLogger } from "@trireme/telemetry";
import { afterEach, beforeEach, expect, it } from "vitest";
import { startPipeline } from "../../testing/fixture.ts";
import { DeadMachines, recordDeath, watchedHosts } from "./dead-machines.ts";

it.each([
  ["sssnn", "012"],
  ["nsnn", "102"],
  ["sssssn", "01234"],
  ["sn", "01"],
])("has enough witnesses among the servers and nodes %s", (roles, witnesses) => {
  const hosts = roles.split("").map((one, i) => ({ address: `${i}`, role: one === "s" ? "server" : "node" }) as const);
  expect(watchedHosts(hosts).witnesses.join("")).toBe(witnesses);
});

let api: Awaited<ReturnType<typeof startPipeline>>;
beforeEach(async () => {
  api = await startPipeline();
});
afterEach(() => api.stop());

const nodeOf = (name: string): Node => api.cache.of(NODES).get(name)!.object as Node;

async function declareDead(name: string, ready: object): Promise<Node> {
  const status = { conditions: [{ type: "Ready", lastTransitionTime: "2026-01-01T00:00:00Z", ...ready }] };
  await api.create({ apiVersion: "v1", kind: "Node", metadata: { name }, status } as KubeObject);
  const before = nodeOf(name);
  await recordDeath(api.pipeline, api.cache, name, Date.now());
  return before;
}

it("marks the node once, and releases only the elections that the machine holds", async () => {
  const holders = { "trireme-scheduler": "a", "trireme-relay": "a", "trireme-controllers": "b", operator: "a" };
  for (const [name, holderIdentity] of Object.entries(holders)) {
    const metadata = { name, namespace: "kube-system" };
    await api.create({
      apiVersion: "coordination.k8s.io/v1",
      kind: "Lease",
      metadata,
      spec: { holderIdentity },
    } as Lease);
  }
  await declareDead("a", { status: "True" });
  const marked = nodeOf("a");
  expect([isNodeDead(marked), outageOf(marked) !== undefined]).toEqual([true, true]);
  const leases = [...api.cache.of(LEASES).range("")].map(({ object }) => object as Lease);
  const held = leases.filter(({ spec }) => spec.holderIdentity).map(({ metadata }) => metadata.name);
  expect(held.toSorted()).toEqual(["operator", "trireme-controllers"]);
  await recordDeath(api.pipeline, api.cache, "a", Date.now() + 5000);
  expect(nodeOf("a")).toEqual(marked);
});

it("continues an earlier outage, so that its waits do not begin again", async () => {
  const before = await declareDead("a", { status: "Unknown", reason: "NodeStatusUnknown" });
  expect([isNodeDead(nodeOf("a")), outageOf(nodeOf("a"))]).toEqual([true, outageOf(before)]);
});

it("records a shutdown as such", async () => {
  await declareDead("a", { status: "False", message: NODE_SHUTTING_DOWN });
  expect(findCondition(nodeOf("a").status, "Ready")).toMatchObject({ status: "Unknown", reason: "NodeShutDown" });
});

it("records each silence of a machine once, and no broken link", async () => {
  for (const [index, name] of ["a", "b", "c"].entries()) {
    const metadata = { name: hostRecordName(name), namespace: "kube-system", labels: { [HOST_LABEL]: "server" } };
    const data = { role: "server", address: `10.0.0.${index}`, hostId: name };
    await api.create({ apiVersion: "v1", kind: "ConfigMap", metadata, data } as KubeObject);
    await api.create({
      apiVersion: "v1",
      kind: "Node",
      metadata: { name },
      status: { conditions: [{ type: "Ready", status: "True" }] },
    } as KubeObject);
  }
  const { cache, pipeline } = api;
  const recorded: unknown[] = [];
  const log = { ...silentLogger, info: (_: string, keys?: object) => void recorded.push(keys) };
  let onRound!: MachineWatchOptions["onRound"];
  const createWatch = (listener: typeof onRound) => {
    onRound = listener;
    return { update() {}, stop() {} };
  };
  new DeadMachines({ cache, pipeline, createWatch, clock: new ManualClock(), log }).start();
  const findings = new Map<string, Reachability>([
    ["10.0.0.1", { type: "dead" }],
    ["10.0.0.2", { type: "linkBroken", via: "10.0.0.1" }],
  ]);
  onRound(findings);
  await expect.poll(() => recorded).toEqual([{ machine: "b" }]);
  expect(["b", "c"].map((name) => isNodeDead(nodeOf(name)))).toEqual([true, false]);
  for (const round of [findings, new Map(), findings]) onRound(round);
  await expect.poll(() => recorded).toHaveLength(2);
});
