import { HOSTNAME_LABEL, type KubeObject, PODS, SERVICES, STATEFULSETS } from "@trireme/api";
import { PRIMARY_LABELS, REPLICATED_CLAIM } from "@trireme/contracts";
import { type ClusterObjects, clusterOf } from "@trireme/scheduling";
import { expect, it } from "vitest";
import { diagnose } from "./diagnose.ts";
import type { Facts } from "./facts.ts";
import { diagnoseLostVolume } from "./lost-volume.ts";

const annotations = { [REPLICATED_CLAIM]: "data" };
const ownerReferences = [{ kind: "StatefulSet", name: "db", uid: "s", controller: true }];

function factsOf(roles: readonly string[]): Facts {
  const pods = roles.map((role, i) => ({
    kind: "Pod",
    metadata: {
      name: `db-${i}`,
      ownerReferences,
      labels: { app: "db", ...(role === "primary" && PRIMARY_LABELS) },
      annotations: { ...annotations, status: JSON.stringify({ state: role }) },
    },
    spec: { nodeName: role === "pending" ? "" : `n${i}`, containers: [] },
    status: { conditions: [{ type: "Ready", status: /^(?:primary|standby)$/.test(role) ? "True" : "False" }] },
  }));
  return { now: 0, pods } as unknown as Facts;
}

function why(...roles: string[]) {
  const spec = { replicas: 3, template: { metadata: { annotations } } };
  const set = { metadata: { name: "db", uid: "s" }, spec, status: { replicas: 3, readyReplicas: 3 } };
  return diagnose(factsOf(roles), STATEFULSETS, set as KubeObject);
}

it.each([
  [["primary", "standby", "standby"], true, "has a primary and 2 streaming standbys"],
  [["standby", "standby", "standby"], false, "has no primary"],
  [["primary", "stopped", "stopped"], false, "has no streaming standby"],
  [["standby", "primary", "stopped"], false, "lacks a standby"],
])("judges the members %j as one database", (roles, healthy, message) => {
  expect(why(...roles)).toMatchObject({ healthy, message });
});

it("proposes to remove the standbys only if none of them has a node", () => {
  expect(why("primary", "pending", "pending")?.fixes[0]?.description).toContain("`standbys: 0`");
  expect(why("primary", "pending", "stopped")?.fixes).toEqual([]);
});

it("lists the members, and names those that do not work as causes", () => {
  expect(why("standby", "primary", "creating replica")).toMatchObject({
    details: [
      "db-0 on n0: standby",
      "db-1 on n1: primary",
      'db-2 on n2: not ready; its last report was "creating replica"',
    ],
    causes: [{ object: "pod/db-2" }],
  });
});

it("proposes no other selector for the Service of a database without a primary", () => {
  const service = { metadata: { name: "db" }, spec: { selector: { app: "db", ...PRIMARY_LABELS } } };
  expect(diagnose(factsOf(["stopped", "standby"]), SERVICES, service)).toMatchObject({
    message: "has no endpoints: its database has no primary",
    causes: [{ object: "pod/db-0" }],
    fixes: [],
  });
});

it.each([
  [null, "each member of its database needs a node of its own", ["tri cluster token create"]],
  [{ node: "n2" }, "it can only run on n2; n2 is cordoned", ["tri node uncordon n2"]],
])("explains why the member with the place %j has no node", (place, reason, commands) => {
  const names = ["n0", "n1", ...(place ? [place.node] : [])];
  const nodes = names.map((name) => ({
    metadata: { name, labels: { host: name } },
    spec: { unschedulable: name === "n2" },
    status: { allocatable: { pods: "9" }, conditions: [{ type: "Ready", status: "True" }] },
  }));
  const apart = [{ labelSelector: { matchLabels: { app: "db" } }, topologyKey: "host" }];
  const pods = factsOf(["primary", "standby", "stopped"]).pods!.map(({ metadata, spec }, i) => ({
    kind: "Pod",
    metadata: { ...metadata, namespace: "ns" },
    spec: {
      ...(i < 2 ? spec : { containers: [] }),
      affinity: { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: apart } },
      volumes: [{ name: "data", persistentVolumeClaim: { claimName: "data" } }],
    },
  }));
  const standbys = {
    id: "g",
    workload: "db",
    phase: "Running",
    members: [{ node: "n0" }, { node: "n1" }, place ?? {}],
  };
  const spec = { claimRef: { name: "data" }, local: { path: "/pv" }, nodeAffinity: {} };
  const volumes = [{ metadata: { name: "pv" }, spec, status: { data: { copies: { standbys } } } }];
  const claims = [
    { metadata: { name: "data", namespace: "ns" }, spec: { volumeName: "pv" }, status: { phase: "Bound" } },
  ];
  const cluster = clusterOf({ nodes, pods, volumes, claims } as unknown as ClusterObjects);
  const { message, fixes } = diagnose({ now: 0, nodes, pods, cluster } as unknown as Facts, PODS, pods[2]!);
  expect([message, fixes.map(({ command }) => command)]).toEqual([`does not fit on any node: ${reason}`, commands]);
});

it.each([
  ["starting", false, "replays its WAL, and accepts no connections yet"],
  ["creating replica", false, "copies the primary"],
  ["running", false, "does not stream from a primary"],
  ["crashed", true, "has not started PostgreSQL"],
  ["running", true, 'is not ready: the readiness probe of container "db" fails'],
])("explains a member that is %s by its state, unless it is the running primary (%s)", (state, isPrimary, message) => {
  const { metadata } = factsOf([state]).pods![0]!;
  const pod = {
    kind: "Pod",
    metadata: { ...metadata, uid: "p", labels: isPrimary ? PRIMARY_LABELS : {} },
    spec: { nodeName: "n0", containers: [{ name: "db", readinessProbe: { exec: { command: ["ready"] } } }] },
    status: { phase: "Running", containerStatuses: [{ name: "db", ready: false, state: { running: {} } }] },
  };
  const involvedObject = { uid: "p" };
  const events = [
    { metadata: {}, involvedObject, type: "Warning", reason: "Unhealthy", message: "Readiness probe failed: " },
  ];
  expect(diagnose({ now: 0, events } as unknown as Facts, PODS, pod).message).toBe(message);
});

it("names the standbys that have a part of the rows of a lost primary", () => {
  const members = [{ node: "n0", hasCopy: true }, { node: "n1" }, {}];
  const volume = {
    metadata: { name: "pv", labels: { [HOSTNAME_LABEL]: "n0" } },
    spec: { claimRef: { namespace: "shop" }, local: { path: "/pv" } },
    status: { data: { copies: { standbys: { id: "g", workload: "db", phase: "Running", members } } } },
  };
  const claim = { metadata: { name: "data" }, spec: { volumeName: "pv" } };
  expect(diagnoseLostVolume({ now: 0, nodes: [], volumes: [volume] } as unknown as Facts, claim)!.details).toEqual([
    "it has no backup, so its only complete copy is on the disk of n0: /pv",
    expect.stringMatching(/^db-1 had not caught up, .* `tri exec -T -p shop db-1 -- pg_dumpall /),
  ]);
});
