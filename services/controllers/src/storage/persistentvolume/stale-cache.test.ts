/** Goal: no volume is released because a cache lags behind the API. */
import { type KubeObject, PERSISTENTVOLUMECLAIMS, PERSISTENTVOLUMES, PODS, type Resource } from "@trireme/api";
import { LOCAL_PATH_PROVISIONER, VOLUME_NAMESPACE } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { PROVISIONED_BY } from "./claim-decision.ts";
import { createVolumeControllers } from "./controller.ts";
import { CLAIM_PROTECTION } from "./decide-claim.ts";
import { VOLUME_PROTECTION } from "./decide-volume.ts";

const CLAIM = { namespace: "shop", name: "data", uid: "u1" };
const deletionTimestamp = "2026-11-22T10:00:00Z";

function world() {
  const cluster = new FakeCluster();
  const [claims, volumes] = createVolumeControllers(cluster.context);
  const put = (resource: object, object: object) => cluster.put(resource as Resource, object as KubeObject);
  const putVolume = (metadata: object, persistentVolumeReclaimPolicy = "Delete") =>
    put(PERSISTENTVOLUMES, {
      metadata: { name: "pv", annotations: { [PROVISIONED_BY]: LOCAL_PATH_PROVISIONER }, ...metadata },
      spec: { claimRef: CLAIM, persistentVolumeReclaimPolicy },
      status: { phase: "Released" },
    });
  return { cluster, claims, volumes, put, putVolume };
}

describe.each([
  ["delete", {}],
  ["update", { annotations: { [VOLUME_NAMESPACE]: "n1" } }],
  ["patch", { deletionTimestamp, finalizers: [VOLUME_PROTECTION] }],
])("the %s that releases a volume", (verb, metadata) => {
  it.each([
    ["u1", "pv", false],
    ["u1", undefined, false],
    ["u1", "other", true],
    ["u2", "pv", true],
  ])("depends on the live claim: uid %s, volume %s", async (uid, volumeName, isSent) => {
    const { cluster, volumes, put, putVolume } = world();
    putVolume(metadata);
    cluster.deliver();
    put(PERSISTENTVOLUMECLAIMS, { metadata: { ...CLAIM, uid }, spec: { volumeName } });
    await volumes.reconcile("/pv");
    expect(cluster.requests).toEqual(isSent ? [`${verb} persistentvolumes`] : []);
  });
});

it("releases a volume to its provisioner only once the live claim is gone", async () => {
  const { cluster, volumes, put } = world();
  const metadata = { name: "pv", annotations: { [PROVISIONED_BY]: "disk" } };
  put(PERSISTENTVOLUMES, { metadata, spec: { claimRef: CLAIM, persistentVolumeReclaimPolicy: "Delete" } });
  cluster.deliver();
  put(PERSISTENTVOLUMECLAIMS, { metadata: CLAIM, spec: {} });
  await volumes.reconcile("/pv");
  expect(cluster.requests).toEqual([]);
  cluster.remove(PERSISTENTVOLUMECLAIMS, "shop", "data");
  await volumes.reconcile("/pv");
  expect(cluster.list("persistentvolumes")).toMatchObject([{ status: { phase: "Released" } }]);
});

it("does not take the target of a move from a claim that has switched to it", async () => {
  const { cluster, volumes, put } = world();
  const operation = { id: "r", source: "class", phase: "Done", node: "n1", volumes: ["pv"] };
  const spec = { claimRef: CLAIM, csi: { driver: "d", volumeHandle: "h" } };
  put(PERSISTENTVOLUMES, { metadata: { name: "pv" }, spec, status: { data: { operation } } });
  put(PERSISTENTVOLUMECLAIMS, { metadata: CLAIM, spec: { volumeName: "old" } });
  cluster.deliver();
  put(PERSISTENTVOLUMECLAIMS, { metadata: CLAIM, spec: { volumeName: "pv" } });
  await volumes.reconcile("/pv");
  expect(cluster.list("persistentvolumes")).toMatchObject([{ spec: { claimRef: CLAIM } }]);
});

it("keeps a volume whose policy has just become Retain", async () => {
  const { cluster, volumes, putVolume } = world();
  putVolume({});
  cluster.deliver();
  putVolume({}, "Retain");
  await expect(volumes.reconcile("/pv")).rejects.toThrow("has changed");
  cluster.deliver();
  await volumes.reconcile("/pv");
  expect(cluster.list("persistentvolumes")).toHaveLength(1);
});

it("protects a claim whose pod is not cached yet, and still terminates", async () => {
  const { cluster, claims, put } = world();
  const ownerReferences = [{ kind: "Pod", uid: "data", controller: true }];
  const metadata = { ...CLAIM, deletionTimestamp, finalizers: [CLAIM_PROTECTION], ownerReferences };
  put(PERSISTENTVOLUMECLAIMS, { metadata, spec: {} });
  cluster.deliver();
  for (const name of ["data", "other"]) {
    const volumes = [{ name, persistentVolumeClaim: { claimName: name } }];
    const terminating = { namespace: "shop", name, uid: name, deletionTimestamp, deletionGracePeriodSeconds: 30 };
    put(PODS, { metadata: terminating, spec: { nodeName: "n1", volumes } });
  }
  await claims.reconcile("shop/data");
  expect(cluster.requests).toEqual([]);
  cluster.remove(PODS as Resource, "shop", "data");
  await claims.reconcile("shop/data");
  expect(cluster.requests).toEqual(["patch persistentvolumeclaims"]);
});
