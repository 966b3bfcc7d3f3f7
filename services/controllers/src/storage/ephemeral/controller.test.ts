import { PERSISTENTVOLUMECLAIMS, PODS, type PersistentVolumeClaim, type Pod } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { EphemeralVolumeController } from "./controller.ts";

it("creates the claim of an ephemeral volume once another claim of its name is gone", async () => {
  const cluster = new FakeCluster();
  const claims = cluster.informer<PersistentVolumeClaim>("persistentvolumeclaims");
  const controller = new EphemeralVolumeController(cluster.context);
  const queue = new Set<string>();
  controller.watch((key) => queue.add(key));
  const settle = async (): Promise<void> => {
    cluster.deliver();
    for (const key of queue) {
      queue.delete(key);
      await controller.reconcile(key);
      cluster.deliver();
    }
  };
  const volumeClaimTemplate = { metadata: { labels: { a: "b" } }, spec: { storageClassName: "fast" } };
  const pod: Pod = {
    metadata: { name: "p", namespace: "ns", uid: "u" },
    spec: { containers: [], volumes: [{ name: "v", ephemeral: { volumeClaimTemplate } }] },
  };
  cluster.put(PERSISTENTVOLUMECLAIMS, { metadata: { name: "p-v", namespace: "ns" } });
  const { uid } = cluster.put(PODS, pod).metadata;
  await settle();
  expect(cluster.events).toEqual(["Pod p: FailedBinding: PVC ns/p-v was not created for pod ns/p (pod is not owner)"]);
  cluster.remove(PERSISTENTVOLUMECLAIMS, "ns", "p-v");
  await settle();
  expect(cluster.requests).toEqual(["create persistentvolumeclaims"]);
  expect(claims.get("ns", "p-v")).toMatchObject(volumeClaimTemplate);
  expect(claims.get("ns", "p-v")?.metadata.ownerReferences).toMatchObject([{ kind: "Pod", uid, controller: true }]);
});

it.each([
  ["a terminating pod", { deletionTimestamp: "2026-11-22T10:00:00Z" }, "Invalid", 0, false],
  ["a claim that the cache lacks", {}, "AlreadyExists", 1, false],
  ["a rejected claim", {}, "Invalid", 1, true],
] as const)("reports and retries only a rejected creation: %s", async (_, metadata, code, writes, fails) => {
  const cluster = new FakeCluster();
  const controller = new EphemeralVolumeController(cluster.context);
  const volumes = [{ name: "plain" }, { name: "v", ephemeral: { volumeClaimTemplate: { spec: {} } } }];
  const pod: Pod = { metadata: { name: "p", namespace: "ns", ...metadata }, spec: { containers: [], volumes } };
  cluster.put(PODS, pod);
  cluster.deliver();
  cluster.resultOf = () => new TriremeError(code, "no");
  await controller.reconcile("ns/gone");
  const [{ status }] = await Promise.allSettled([controller.reconcile("ns/p")]);
  expect([status, cluster.requests.length]).toEqual([fails ? "rejected" : "fulfilled", writes]);
  expect(cluster.events).toEqual(fails ? ["Pod p: FailedBinding: create PVC p-v: no"] : []);
});
