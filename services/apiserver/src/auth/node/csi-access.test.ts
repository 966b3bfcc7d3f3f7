/** Goal: a node has the rights that its own CSI volumes need, and no more. */
import { CSINODES, type KubeObject, NODES, PERSISTENTVOLUMECLAIMS, type Resource, mayRebind } from "@trireme/api";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ADMIN, type Fixture, callerNamed, startPipeline } from "../../../testing/fixture.ts";

const caller = (node: string) => callerNamed(`system:node:${node}`, "system:nodes");
const STORAGE = "storage.k8s.io";

let fixture: Fixture;
beforeAll(async () => {
  fixture = await startPipeline();
  const create = (kind: string, name: string, spec: object, apiVersion = "v1") =>
    fixture.create({ apiVersion, kind, metadata: { name }, spec } as KubeObject);
  const accessModes = ["ReadWriteOnce"];
  const capacity = { storage: "1Gi" };
  const namespace = "default";
  const use = async (name: string) => {
    await create("Node", name, {});
    const volumes = [{ name: "v", persistentVolumeClaim: { claimName: name } }];
    await create("Pod", name, { nodeName: name, containers: [{ name: "c", image: "x" }], volumes });
    return create("PersistentVolumeClaim", name, { accessModes, resources: { requests: capacity }, volumeName: "pv" });
  };
  const { uid } = (await use("n1")).metadata;
  await use("n2");
  const secrets = {
    nodeStageSecretRef: { namespace, name: "stage" },
    controllerPublishSecretRef: { namespace, name: "attach" },
  };
  const csi = { driver: "disk", volumeHandle: "h", ...secrets };
  await create("PersistentVolume", "pv", { accessModes, capacity, csi, claimRef: { namespace, name: "n1", uid } });
  const attachment = { attacher: "disk", nodeName: "n1", source: { persistentVolumeName: "pv" } };
  await create("VolumeAttachment", "a", attachment, `${STORAGE}/v1`);
});
afterAll(() => fixture.stop());

it.each([
  ["n1", "secrets", "stage", true],
  ["n1", "secrets", "attach", false],
  ["n2", "secrets", "stage", false],
  ["n1", "volumeattachments", "a", true],
  ["n2", "volumeattachments", "a", false],
  ["n1", "csinodes", "n1", true],
  ["n2", "csinodes", "n1", false],
])("%s may get %s %s: %s", async (node, resource, name, allowed) => {
  const scope = resource === "secrets" ? { group: "", namespace: "default" } : { group: STORAGE };
  const attributes = { verb: "get", resource, name, ...scope };
  expect(await fixture.pipeline.access.decide(caller(node).user, attributes)).toMatchObject({ allowed });
});

it("a node gets a volume that none of its pods mounts, since it may list all", async () => {
  for (const wanted of [{ verb: "list" }, { verb: "get", name: "pv" }]) {
    const attributes = { group: "", resource: "persistentvolumes", ...wanted };
    expect(await fixture.pipeline.access.decide(caller("n2").user, attributes)).toMatchObject({ allowed: true });
  }
});

function patchStatus(by: typeof ADMIN, resource: Resource, body: object): Promise<unknown> {
  const namespace = resource.namespaced ? "default" : undefined;
  return fixture.pipeline.patch(
    by,
    { resource, namespace, name: "n1", subresource: "status" },
    { type: "merge", body },
  );
}

it("a node reports only the expansion of its own claims", async () => {
  const grown = { status: { capacity: { storage: "2Gi" } } };
  await patchStatus(caller("n1"), PERSISTENTVOLUMECLAIMS, grown);
  await expect(patchStatus(caller("n2"), PERSISTENTVOLUMECLAIMS, grown)).rejects.toThrow("no relationship");
  for (const body of [{ status: { phase: "Lost" } }, { metadata: { annotations: { a: "b" } } }]) {
    await expect(patchStatus(caller("n1"), PERSISTENTVOLUMECLAIMS, body)).rejects.toThrow("only report the expansion");
  }
});

it("a node neither reports a restore nor lets a claim change its volume", async () => {
  const progress = { id: "r", phase: "Switching", volumeName: "other", storageClassName: "fast" } as const;
  expect(mayRebind({ data: { progress } }, "other", "fast")).toBe(true);
  const report = (status: object) => patchStatus(caller("n1"), PERSISTENTVOLUMECLAIMS, { status });
  const condition = (type: string) => ({ conditions: [{ type, status: "False" }] });
  for (const status of [{ data: { progress } }, { data: { snapshots: [{ id: "s", at: 0 }] } }, condition("Other")])
    await expect(report(status)).rejects.toThrow("only report the expansion");
  await report(condition("NodeResizeError"));
});

it("a node cannot declare a volume attached", async () => {
  const body = { status: { volumesAttached: [{ name: "v", devicePath: "" }] } };
  await expect(patchStatus(caller("n1"), NODES, body)).rejects.toThrow("status.volumesAttached");
  expect(await patchStatus(ADMIN, NODES, body)).toMatchObject({ object: body });
  await patchStatus(caller("n1"), NODES, { status: { volumesInUse: ["v"] } });
});

it("a node creates only its own CSINode", async () => {
  const body = { apiVersion: `${STORAGE}/v1`, kind: "CSINode", metadata: { name: "n1" }, spec: { drivers: [] } };
  await expect(fixture.pipeline.create(caller("n2"), { resource: CSINODES }, body, {})).rejects.toThrow("same name");
  await fixture.pipeline.create(caller("n1"), { resource: CSINODES }, body, {});
});
