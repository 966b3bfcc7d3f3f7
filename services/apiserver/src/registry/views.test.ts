/** Goal: nodes receive only the fields of other nodes and their pods that routes and NetworkPolicies need. */
import { type KubeObject, NODES, PODS, type Resource, WIREGUARD_KEY } from "@trireme/api";
import { PODS_WITH_ADDRESS, otherNodesSelector } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ADMIN, type Fixture, callerNamed, podNamed, startPipeline } from "../../testing/fixture.ts";

const target = { resource: PODS as Resource, namespace: undefined };
const node = callerNamed("system:node:n1", "system:nodes");
const fieldSelector = PODS_WITH_ADDRESS;

let fixture: Fixture;
beforeAll(async () => {
  fixture = await startPipeline();
  const pod = podNamed("other", { nodeName: "n2", labels: { app: "a" } }) as KubeObject & { spec: object };
  const ports = [{ name: "http", containerPort: 80 }, { containerPort: 81 }];
  const container = { name: "c", image: "x:1", ports, env: [{ name: "PASSWORD", value: "hush" }] };
  const metadata = { ...pod.metadata, annotations: { secret: "hush" } };
  await fixture.create({ ...pod, metadata, spec: { ...pod.spec, containers: [container] } } as KubeObject);
  await fixture.create(podNamed("pending"));
  const status = { podIP: "10.244.2.2", podIPs: [{ ip: "10.244.2.2" }], message: "hush" };
  const at = { ...target, namespace: "default", name: "other", subresource: "status" };
  await fixture.pipeline.patch(ADMIN, at, { type: "merge", body: { status } });
});
afterAll(() => fixture.stop());

const expected = {
  apiVersion: "v1",
  kind: "Pod",
  metadata: { name: "other", namespace: "default", labels: { app: "a" } },
  spec: { containers: [{ name: "c", ports: [{ name: "http", containerPort: 80, protocol: "TCP" }] }] },
  status: { podIP: "10.244.2.2" },
};

it("lists and watches return the address view to nodes", async () => {
  const { items } = await fixture.pipeline.list(node, target, { fieldSelector });
  const session = await fixture.pipeline.watch(node, target, { fieldSelector });
  const events = await session.next();
  const body = { metadata: { labels: { app: "b" } } };
  await fixture.pipeline.patch(ADMIN, { ...target, namespace: "default", name: "other" }, { type: "merge", body });
  const later = await session.next();
  session.close();
  const states = [...items, ...[...events!, ...later!].map((item) => (item as { state: (typeof items)[0] }).state)];
  expect(states).toHaveLength(3);
  for (const { json, object } of states) {
    expect(json.toString()).not.toContain("hush");
    expect(Object.keys(object.metadata).toSorted()).toEqual([
      "creationTimestamp",
      "labels",
      "name",
      "namespace",
      "resourceVersion",
      "uid",
    ]);
  }
  expect(states[0]!.object).toMatchObject(expected);
  expect(states[2]!.object.metadata.labels).toEqual({ app: "b" });
});

it("nodes cannot list whole pods of others, and other users receive whole pods", async () => {
  for (const selector of [undefined, "", `${fieldSelector},status.phase!=x`, "spec.nodeName=n2", "status.podIP!=1"]) {
    const options = selector === undefined ? {} : { fieldSelector: selector };
    await expect(fixture.pipeline.list(node, target, options), selector).rejects.toMatchObject({ code: "Forbidden" });
    await expect(fixture.pipeline.watch(node, target, options), selector).rejects.toMatchObject({ code: "Forbidden" });
  }
  const { items } = await fixture.pipeline.list(ADMIN, target, { fieldSelector });
  expect(items.map(({ json }) => json.toString())).toEqual([expect.stringContaining("hush")]);
});

it("a get returns the whole pod only to its own node", async () => {
  const at = { ...target, namespace: "default", name: "other" };
  const { json, object } = await fixture.pipeline.get(node, at);
  expect(json.toString()).not.toContain("hush");
  // Agents compare the UID to detect a replaced pod.
  expect(object.metadata.uid).toBeDefined();
  const own = await fixture.pipeline.get(callerNamed("system:node:n2", "system:nodes"), at);
  expect(own.json.toString()).toContain("hush");
});

it("a node receives other nodes reduced and without their status reports, if it selects them", async () => {
  const nodes = { resource: NODES as Resource, namespace: undefined };
  const annotations = { [WIREGUARD_KEY]: Buffer.alloc(32).toString("base64") };
  const status = { addresses: [{ type: "InternalIP", address: "192.0.2.2" }] };
  const metadata = { name: "n2", annotations: { ...annotations, other: "unread" } };
  await fixture.create(
    { apiVersion: "v1", kind: "Node", metadata, status } as KubeObject,
    callerNamed("system:node:n2", "system:nodes"),
  );
  await fixture.create({ apiVersion: "v1", kind: "Node", metadata: { name: "n1" } });
  const others = { fieldSelector: otherNodesSelector("n1") };
  const { items } = await fixture.pipeline.list(node, nodes, others);
  expect(items).toMatchObject([{ object: { metadata: { annotations }, spec: { podCIDR: "10.244.0.0/24" }, status } }]);
  expect(items[0]!.json.toString()).not.toContain("unread");
  // Without the selector, the list has whole Nodes.
  expect((await fixture.pipeline.list(node, nodes, {})).items[1]!.json.toString()).toContain("unread");

  const session = await fixture.pipeline.watch(node, nodes, others);
  await session.next();
  const at = { ...nodes, name: "n2", subresource: "status" };
  const conditions = [{ type: "Ready", status: "False" }];
  await fixture.pipeline.patch(ADMIN, at, { type: "merge", body: { status: { images: [{ names: ["a"] }] } } });
  await fixture.pipeline.patch(ADMIN, at, { type: "merge", body: { status: { conditions } } });
  expect(await session.next()).toMatchObject([{ type: "MODIFIED", state: { object: { status: { conditions } } } }]);
  session.close();
});
