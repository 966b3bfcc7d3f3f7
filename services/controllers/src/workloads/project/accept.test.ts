import { RESTARTED_AT, formatTime } from "@trireme/api";
import type { Pin } from "@trireme/compose";
import { CONFIG_CHECKSUM, NAME_LABEL, PART_OF_LABEL, STOPPED } from "@trireme/contracts";
import { GRADE } from "@trireme/health";
import { ownerOf } from "@trireme/release";
import { expect, it } from "vitest";
import {
  AUTOMATIC_ROLLBACK,
  BASELINE,
  BROKEN,
  READY,
  checkpoint,
  deleted,
  entry,
  job,
  live,
  member,
  ofService,
  pod,
  releasing,
  source,
  version,
  workload,
} from "../../../testing/project-fixture.ts";
import { type Request, decideAccept, inlineVersion, isProven, leavesOrphan, withSkippedServices } from "./accept.ts";

const web = workload("web");
const updated = (name: string) => workload(name, { hostname: "new" });

function accept(change: Partial<Request>) {
  const request = {
    history: [],
    good: undefined,
    source: source(20),
    skipped: [],
    secrets: [],
    live: live([]),
    working: [],
  };
  return decideAccept({ ...releasing([web], { step: "Prune" }), ...request, ...change });
}

it("deletes only the Secrets of expired revisions and abandoned requests", () => {
  const now = 3_600_000;
  const secret = (name: string, at = 0) => member("Secret", name, { creationTimestamp: formatTime(at) });
  const old = ["v1", "v1.1", "v3", "v20", "v21", "abandoned"].map((name) => secret(name));
  const secrets = [...old, ...["v2", "v2.1", "pending"].map((name) => secret(name, now))];
  const history = Array.from({ length: 11 }, (_, i) => entry(i + 1, i === 0 ? "good" : "failed"));
  const { project } = releasing([], {}, { source: source(21) });
  expect(deleted(accept({ project, history, secrets, now }))).toEqual(["Secret/abandoned", "Secret/v2", "Secret/v2.1"]);
  // A refused deletion does not block the release.
  expect(deleted(accept({ project, history, secrets, now, stepMs: 70_000 }))).toEqual([]);
});

it("requires the sites of a move to respond in their first release", () => {
  const spec = { type: "LoadBalancer", ports: [{ port: 3000 }, { port: 4000 }] };
  const objects = [web, member("Service", "web", {}, { spec })];
  const { project } = releasing([], {}, { workingSites: ["localhost:3000/"] });
  expect(checkpoint(accept({ project, version: version(...objects) }))?.baseline.endpoints).toEqual([
    { service: "web", port: 3000, host: "localhost:3000", path: "/", grade: GRADE.refusal },
  ]);
});

it("adds no revision for a repetition of the latest", () => {
  const history = [entry(1), entry(2)];
  expect([2, 1].map((n) => accept({ history, source: source(n) }).status?.revisions?.at(-1)?.revision)).toEqual([2, 3]);
});

it("does not count a service as changed for its strategy", () => {
  const good = { ...entry(1), version: version(web, workload("api")) };
  const next = version(workload("web", {}, { strategy: { type: "Recreate" } }), updated("api"));
  expect(checkpoint(accept({ good, version: next }))?.changed).toEqual(["api"]);
});

it("records which services run, which fail, and which a rollback would change", () => {
  const members = [web, workload("seed"), workload("crashed"), updated("retried")];
  const completed = { ...READY, containerStatuses: [{ ready: true, state: { terminated: { exitCode: 0 } } }] };
  const decision = accept({
    version: version(...members),
    good: { ...entry(1), version: version(...members.with(3, workload("retried"))) },
    live: live(members, pod("web"), pod("seed", completed), pod("crashed", BROKEN), pod("retried", BROKEN)),
  });
  expect(checkpoint(decision)).toMatchObject({
    changed: ["retried"],
    baseline: { running: ["web"], unready: ["crashed", "retried"] },
  });
});

it.each([
  ["Verify", { services: ["web"], running: ["web"] }],
  ["Done", { services: ["web", "added"], running: ["web"] }],
  ["Prune", { services: ["web", "added"], running: [] }],
] as const)("the baseline after a release that has stopped at %s", (step, baseline) => {
  const { project } = releasing([], { step, baseline: { ...BASELINE, running: ["web"] } });
  const broken = live([web, workload("added")], pod("web", BROKEN), pod("added", BROKEN));
  expect(checkpoint(accept({ project, live: broken }))).toMatchObject({ baseline });
});

it("records a skipped service in its last good form, unless its update is under way", () => {
  const { project } = releasing([], { changed: ["web"] }, { skipServices: ["web", "db", "new"] });
  const wanted = version(...["web", "db", "new"].map(updated));
  expect(withSkippedServices(project, wanted, version(web, workload("db")))).toEqual({
    skipped: ["db", "new"],
    version: { ...version(updated("web"), workload("db")), inactive: ["new"] },
  });
});

it.each([
  ["runs", "unchanged", READY, true],
  ["fails", "unchanged", BROKEN, false],
  ["is not applied", "changed", READY, false],
] as const)("the proof of a revision that %s", (_, result, status, expected) => {
  expect(isProven([{ object: web, before: web, result }], live([web], pod("web", status)))).toBe(expected);
});

it("answers for the deletions of a release that has timed out on them", () => {
  const supersedes = (obsolete: string[]) =>
    accept({ project: releasing([], { step: "Done", obsolete }).project }).status?.release?.hasSuperseded;
  expect([supersedes([]), supersedes(["StatefulSet/db"])]).toEqual([false, true]);
});

it("credits no revision that has yet to remove a service of the last good one", () => {
  const db = workload("db");
  expect(leavesOrphan(version(web), version(web, db), live([web, db]))).toBe(true);
  expect(leavesOrphan(version(web), version(web, db), live([web]))).toBe(false);
  expect(leavesOrphan(version(web), version(web), live([web, db]))).toBe(false);
});

it.each([
  ["a rollback has yet to remove", AUTOMATIC_ROLLBACK, {}],
  ["is terminating", {}, { deletionTimestamp: formatTime(0) }],
])("leaves a service out of the baseline that %s", (_, release, metadata) => {
  const { project } = releasing([], { step: "Prune", ...release });
  const added = workload("added");
  const members = [web, { ...added, metadata: { ...added.metadata, ...metadata } }];
  expect(checkpoint(accept({ project, live: live(members) }))).toMatchObject({ baseline: { services: ["web"] } });
});

it.each([
  [true, ["web"]],
  [false, ["web", "queue"]],
])("takes an orphan as new if it returns just before its removal: %s", (removesOrphans, services) => {
  const { project } = releasing([], { step: "Prune", removesOrphans });
  const good = { ...entry(1, "good"), version: version(web) };
  const request = { project, good, version: version(web, updated("queue")), live: live([web, workload("queue")]) };
  expect(checkpoint(accept(request))).toMatchObject({ baseline: { services } });
});

it.each([false, true])("records an orphan in its last good form unless it is removed: %s", (removeOrphans) => {
  const { project } = releasing([], { step: "Done" }, { removeOrphans });
  const good = version(web, workload("db"), workload("gone"));
  const { objects } = withSkippedServices(project, version(web), good, [web, updated("db")]).version;
  expect(objects).toEqual(removeOrphans ? [web] : [web, workload("db")]);
});

it("supersedes a rollback that has not pruned yet", () => {
  const { project } = releasing([], { step: "Prune", ...AUTOMATIC_ROLLBACK });
  const status = { ...project.status, phase: "RollingBack" };
  expect(checkpoint(accept({ project: { ...project, status } }))).toMatchObject({ hasSuperseded: true });
});

const endpoints = [{ service: "web", port: 80, host: "shop", path: "/", grade: GRADE.refusal }];

it.each([
  ["has left a server error", READY, [], "failed", { changed: ["web"], stale: ["web"] }],
  ["has left a failing pod", BROKEN, endpoints, "failed", { changed: ["web"], stale: ["web"] }],
  ["may still be migrating", READY, [], undefined, { changed: ["web"], stale: [] }],
  ["has recovered since", READY, endpoints, "failed", { changed: [], stale: [] }],
] as const)("the good version again, after a rollback that %s", (_, status, working, outcome, expected) => {
  const template = { metadata: { annotations: { [CONFIG_CHECKSUM]: "1" } }, spec: { containers: [] } };
  const same = version(workload("web", {}, { template }), workload("db", {}, { template }));
  const { project } = releasing([], { step: "Done", ...AUTOMATIC_ROLLBACK, baseline: { ...BASELINE, endpoints } });
  const request = { project, working, version: same, good: { ...entry(1), version: same } };
  const decision = accept({ ...request, history: [entry(3, outcome)], live: live([web], pod("web", status)) });
  expect(checkpoint(decision)).toMatchObject(expected);
});

it.each([
  [false, ["migrate", "seed"]],
  [true, ["seed"]],
])("returns to a newer revision with its tasks only if a restore has undone them: %s", (restored, completed) => {
  const history = [
    entry(1, "good"),
    { ...entry(2, "good"), completedTasks: ["migrate", "seed"] },
    { ...entry(1, "good"), rollback: true, restored },
  ];
  const { status } = accept({ history, source: source(2), rollbackTo: 2, completedTasks: ["seed"] });
  expect(status?.revisions?.at(-1)?.completedTasks).toEqual(completed);
});

it("marks a revision that fails requests when the next one begins", () => {
  const { status } = accept({ history: [entry(1, "good"), entry(2, "good")], failsRequests: true });
  expect(status?.revisions?.map(({ failedRequests }) => failedRequests)).toEqual([undefined, true, undefined]);
});

it("makes each inline object a member of the service of its name or label, except for shared data", () => {
  const objects = [
    { kind: "Service", metadata: { name: "a", annotations: null } },
    { kind: "Service", metadata: { name: "b", ...ofService("web") } },
    { kind: "ConfigMap", metadata: { name: "c" } },
    { ...web, metadata: { name: "d" }, spec: { template: {} } },
  ];
  const inline = inlineVersion({ metadata: { name: "shop" }, spec: { objects } });
  expect(inline).toMatchObject({ name: "shop", inactive: [], pins: {} });
  expect(inline.objects.map(ownerOf)).toEqual(["a", "web", undefined, "d"]);
  expect(inline.objects[0]!.metadata).toEqual({
    name: "a",
    namespace: "shop",
    labels: { [NAME_LABEL]: "a", [PART_OF_LABEL]: "shop" },
  });
  expect(inline.objects[3]).toMatchObject({ spec: { minReadySeconds: 6 } });
});

it("copies the request into the release and its revision", () => {
  const { project } = releasing(
    [],
    { step: "Done" },
    { removeOrphans: true, author: "ann", changes: ["a"], cause: "edit" },
  );
  const decision = accept({ project, history: [entry(1), entry(2)], rollbackTo: 1, skipped: ["db"] });
  expect(checkpoint(decision)).toMatchObject({ kind: "Rollback", skipped: ["db"], removesOrphans: true });
  expect(decision.status?.revisions?.at(-1)).toMatchObject({
    revision: 1,
    author: "ann",
    changes: ["a"],
    cause: "edit",
  });
});

it("restarts the named workloads that have pods or are stopped, and records their last restarts", () => {
  const stopped = workload("stopped", {}, { replicas: 0 });
  stopped.metadata.annotations = { [STOPPED]: "1" };
  const again = workload("again", {}, { template: { metadata: { annotations: { [RESTARTED_AT]: "before" } } } });
  const members = [web, again, stopped, workload("idle", {}, { replicas: 0 }), job("task", true), workload("other")];
  const restartServices = ["web", "again", "stopped", "idle", "task"];
  const { project } = releasing([], { step: "Prune" }, { restartServices });
  const release = checkpoint(accept({ project, live: live(members), version: version() }))!;
  expect(release.baseline.restartedAt).toEqual({ web: "", again: "before", stopped: "" });
  expect(release.changed).toEqual(["web", "again", "stopped"]);
});

it("skips a service of a first release without a form of it, and keeps the images of the others", () => {
  const { project } = releasing([], {}, { skipServices: ["db"] });
  const pins = { web: { reference: "a" } as Pin };
  const recorded = withSkippedServices(project, { ...version(web, workload("db")), pins }, undefined);
  expect(recorded).toEqual({ skipped: ["db"], version: { ...version(web), inactive: ["db"], pins } });
});

it.each([
  ["differs only outside its pods", workload("web", {}, { minReadySeconds: 1 }), web, true],
  [
    "has no replicas in its file",
    workload("web", {}, { replicas: 0 }),
    { ...workload("web", {}, { replicas: 0 }), status: {} },
    true,
  ],
  ["must lose its replicas", workload("web", {}, { replicas: 0 }), web, false],
])("whether a revision is proven by a workload that %s", (_, object, before, expected) => {
  expect(
    isProven(
      [{ object, before, after: object, result: "changed" }],
      live([before], ...(before === web ? [pod("web")] : [])),
    ),
  ).toBe(expected);
});
