import { applyDefaults, validateCreate, validateUpdate } from "@trireme/api-machinery";
import { describe, expect, it } from "vitest";
import {
  type KubeObject,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  type Resource,
  STATEFULSETS,
  STORAGECLASSES,
  type StorageClass,
  decodeStrict,
  defaultClassOf,
  tableFor,
} from "../../../index.ts";

function ready<T extends KubeObject>(resource: Resource<T>, body: object): T {
  const metadata = { name: "a", ...(resource.namespaced ? { namespace: "ns" } : {}) };
  return applyDefaults(resource, decodeStrict(resource, { metadata, ...body }).object);
}
const created = <T extends KubeObject>(resource: Resource<T>, body: object): string[] =>
  validateCreate(resource, ready(resource, body)).map((e) => `${e.field}: ${e.message}`);
const updated = <T extends KubeObject>(resource: Resource<T>, old: object, body: object): string[] =>
  validateUpdate(resource, ready(resource, body), ready(resource, old)).map((e) => `${e.field}: ${e.message}`);

const terms = [{ matchExpressions: [{ key: "kubernetes.io/hostname", operator: "In", values: ["n1"] }] }];
const volume = (spec: object = {}): object => ({
  spec: { capacity: { storage: "1Gi" }, accessModes: ["ReadWriteOnce"], hostPath: { path: "/data" }, ...spec },
});
const claim = (spec: object = {}): object => ({
  spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } }, ...spec },
});

describe("a PersistentVolume", () => {
  it("has Kubernetes' defaults", () => {
    expect(ready(PERSISTENTVOLUMES, volume()).spec).toMatchObject({
      persistentVolumeReclaimPolicy: "Retain",
      volumeMode: "Filesystem",
      hostPath: { path: "/data", type: "" },
    });
  });

  it.each<[string, object, string[]]>([
    ["a valid volume", volume(), []],
    ["no capacity", volume({ capacity: {} }), ["spec.capacity: Required value: storage must be specified"]],
    [
      "no source",
      { spec: { capacity: { storage: "1" }, accessModes: ["ReadOnlyMany"] } },
      ["spec: Required value: must specify a volume type"],
    ],
    [
      "two sources",
      volume({ nfs: { path: "/", server: "s" } }),
      ["spec.nfs: Forbidden: may not specify more than 1 volume type"],
    ],
    [
      "a path with ..",
      volume({ hostPath: { path: "/a/../b" } }),
      ["spec.hostPath.path: Invalid value: \"/a/../b\": must not contain '..'"],
    ],
    [
      "an unknown access mode",
      volume({ accessModes: ["Often"] }),
      [
        'spec.accessModes: Unsupported value: "Often": supported values: "ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod"',
      ],
    ],
    [
      "a local volume without node affinity",
      { spec: { capacity: { storage: "1" }, accessModes: ["ReadWriteOnce"], local: { path: "/d" } } },
      ["spec.nodeAffinity: Required value: Local volume requires node affinity"],
    ],
  ])("validates %s", (_, body, problems) => {
    expect(created(PERSISTENTVOLUMES, body)).toEqual(problems);
  });

  it("cannot change its source and node affinity", () => {
    expect(updated(PERSISTENTVOLUMES, volume(), volume({ persistentVolumeReclaimPolicy: "Delete" }))).toEqual([]);
    expect(updated(PERSISTENTVOLUMES, volume(), volume({ hostPath: { path: "/etc" } }))).toEqual([
      "spec.persistentvolumesource: Forbidden: spec.persistentvolumesource is immutable after creation",
    ]);
    const pinned = volume({ nodeAffinity: { required: { nodeSelectorTerms: terms } } });
    expect(updated(PERSISTENTVOLUMES, pinned, volume())).toEqual([
      "spec.nodeAffinity: Invalid value: null: field is immutable",
    ]);
  });
});

describe("a PersistentVolumeClaim", () => {
  it("requires an access mode and a size", () => {
    expect(created(PERSISTENTVOLUMECLAIMS, claim())).toEqual([]);
    expect(created(PERSISTENTVOLUMECLAIMS, { spec: {} })).toEqual([
      "spec.accessModes: Required value: at least 1 access mode is required",
      "spec.resources[storage]: Required value",
    ]);
    expect(created(PERSISTENTVOLUMECLAIMS, claim({ resources: { requests: { storage: "0" } } }))).toEqual([
      'spec.resources[storage]: Invalid value: "0": must be greater than zero',
    ]);
    expect(created(PERSISTENTVOLUMECLAIMS, claim({ accessModes: ["ReadWriteOncePod", "ReadWriteOnce"] }))).toEqual([
      "spec.accessModes: Forbidden: may not use ReadWriteOncePod with other access modes",
    ]);
  });

  it("may name the content of its volume, in one or both fields", () => {
    const snapshot = { apiGroup: "snapshot.storage.k8s.io", kind: "VolumeSnapshot", name: "s" };
    const both = { dataSource: snapshot, dataSourceRef: snapshot };
    for (const one of [{ dataSource: snapshot }, { dataSourceRef: snapshot }, both]) {
      expect(ready(PERSISTENTVOLUMECLAIMS, claim(one)).spec).toMatchObject(both);
      expect(created(PERSISTENTVOLUMECLAIMS, claim(one))).toEqual([]);
    }
    const remote = ready(PERSISTENTVOLUMECLAIMS, claim({ dataSourceRef: { ...snapshot, namespace: "other" } }));
    expect(remote.spec).not.toHaveProperty("dataSource");
    expect(created(PERSISTENTVOLUMECLAIMS, claim({ ...both, dataSource: { ...snapshot, name: "t" } }))).toEqual([
      expect.stringMatching(/^spec.dataSource: .*must match dataSourceRef$/),
    ]);
    expect(created(PERSISTENTVOLUMECLAIMS, claim({ dataSourceRef: { kind: "VolumeSnapshot", name: "s" } }))).toEqual([
      expect.stringMatching(/^spec.dataSource: .*must be 'PersistentVolumeClaim'/),
      expect.stringMatching(/^spec.dataSourceRef: .*must be 'PersistentVolumeClaim'/),
    ]);
  });

  it("changes to another volume and class only as its stored status says", () => {
    const problems = (phase: string, volumeName: string, storageClassName: string): number => {
      const status = { data: { progress: { id: "r", phase, volumeName: "w", storageClassName: "d" } } };
      const before = { ...claim({ volumeName: "v", storageClassName: "c" }), status };
      return updated(PERSISTENTVOLUMECLAIMS, before, claim({ volumeName, storageClassName })).length;
    };
    expect(problems("Switching", "w", "d")).toBe(0);
    expect([problems("Failed", "w", "d"), problems("Switching", "x", "d"), problems("Switching", "w", "c")]).toEqual([
      1, 1, 1,
    ]);
  });

  it("changes its access modes only together with the volume of a move", () => {
    const problems = (phase: string, from: string): number => {
      const status = { data: { progress: { id: "r", phase, volumeName: "w", storageClassName: "c" } } };
      const before = { ...claim({ volumeName: from, storageClassName: "c" }), status };
      const after = claim({ volumeName: "w", storageClassName: "c", accessModes: ["ReadWriteMany"] });
      return updated(PERSISTENTVOLUMECLAIMS, before, after).length;
    };
    expect([problems("Switching", "v"), problems("Switching", "w"), problems("Done", "w")]).toEqual([0, 1, 1]);
  });

  it("can set its volume and class once, and cannot change other fields", () => {
    expect(updated(PERSISTENTVOLUMECLAIMS, claim(), claim({ volumeName: "v", storageClassName: "c" }))).toEqual([]);
    const refused = [expect.stringContaining("spec: Forbidden: spec is immutable after creation except")];
    for (const [before, after] of [
      [claim({ volumeName: "v" }), claim({ volumeName: "w" })],
      [claim({ storageClassName: "c" }), claim({ storageClassName: "d" })],
      [claim(), claim({ resources: { requests: { storage: "2Gi" } } })],
    ]) {
      expect(updated(PERSISTENTVOLUMECLAIMS, before!, after!)).toEqual(refused);
    }
  });
});

describe("a StorageClass", () => {
  const body = (change: object = {}): object => ({ provisioner: "example.com/x", ...change });

  it("cannot change its parameters and reclaim policy", () => {
    expect(ready(STORAGECLASSES, body())).toMatchObject({ reclaimPolicy: "Delete", volumeBindingMode: "Immediate" });
    expect(updated(STORAGECLASSES, body(), body({ allowVolumeExpansion: true }))).toEqual([]);
    expect(updated(STORAGECLASSES, body(), body({ reclaimPolicy: "Retain", parameters: { a: "b" } }))).toEqual([
      "parameters: Forbidden: updates to parameters are forbidden.",
      "reclaimPolicy: Forbidden: updates to reclaimPolicy are forbidden.",
    ]);
  });

  it("is the default by annotation, and the newest of several defaults", () => {
    const named = (name: string, creationTimestamp: string, isDefault: boolean): StorageClass => ({
      metadata: {
        name,
        creationTimestamp,
        annotations: { "storageclass.kubernetes.io/is-default-class": String(isDefault) },
      },
      provisioner: "p",
    });
    const a = named("a", "2026-01-01T00:00:00Z", true);
    const b = named("b", "2026-01-02T00:00:00Z", true);
    const c = named("c", "2026-01-03T00:00:00Z", false);
    expect(defaultClassOf([a, b, c])?.metadata.name).toBe("b");
    expect(defaultClassOf([c])).toBeUndefined();
    const { rows } = tableFor(STORAGECLASSES, [a], { now: Date.parse("2026-01-02") });
    expect(rows[0]!.cells).toEqual(["a (default)", "p", "Delete", "Immediate", "false", "24h"]);
  });
});

describe("a StatefulSet's claims", () => {
  const set = (templates: object[], volumes: object[] = []): object => ({
    spec: {
      selector: { matchLabels: { app: "x" } },
      template: {
        metadata: { labels: { app: "x" } },
        spec: {
          containers: [{ name: "c", image: "i", volumeMounts: [{ name: "data", mountPath: "/data" }] }],
          volumes,
        },
      },
      volumeClaimTemplates: templates,
    },
  });
  const template = { metadata: { name: "data" }, ...claim() };

  it("are volumes that its containers can mount, and replace template volumes of the same name", () => {
    expect(created(STATEFULSETS, set([template]))).toEqual([]);
    expect(created(STATEFULSETS, set([template], [{ name: "data", emptyDir: {} }]))).toEqual([]);
    expect(created(STATEFULSETS, set([]))).toEqual([
      'spec.template.spec.containers[0].volumeMounts[0].name: Not found: "data"',
    ]);
    expect(created(STATEFULSETS, set([{ ...template, spec: { accessModes: ["ReadWriteOnce"] } }]))).toEqual([
      "spec.volumeClaimTemplates[0].spec.resources[storage]: Required value",
    ]);
    expect(updated(STATEFULSETS, set([template]), set([template]))).toEqual([]);
  });
});
