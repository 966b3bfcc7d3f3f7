import { CONFIGMAPS, NAMESPACES, type Namespace, PODS, type Pod, type Resource } from "@trireme/api";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { NamespaceController } from "./controller.ts";

const ENDING = { deletionTimestamp: "2026-11-22T10:00:00Z" };

it.each([
  ["terminating", ENDING, false, 0],
  ["active", {}, false, 1],
  ["created again since it was cached", ENDING, true, 1],
])("empties only a terminating namespace: %s", async (_, cached, isCreatedAgain, left) => {
  const cluster = new FakeCluster();
  const namespace: Namespace = { metadata: { name: "shop", ...cached }, spec: { finalizers: ["kubernetes"] } };
  cluster.put(NAMESPACES as Resource, namespace);
  cluster.deliver();
  if (isCreatedAgain) {
    cluster.remove(NAMESPACES as Resource, "", "shop");
    cluster.put(NAMESPACES as Resource, { ...namespace, metadata: { name: "shop" } });
  }
  cluster.put(PODS as Resource, { metadata: { name: "db", namespace: "shop" }, spec: { nodeName: "n1" } } as Pod);
  await new NamespaceController(cluster.context).reconcile("/shop");
  expect(cluster.list("pods")).toHaveLength(left);
});

it.each([
  [PODS, "kubectl-client-side-apply", "Update", 4999, 1],
  [CONFIGMAPS, "tri", "Apply", 4999, 1],
  [CONFIGMAPS, "kubectl", "Apply", 5000, 0],
  [CONFIGMAPS, "tri-compose", "Apply", 0, 0],
  [CONFIGMAPS, "tri", "Update", 0, 0],
])(
  "leaves the objects of a manifest to its client for 5 s: %#",
  async (resource, manager, operation, elapsedMs, left) => {
    const cluster = new FakeCluster();
    const namespace: Namespace = { metadata: { name: "shop", ...ENDING }, spec: { finalizers: ["kubernetes"] } };
    cluster.put(NAMESPACES as Resource, namespace);
    const metadata = { name: "a", namespace: "shop", managedFields: [{ manager, operation }] };
    cluster.put(resource as Resource, { metadata, spec: {} } as Pod);
    cluster.deliver();
    cluster.clock.advance(elapsedMs);
    // Discovery finds no custom resources.
    Object.assign(cluster.context.client, { raw: async () => ({ status: 200, body: '{"items":[]}' }) });
    await new NamespaceController(cluster.context).reconcile("/shop");
    expect(cluster.list(resource.resource)).toHaveLength(left);
  },
);

it("deletes the other content while one resource cannot be listed, and keeps the namespace", async () => {
  const cluster = new FakeCluster();
  const namespace: Namespace = { metadata: { name: "shop", ...ENDING }, spec: { finalizers: ["kubernetes"] } };
  cluster.put(NAMESPACES as Resource, namespace);
  cluster.put(CONFIGMAPS as Resource, { metadata: { name: "a", namespace: "shop" } });
  cluster.deliver();
  const { client } = cluster.context;
  const open = client.resource.bind(client);
  const broken = { list: () => Promise.reject(new Error("conversion failed")) };
  Object.assign(client, {
    raw: async () => ({ status: 200, body: '{"items":[]}' }),
    resource: (of: Resource, scope?: string) => (of.resource === "secrets" ? broken : open(of, scope)),
  });
  await expect(new NamespaceController(cluster.context).reconcile("/shop")).rejects.toThrow("conversion failed");
  expect(cluster.list("configmaps")).toEqual([]);
  expect(cluster.list("namespaces")).toMatchObject([{ spec: { finalizers: ["kubernetes"] } }]);
});
