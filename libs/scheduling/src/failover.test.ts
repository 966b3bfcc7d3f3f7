import type { CSIDriver, Node, PersistentVolume, Pod } from "@trireme/api";
import { DETACH_FENCES, FENCED_PODS, FENCING, PART_OF_LABEL } from "@trireme/contracts";
import { expect, it } from "vitest";
import { type Failover, failoverOf } from "./volumes.ts";

const EBS = "ebs.csi.aws.com";
const nodes = ["n1", "n2"].map((name) => ({
  metadata: { name, labels: { zone: "a", host: name }, annotations: { [FENCED_PODS]: "v1 15 announced" } },
  status: { nodeInfo: { kubeletVersion: "v1" } },
})) as unknown as Node[];
const driver = (name: string, fences: string, attachRequired = true): CSIDriver => ({
  metadata: { name, annotations: { [DETACH_FENCES]: fences } },
  spec: { attachRequired },
});
const drivers = [driver("fences", "true"), driver("unattached", "true", false), driver("csi.hetzner.cloud", "false")];
const csi = (name: string) => ({ csi: { driver: name } });
const within = (key: string, value: string) => ({
  ...csi(EBS),
  nodeAffinity: {
    required: { nodeSelectorTerms: [{ matchExpressions: [{ key, operator: "In", values: [value] }] }] },
  },
});
const MEMBER = { ownerReferences: [{ kind: "StatefulSet", controller: true }] };
const hostPath = (readOnly: boolean) => ({
  containers: [{ volumeMounts: [{ name: "a", readOnly }] }],
  volumes: [{ name: "a", hostPath: { path: "/a" } }],
});

it.each<[string, Failover, object[], object?, object?]>([
  ["no volume", "replaced", []],
  ["a StatefulSet", "manual", [], MEMBER],
  ["an announcement", "watchdog", [csi(EBS)], { uid: "announced" }],
  ["an announcement and NFS", "manual", [{ nfs: {} }], { uid: "announced" }],
  ["a request that is not announced", "manual", [csi(EBS)], { annotations: { [FENCING]: "true" } }],
  ["fencing turned off", "manual", [csi(EBS)], { annotations: { [FENCING]: "false" } }],
  ["a shared volume", "replaced", [{ nfs: {}, accessModes: ["ReadWriteMany"] }]],
  ["a disk of a zone", "detach", [within("zone", "a")]],
  ["a disk of a node", "pinned", [within("host", "n1")]],
  ["a disk and a folder", "pinned", [csi(EBS), { local: {} }]],
  ["a disk and a folder of all nodes", "detach", [csi(EBS), { hostPath: {} }]],
  ["a selected node", "pinned", [csi(EBS)], {}, { nodeSelector: { host: "n1" } }],
  ["an annotated driver", "detach", [csi("fences")], MEMBER],
  ["a disk and an unknown driver", "manual", [csi(EBS), csi("rbd.csi.ceph.com")]],
  ["a driver that does not attach", "manual", [csi("unattached")]],
  ["a driver that is turned off", "manual", [csi("csi.hetzner.cloud")]],
  ["a host path that it reads", "detach", [csi(EBS)], {}, hostPath(true)],
  ["a host path that it writes", "manual", [csi(EBS)], {}, hostPath(false)],
])("a pod with %s: %s", (_, expected, specs, metadata = {}, spec = {}) => {
  const pod = { metadata, spec: { nodeName: "n1", containers: [], ...spec } } as unknown as Pod;
  const labels = { [PART_OF_LABEL]: "shop" };
  const volumes = specs.map(
    (one) =>
      ({ metadata: { labels }, spec: { accessModes: ["ReadWriteOnce"], ...one } }) as unknown as PersistentVolume,
  );
  expect(failoverOf(pod, { volumes, drivers, nodes })).toBe(expected);
});
