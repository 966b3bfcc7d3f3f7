import {
  type Namespace,
  type Node,
  type PersistentVolume,
  type PersistentVolumeClaim,
  SELECTED_NODE,
  type StorageClass,
  formatTime,
} from "@trireme/api";
import { RESTORED_FROM, VOLUME_DISCARDED, VOLUME_NAMESPACE, VOLUME_RELEASED_AT } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { decideClaim } from "./decide-claim.ts";
import { type VolumeObserved, decideVolume } from "./decide-volume.ts";

const DAY = 86_400_000;
const NAME = "pvc-00000000-0000-0000-0000-000000000001";
const CLASS: StorageClass = {
  metadata: { name: "local-path" },
  provisioner: "trireme.dev/local-path",
  volumeBindingMode: "WaitForFirstConsumer",
};
const NODE: Node = { metadata: { name: "n1", annotations: { "trireme.dev/local-path-root": "/data" } } };
const SHOP: Namespace = { metadata: { name: "shop", uid: "ns1" } };
const KEPT = { [VOLUME_NAMESPACE]: "ns1", [VOLUME_RELEASED_AT]: formatTime(0) };

function volume(annotations: object, name = NAME): PersistentVolume {
  return {
    metadata: { name, annotations: { "pv.kubernetes.io/provisioned-by": CLASS.provisioner, ...annotations } },
    spec: {
      capacity: { storage: "1Gi" },
      claimRef: { namespace: "shop", name: "data", uid: "old" },
      persistentVolumeReclaimPolicy: "Delete",
      storageClassName: "local-path",
    },
    status: { phase: "Released" },
  };
}

function claim(annotations: object, metadata: object = {}, spec: object = {}): PersistentVolumeClaim {
  return {
    metadata: {
      name: "data",
      namespace: "shop",
      uid: "new",
      annotations: { [SELECTED_NODE]: "n1", ...annotations },
      ...metadata,
    },
    spec: { storageClassName: "local-path", resources: { requests: { storage: "1Gi" } }, ...spec },
  };
}

describe("a released local volume", () => {
  const at = (now: number) => ({ now, cutoff: (ms: number) => now - ms });
  const decide = (of: PersistentVolume, now: number, more: Partial<VolumeObserved> = {}) =>
    decideVolume({
      volume: of,
      claim: undefined,
      hasNode: true,
      retention: { ...at(now), revision: 9, keepMs: DAY, kept: () => [] },
      ...more,
    });

  it("has recorded its namespace while it was bound, but not a later one of that name", () => {
    const bound = claim({}, { uid: "old", creationTimestamp: formatTime(0) }, { volumeName: NAME });
    expect(decide(volume({}), 0, { claim: bound, namespace: SHOP }).action).toMatchObject({
      volume: { metadata: { annotations: { [VOLUME_NAMESPACE]: "ns1" } } },
    });
    const later = { metadata: { ...SHOP.metadata, creationTimestamp: formatTime(DAY) } };
    expect(decide(volume({}), 0, { claim: bound, namespace: later }).action).toBeUndefined();
  });

  it("is kept for the period", () => {
    expect(decide(volume({ [VOLUME_NAMESPACE]: "ns1" }), 0).action).toMatchObject({
      type: "keep",
      volume: volume(KEPT),
    });
    expect(decide(volume(KEPT), 1000)).toEqual({ status: { phase: "Released" }, requeueAfterMs: DAY - 1000 });
    expect(decide(volume(KEPT), DAY).action).toEqual({ type: "delete" });
  });

  it("is kept while the clock is ahead", () => {
    const retention = { ...at(1000), now: 40 * DAY, revision: 9, keepMs: DAY, kept: () => [] };
    expect(decide(volume(KEPT), 0, { retention }).action).toBeUndefined();
  });

  it("has recorded a namespace that a wrong clock dated after the claim", () => {
    const bound = claim(
      {},
      { uid: "old", resourceVersion: "9", creationTimestamp: formatTime(0) },
      { volumeName: NAME },
    );
    const namespace = { metadata: { ...SHOP.metadata, resourceVersion: "8", creationTimestamp: formatTime(40 * DAY) } };
    expect(decide(volume({}), 0, { claim: bound, namespace }).action).toMatchObject({ type: "write" });
  });

  it("is retained after a restore of the cluster, since a later undo may have bound it", () => {
    const saved = volume(KEPT);
    saved.metadata.resourceVersion = "7";
    const retention = { ...at(0), revision: 1_000_000_007, keepMs: DAY, kept: () => [] };
    expect(decide(saved, 0, { retention }).action).toMatchObject({
      volume: { spec: { persistentVolumeReclaimPolicy: "Retain" } },
    });
    expect(decide(saved, DAY).action).toEqual({ type: "delete" });
  });

  it("is deleted early without a period, a node or its data, and after 100 newer ones", () => {
    const newer = Array.from({ length: 100 }, (_, i) => volume(KEPT, `pvc-1${i}`));
    const decisions = [
      decide(volume(KEPT), 0, { retention: { ...at(0), revision: 9, keepMs: 0, kept: () => [] } }),
      decide(volume(KEPT), 0, { retention: { ...at(0), revision: 9, keepMs: DAY, kept: () => newer } }),
      decide(volume(KEPT), 0, { hasNode: false }),
      decide(volume({ ...KEPT, [VOLUME_DISCARDED]: "true" }), 0),
    ];
    for (const { action } of decisions) expect(action).toEqual({ type: "delete" });
  });
});

describe("a new claim", () => {
  const restored = { [RESTORED_FROM]: "old" };
  const decide = (of: PersistentVolumeClaim, namespace = SHOP, volumes = [volume(KEPT)]) =>
    decideClaim({ claim: of, namespace, volumes, classes: [CLASS], node: () => NODE, pods: [] });
  const types = (...args: Parameters<typeof decide>) => decide(...args).actions.map(({ type }) => type);

  it("gets the kept volume in the same namespace and in a restored one", () => {
    const again = { metadata: { name: "shop", uid: "ns2", annotations: { [RESTORED_FROM]: "ns1" } } };
    for (const namespace of [SHOP, again]) {
      const { actions } = decide(claim(restored), namespace);
      expect(actions).toMatchObject([
        { volume: { spec: { claimRef: { uid: "new" } } } },
        { claim: { spec: { volumeName: NAME } } },
      ]);
      expect(JSON.stringify(actions)).not.toContain(VOLUME_RELEASED_AT);
    }
  });

  it("starts empty without the annotation, under another name, or if the data is gone", () => {
    expect(types(claim({}))).toEqual(["provision"]);
    expect(types(claim(restored, { namespace: "other" }))).toEqual(["provision"]);
    expect(types(claim(restored, { name: "other" }))).toEqual(["provision"]);
    expect(types(claim(restored), SHOP, [volume({ ...KEPT, [VOLUME_DISCARDED]: "true" })])).toEqual(["provision"]);
  });

  it("does not get the volume of an earlier namespace of the same name, by its name, or beyond its request", () => {
    expect(types(claim(restored), { metadata: { name: "shop", uid: "ns2" } })).toEqual([]);
    expect(types(claim(restored, {}, { volumeName: NAME }))).toEqual([]);
    expect(types(claim(restored, {}, { resources: { requests: { storage: "1Mi" } } }))).toEqual([]);
  });

  it("can move a volume that it got back, but cannot forge that", () => {
    const replace = { id: "a", source: "snapshot", node: "n1" } as const;
    const moving = claim({ ...restored, "pv.kubernetes.io/bind-completed": "yes" }, {}, { volumeName: NAME, replace });
    expect(types(moving, SHOP, [])).toEqual([]);
    const status = { phase: "Bound", capacity: { storage: "1Gi" } };
    expect(decide({ ...moving, status }, SHOP, []).actions).toMatchObject([{ volume: { metadata: { name: NAME } } }]);
  });
});
