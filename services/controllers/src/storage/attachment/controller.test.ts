import {
  CSIDRIVERS,
  type KubeObject,
  NODES,
  type Node,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  PODS,
  type Resource,
  VOLUMEATTACHMENTS,
  type VolumeAttachment,
} from "@trireme/api";
import { DETACH_FENCES, OUT_OF_SERVICE } from "@trireme/contracts";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { AttachDetachController } from "./controller.ts";

const KEY = "kubernetes.io/csi/disk^h";

function setUp(mode = "ReadWriteOnce") {
  const cluster = new FakeCluster();
  const controller = new AttachDetachController(cluster.context);
  const queue = new Set<string>();
  controller.watch((key) => queue.add(key));
  const put = (resource: Resource, object: object): KubeObject => cluster.put(resource, object as KubeObject);
  const attachments = (): VolumeAttachment[] => cluster.list("volumeattachments") as VolumeAttachment[];
  const nodes = (): Node[] => cluster.list("nodes") as Node[];
  const world = {
    cluster,
    controller,
    put,
    attachments,
    volume(name: string, namespace = "ns") {
      const claimRef = { namespace, name: "data", uid: name };
      const spec = { accessModes: [mode], claimRef, csi: { driver: "disk", volumeHandle: "h" } };
      put(PERSISTENTVOLUMES, { metadata: { name }, spec });
      put(PERSISTENTVOLUMECLAIMS, { metadata: claimRef, spec: { volumeName: name } });
    },
    pod(name: string, nodeName: string, namespace = "ns") {
      const volumes = [{ name: "v", persistentVolumeClaim: { claimName: "data" } }];
      put(PODS, { metadata: { name, namespace }, spec: { nodeName, volumes, containers: [] } });
    },
    use(...volumesInUse: string[]) {
      const [node] = nodes();
      put(NODES, { ...node, status: { ...node!.status, volumesInUse } });
    },
    /** Runs the controller and an attacher until both are idle. Returns the nodes that may mount the volume. */
    async settle(status: object = { attached: true }) {
      cluster.deliver();
      for (const key of queue) {
        queue.delete(key);
        await controller.reconcile(key);
        for (const one of attachments()) if (one.status === undefined) put(VOLUMEATTACHMENTS, { ...one, status });
        cluster.deliver();
      }
      return nodes().flatMap((node) => (node.status?.volumesAttached?.length ? [node.metadata.name] : []));
    },
  };
  for (const name of ["n1", "n2"]) put(NODES, { metadata: { name } });
  world.volume("pv");
  world.pod("a", "n1");
  return world;
}

it("moves a single-writer volume only after its node has unmounted it", async () => {
  const { cluster, pod, use, settle, attachments } = setUp();
  pod("b", "n2");
  expect(await settle()).toEqual(["n1"]);
  expect(attachments()).toHaveLength(1);
  expect(cluster.events).toContain(
    'Pod b: FailedAttachVolume: Multi-Attach error for volume "pv" Volume is already used by pod(s) a',
  );
  use(KEY);
  cluster.remove(PODS, "ns", "a");
  expect(await settle()).toEqual(["n1"]);
  cluster.requests.length = 0;
  use();
  expect(await settle()).toEqual(["n2"]);
  expect(cluster.requests.join()).toBe("status nodes,delete volumeattachments,create volumeattachments,status nodes");
});

it("waits for the attacher to finish a detach", async () => {
  const { cluster, pod, put, settle, attachments } = setUp();
  await settle();
  const [old] = attachments();
  put(VOLUMEATTACHMENTS, { ...old, metadata: { ...old!.metadata, deletionTimestamp: "2026-11-22T10:00:00Z" } });
  cluster.remove(PODS, "ns", "a");
  pod("b", "n2");
  expect(await settle()).toEqual([]);
  expect(attachments()).toHaveLength(1);
});

it("attaches a shared volume to all its nodes", async () => {
  const { pod, settle } = setUp("ReadWriteMany");
  pod("b", "n2");
  expect(await settle()).toEqual(["n1", "n2"]);
});

it("treats volumes with the same handle as one, and names no pod of another namespace", async () => {
  const { cluster, volume, pod, settle } = setUp();
  volume("twin", "other");
  pod("b", "n2", "other");
  expect(await settle()).toEqual(["n1"]);
  expect(cluster.events.at(-1)).toMatch(/Pod b: .* exclusively attached to node n1$/);
});

it("creates no second attachment while the cache lacks that of the previous leader", async () => {
  const { cluster, controller, put, attachments } = setUp();
  cluster.deliver();
  const spec = { attacher: "disk", nodeName: "n2", source: { persistentVolumeName: "pv" } };
  put(VOLUMEATTACHMENTS, { metadata: { name: "old", deletionTimestamp: "2026-11-22T10:00:00Z" }, spec });
  await controller.reconcile(KEY);
  expect(attachments()).toHaveLength(1);
});

it("lets only one node mount if a second attachment appears", async () => {
  const { pod, put, settle } = setUp();
  pod("b", "n2");
  await settle();
  const spec = { attacher: "disk", nodeName: "n2", source: { persistentVolumeName: "pv" } };
  put(VOLUMEATTACHMENTS, { metadata: { name: "late" }, spec });
  expect(await settle()).toEqual(["n1"]);
});

it("does not detach while the cache lacks a mount", async () => {
  const { cluster, controller, use, settle, attachments } = setUp();
  await settle({ attached: false });
  cluster.remove(PODS, "ns", "a");
  cluster.deliver();
  use(KEY);
  await controller.reconcile(KEY);
  expect(attachments()).toHaveLength(1);
});

it("detaches a volume whose PersistentVolume is gone", async () => {
  const { cluster, settle, attachments } = setUp();
  await settle();
  cluster.remove(PERSISTENTVOLUMES, "", "pv");
  expect(await settle()).toEqual([]);
  expect(attachments()).toEqual([]);
});

it("reports the attacher's error, and removes the attachment once the driver needs none", async () => {
  const { cluster, put, settle, attachments } = setUp();
  expect(await settle({ attached: false, attachError: { message: "no slot" } })).toEqual([]);
  expect(cluster.events).toEqual(['Pod a: FailedAttachVolume: AttachVolume.Attach failed for volume "pv" : no slot']);
  put(CSIDRIVERS, { metadata: { name: "disk" }, spec: { attachRequired: false } });
  await settle();
  expect(attachments()).toEqual([]);
});

it("attaches nothing for a later claim of the same name", async () => {
  const { cluster, put, settle } = setUp();
  cluster.remove(PERSISTENTVOLUMECLAIMS, "ns", "data");
  put(PERSISTENTVOLUMECLAIMS, { metadata: { namespace: "ns", name: "data" }, spec: { volumeName: "pv" } });
  expect(await settle()).toEqual([]);
});

it.each([
  ["revokes", "unreachable", "terminating", "n2"],
  ["revokes", "unreachable", "running", "n1"],
  ["revokes", "ready", "gone", "n1"],
  ["revokes", "removed", "terminating", "n2"],
  ["revokes", "removed", "running", "n1"],
  ["does nothing", "unreachable", "gone", "n1"],
  ["does nothing", "out of service", "gone", "n2"],
  ["does nothing", "out of service", "running", "n1"],
  ["does nothing", "removed", "terminating", "n1"],
  ["does nothing", "removed", "gone", "n2"],
])("if a detach %s, n1 is %s and its pod %s, a mounted volume ends on %s", async (detach, node, user, expected) => {
  const { cluster, pod, put, use, settle, attachments } = setUp();
  const annotations = { [DETACH_FENCES]: String(detach === "revokes") };
  put(CSIDRIVERS, { metadata: { name: "disk", annotations }, spec: {} });
  await settle();
  use(KEY);
  const n1 = cluster.list("nodes")[0] as Node;
  const a = cluster.list("pods")[0]!;
  const conditions = [{ type: "Ready", status: node === "ready" ? "True" : "Unknown" }];
  const taints = node === "out of service" ? [{ key: OUT_OF_SERVICE }] : [];
  put(NODES, { ...n1, spec: { taints }, status: { ...n1.status, conditions } });
  if (node === "removed") cluster.remove(NODES, "", "n1");
  if (user === "terminating")
    put(PODS, { ...a, metadata: { ...a.metadata, deletionTimestamp: "2026-11-22T10:00:00Z" } });
  if (user === "gone") cluster.remove(PODS, "ns", "a");
  pod("b", "n2");
  await settle();
  expect(attachments().map(({ spec }) => spec.nodeName)).toEqual([expected]);
});

it("attaches to a node only after it has unmounted a revoked attachment", async () => {
  const { use, settle, attachments } = setUp();
  use(KEY);
  await settle();
  expect(attachments()).toEqual([]);
  use();
  expect(await settle()).toEqual(["n1"]);
});
