/** Goal: no pod of a volume group leaves another one pending. Method: place the pods of a group in each order. */
import { HOSTNAME_LABEL, type Node, type PersistentVolume, type PersistentVolumeClaim, type Pod } from "@trireme/api";
import { createPrng } from "@trireme/base";
import { LOCAL_PATH_PROVISIONER, LOCAL_PATH_ROOT, VOLUME_ANNOTATIONS, VOLUME_GROUP_LABEL } from "@trireme/contracts";
import { expect, it } from "vitest";
import { clusterOf, explainScheduling, schedule } from "./index.ts";

const NODES: Node[] = ["n1", "n2", "n3"].map((name) => ({
  metadata: { name, labels: { [HOSTNAME_LABEL]: name, zone: name }, annotations: { [LOCAL_PATH_ROOT]: "/var" } },
  status: { allocatable: { cpu: "2", memory: "4Gi", pods: "110" } },
}));
const CLASS = {
  metadata: { name: "c" },
  provisioner: LOCAL_PATH_PROVISIONER,
  volumeBindingMode: "WaitForFirstConsumer",
};

type Spec = PersistentVolume["spec"];
const within = (key: string, value: string): Spec => ({
  nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [{ key, operator: "In", values: [value] }] }] } },
});
const local = (node: string): Spec => ({ local: { path: "/v" }, ...within(HOSTNAME_LABEL, node) });
const DISK: Spec = { csi: { driver: "disk", volumeHandle: "1" }, accessModes: ["ReadWriteOnce"] };
const SHARED: Spec = { ...DISK, accessModes: ["ReadWriteMany"] };

function member(name: string, ...claims: string[]): Pod {
  const labels = { [VOLUME_GROUP_LABEL]: "v1" };
  const term = { labelSelector: { matchLabels: labels }, topologyKey: HOSTNAME_LABEL };
  return {
    metadata: { name, namespace: "shop", labels },
    spec: {
      containers: [],
      volumes: claims.map((claimName) => ({ name: claimName, persistentVolumeClaim: { claimName } })),
      affinity: { podAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [term] } },
    },
  };
}
const A = member("a", "v1");
const B = member("b", "v1", "v2");
const C = member("c", "v2");
const on = (nodeName: string, pod: Pod): Pod => ({ ...pod, spec: { ...pod.spec, nodeName } });

/** An undefined volume is not provisioned yet. The claims of 0.5.0 do not list their group. */
function clusterWith(specs: Record<string, Spec | undefined>, pods: Pod[] = [], listsGroup = true) {
  const annotations = listsGroup ? { [VOLUME_ANNOTATIONS.group]: "v1\nv2" } : {};
  const claims = Object.entries(specs).map(([name, spec]): PersistentVolumeClaim => ({
    metadata: { name, namespace: "shop", annotations },
    spec: { storageClassName: "c", ...(spec && { volumeName: name }) },
    status: { phase: spec ? "Bound" : "Pending" },
  }));
  const volumes = Object.entries(specs).flatMap(([name, spec]) => (spec ? { metadata: { name }, spec } : []));
  return clusterOf({ nodes: NODES, pods, claims, volumes, classes: [CLASS] });
}

function placeAll(cluster: ReturnType<typeof clusterOf>, ...pods: Pod[]): string[] {
  return pods.map((pod) => {
    const result = schedule(cluster, pod, createPrng(1));
    if (result.kind === "unschedulable") return "pending";
    cluster.assume(pod, result.node);
    return result.node;
  });
}

it.each<[string, Spec | undefined, Spec | undefined]>([
  ["a local and a new volume", local("n3"), undefined],
  ["a local volume and a disk", local("n3"), DISK],
  ["a local and a shared volume", local("n3"), SHARED],
  ["a disk of a zone and a new volume", { ...DISK, ...within("zone", "n3") }, undefined],
])("a group with %s runs where its volumes are, in any order", (_, v1, v2) => {
  for (const order of [
    [A, B, C],
    [B, C, A],
    [C, A, B],
  ])
    expect(placeAll(clusterWith({ v1, v2 }), ...order)).toEqual(["n3", "n3", "n3"]);
});

it("places a pod at its local volume although another pod of its group runs elsewhere", () => {
  const cluster = clusterWith({ v1: local("n3"), v2: SHARED }, [on("n1", C)], false);
  expect(placeAll(cluster, B, A)).toEqual(["n3", "n3"]);
});

it("follows the local volume of the group instead of a pod that has stayed on the old node", () => {
  const cluster = clusterWith({ v1: local("n3"), v2: SHARED }, [on("n1", member("old", "v2"))]);
  expect(placeAll(cluster, C)).toEqual(["n3"]);
});

it("runs what it can of a group whose local volumes are on two nodes", () => {
  expect(placeAll(clusterWith({ v1: local("n3"), v2: local("n2") }), A, B, C)).toEqual(["n3", "pending", "n2"]);
});

it("keeps a group without a local volume together by its affinity", () => {
  expect(placeAll(clusterWith({ v1: DISK, v2: undefined }, [on("n2", A)]), C, B)).toEqual(["n2", "n2"]);
});

it("names the volume of the group that excludes a node", () => {
  const explanation = explainScheduling(clusterWith({ v1: local("n3"), v2: DISK }), C);
  expect(JSON.stringify(explanation)).toContain('{"type":"moveVolume","claim":"v1","volume":"v1"}');
});

it.each([
  [255, true],
  [256, false],
])("reads only the first names of a group, which a tenant lists: after %i others", (others, isRead) => {
  const annotations = { [VOLUME_ANNOTATIONS.group]: `${"\n".repeat(others)}v2` };
  const claims = [
    { metadata: { name: "v1", namespace: "shop", annotations }, spec: { storageClassName: "c" } },
    { metadata: { name: "v2", namespace: "shop" }, spec: { volumeName: "v2" } },
  ];
  const volumes = [{ metadata: { name: "v2" }, spec: local("gone") }];
  const [node] = placeAll(clusterOf({ nodes: NODES, pods: [], claims, volumes, classes: [CLASS] }), A);
  expect(node === "pending").toBe(isRead);
});
