import { expect, it } from "vitest";
import type { Change } from "./changes.ts";
import type { PostMortem } from "./node-records.ts";
import { suspectsOf } from "./suspects.ts";

const MINUTE = 60_000;
const IMAGE = "spec.template.spec.containers[0].image";

const failure = {
  namespace: "shop",
  pod: "web-abc-x",
  labels: { "pod-template-hash": "abc" },
  owner: { kind: "ReplicaSet", name: "web-abc" },
  references: [{ kind: "ConfigMap", name: "config" }],
  podCreatedAt: 50 * MINUTE,
  startedAt: 70 * MINUTE,
  finishedAt: 71 * MINUTE,
} as unknown as PostMortem;

function change(minute: number, reference: string, rest: Partial<Change> = {}, namespace = "shop"): Change {
  const [kind, name] = reference.split("/");
  const base = { revision: minute, time: minute * MINUTE, verb: "update", bySystem: false, fields: [IMAGE] };
  return { ...base, object: { kind, name, namespace }, ...rest } as Change;
}

const minutes = (postMortem: PostMortem, changes: readonly Change[]): number[] =>
  suspectsOf(postMortem, changes).map(({ revision }) => revision);

it("returns the changes since the previous rollout that can affect the pod, newest first", () => {
  const changes = [
    change(5, "ConfigMap/config"),
    change(10, "Deployment/web"),
    change(20, "ConfigMap/config"),
    change(21, "Secret/config"),
    change(22, "ConfigMap/config", {}, "other"),
    change(30, "Deployment/web", { fields: ["spec.replicas"] }),
    change(40, "Deployment/web-abc"),
    change(45, "ReplicaSet/web-abc", { bySystem: true }),
    change(50, "Deployment/web"),
    change(60, "Deployment/web"),
    change(65, "ConfigMap/config", { verb: "delete" }),
    change(80, "ConfigMap/config"),
  ];
  expect(minutes(failure, changes)).toEqual([65, 50, 20]);
  expect(minutes({ ...failure, lastStableStart: 51 * MINUTE }, changes)).toEqual([65]);
});

it("suspects nothing of a workload that never worked", () => {
  const changes = [
    change(49, "ConfigMap/config", { verb: "create" }),
    change(50, "Deployment/web", { verb: "create" }),
  ];
  expect(minutes(failure, changes)).toEqual([]);
});

it("finds the CronJob of a pod, and the changes of a pod without a controller", () => {
  const changes = [
    change(10, "CronJob/report"),
    change(50, "Pod/web-abc-x", { verb: "create" }),
    change(60, "Pod/web-abc-x"),
  ];
  expect(minutes({ ...failure, owner: { kind: "Job", name: "report-29000000" } }, changes)).toEqual([60, 10]);
  expect(minutes({ ...failure, owner: undefined }, changes)).toEqual([60]);
});
