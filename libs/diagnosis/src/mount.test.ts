import type { PersistentVolumeClaim, Pod } from "@trireme/api";
import { expect, it } from "vitest";
import { diagnoseClaim } from "./claim.ts";
import type { Facts } from "./facts.ts";
import { diagnosePods } from "./pod.ts";

const WAITING = { containerStatuses: [{ name: "c", state: { waiting: { reason: "ContainerCreating" } } }] };
const READY = {
  conditions: [{ type: "Ready", status: "True" }],
  containerStatuses: [{ name: "c", ready: true, state: { running: {} } }],
};
const NFS = { volumes: [{ metadata: { name: "pv" }, spec: { nfs: { server: "nas", path: "/x" } } }] };
const attached = (nodeName: string, status: object) => ({
  attachments: [{ spec: { nodeName, source: { persistentVolumeName: "pv" } }, status }],
});
const warned = (reason: string, message: string) => ({
  events: [{ type: "Warning", reason, message, involvedObject: { uid: "u" }, lastTimestamp: "1970-01-01T00:00:00Z" }],
});
const TIMEOUT = warned("FailedMount", 'MountVolume.SetUp failed for volume "v" : timed out');

function explain(given: object, status: object = WAITING): string {
  const volumes = [{ name: "v", persistentVolumeClaim: { claimName: "data" } }];
  const pod = {
    metadata: { name: "p", uid: "u" },
    spec: { nodeName: "n1", containers: [{ name: "c" }], volumes },
    status,
  };
  const facts = {
    now: 0,
    claims: [{ metadata: { name: "data" }, spec: { volumeName: "pv" } }],
    volumes: [{ metadata: { name: "pv" }, spec: { csi: { driver: "disk" } } }],
    csiNodes: [{ metadata: { name: "n1" }, spec: { drivers: [{ name: "disk" }] } }],
    drivers: [],
    ...attached("n1", { attached: true }),
    ...given,
  };
  return diagnosePods(facts as unknown as Facts, [pod as Pod])
    .flatMap(({ details, message }) => [message, ...details])
    .join("; ");
}

it.each([
  ["disk is not registered on n1", { csiNodes: [] }],
  ["disk has not attached it to n1; quota", attached("n1", { attachError: { message: "quota" } })],
  ["disk has not detached it from n2", attached("n2", { attached: true })],
  ["disk fails or hangs on n1; MountVolume", TIMEOUT],
  ["n1 cannot access /x on the NFS server nas", { ...NFS, ...TIMEOUT }],
  ["cannot start", warned("FailedMount", 'MountVolume.SetUp failed for volume "other" : not found')],
  ["is being created", { attachments: [], drivers: [{ metadata: { name: "disk" }, spec: { attachRequired: false } }] }],
])("reports of a waiting pod: %s", (text, facts) => expect(explain(facts)).toContain(text));

it("blames a mount that fails, and not the container's earlier exit", () => {
  const waiting = { reason: "ContainerCreating", message: "the folder is missing" };
  const containerStatuses = [{ name: "c", state: { waiting }, lastState: { terminated: { exitCode: 0 } } }];
  expect(explain({}, { containerStatuses })).toMatch(/^cannot start .*: the folder is missing/);
});

it("names the dead server of a ready pod while its node reports it", () => {
  const facts = { ...NFS, ...warned("VolumeConditionAbnormal", "Volume v: no response") };
  expect(explain(facts, READY)).toContain("cannot use volume v: n1 cannot access /x on the NFS server nas");
  expect(explain({ ...facts, now: 3600_000 }, READY)).toBe("");
  expect(explain({ csiNodes: [], ...TIMEOUT }, READY)).toBe("");
});

it("names the provisioner of a claim only once it is due", () => {
  const classes = [{ metadata: { name: "c" }, provisioner: "disk", volumeBindingMode: "WaitForFirstConsumer" }];
  const claim = (annotations = {}): PersistentVolumeClaim => ({
    metadata: { name: "data", annotations },
    spec: { storageClassName: "c", accessModes: ["ReadWriteMany"] },
  });
  expect(diagnoseClaim({ now: 0, classes }, claim())).toBeUndefined();
  const due = claim({ "volume.kubernetes.io/selected-node": "n1", "volume.kubernetes.io/storage-provisioner": "disk" });
  for (const facts of [{ now: 0, classes }, { now: 0 }])
    expect(diagnoseClaim(facts, due)?.message).toContain("provisioner disk has not provided");
});
