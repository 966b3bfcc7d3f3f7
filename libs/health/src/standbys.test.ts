import type { KubeObject, PersistentVolume, Pod } from "@trireme/api";
import { PRIMARY_LABELS, REPLICATED_CLAIM } from "@trireme/contracts";
import { expect, it } from "vitest";
import { BACKING_OFF, CREATING, World, at, deployment, node, pod, project } from "../testing/world.ts";

const annotations = { [REPLICATED_CLAIM]: "data" };
const spec = { replicas: 3, template: { metadata: { annotations }, spec: { containers: [] } } };
const DATABASE = { ...deployment("db"), kind: "StatefulSet", spec } as KubeObject;
const members = [0, 1, 2].map((i) => ({ node: `n${i}`, token: "t" }));
const VOLUME: PersistentVolume = {
  metadata: { name: "pv" },
  spec: { claimRef: { name: "data" } },
  status: { data: { copies: { standbys: { id: "g", workload: "db", phase: "Running", members } } } },
};

function member(ordinal: number, role: string): Pod {
  const status = { crashing: BACKING_OFF, starting: CREATING }[role];
  const base = pod("db", `n${ordinal}`, status, role === "starting" ? 0 : -600);
  const ownerReferences = [{ kind: "StatefulSet", name: "db", controller: true }];
  const labels = role === "primary" ? PRIMARY_LABELS : {};
  const metadata = { ...base.metadata, name: `db-${ordinal}`, annotations, labels, ownerReferences };
  if (role !== "pending") return { ...base, metadata } as unknown as Pod;
  const conditions = [{ type: "PodScheduled", status: "False", reason: "Unschedulable" }];
  const volumes = [{ name: "v", persistentVolumeClaim: { claimName: "data" } }];
  const pending = { spec: { containers: [], volumes }, status: { conditions } };
  return { metadata: { ...metadata, creationTimestamp: at(0) }, kind: "Pod", ...pending } as unknown as Pod;
}

const facts = (roles: string, first = node("n0")) => ({
  workloads: [deployment("web"), DATABASE],
  pods: [pod("web", "n2"), ...roles.split(" ").map((role, i) => member(i, role))],
  nodes: new Map([first, node("n1"), node("n2")]),
  volumes: [VOLUME],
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
