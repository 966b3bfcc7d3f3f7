/** Goal: CSI and IP address range objects are validated and printed as in Kubernetes. */
import { applyDefaults, validateCreate, validateUpdate } from "@trireme/api-machinery";
import { describe, expect, it } from "vitest";
import { type KubeObject, resourceForKind, tableFor } from "../../index.ts";

const STORAGE = "storage.k8s.io/v1";
const NETWORKING = "networking.k8s.io/v1";

function objectOf(apiVersion: string, kind: string, content: object, name = "a"): KubeObject {
  const resource = resourceForKind(apiVersion, kind)!;
  const metadata = { name, ...(resource.namespaced ? { namespace: "default" } : {}) };
  return applyDefaults(resource, { metadata, ...structuredClone(content) } as KubeObject);
}

const attachment = { spec: { attacher: "d", nodeName: "n", source: { persistentVolumeName: "v" } } };

const VALID: readonly [string, string, object, string, unknown[]][] = [
  [STORAGE, "CSIDriver", { spec: {} }, "a", ["true", "false", "false", "<unset>", "false", "Persistent"]],
  [STORAGE, "CSINode", { spec: { drivers: [{ name: "d", nodeID: "n" }] } }, "a", [1]],
  [STORAGE, "CSINode", {}, "a", [0]],
  [STORAGE, "CSIStorageCapacity", { storageClassName: "c", capacity: "1Gi" }, "a", ["c", "1Gi"]],
  [STORAGE, "VolumeAttachment", attachment, "a", ["d", "v", "n", "false"]],
  [STORAGE, "VolumeAttributesClass", { driverName: "d", parameters: { iops: "1" } }, "a", ["d"]],
  [NETWORKING, "ServiceCIDR", { spec: { cidrs: ["10.0.0.0/16"] } }, "a", ["10.0.0.0/16"]],
  [
    NETWORKING,
    "IPAddress",
    { spec: { parentRef: { resource: "services", namespace: "default", name: "s" } } },
    "2001:db8::1",
    ["services/default/s"],
  ],
];

const INVALID: readonly [string, string, object, string][] = [
  [STORAGE, "CSIDriver", { spec: { volumeLifecycleModes: ["Short"] } }, "spec.volumeLifecycleModes"],
  [STORAGE, "CSINode", { spec: { drivers: [{ name: "d" }] } }, "spec.drivers[0].nodeID"],
  [STORAGE, "CSIStorageCapacity", { storageClassName: "c", capacity: "-1" }, "capacity"],
  [STORAGE, "VolumeAttachment", { spec: { attacher: "d", nodeName: "n", source: {} } }, "spec.source"],
  [STORAGE, "VolumeAttributesClass", { driverName: "d" }, "parameters"],
  [NETWORKING, "ServiceCIDR", { spec: { cidrs: ["10.0.0.0/16", "10.1.0.0/16"] } }, "spec.cidrs"],
  [NETWORKING, "IPAddress", { spec: { parentRef: { resource: "services", name: "s" } } }, "metadata.name"],
];

const CHANGED: readonly [string, string, object, object, string][] = [
  [STORAGE, "CSIDriver", { spec: {} }, { spec: { attachRequired: false } }, "spec.attachRequired"],
  [STORAGE, "CSIStorageCapacity", { storageClassName: "c" }, { storageClassName: "d" }, "storageClassName"],
  [STORAGE, "VolumeAttachment", attachment, { spec: { ...attachment.spec, nodeName: "m" } }, "spec"],
  [NETWORKING, "ServiceCIDR", { spec: { cidrs: ["10.0.0.0/16"] } }, { spec: { cidrs: ["10.1.0.0/16"] } }, "spec.cidrs"],
];

describe("a new object", () => {
  it.each(VALID)("%s %s is valid and printed", (apiVersion, kind, content, name, cells) => {
    const resource = resourceForKind(apiVersion, kind)!;
    const object = objectOf(apiVersion, kind, content, name);
    expect(validateCreate(resource, object)).toEqual([]);
    expect(tableFor(resource, [object], { now: 0 }).rows[0]!.cells).toEqual([name, ...cells, "<unknown>"]);
  });

  it.each(INVALID)("%s %s with %j has an error in %s", (apiVersion, kind, content, field) => {
    const object = objectOf(apiVersion, kind, content);
    expect(validateCreate(resourceForKind(apiVersion, kind)!, object).map((error) => error.field)).toEqual([field]);
  });
});

it.each(CHANGED)("%s %s: %j cannot become %j", (apiVersion, kind, before, after, field) => {
  const [old, next] = [before, after].map((content) => objectOf(apiVersion, kind, content));
  const errors = validateUpdate(resourceForKind(apiVersion, kind)!, next!, old!);
  expect(errors.map((error) => error.field)).toEqual([field]);
});
