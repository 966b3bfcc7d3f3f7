import type { Node, PersistentVolume, PersistentVolumeClaim, Pod, StorageClass } from "@trireme/api";
import { describe, expect, it } from "vitest";
import type { ClaimObserved } from "./claim-decision.ts";
import { decideClaim } from "./decide-claim.ts";
import { decideVolume } from "./decide-volume.ts";

const SELECTED = "volume.kubernetes.io/selected-node";
const LOCAL = "trireme.dev/local-path";

function claim(change: Partial<PersistentVolumeClaim["spec"]> = {}, meta: object = {}): PersistentVolumeClaim {
  return {
    metadata: { name: "data", namespace: "ns", uid: "c1", finalizers: ["kubernetes.io/pvc-protection"], ...meta },
    spec: {
      accessModes: ["ReadWriteOnce"],
      resources: { requests: { storage: "1Gi" } },
      storageClassName: "",
      ...change,
    },
  };
}

function volume(name: string, change: Partial<PersistentVolume["spec"]> = {}, meta: object = {}): PersistentVolume {
  return {
    metadata: { name, uid: `uid-${name}`, ...meta },
    spec: { accessModes: ["ReadWriteOnce"], capacity: { storage: "1Gi" }, hostPath: { path: "/x" }, ...change },
    status: { phase: "Available" },
  };
}

const on = (node: string): PersistentVolume["spec"]["nodeAffinity"] => ({
  required: { nodeSelectorTerms: [{ matchFields: [{ key: "metadata.name", operator: "In", values: [node] }] }] },
});
const storageClass = (name: string, provisioner: string, late = true): StorageClass => ({
  metadata: { name },
  provisioner,
  reclaimPolicy: "Delete",
  volumeBindingMode: late ? "WaitForFirstConsumer" : "Immediate",
});
const CLASSES = [
  storageClass("local-path", LOCAL),
  storageClass("immediate", LOCAL, false),
  storageClass("static", "kubernetes.io/no-provisioner"),
  storageClass("cloud", "example.com/disks", false),
];
const NODE: Node = {
  metadata: {
    name: "n1",
    labels: { "kubernetes.io/hostname": "n1" },
    annotations: { "trireme.dev/local-path-root": "/var/lib/n1" },
  },
};
const USER: Pod = { metadata: { name: "user", namespace: "ns" }, spec: { nodeName: "n1", containers: [] } };
const ref = (uid?: string) => ({ namespace: "ns", name: "data", ...(uid === undefined ? {} : { uid }) });
const selected = { annotations: { [SELECTED]: "n1" } };

function decide(of: PersistentVolumeClaim, volumes: PersistentVolume[] = [], more: Partial<ClaimObserved> = {}) {
  const node = (name: string): Node | undefined => (name === "n1" ? NODE : undefined);
  const { actions, status, event } = decideClaim({
    claim: of,
    volumes,
    classes: CLASSES,
    node,
    pods: [],
    ...more,
  });
  return {
    actionNames: actions.map((one) =>
      one.type === "unprotect" ? one.type : `${one.type} ${"volume" in one ? one.volume.metadata.name : "claim"}`,
    ),
    phase: status?.phase,
    reason: event?.reason,
    actions,
    message: event?.message,
  };
}

describe("a claim", () => {
  it("that requests more expands its volume, unless another provisioner created it", () => {
    const bound = { annotations: { "pv.kubernetes.io/bind-completed": "yes" } };
    const larger = claim({ volumeName: "v", resources: { requests: { storage: "2Gi" } } }, bound);
    const by = (provisioner: string) =>
      volume("v", { claimRef: ref("c1") }, { annotations: { "pv.kubernetes.io/provisioned-by": provisioner } });
    expect(decide(larger, [by(LOCAL)]).actions).toMatchObject([{ volume: { spec: { capacity: { storage: "2Gi" } } } }]);
    expect(decide(claim({ volumeName: "v" }, bound), [by(LOCAL)]).actions).toEqual([]);
    expect(decide(larger, [by("example.com/disks")]).actions).toEqual([]);
  });

  it("binds to the smallest suitable volume, writes the volume first, and reports its capacity", () => {
    const volumes = [
      volume("large", { capacity: { storage: "9Gi" } }),
      volume("small", { capacity: { storage: "512Mi" } }),
      volume("taken", { claimRef: { namespace: "ns", name: "other", uid: "c2" } }),
      volume("other-class", { storageClassName: "x" }),
      volume("read-only", { accessModes: ["ReadOnlyMany"] }),
      volume("block", { volumeMode: "Block" }),
      volume("fits", { capacity: { storage: "2Gi" } }),
    ];
    const { actionNames, phase, actions } = decide(claim(), volumes);
    expect(actionNames).toEqual(["writeVolume fits", "writeClaim claim"]);
    expect(phase).toBe("Bound");
    expect(actions[0]).toMatchObject({ volume: { spec: { claimRef: ref("c1") } } });
    expect(actions[1]).toMatchObject({ claim: { spec: { volumeName: "fits" } } });
  });

  it("binds to a volume selected by labels or name, or reserved for it", () => {
    const labelled = volume("labelled", {}, { labels: { disk: "ssd" } });
    const selector = { matchLabels: { disk: "ssd" } };
    expect(decide(claim({ selector }), [volume("plain"), labelled]).actionNames[0]).toBe("writeVolume labelled");
    expect(decide(claim({ volumeName: "b" }), [volume("a"), volume("b")]).actionNames[0]).toBe("writeVolume b");
    expect(decide(claim(), [volume("a"), volume("kept", { claimRef: ref() })]).actionNames[0]).toBe("writeVolume kept");
    const foreign = volume("b", { claimRef: { namespace: "ns", name: "other" } });
    expect(decide(claim({ volumeName: "b" }), [foreign])).toMatchObject({ actionNames: [], reason: "FailedBinding" });
  });

  it("binds to a reserved volume of another class, unless that is a folder of its project", () => {
    const first = (labels: Record<string, string>) =>
      decide(claim({ storageClassName: "other" }), [volume("kept", { claimRef: ref() }, { labels })]).actionNames[0];
    expect([first({}), first({ "app.kubernetes.io/part-of": "ns" })]).toEqual(["writeVolume kept", undefined]);
  });

  it("reports why it is not bound", () => {
    const none = (of: PersistentVolumeClaim) => decide(of).message;
    expect(none(claim())).toBe("no persistent volumes available for this claim and no storage class is set");
    expect(none(claim({ storageClassName: "absent" }))).toBe('storageclass.storage.k8s.io "absent" not found');
    expect(none(claim({ storageClassName: "local-path" }))).toBe(
      "waiting for first consumer to be created before binding",
    );
    expect(none(claim({ storageClassName: "cloud" }))).toContain("external provisioner 'example.com/disks'");
    expect(none(claim({ storageClassName: "immediate" }))).toContain("volumeBindingMode must be WaitForFirstConsumer");
    expect(none(claim({ storageClassName: "local-path", accessModes: ["ReadWriteMany"] }, selected))).toContain(
      "access mode ReadWriteMany is not supported",
    );
    expect(none(claim({ storageClassName: "local-path", volumeMode: "Block" }, selected))).toContain("Block is not");
    expect(none(claim({ storageClassName: "local-path", volumeAttributesClassName: "a" }, selected))).toContain("CSI");
    const dataSource = { kind: "PersistentVolumeClaim", name: "other" };
    expect(none(claim({ storageClassName: "local-path", dataSource }, selected))).toContain(
      "claim.spec.dataSource is not supported",
    );
  });

  it("gets a volume provisioned on the selected node and is bound to it", () => {
    const waiting = claim({ storageClassName: "local-path" }, selected);
    const { actionNames, actions } = decide(waiting);
    expect(actionNames).toEqual(["provision pvc-c1"]);
    const made = (actions[0] as { volume: PersistentVolume }).volume;
    expect(made).toMatchObject({
      metadata: { labels: { "kubernetes.io/hostname": "n1" }, finalizers: [LOCAL] },
      spec: {
        local: { path: "/var/lib/n1/pvc-c1" },
        claimRef: ref("c1"),
        persistentVolumeReclaimPolicy: "Delete",
        storageClassName: "local-path",
      },
    });
    expect(decide(waiting, [made])).toMatchObject({ actionNames: ["writeClaim claim"], phase: "Bound" });
  });

  it("prefers an existing volume on the selected node, and clears the selection if the node has none", () => {
    const waiting = claim({ storageClassName: "static" }, selected);
    const at = (node: string) => volume(`on-${node}`, { storageClassName: "static", nodeAffinity: on(node)! });
    expect(decide(waiting, [at("n2"), at("n1")]).actionNames).toEqual(["writeVolume on-n1", "writeClaim claim"]);
    const { actionNames, actions, reason } = decide(waiting, [at("n2")]);
    expect([actionNames, reason]).toEqual([["writeClaim claim"], "ProvisioningFailed"]);
    expect((actions[0] as { claim: PersistentVolumeClaim }).claim.metadata.annotations).toEqual({});
    const gone = claim({ storageClassName: "local-path" }, { annotations: { [SELECTED]: "n9" } });
    expect(decide(gone).actionNames).toEqual(["writeClaim claim"]);
  });

  it("gets a default class that is created later", () => {
    const { storageClassName: _, ...spec } = claim().spec;
    const plain = { ...claim(), spec };
    expect(decide(plain).reason).toBe("FailedBinding");
    const classes = [
      {
        ...CLASSES[0]!,
        metadata: { name: "local-path", annotations: { "storageclass.kubernetes.io/is-default-class": "true" } },
      },
    ];
    expect(decide(plain, [], { classes }).actions).toMatchObject([
      { claim: { spec: { storageClassName: "local-path" } } },
    ]);
  });

  it("is lost with its volume, and reports it once", () => {
    const bound = claim({ volumeName: "gone" }, { annotations: { "pv.kubernetes.io/bind-completed": "yes" } });
    expect(decide(bound)).toMatchObject({ actionNames: [], phase: "Lost", reason: "ClaimLost" });
    expect(decide({ ...bound, status: { phase: "Lost" } }).reason).toBeUndefined();
  });

  it("keeps its protection while a pod uses it", () => {
    const ending = claim({}, { deletionTimestamp: "2026-11-22T10:00:00Z" });
    expect(decide(ending, [], { pods: [USER] }).actionNames).toEqual([]);
    expect(decide(ending).actionNames).toEqual(["unprotect"]);
  });
});

describe("a volume", () => {
  const own = claim({ volumeName: "v" });
  const made = (policy: string, meta: object = {}): PersistentVolume =>
    volume(
      "v",
      { claimRef: ref("c1"), persistentVolumeReclaimPolicy: policy as "Delete" },
      { annotations: { "pv.kubernetes.io/provisioned-by": LOCAL }, ...meta },
    );
  const decide = (of: PersistentVolume, with_?: PersistentVolumeClaim, hasNode = true) =>
    decideVolume({ volume: of, claim: with_, hasNode });

  it("is available, bound, and released when its claim is deleted or recreated", () => {
    expect(decide(volume("v")).status?.phase).toBe("Available");
    expect(decide(volume("v", { claimRef: ref() }), own).status?.phase).toBe("Available");
    expect(decide(made("Retain"), own).status?.phase).toBe("Bound");
    expect(decide(made("Retain"))).toEqual({ status: { phase: "Released" } });
    const reborn = { ...own, metadata: { ...own.metadata, uid: "c2" } };
    expect(decide(made("Retain"), reborn)).toEqual({ status: { phase: "Released" } });
    expect(decide(made("Delete"), claim())).toEqual({});
  });

  it("is deleted only with the policy Delete, and never while bound", () => {
    expect(decide(made("Delete"))).toMatchObject({ action: { type: "delete" }, status: { phase: "Released" } });
    expect(decide(made("Delete"), own).action).toBeUndefined();
    const foreign = volume("v", { claimRef: ref("c1"), persistentVolumeReclaimPolicy: "Delete" });
    expect(decide(foreign)).toMatchObject({ status: { phase: "Failed" }, event: { reason: "VolumeFailedDelete" } });
  });

  it("is available again when its claim was bound to another volume", () => {
    const byUs = volume(
      "v",
      { claimRef: ref("c1") },
      { annotations: { "pv.kubernetes.io/bound-by-controller": "yes" } },
    );
    const elsewhere = claim({ volumeName: "w" });
    const { action } = decide(byUs, elsewhere);
    expect(action).toMatchObject({ type: "write", volume: { metadata: { annotations: {} } } });
    expect((action as { volume: PersistentVolume }).volume.spec.claimRef).toBeUndefined();
    const reserved = decide(volume("v", { claimRef: ref("c1") }), elsewhere).action as { volume: PersistentVolume };
    expect(reserved.volume.spec.claimRef).toEqual(ref());
  });

  it("loses its protection if it is not bound, and the agent's finalizer only if the node is gone", () => {
    const finalizers = ["kubernetes.io/pv-protection", LOCAL];
    const ending = made("Delete", { finalizers, deletionTimestamp: "2026-11-22T10:00:00Z" });
    expect(decide(ending, own)).toEqual({});
    expect(decide(ending).action).toEqual({ type: "release", finalizers: ["kubernetes.io/pv-protection"] });
    expect(decide(ending, undefined, false).action).toEqual({ type: "release", finalizers });
  });
});

describe("a CSI volume", () => {
  const spec = {
    csi: { driver: "disk", volumeHandle: "h" },
    claimRef: ref("c1"),
    persistentVolumeReclaimPolicy: "Delete",
  };

  it("that has grown leaves the claim's status to the resizer and the node", () => {
    const status = {
      phase: "Bound",
      accessModes: ["ReadWriteOnce"],
      capacity: { storage: "512Mi" },
      conditions: [{ type: "FileSystemResizePending", status: "True" }],
      allocatedResourceStatuses: { storage: "NodeResizePending" },
    };
    const bound = claim({ volumeName: "v" }, { annotations: { "pv.kubernetes.io/bind-completed": "yes" } });
    const observed = { volumes: [volume("v", spec)], classes: [], node: () => undefined, pods: [] };
    expect(decideClaim({ ...observed, claim: { ...bound, status } }).status).toEqual(status);
  });

  it("that was deleted before its claim is released only after the claim", () => {
    const observed = { volume: volume("v", spec, { deletionTimestamp: "t" }), hasNode: true };
    expect(decideVolume({ ...observed, claim: claim({ volumeName: "v" }) }).status).toBeUndefined();
    expect(decideVolume({ ...observed, claim: undefined }).status).toEqual({ phase: "Released" });
  });
});
