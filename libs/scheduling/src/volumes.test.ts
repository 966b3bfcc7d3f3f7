import type { Node, PersistentVolume, PersistentVolumeClaim, Pod, StorageClass } from "@trireme/api";
import { createPrng } from "@trireme/base";
import { describe, expect, it } from "vitest";
import { COPY_LABEL, REPLICATED_CLAIM, UPLOAD_FOR, type Generation } from "@trireme/contracts";
import { clusterOf, schedule } from "./index.ts";

const node = (name: string, unschedulable = false): Node => ({
  metadata: {
    name,
    labels: { "kubernetes.io/hostname": name },
    annotations: { "trireme.dev/local-path-root": `/var/${name}` },
  },
  spec: { unschedulable },
  status: { allocatable: { cpu: "2", memory: "4Gi", pods: "110" } },
});
const on = (name: string): PersistentVolume["spec"]["nodeAffinity"] => ({
  required: {
    nodeSelectorTerms: [{ matchExpressions: [{ key: "kubernetes.io/hostname", operator: "In", values: [name] }] }],
  },
});
const volume = (name: string, where: string, storageClassName: string, phase = "Available"): PersistentVolume => ({
  metadata: { name },
  spec: { storageClassName, accessModes: ["ReadWriteOnce"], capacity: { storage: "1Gi" }, nodeAffinity: on(where)! },
  status: { phase },
});
const claim = (
  change: Partial<PersistentVolumeClaim["spec"]>,
  phase = "Pending",
  meta = {},
): PersistentVolumeClaim => ({
  metadata: { name: "data", namespace: "default", ...meta },
  spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } }, ...change },
  status: { phase },
});
const CLASSES: StorageClass[] = [
  {
    metadata: { name: "local-path" },
    provisioner: "trireme.dev/local-path",
    volumeBindingMode: "WaitForFirstConsumer",
  },
  {
    metadata: { name: "made" },
    provisioner: "kubernetes.io/no-provisioner",
    volumeBindingMode: "WaitForFirstConsumer",
  },
  { metadata: { name: "immediate" }, provisioner: "example.com/disk", volumeBindingMode: "Immediate" },
];
const ENDED = { deletionTimestamp: "t", deletionGracePeriodSeconds: 30 };
const user: Pod = {
  metadata: { name: "p", namespace: "default" },
  spec: {
    containers: [{ name: "c", image: "i" }],
    volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }],
  },
};

/** Returns the pod's node and the claims to bind, or the reason why it is unschedulable. */
function place(
  of: PersistentVolumeClaim | undefined,
  volumes: PersistentVolume[] = [],
  nodes?: Node[],
  other?: Pod,
  pod = user,
): string {
  const cluster = clusterOf({
    nodes: nodes ?? [node("n1"), node("n2"), node("n3")],
    pods: other ? [other] : [],
    claims: of ? [of] : [],
    volumes,
    classes: CLASSES,
  });
  const result = schedule(cluster, pod, createPrng(1));
  if (result.kind === "unschedulable") return result.message.split(" preemption: ")[0]!;
  return [result.node, ...result.claims.map(({ metadata }) => metadata.name)].join(" ");
}

it("a pod with an ephemeral volume waits for a claim that it owns", () => {
  const pod = {
    metadata: { ...user.metadata, uid: "u" },
    spec: { ...user.spec, volumes: [{ name: "v", ephemeral: {} }] },
  };
  const ownedBy = (uid: string) =>
    claim({ storageClassName: "local-path" }, "Pending", { name: "p-v", ownerReferences: [{ uid, controller: true }] });
  const placed = (of?: PersistentVolumeClaim): string => place(of, [], [node("n1")], undefined, pod);
  expect(placed()).toContain('waiting for ephemeral volume controller to create the persistentvolumeclaim "p-v"');
  expect(placed(ownedBy("other"))).toContain("PVC default/p-v was not created for pod default/p (pod is not owner)");
  expect(placed(ownedBy("u"))).toBe("n1 p-v");
});

describe("a pod with a claim", () => {
  const none = "0/3 nodes are available:";
  const unbound = `${none} pod has unbound immediate PersistentVolumeClaims.`;
  it.each<[string, PersistentVolumeClaim | undefined, string]>([
    ["that does not exist", undefined, `${none} persistentvolumeclaim "data" not found.`],
    [
      "that is terminating",
      claim({}, "Bound", { deletionTimestamp: "2026-11-22T10:00:00Z" }),
      `${none} persistentvolumeclaim "data" is being deleted.`,
    ],
    ["with immediate binding", claim({ storageClassName: "immediate" }), unbound],
    ["without a class", claim({ storageClassName: "" }), unbound],
    ["that selects a volume by name", claim({ storageClassName: "made", volumeName: "later" }), unbound],
    [
      "whose volume was deleted",
      claim({ volumeName: "gone" }, "Bound"),
      `${none} 3 node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s).`,
    ],
    [
      "that is lost",
      claim({ volumeName: "gone" }, "Lost"),
      `${none} persistentvolumeclaim "data" bound to non-existent persistentvolume "gone".`,
    ],
    [
      "without a matching volume",
      claim({ storageClassName: "made" }),
      `${none} 3 node(s) didn't find available persistent volumes to bind.`,
    ],
  ])("%s is unschedulable", (_, of, why) => {
    expect(place(of)).toBe(why);
  });

  it("is scheduled on its volume's node, and stays pending while that node is unschedulable", () => {
    const bound = claim({ volumeName: "v" }, "Bound");
    const volumes = [volume("v", "n2", "local-path", "Bound")];
    expect(place(bound, volumes)).toBe("n2");
    expect(place(bound, volumes, [node("n1"), node("n2", true), node("n3")])).toBe(
      "0/3 nodes are available: 1 node(s) were unschedulable, 2 node(s) didn't match PersistentVolume's node affinity.",
    );
  });

  it("is scheduled where a volume exists or can be provisioned", () => {
    expect(place(claim({ storageClassName: "local-path" }))).toMatch(/^n\d data$/);
    const made = [volume("a", "n3", "made"), volume("b", "n1", "made", "Bound"), volume("c", "n2", "other")];
    expect(place(claim({ storageClassName: "made" }), made)).toBe("n3 data");
    const bare = { ...node("n1"), metadata: { name: "n1" } };
    expect(place(claim({ storageClassName: "local-path" }), [], [bare])).toContain("didn't find available");
  });

  it("is scheduled on the node selected for its claim", () => {
    const annotations = { "volume.kubernetes.io/selected-node": "n3" };
    expect(place(claim({ storageClassName: "local-path" }, "Pending", { annotations }))).toBe("n3 data");
  });

  it("with ReadWriteOncePod preempts a user of lower priority on that user's node", () => {
    const other = {
      metadata: { name: "other", namespace: "default" },
      spec: { ...user.spec, nodeName: "n2", priority: -1 },
    };
    const claims = [claim({ storageClassName: "local-path", accessModes: ["ReadWriteOncePod"] })];
    const cluster = clusterOf({ nodes: [node("n1"), node("n2")], pods: [other], claims, classes: CLASSES });
    expect(schedule(cluster, user, createPrng(1))).toMatchObject({ preemption: { node: "n2", victims: [other] } });
  });

  const FULL = { message: expect.stringContaining("2 node(s) did not have enough free storage.") };
  it.each([
    [true, { capacity: "1Gi" }, { node: "n2" }],
    [true, { capacity: "9Gi", maximumVolumeSize: "1Mi" }, FULL],
    [true, { capacity: "1Gi", storageClassName: "other" }, FULL],
    [true, {}, FULL],
    [false, {}, { node: expect.any(String) }],
  ])("with storageCapacity %s respects the report %j", (storageCapacity, report, expected) => {
    const nodeTopology = { matchLabels: { "kubernetes.io/hostname": "n2" } };
    const common = { metadata: { name: "c" }, storageClassName: "local-path" };
    const cluster = clusterOf({
      nodes: [node("n1"), node("n2")],
      drivers: [{ metadata: { name: CLASSES[0]!.provisioner }, spec: { storageCapacity } }],
      capacities: [
        { ...common, nodeTopology, ...report },
        { ...common, capacity: "9Gi" },
      ],
      claims: [claim({ storageClassName: "local-path" })],
      classes: CLASSES,
    });
    expect(schedule(cluster, user, createPrng(1))).toMatchObject(expected);
  });

  it.each([
    ["logs", 1, { message: expect.stringContaining("1 node(s) exceed max volume count.") }],
    ["logs", 2, { node: "n1" }],
    ["data", 1, { node: "n1" }],
  ])("beside a user of %s respects a limit of %d volumes", (claimName, count, expected) => {
    const volumes = [{ name: "v", persistentVolumeClaim: { claimName } }];
    const drivers = [{ name: CLASSES[0]!.provisioner, nodeID: "n1", allocatable: { count } }];
    const cluster = clusterOf({
      nodes: [node("n1")],
      csiNodes: [{ metadata: { name: "n1" }, spec: { drivers } }],
      pods: [{ metadata: { name: "other", namespace: "default" }, spec: { ...user.spec, nodeName: "n1", volumes } }],
      claims: ["data", "logs"].map((name) => claim({ storageClassName: "local-path" }, "Pending", { name })),
      classes: CLASSES,
    });
    expect(schedule(cluster, user, createPrng(1))).toMatchObject(expected);
  });

  it.each([
    ["follows its user", "ReadWriteOnce", "n2", {}, /^n2$/],
    ["waits for a terminating user", "ReadWriteOnce", "n2", { deletionTimestamp: "t" }, /3 node.* ReadWriteOnce /],
    ["waits for the unmount of an ended user", "ReadWriteOnce", "n2", ENDED, /3 node.* ReadWriteOnce /],
    ["waits for a user on a removed node", "ReadWriteOnce", "gone", {}, /3 node.* ReadWriteOnce /],
    ["ignores its users", "ReadWriteMany", "gone", {}, /^n\d$/],
  ])("on NFS %s with %s", (_, mode, nodeName, metadata, expected) => {
    const nfs = { metadata: { name: "v" }, spec: { accessModes: [mode], nfs: { server: "nas", path: "/" } } };
    const other = { metadata: { ...user.metadata, name: "other", ...metadata }, spec: { ...user.spec, nodeName } };
    const status = { phase: metadata === ENDED ? "Failed" : "Running" };
    expect(place(claim({ volumeName: "v" }, "Bound"), [nfs], undefined, { ...other, status })).toMatch(expected);
  });

  it("with ReadWriteOncePod stays pending while another pod uses the claim", () => {
    const alone = claim({ volumeName: "v", accessModes: ["ReadWriteOncePod"] }, "Bound");
    const volumes = [volume("v", "n1", "local-path", "Bound")];
    const other = {
      ...user,
      metadata: { name: "other", namespace: "default" },
      spec: { ...user.spec, nodeName: "n1" },
    };
    expect(place(alone, volumes)).toBe("n1");
    expect(place(alone, volumes, [node("n1")], other)).toBe(
      "0/1 nodes are available: 1 node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by another pod.",
    );
    expect(place(alone, volumes, [node("n1")], { ...other, metadata: { ...other.metadata, namespace: "x" } })).toBe(
      "n1",
    );
  });
});

it("ties the members of a database to their nodes, and keeps other pods from its volume", () => {
  const nodes = ["n1", "n2", "n3"].map((name) => node(name));
  const ownerReferences = [{ apiVersion: "apps/v1", kind: "StatefulSet", name: "db", uid: "s", controller: true }];
  const member = (ordinal: number) => ({
    name: `db-${ordinal}`,
    ownerReferences,
    annotations: { [REPLICATED_CLAIM]: "data" },
  });
  const placed = (metadata: object, phase?: Generation["phase"]): string => {
    const members = [{ node: "n2" }, {}, { node: "n1" }];
    const status = { data: { copies: { standbys: phase && { id: "g", workload: "db", members, phase } } } };
    const { spec } = volume("pv", "n1", "local-path");
    const pv = { metadata: { name: "pv" }, spec: { ...spec, claimRef: { name: "data" } }, status };
    const pod = { ...user, metadata: { ...user.metadata, ...metadata } };
    return place(claim({ volumeName: "pv" }, "Bound"), [pv], nodes, undefined, pod);
  };
  expect([0, 1, 2].map((ordinal) => placed(member(ordinal), "Running"))).toEqual(["n2", "n3", "n1"]);
  expect(placed(member(0))).toContain("have not been set up");
  expect(placed(member(0), "Ending")).toContain("are stopping");
  expect(placed(member(3), "Running")).toContain("only 3 members");
  expect(placed({ ...member(0), ownerReferences: [] }, "Running")).toContain("only the members of db");
  expect(placed({ labels: { [COPY_LABEL]: "export" } }, "Running")).toBe("n1");
  expect(placed({ ...member(0), annotations: { [REPLICATED_CLAIM]: "data", [UPLOAD_FOR]: "data" } })).toBe("n1");
});
