import type { Job, KubeObject, ProjectSpec } from "@trireme/api";
import { ON_SUCCESS, PART_OF_LABEL } from "@trireme/contracts";
import { previousRevision } from "@trireme/release";
import { expect, it } from "vitest";
import {
  ANSWERED,
  AUTOMATIC_ROLLBACK,
  BASELINE,
  type Change,
  READY,
  SERVICE,
  after,
  checkpoint,
  deleted,
  entry,
  job,
  member,
  ofService,
  pod,
  releasing,
  result,
  workload,
} from "../../../testing/project-fixture.ts";
import { type Attempt, decideApply, decideClear, decideOverdue, decidePlan, dueObjects, restartsOf } from "./apply.ts";

const web = workload("web");
const attempt = (object: KubeObject, outcome: Attempt["result"]): Attempt => ({
  object,
  before: object,
  after: object,
  result: outcome,
});

it("replaces a workload with an immutable change, but never a claim", () => {
  const objects = [web, member("PersistentVolumeClaim", "data"), workload("other")];
  const attempts = objects.map((one, i) => attempt(one, i < 2 ? "replaced" : "changed"));
  expect(checkpoint(decidePlan({ pods: [], ...releasing(objects), attempts, members: objects }))).toMatchObject({
    step: "Clear",
    obsolete: ["Deployment/web"],
  });
});

it("removes a service before the verdict only if it is in the way", () => {
  const next = workload("new", { hostNetwork: true });
  const members = [web, workload("old", { hostNetwork: true })];
  const state = releasing([next], {}, { removeOrphans: true });
  const decision = decidePlan({ pods: [], ...state, attempts: [attempt(next, "changed")], members });
  expect(checkpoint(decision)?.obsolete).toEqual(["Deployment/old"]);
});

it.each([
  ["rejected", 0, false, "Failed"],
  ["rejected", 0, true, "Return failed"],
  ["unavailable", 59_000, false, ""],
  ["unavailable", 60_000, false, "Failed"],
] as const)("a dry run that is %s after %i ms; supersedes: %s", (outcome, stepMs, hasSuperseded, expected) => {
  const attempts = [{ ...attempt(web, outcome), message: "no" }];
  expect(result(decidePlan({ pods: [], ...releasing([web], { hasSuperseded }), stepMs, attempts, members: [] }))).toBe(
    expected,
  );
});

const IN_TURN = { type: "RollingUpdate", rollingUpdate: { maxSurge: 0, maxUnavailable: 1 } } as const;

it.each([
  ["without a healthcheck", web, {}, ["web"]],
  ["with one", workload("web", { containers: [{ readinessProbe: { exec: {} } }] }), {}, ["web"]],
  ["that stops first", workload("web", {}, { strategy: { type: "Recreate" } }), {}, []],
  ["whose replicas stop first, in turn", workload("web", {}, { replicas: 2, strategy: IN_TURN }), {}, ["web"]],
  ["in a rollback", web, AUTOMATIC_ROLLBACK, ["web"]],
])("the gate of a published service %s", (_, object, change, gated) => {
  const state = releasing([object, SERVICE], { baseline: { ...BASELINE, endpoints: [ANSWERED] }, ...change });
  expect(decidePlan({ pods: [], ...state, attempts: [], members: [] }).status?.gatedServices).toEqual(gated);
});

it("applies nothing if a site would lose its endpoints", () => {
  const mistyped = { ...SERVICE, spec: { type: "LoadBalancer", selector: { app: "typo" }, ports: [{ port: 80 }] } };
  const { status } = decidePlan({ pods: [], ...releasing([web, mistyped]), attempts: [], members: [web, SERVICE] });
  expect(status).toMatchObject({ phase: "Failed", problems: [{ message: expect.stringContaining("no endpoints") }] });
});

it("leaves no revision of a rejected plan, so that a rollback leaves the version that runs", () => {
  const state = releasing([web]);
  const { metadata, status } = state.project;
  const entry = (revision: number) => ({ revision, digest: `d${revision}`, secretName: "s", cause: "apply", time: "" });
  const good = [1, 2].map((revision) => ({ ...entry(revision), outcome: "good" as const }));
  const revisions = [...good, { ...entry(3), generation: metadata.generation! }];
  const project = { ...state.project, status: { ...status, revisions } };
  const attempts = [{ ...attempt(web, "rejected"), message: "no" }];
  const decision = decidePlan({ pods: [], ...state, project, attempts, members: [] });
  expect(previousRevision(decision.status!.revisions!)?.revision).toBe(1);
});

it("holds a service that stops first until each task before it has completed", () => {
  const stopping = workload("web", {}, { strategy: { type: "Recreate" } });
  const objects = [job("schema", false), after("schema", job("seed", false)), after("seed", stopping), workload("db")];
  let state = releasing(objects);
  const passes = [1, 2, 3].map(() => {
    const attempts = objects.map((one) => attempt(one, "changed"));
    state = { ...state, release: checkpoint(decidePlan({ pods: [], ...state, attempts, members: objects }))! };
    const due = dueObjects(state).map((one) => attempt(one, "changed"));
    state = { ...state, release: checkpoint(decideApply({ ...state, attempts: due, pods: [] }))! };
    return due.map(({ object }) => object.metadata.name).join(" ");
  });
  expect(passes).toEqual(["schema db", "schema seed db", "schema seed web db"]);
});

it.each([
  ["new", false],
  ["changed", true],
])("applies a %s scheduled service only after its task, and holds no server for that", (_, exists) => {
  const { spec } = after("migrate", job("report", false)) as Job;
  const report = member("CronJob", "report", ofService("report"), { spec: { jobTemplate: { spec } } });
  const objects = [job("migrate", false), report, after("migrate", web)];
  const attempts = objects.map((one) => attempt(one, "changed"));
  let state = releasing(objects);
  const passes = [1, 2].map(() => {
    const members = exists ? objects : [];
    state = { ...state, release: checkpoint(decidePlan({ pods: [], ...state, attempts, members }))! };
    const due = dueObjects(state).map((one) => attempt(one, "changed"));
    state = { ...state, release: checkpoint(decideApply({ ...state, attempts: due, pods: [] }))! };
    return due.map(({ object }) => object.metadata.name).join(" ");
  });
  expect(passes).toEqual(["migrate web", "migrate report web"]);
});

it.each([
  ["has the Job of another version", job("seed", true), ["web", "seed"]],
  ["has no Job", undefined, ["web"]],
])("the changed workloads of a rollback that omits a task which %s", (_, before, changed) => {
  const seed = job("seed", true);
  const state = releasing([seed], { step: "Plan", kind: "Rollback" });
  const revisions = [2, 1].map((number) => ({ ...entry(number), completedTasks: ["seed"] }));
  const project = { ...state.project, status: { ...state.project.status, revisions } };
  const attempts: Attempt[] = [{ object: seed, before, result: before ? "replaced" : "changed" }];
  const decision = decidePlan({ ...state, project, attempts, members: [], pods: [] });
  expect(checkpoint(decision)).toMatchObject({ omitted: ["seed"], changed });
});

it("holds a service that stops first for a completed task only if that task runs again", () => {
  const task = job("seed", true);
  const stopping = after("seed", workload("web", {}, { strategy: { type: "Recreate" } }));
  const heldWith = (before: KubeObject) => {
    const attempts = [{ ...attempt(task, "unchanged"), before }, attempt(stopping, "changed")];
    return checkpoint(decidePlan({ pods: [], ...releasing([task, stopping]), attempts, members: [before, stopping] }))
      ?.held;
  };
  const terminating = { ...task, metadata: { ...task.metadata, deletionTimestamp: "2026-01-01T00:00:00Z" } };
  expect([heldWith(task), heldWith(terminating)]).toEqual([[], ["web"]]);
});

it("clears only the planned objects, and applies nothing until they are gone", () => {
  const state = releasing([web], { obsolete: ["Deployment/old"] });
  const members = [web, workload("old")];
  expect(decideClear({ pods: [], ...state, members })).toEqual({
    deletions: [members[1]],
    abandoned: [],
    recheckMs: expect.any(Number),
  });
  expect(result(decideClear({ pods: [], ...state, members, stepMs: 301_000 }))).toBe("Return failed");
  expect(result(decideClear({ pods: [], ...state, members: [member("Deployment", "old", { uid: "later" })] }))).toBe(
    "Apply",
  );
});

it("deletes by force only a terminating pod without data on a node that is down", () => {
  const lost = { conditions: [{ type: "Ready", status: "False", reason: "NodeNotReady" }] };
  const terminating = { labels: { [PART_OF_LABEL]: "shop" }, deletionGracePeriodSeconds: 10 };
  const pods = [
    pod("stateless", lost, {}, terminating),
    pod("reachable", READY, {}, terminating),
    pod("writer", lost, { volumes: [{ persistentVolumeClaim: { claimName: "data" } }] }, terminating),
    pod("tolerating", lost, {}, { labels: terminating.labels }),
  ];
  const state = releasing([web], { obsolete: ["Deployment/web"] });
  expect(decideClear({ ...state, members: [web], pods }).abandoned).toEqual([pods[0]]);
});

it("continues a rollback that has timed out on a deletion, once the workload is gone", () => {
  const state = releasing([web], { step: "Clear", obsolete: ["Deployment/web"], ...AUTOMATIC_ROLLBACK });
  const failed = decideClear({ pods: [], ...state, members: [web], stepMs: 301_000 });
  expect(failed.status?.phase).toBe("Failed");
  const later = { ...state, release: checkpoint(failed)!, now: 9e6 };
  expect(decideOverdue({ ...later, members: [web] })).toEqual({ recheckMs: expect.any(Number) });
  const resumed = checkpoint(decideOverdue({ ...later, members: [] }));
  expect(resumed).toMatchObject({ step: "Replan", obsolete: [], returnsTo: 1, startedAt: 9e6 });
});

it("rolls back if a plan is refused after the release has deleted a workload", () => {
  const state = releasing([web], { step: "Replan", obsolete: [] });
  const attempts = [{ ...attempt(web, "rejected"), message: "no" }];
  expect(result(decidePlan({ pods: [], ...state, attempts, members: [] }))).toBe("Return failed");
});

it("restarts only the ended pods of unchanged servers", () => {
  const status = { containerStatuses: [{ name: "c", state: { terminated: { exitCode: 0 } } }] };
  const ended = (name: string, more = {}) =>
    pod(name, status, {}, { annotations: { [`${ON_SUCCESS}c`]: "stop" }, ...more });
  const pods = [
    ended("web"),
    ended("skipped"),
    pod("db"),
    ended("task", { ownerReferences: [{ kind: "Job", controller: true }] }),
  ];
  const attempts = ["web", "db", "task"].map((name) => attempt(workload(name), "unchanged"));
  expect(deleted(decideApply({ ...releasing([]), attempts, pods }))).toEqual(["Pod/web"]);
  const refused = decideApply({ ...releasing([]), attempts, pods, stepMs: 200_000 });
  expect([deleted(refused), refused.status?.problems?.[0]?.message]).toEqual([[], "pod web was not deleted"]);
});

it("starts no renamed database beside the old one, whichever client requests it", () => {
  const containers = [{ name: "c", image: "postgres", volumeMounts: [{ name: "v", mountPath: "/data" }] }];
  const db = (name: string) =>
    workload(name, { containers, volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }] });
  const results = [false, true].map((removeOrphans) =>
    result(
      decidePlan({
        pods: [],
        ...releasing([db("new")], {}, { removeOrphans }),
        attempts: [attempt(db("new"), "changed")],
        members: [db("old")],
      }),
    ),
  );
  expect(results).toEqual(["Failed", "Clear"]);
});

it("rolls back if an object is rejected after its dry run has passed", () => {
  const attempts = [{ ...attempt(member("Service", "web"), "rejected"), message: "no" }];
  expect(result(decideApply({ ...releasing([web]), attempts, pods: [] }))).toBe("Return failed");
});

it("replaces a stale workload, unless it changes anyway", () => {
  const same = [web, member("Service", "web"), workload("db")].map((one) => attempt(one, "unchanged"));
  const attempts = [...same, attempt(workload("api"), "changed")];
  const decision = decidePlan({ pods: [], ...releasing([], { stale: ["web", "api"] }), attempts, members: [] });
  expect(checkpoint(decision)?.obsolete).toEqual(["Deployment/web"]);
});

it("restarts a due task whose pod is missing, but not one that still runs", () => {
  const state = releasing([]);
  const project = { ...state.project, status: { ...state.project.status, dueTasks: ["evicted", "running"] } };
  const attempts = ["evicted", "running", "done"].map((name) => attempt(workload(name), "unchanged"));
  const { patches } = decideApply({ ...state, project, attempts, pods: [pod("running")] });
  expect(patches?.map(({ object }) => object.metadata.name)).toEqual(["evicted"]);
});

it.each([
  [59_999, undefined],
  [60_000, "Return failed"],
])("repeats a request for a minute while the API is unavailable: %d ms", (stepMs, expected) => {
  const attempts = [attempt(web, "changed"), { ...attempt(web, "unavailable"), message: "down" }];
  const state = { ...releasing([web], { hasSuperseded: true }), stepMs, attempts, members: [], pods: [] };
  const problems = [{ id: "invalid-request", message: "down", kind: "Deployment", name: "web" }];
  for (const decision of [decidePlan(state), decideApply(state)]) {
    expect(decision.status && result(decision)).toBe(expected);
    expect(decision.status?.problems ?? decision.recheckMs).toEqual(expected ? problems : 200);
  }
});

it("gives a restart the time of its release, and its rollback the earlier times", () => {
  const baseline = { ...BASELINE, restartedAt: { web: "before", db: "" } };
  const timesOf = (change: object) => [
    ...restartsOf(releasing([], { baseline, ...change }, { restartServices: ["web"] })),
  ];
  expect(timesOf({})).toEqual([["web", "1970-01-01T00:00:00.000Z"]]);
  expect(timesOf(AUTOMATIC_ROLLBACK)).toEqual(Object.entries(baseline.restartedAt));
});

it("fails with the workload that has not restarted within two minutes", () => {
  const state = releasing([web], { step: "Apply" });
  const project = { ...state.project, status: { ...state.project.status, dueTasks: ["web"] } };
  const at = (stepMs: number) =>
    decideApply({ ...state, project, stepMs, attempts: [attempt(web, "unchanged")], pods: [] });
  expect(result(at(120_000))).toBe("Verify");
  expect(at(120_001).status?.problems).toMatchObject([{ id: "conflict", message: "web was not restarted" }]);
});

it.each<[string, object, number[], string[]]>([
  ["an update", {}, [1, 2], []],
  ["a return to an older revision", { kind: "Rollback" }, [2, 1], []],
  ["a return to a newer revision", { kind: "Rollback" }, [1, 2], ["seed"]],
])("the completed tasks without a Job that %s leaves due", (_, change, numbers, dueTasks) => {
  const seed = job("seed", true);
  const state = releasing([seed], { step: "Plan", ...change });
  const revisions = numbers.map((number) => ({ ...entry(number), completedTasks: ["seed"] }));
  const project = { ...state.project, status: { ...state.project.status, revisions } };
  const decision = decidePlan({
    ...state,
    project,
    attempts: [{ object: seed, result: "changed" }],
    members: [],
    pods: [],
  });
  expect([checkpoint(decision)?.omitted, decision.status?.dueTasks]).toEqual([["seed"], dueTasks]);
});

it.each<[Change, ProjectSpec, Attempt["result"], boolean]>([
  [{}, {}, "replaced", true],
  [{}, {}, "changed", true],
  [{ baseline: { ...BASELINE, restartedAt: { web: "" } } }, { restartServices: ["web"] }, "unchanged", true],
  [{ step: "Replan" }, {}, "changed", false],
  [{ kind: "Rollback" }, {}, "changed", false],
  [AUTOMATIC_ROLLBACK, {}, "replaced", false],
])("only the first plan of a request is refused for a node that is down: %#", (change, spec, outcome, isRefused) => {
  const selector = { matchLabels: ofService("web").labels };
  const before = workload("web", {}, { selector });
  const object = outcome === "unchanged" ? before : workload("web", { hostname: "new" }, { selector });
  const conditions = [{ type: "Ready", status: "False", reason: "NodeNotReady" }];
  const pods = [pod("web", { conditions }, { nodeName: "b", volumes: [{ hostPath: {} }] })];
  const attempts = [{ object, before, after: object, result: outcome }];
  const { status } = decidePlan({
    ...releasing([object], { step: "Plan", ...change }, spec),
    attempts,
    members: [before],
    pods,
  });
  expect(status?.problems?.map(({ id }) => id)).toEqual(isRefused ? ["node-down"] : undefined);
});

it.each([
  ["has yet to run it", {}, ["Job/seed"], ["seed"]],
  ["has run it", { "Job/seed": "stamp" }, [], []],
])("replaces the Job of a due task in a release that %s", (_, stamps, obsolete, dueTasks) => {
  const seed = job("seed", true);
  const state = releasing([seed], { step: "Replan", stamps });
  const revisions = [{ ...entry(2), completedTasks: ["seed"] }];
  const project = { ...state.project, status: { ...state.project.status, revisions, dueTasks: ["seed"] } };
  const decision = decidePlan({ ...state, project, attempts: [attempt(seed, "unchanged")], members: [seed], pods: [] });
  expect([checkpoint(decision)?.obsolete, decision.status?.dueTasks]).toEqual([obsolete, dueTasks]);
});

it("counts a workload as changed if its dry run changes it, and gates no service that the release skips", () => {
  const state = releasing([web, SERVICE, workload("db")], {
    skipped: ["web"],
    baseline: { ...BASELINE, endpoints: [ANSWERED] },
  });
  const decision = decidePlan({ ...state, attempts: [attempt(workload("db"), "changed")], members: [], pods: [] });
  expect([checkpoint(decision)?.changed, decision.status?.gatedServices]).toEqual([["web", "db"], []]);
});

it.each<[string, Change]>([
  ["the switch", { hasSwitched: true }],
  ["another task", { held: ["web"] }],
])("a task stays due although a rollback has deleted its Job, and plans again after %s", (_, change) => {
  const seed = job("seed", true);
  const state = releasing([seed], { ...AUTOMATIC_ROLLBACK, step: "Replan", omitted: ["seed"], ...change });
  const revisions = [{ ...entry(2), completedTasks: ["seed"] }];
  const project = { ...state.project, status: { ...state.project.status, revisions, dueTasks: ["seed"] } };
  const attempts: Attempt[] = [{ object: seed, result: "changed" }];
  const decision = decidePlan({ ...state, project, attempts, members: [], pods: [] });
  expect([checkpoint(decision)?.omitted, decision.status?.dueTasks]).toEqual([["seed"], ["seed"]]);
});

it.each([
  ["gets a fixed number of replicas", web, ["HorizontalPodAutoscaler/web"]],
  ["is renamed", workload("front"), []],
])("the members that go first if an autoscaled service %s", (_, object, obsolete) => {
  const spec = { scaleTargetRef: { kind: "Deployment", name: "web" } };
  const members = [web, member("HorizontalPodAutoscaler", "web", ofService("web"), { spec })];
  const state = releasing([object], { step: "Plan" }, { removeOrphans: true });
  const decision = decidePlan({ ...state, attempts: [attempt(object, "changed")], members, pods: [] });
  expect(checkpoint(decision)?.obsolete).toEqual(obsolete);
});
