import { HOSTNAME_LABEL, type KubeObject, type PersistentVolume, type Pod } from "@trireme/api";
import { MEMBER_STATUS, type MachineStatus, PRIMARY_LABELS, REPLICATED_CLAIM } from "@trireme/contracts";
import { expect, it } from "vitest";
import { BACKING_OFF, CREATING, World, at, deployment, node, pod, project } from "../testing/world.ts";
import { statusFindings } from "./evidence.ts";

const annotations = { [REPLICATED_CLAIM]: "data" };
const spec = { replicas: 3, template: { metadata: { annotations }, spec: { containers: [] } } };
const DATABASE = { ...deployment("db"), kind: "StatefulSet", spec } as KubeObject;
const members = [0, 1, 2].map((i) => ({ node: `n${i}`, token: "t" }));
const volumeOf = (places: typeof members): PersistentVolume => ({
  metadata: { name: "pv", labels: { [HOSTNAME_LABEL]: "n0" } },
  spec: { claimRef: { name: "data" }, nodeAffinity: {} },
  status: { data: { copies: { standbys: { id: "g", workload: "db", phase: "Running", members: places } } } },
});
const volumes = [{ name: "v", persistentVolumeClaim: { claimName: "data" } }];

function member(ordinal: number, role: string): Pod {
  const status = { crashing: BACKING_OFF, starting: CREATING }[role];
  const base = pod("db", `n${ordinal}`, status, role === "starting" ? 0 : -600);
  const ownerReferences = [{ kind: "StatefulSet", name: "db", controller: true }];
  const labels = role === "primary" ? PRIMARY_LABELS : {};
  const metadata = { ...base.metadata, name: `db-${ordinal}`, annotations, labels, ownerReferences };
  if (role !== "pending") return { ...base, metadata, spec: { ...base.spec, volumes } } as unknown as Pod;
  const conditions = [{ type: "PodScheduled", status: "False", reason: "Unschedulable" }];
  const pending = { spec: { containers: [], volumes }, status: { conditions } };
  return { metadata: { ...metadata, creationTimestamp: at(0) }, kind: "Pod", ...pending } as unknown as Pod;
}

const facts = (roles: string, first = node("n0")) => ({
  workloads: [deployment("web"), DATABASE],
  pods: [pod("web", "n2"), ...roles.split(" ").map((role, i) => member(i, role))],
  nodes: new Map([first, node("n1"), node("n2")]),
  volumes: [volumeOf(members)],
});
const LOST = node("n0", "Unknown");

it.each([
  ["primary standby standby", undefined, "Healthy"],
  ["standby standby standby", undefined, "Down: its database has no primary"],
  ["primary starting starting", undefined, "Starting"],
  ["primary standby starting", undefined, "Degraded: its database lacks a standby"],
  ["primary standby standby", LOST, "Down: its database has no primary: a member was on n0"],
  ["standby primary standby", LOST, "Degraded: its database lacks a standby: a member was on n0"],
  ["pending primary standby", LOST, "Degraded: its database lacks a standby: a member was on n0"],
  ["standby primary crashing", LOST, "Down: its database has no streaming standby: a member was on n0"],
])("judges the members %s as one database", (roles, first, state) => {
  expect(new World().run(1, facts(roles, first)).state).toBe(state);
});

it("says in few words that a member has no node", () => {
  const world = new World().run(120, { ...facts("primary standby pending"), volumes: [volumeOf(members.slice(0, 2))] });
  expect(world.state).toBe("Degraded: its database lacks a standby: a member has no node");
});

it("is not healthy while a release stops the members to change their number", () => {
  const deleted = { ...DATABASE, metadata: { ...DATABASE.metadata, deletionTimestamp: at(0) } };
  const stopping = { ...facts("standby"), workloads: [deployment("web"), deleted], project: project("Applying") };
  expect(new World().run(1, stopping).state).toBe("Starting");
});

it("raises an alert for a failed standby at once, and for a drained one after the time of a maintenance", () => {
  expect(new World().run(20, facts("primary standby crashing")).begun).toEqual(["application/blog"]);
  const drained = new World().run(800, facts("pending primary standby", node("n0", "True", { unschedulable: true })));
  expect([drained.state, drained.begun]).toEqual(["Degraded: its database lacks a standby", []]);
  expect(drained.run(200).begun).toEqual(["application/blog"]);
});

/** Returns the evidence and the alerts of machines whose disks have a fault. */
function withDisks(names: string, disk: MachineStatus["disk"] = { folder: "run", fault: "Stalled" }) {
  const status = { down: [], restarting: [], hasPods: true, disk };
  const evidence = { status, isSilent: false, offsetMs: 0, arePodsReachable: true, brokenPaths: [] };
  const findings = names.split(" ").flatMap((name) => statusFindings(name, status, true));
  return {
    evidence: new Map(names.split(" ").map((name) => [name, evidence])),
    clusterAlerts: findings.map(({ id, type, severity, summary, fix = "" }) => {
      return { id, type, severity, summary, fix, since: at(0) };
    }),
  };
}

it.each([
  ["the primary's disk has stalled", "Down", withDisks("n0"), node("n0")],
  ["the primary's disk and its node have stalled", "Down", withDisks("n0"), LOST],
  ["both standbys' disks have stalled", "Down", withDisks("n1 n2"), node("n0")],
  ["one standby's disk has stalled", "Degraded", withDisks("n1"), node("n0")],
  [
    "another disk of the primary has stalled",
    "Degraded",
    withDisks("n0", { folder: "store", fault: "Stalled" }),
    node("n0"),
  ],
])("if %s, ready members are %s", (_, state, disks, first) => {
  const { report } = new World().run(1, { ...facts("primary standby standby", first), ...disks });
  expect(report.applications).toMatchObject([{ state, fix: expect.stringMatching(/^switch n\d off/) }]);
});

it("is down if the disk of a database without standbys has stalled", () => {
  const plain = pod("db", "n0");
  const pods = [pod("web", "n2"), { ...plain, spec: { ...plain.spec, volumes } }];
  const given = { ...facts("primary"), workloads: [deployment("web"), deployment("db")], pods, ...withDisks("n0") };
  expect(new World().run(1, given).state).toBe("Down: its database runs on n0, and the disk of n0 has stalled");
});

it("is down while commits wait for standbys that start again, unlike during their first copy", () => {
  const starting = facts("primary starting starting");
  expect(new World().run(30, starting).state).toBe("Starting");
  const again = new World().run(10, {
    ...starting,
    volumes: [volumeOf(members.map((one) => ({ ...one, hasCopy: true })))],
  });
  expect(again.state).toBe("Starting");
  expect(again.run(20).state).toBe("Down: its database has no streaming standby");
});

it("warns of the parameters that ALTER SYSTEM has not set alike on all members", () => {
  const alertsOf = (...reports: (object | null)[]) => {
    const pods = reports.map((altered, i) => {
      const one = member(i, i === 0 ? "primary" : "standby");
      const status = { [MEMBER_STATUS]: JSON.stringify({ tags: { altered } }) };
      return { ...one, metadata: { ...one.metadata, annotations: { ...annotations, ...status } } };
    });
    return new World().run(61, { ...facts("primary"), pods: [pod("web", "n2"), ...pods] }).report.alerts;
  };
  expect(alertsOf({ jit: "a" }, { jit: "a" }, null)).toEqual([]);
  expect(alertsOf({ jit: "a", work_mem: "b" }, { jit: "a" }, { jit: "a" })).toMatchObject([
    { type: "SettingsDiffer", reason: expect.stringMatching(/changes work_mem$/) },
  ]);
});
