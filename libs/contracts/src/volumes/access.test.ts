import { type CSIDriver, DETACH_FENCES, type PersistentVolume } from "@trireme/api";
import { expect, it } from "vitest";
import { isUnfenceable } from "./access.ts";
import { hasReadWriteMany } from "./classes.ts";

const CLOUD = "csi.hetzner.cloud";
const disk = (driver: string) => ({ csi: { driver }, accessModes: ["ReadWriteOnce"] });

function driver(name: string, fences?: string, attachRequired = true): CSIDriver {
  return { metadata: { name, ...(fences && { annotations: { [DETACH_FENCES]: fences } }) }, spec: { attachRequired } };
}

it.each<[string, boolean, object, CSIDriver[]]>([
  ["a cloud disk", false, disk(CLOUD), [driver("other", "false"), driver(CLOUD)]],
  ["a cloud disk without a CSIDriver", false, disk(CLOUD), []],
  ["a cloud disk that is not attached", true, disk(CLOUD), [driver(CLOUD, "true", false)]],
  ["a cloud disk whose detach is declared unsafe", true, disk(CLOUD), [driver(CLOUD, "false")]],
  ["the disk of an unknown driver", true, disk("other"), [driver("other")]],
  ["a disk whose detach is declared safe", false, disk("other"), [driver("other", "true")]],
  ["an NFS export for one writer", true, { nfs: {} }, [driver(CLOUD)]],
  ["a volume for many writers", false, { ...disk("other"), accessModes: ["ReadWriteOnce", "ReadWriteMany"] }, []],
  ["a local folder", false, { local: {} }, []],
  ["a folder of the machine", false, { hostPath: {} }, []],
])("%s needs a power-off before a failover: %s", (_, expected, spec, drivers) => {
  expect(isUnfenceable({ metadata: { name: "pv" }, spec } as PersistentVolume, drivers)).toBe(expected);
});

it.each([
  ["nfs.csi.k8s.io", true],
  ["rook-ceph.cephfs.csi.ceph.com", true],
  ["not-nfs.csi.k8s.io", false],
  [CLOUD, false],
])("several nodes can write a volume of %s: %s", (provisioner, expected) => {
  expect(hasReadWriteMany({ metadata: { name: "class" }, provisioner })).toBe(expected);
});
