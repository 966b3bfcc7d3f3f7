import { CONFIGMAPS, type KubeObject, NAMESPACES, PODS, type Resource } from "@trireme/api";
import { GRANTS } from "@trireme/contracts";
import { createMemoryStore } from "@trireme/store-client";
import { afterEach, beforeEach, expect, it } from "vitest";
import { ADMIN, type Fixture, callerNamed, podNamed, startPipeline } from "../../testing/fixture.ts";
import type { NamedTarget } from "../request/request.ts";

const MAP = { resource: CONFIGMAPS as Resource, namespace: "default", name: "a" };
const POD = { ...MAP, resource: PODS as Resource };
const EXCEEDED = "its store budget is";

let fixture: Fixture;
/** That of the latest transaction. */
let quotaPercent: number | undefined;
beforeEach(async () => {
  const store = createMemoryStore();
  fixture = await startPipeline({
    ...store,
    txn: (request) => {
      ({ quotaPercent } = request);
      return store.txn(request);
    },
  });
});
afterEach(() => fixture.stop());

const padding = (kibibytes: number) => ({ annotations: { padding: "x".repeat(kibibytes * 1024) } });
const create = (name: string, kibibytes: number, kind = "ConfigMap", apiVersion = "v1") =>
  fixture.create({ apiVersion, kind, metadata: { name, ...padding(kibibytes) } });
const patch = (target: NamedTarget, body: object, caller = ADMIN) =>
  fixture.pipeline.patch(caller, target, { type: "merge", body });
const limit = (budget: string, grants: string | null = "") =>
  patch(
    { resource: NAMESPACES as Resource, name: "default" },
    { metadata: { annotations: { [GRANTS]: grants, "trireme.dev/store-budget": budget } } },
  );

it("counts all kinds and concurrent writes, until objects are deleted or the budget is raised", async () => {
  await limit("350Ki");
  await create("a", 100);
  await create("a", 100, "Lease", "coordination.k8s.io/v1");
  const results = await Promise.allSettled(["b", "c", "d"].map((name) => create(name, 100, "Secret")));
  expect(results.filter(({ status }) => status === "fulfilled")).toHaveLength(1);
  await expect(patch(MAP, { metadata: padding(160) })).rejects.toThrow(EXCEEDED);
  await fixture.pipeline.delete(ADMIN, MAP, {});
  await create("e", 100);
  await limit("450Ki");
  await create("f", 100);
  await limit("450Ki", null);
  await create("g", 100);
});

it("counts the same after a restart", async () => {
  await create("a", 100);
  await patch(MAP, { metadata: padding(50) });
  await fixture.store.compact(await fixture.store.readRevision());
  const { cache } = await startPipeline(fixture.store);
  cache.stop();
  expect(cache.usage.bytesIn("default")).toBe(fixture.cache.usage.bytesIn("default"));
});

it("bounds a series of small updates", async () => {
  await create("a", 100);
  await limit(String(fixture.cache.usage.bytesIn("default")));
  await expect(create("b", 0)).rejects.toThrow(EXCEEDED);
  for (const size of [110, 120]) await patch(MAP, { metadata: padding(size) });
  await expect(patch(MAP, { metadata: padding(135) })).rejects.toThrow(EXCEEDED);
});

it("lets a pod report its status and be deleted, however full the namespace is", async () => {
  const metadata = { name: "a", finalizers: ["example.org/a", "example.org/b"] };
  await fixture.create({ ...podNamed("a", { nodeName: "n" }), metadata });
  await limit("0");
  const node = callerNamed("system:node:n", "system:nodes");
  await patch({ ...POD, subresource: "status" }, { status: { phase: "Running", message: "started" } }, node);
  await fixture.pipeline.delete(ADMIN, POD, {});
  for (const finalizers of [["example.org/a"], null]) await patch(POD, { metadata: { finalizers } });
  expect(await fixture.pipeline.delete(node, POD, { gracePeriodSeconds: 0 })).toMatchObject({ gone: true });
});

it("leaves the end of the store's quota to components, and its very end to what running pods need", async () => {
  const system = callerNamed("system:controller", "system:masters");
  const percentOf = (write: Promise<unknown>) => write.then(() => quotaPercent);
  const lease = { apiVersion: "coordination.k8s.io/v1", kind: "Lease", metadata: { name: "a" } };
  const event = { apiVersion: "v1", kind: "Event", metadata: { name: "a" }, involvedObject: { namespace: "default" } };
  expect(await percentOf(create("a", 1))).toBe(90);
  expect(await percentOf(create("b", 1, lease.kind, lease.apiVersion))).toBe(90);
  expect(await percentOf(fixture.create(event as KubeObject, system))).toBe(90);
  expect(await percentOf(patch(MAP, { metadata: padding(30) }))).toBe(90);
  expect(await percentOf(patch(MAP, { metadata: padding(31) }))).toBe(92);
  expect(await percentOf(fixture.create(podNamed("a", { nodeName: "n" }), system))).toBe(95);
  const status = { status: { phase: "Running", message: "started" } };
  expect(await percentOf(patch({ ...POD, subresource: "status" }, status, system))).toBeUndefined();
  expect(await percentOf(fixture.create(lease, system))).toBeUndefined();
  expect(await percentOf(fixture.pipeline.delete(ADMIN, POD, {}))).toBeUndefined();
  expect(await percentOf(patch(MAP, { metadata: padding(20) }))).toBeUndefined();
});

it("finds the largest users of the store", async () => {
  await create("a", 200);
  await create("a", 250, "Lease", "coordination.k8s.io/v1");
  const largest = () => fixture.cache.usage.largest(1);
  await expect.poll(largest).toMatchObject([{ resource: "leases.coordination.k8s.io", namespace: "default" }]);
  await create("b", 200);
  await expect.poll(largest).toMatchObject([{ resource: "configmaps", namespace: "default" }]);
});
