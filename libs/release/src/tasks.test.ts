import type { KubeObject } from "@trireme/api";
import { DEPENDS_ON, MANIFEST_SERVICE, VOLUME_ANNOTATIONS } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { mounting, objectOf } from "../testing/projects.ts";
import { type Dependents, serviceState } from "./service-state.ts";
import { type TaskFacts, inheritedTasks, isAwaited, planTasks, runsAgain } from "./tasks.ts";
import { type Watched, isSettled } from "./verdict.ts";

const job = (claimName: string, type?: string) => ({
  kind: "Job",
  metadata: { name: "migrate", uid: "migrate" },
  spec: { template: { spec: { volumes: [{ persistentVolumeClaim: { claimName } }] } } },
  status: { conditions: [{ type, status: "True" }] },
});
const web = (dependsOn: string) => ({
  kind: "Deployment",
  metadata: { name: "web" },
  spec: { template: { metadata: { annotations: { [DEPENDS_ON]: dependsOn } } } },
});

describe("a running Job", () => {
  const pod = {
    metadata: { name: "p", ownerReferences: [{ uid: "migrate" }] },
    spec: { containers: [{ name: "migrate" }] },
    status: { conditions: [{ type: "Ready", status: "True" }] },
  };
  const running = (dependsOn: string): Watched => {
    const dependents = { pods: [pod], replicaSets: [] } as unknown as Dependents;
    const state = serviceState(job("data"), dependents, { isAwaited: isAwaited(job("data"), [web(dependsOn)]) });
    return { workload: job("data"), state, isUpdate: false, memory: { unreadyAt: 0 } };
  };

  it("holds up the release only if a service awaits its completion", () => {
    const phases = ["migrate=completed", "migrate=started", "other=completed"].map((one) => running(one).state.phase);
    expect(phases).toEqual(["waiting", "ready", "ready"]);
  });

  it("must otherwise stay up as long as other services", () => {
    expect([3_000, 6_000].map((now) => isSettled(running(""), now, 2_000))).toEqual([false, true]);
  });
});

it.each([
  ["an awaited task with a folder of the machine", job("sql", "Complete"), "migrate=completed", true],
  ["one that still runs", job("sql"), "migrate=completed", false],
  ["one with a volume", job("data", "Complete"), "migrate=completed", false],
  ["a task that nothing awaits", job("sql", "Complete"), "", false],
  ["a task that has failed", job("data", "Failed"), "", true],
])("runsAgain: %s", (_, task, dependsOn, result) => {
  const folder = { metadata: { name: "sql", annotations: { [VOLUME_ANNOTATIONS.folder]: "/shop/sql" } } };
  expect(runsAgain(task, [task, web(dependsOn), folder, { metadata: { name: "data" } }])).toBe(result);
});

const versionWith = (...objects: KubeObject[]) => ({ name: "shop", objects, inactive: [], pins: {} });
const seed = (claim = "data", spec = {}) =>
  objectOf("Deployment", "seed", { template: { spec: mounting(claim) }, ...spec });
const claimAt = (name: string, second: number) =>
  objectOf("PersistentVolumeClaim", name, {}, { creationTimestamp: `2026-01-01T00:00:${second}Z` });

it.each<[string, KubeObject[], KubeObject[], boolean]>([
  ["is unchanged", [seed()], [claimAt("data", 30), claimAt("other", 31)], true],
  ["has another strategy", [seed("data", { strategy: { type: "Recreate" } })], [], true],
  ["stands beside a Deployment without a spec", [objectOf("Deployment", "web"), seed()], [], true],
  ["has changed", [seed("other")], [], false],
  ["has left the version", [], [], false],
  ["has got a new volume since", [seed()], [claimAt("data", 31)], false],
])("whether a task that %s still counts as completed", (_, objects, members, expected) => {
  const ended = { time: "2026-01-01T00:00:10Z", durationSeconds: 20 };
  const failed = { ...ended, revision: 2, secretName: "", digest: "", cause: "", version: versionWith() };
  const good = { ...failed, revision: 1, outcome: "good", completedTasks: ["seed"], version: versionWith(seed()) };
  expect(inheritedTasks([good, failed], versionWith(...objects), members)).toEqual(expected ? ["seed"] : []);
});

const COMPLETE = { status: { conditions: [{ type: "Complete", status: "True" }] } };
const db = (image: string) => objectOf("Deployment", "db", { template: { spec: { containers: [{ image }] } } });
const task = (claim = "data", metadata = {}): KubeObject => {
  const template = { metadata: { annotations: { [DEPENDS_ON]: "db" } }, spec: mounting(claim) };
  return { ...objectOf("Job", "task", { template }, metadata), ...COMPLETE };
};
const FROM_MANIFEST = task("data", { annotations: { [MANIFEST_SERVICE]: "task" } });

/** The live task and the planned one, the new image of its database, and what an update and a rollback do. */
it.each<[string, KubeObject | undefined, KubeObject, string, Partial<TaskFacts>, string, string]>([
  ["is unchanged", task(), task(), "a", {}, "", ""],
  ["has changed", task("old"), task(), "a", {}, "repeated due", "omitted"],
  ["gets a new database", task(), task(), "b", {}, "repeated due", "omitted due"],
  ["is still due", task(), task(), "a", { completed: [], due: ["task"] }, "repeated due", "omitted due"],
  ["has lost its Job", undefined, task(), "a", {}, "omitted", "omitted"],
  ["is being deleted", task("data", { deletionTimestamp: "t" }), task(), "a", {}, "omitted", "omitted"],
  ["has lost the Job of its manifest", undefined, FROM_MANIFEST, "a", {}, "repeated due", "omitted"],
  ["has an open Job", { ...task(), status: {} } as KubeObject, task(), "a", {}, "", "omitted"],
  ["has never completed", task("old"), task(), "b", { completed: [] }, "", ""],
])("the plan for a task that %s", (_, before, object, image, facts, ...expected) => {
  const dryRuns = [
    { object, before, after: object, result: "configured" },
    { object: db(image), before: db("a"), after: db(image), result: "configured" },
  ];
  const lists = [false, true].map((isRollback) => {
    const plan = planTasks({
      objects: [object, db(image)],
      dryRuns,
      completed: ["task"],
      due: [],
      isRollback,
      ...facts,
    });
    return Object.entries(plan).flatMap(([list, names]) => (names.length > 0 ? list : []));
  });
  expect(lists.map((one) => one.join(" "))).toEqual(expected);
});
