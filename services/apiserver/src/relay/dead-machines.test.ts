import { type KubeObject, LEASES, type Lease, NODES, type Node, findCondition } from "@trireme/api";
import { NODE_SHUTTING_DOWN, isNodeDead, outageOf } from "@trireme/contracts";
import { afterEach, beforeEach, expect, it } from "vitest";
import { startPipeline } from "../../testing/fixture.ts";
import { recordDeath, watchedHosts } from "./dead-machines.ts";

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
beforeEach(async () => void (api = await startPipeline()));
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
