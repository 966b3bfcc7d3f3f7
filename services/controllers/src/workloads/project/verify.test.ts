import { HEALTH_PROBE, type KubeObject, type Pod, type ReleaseEndpoint } from "@trireme/api";
import { SERVES_GATE } from "@trireme/contracts";
import { GRADE, type Probe, gradeOf, probesOf, sitesOf } from "@trireme/health";
import { expect, it } from "vitest";
import {
  ANSWERED,
  AUTOMATIC_ROLLBACK,
  BASELINE,
  BROKEN,
  type Change,
  READY,
  ROLLBACK,
  SERVICE,
  after,
  deleted,
  job,
  live,
  member,
  ofService,
  pod,
  releasing,
  result,
  workload,
} from "../../../testing/project-fixture.ts";
import { decideGates, doubtfulSites, dueSites, reportUnchecked, requiredGrade, workingEndpoints } from "./endpoints.ts";
import { type Probed, decideVerify, dueProbes, stamp } from "./verify.ts";

const web = workload("web");
const GATE = { readinessGates: [{ conditionType: SERVES_GATE }] };
const gated = pod("web", { conditions: READY.conditions.slice(1) }, GATE);
const visited = (probe: Probe, status: number) => ({ ...probe, status, grade: gradeOf(status, probe.expected) });

function observed(own: Pod, change: Change = {}, current = web): Probed {
  const state = releasing([web, SERVICE], { stamps: { "Deployment/web": stamp(web) }, ...change });
  return { ...state, live: live([current], own), tracked: [], visits: [], logs: new Map() };
}

it.each([
  ["is as applied", web, "Prune good"],
  ["has another template", workload("web", { hostname: "other" }), "Interrupted"],
  ["was stopped", workload("web", {}, { replicas: 0 }), "Interrupted"],
  ["was created again", { ...web, metadata: { ...web.metadata, uid: "later" } }, "Interrupted"],
  ["was deleted", workload("other"), "Interrupted"],
])("the outcome of a workload that %s", (_, current, expected) => {
  expect(result(decideVerify(observed(pod("web"), {}, current)))).toBe(expected);
});

it.each<[Change, string]>([
  [{ changed: [] }, "Prune good"],
  [ROLLBACK, "Prune good"],
  [{}, "Verify"],
])("waits for a volume on a node that is down only to prove a change: %j", (change, expected) => {
  const volumes = [{ name: "v", persistentVolumeClaim: { claimName: "data" } }];
  const spec = { selector: { matchLabels: ofService("web").labels }, strategy: { type: "Recreate" } };
  const stranded = { ...workload("web", {}, spec), status: {} };
  const conditions = [{ type: "Ready", status: "False", reason: "NodeNotReady" }];
  const lost = pod("web", { conditions }, { nodeName: "node3", volumes });
  const decision = decideVerify(observed(lost, change, stranded));
  expect(result(decision)).toBe(expected);
  if (expected === "Verify") expect(decision.status?.services?.[0]?.status).toContain("node node3");
});

it("requires a running service to keep running, except in a rollback", () => {
  const terminated = { exitCode: 0, startedAt: "2026-01-01T00:00:00Z", finishedAt: "2026-01-01T00:00:01Z" };
  const ended = pod("web", { ...READY, containerStatuses: [{ name: "c", ready: true, state: { terminated } }] });
  const baseline = { ...BASELINE, running: ["web"] };
  const results = [{ baseline }, {}, { baseline, ...AUTOMATIC_ROLLBACK }].map((one) =>
    result(decideVerify(observed(ended, one))),
  );
  expect(results).toEqual(["Return failed", "Prune good", "Prune good"]);
});

it("excuses a failing service only if a rollback would not change it", () => {
  const baseline = { ...BASELINE, unready: ["web"] };
  const changes = [{ baseline, changed: [] }, { baseline }, { changed: [] }];
  expect(changes.map((one) => result(decideVerify(observed(pod("web", BROKEN), one))))).toEqual([
    "Failed",
    "Return failed",
    "Return failed",
  ]);
});

it("a new leader watches before it applies a timeout that has passed", () => {
  const at = (stepMs: number) => result(decideVerify({ ...observed(pod("web", {})), now: 3_600_000, stepMs }));
  expect([at(29_000), at(30_000)]).toEqual(["Verify", "Return failed"]);
});

it("gives an automatic rollback two minutes, although the timeout is shorter", () => {
  const state = observed(pod("web", {}), AUTOMATIC_ROLLBACK);
  const project = { ...state.project, spec: { timeoutSeconds: 1 } };
  const waits = (stepMs: number): boolean => result(decideVerify({ ...state, project, stepMs })) === "Verify";
  expect([waits(120_000), waits(120_001)]).toEqual([true, false]);
});

it("requires the workload of a manifest to stay ready for two seconds", () => {
  const plain = workload("web", {}, { template: { metadata: ofService("web"), spec: { containers: [] } } });
  const stamps = { "Deployment/web": stamp(plain) };
  const { tracked } = decideVerify(observed(pod("web", {}), { stamps }, { ...plain, status: {} } as KubeObject));
  const at = (stepMs: number) => result(decideVerify({ ...observed(pod("web"), { stamps }, plain), tracked, stepMs }));
  expect([at(1_999), at(2_000)]).toEqual(["Verify", "Prune good"]);
});

/** Probes a pod once a second until something follows. The last of `codes` repeats. */
function probe(
  own: Pod,
  codes: readonly number[],
  before: ReleaseEndpoint = ANSWERED,
  objects = [web, SERVICE],
): string {
  let state = observed(own, { baseline: { ...BASELINE, endpoints: [before] } });
  const old = { ...own, spec: { containers: [] }, metadata: { ...ofService("web"), name: "old" } };
  state = { ...state, version: { ...state.version, objects }, live: { ...state.live, pods: [old, own] } };
  for (let second = 0; second < 100; second++) {
    const status = codes[Math.min(second, codes.length - 1)]!;
    const visits = dueProbes(state).map((one) => visited(one, one.pod === old ? 200 : status));
    const decision = decideVerify({ ...state, visits, stepMs: second * 1000 });
    if (decision.admitted?.includes(own)) return `admitted at ${second}`;
    if (result(decision) !== "Verify") return `${result(decision)} at ${second}`;
    state = { ...state, tracked: decision.tracked };
  }
  return "nothing";
}

it.each([
  ["answers", [200], GRADE.answer, "good at 0"],
  ["responds with 404, like the old one", [404], GRADE.refusal, "good at 0"],
  ["responds with 400, unlike the old one", [400], GRADE.answer, "failed at 10"],
  ["responds with 500 instead of 404", [500], GRADE.refusal, "failed at 10"],
  ["fails only while it starts", [0, 502, 200], GRADE.answer, "good at 2"],
  ["stays unavailable", [503], GRADE.answer, "failed at 60"],
  ["listens only on localhost", [0], GRADE.answer, "failed at 60"],
])("a new pod that %s", (_, codes, grade, expected) => {
  const healthy = pod("web", READY, { containers: [{ name: "c", readinessProbe: { exec: {} } }] });
  expect(probe(healthy, codes, { ...ANSWERED, grade })).toContain(expected);
  expect(probe(gated, codes, { ...ANSWERED, grade })).toContain(expected.replace("good", "admitted"));
});

it("gives the database of a moved site a minute to start", () => {
  const state = observed(pod("web", READY), { baseline: { ...BASELINE, endpoints: [ANSWERED] } });
  const project = { ...state.project, spec: { ...state.project.spec, workingSites: ["shop/"] } };
  const moved = { ...state, project, version: { ...state.version, objects: [web, SERVICE] } };
  const visits = dueProbes(moved).map((one) => visited(one, 500));
  expect(decideVerify({ ...moved, visits }).tracked[0]?.state.failure?.graceMs).toBe(60_000);
});

it("does not admit a pod that an earlier release has gated, and whose service has left the file", () => {
  expect(probe(gated, [500], ANSWERED, [])).not.toContain("admitted");
});

it("follows a host to the closed port that it is now routed to", () => {
  const backend = { service: { name: "web", port: { number: 80 } } };
  const ingress = member("Ingress", "web", {}, { spec: { rules: [{ host: "shop", http: { paths: [{ backend }] } }] } });
  const before = { ...ANSWERED, host: "shop", port: 8080 };
  expect(probe(pod("web"), [0], before, [web, SERVICE, ingress])).toContain("failed at 60");
});

it.each([
  ["401", 401, "good"],
  ["401", 200, "failed"],
  ["false", 500, "good"],
])("the check %s of a pod that responds with %i", (check, status, outcome) => {
  expect(probe(pod("web", READY, {}, { annotations: { [HEALTH_PROBE]: check } }), [status])).toContain(outcome);
});

it.each([
  [500, [200], false],
  [404, [200], false],
  [200, [200], true],
  [500, [], true],
])("after a release, a gated pod with %i beside serving pods with %j", (status, others, isAdmitted) => {
  const sites = sitesOf([SERVICE]);
  const visits = [status, ...others].map((one, i) => visited(probesOf(i ? pod("web") : gated, sites)[0]!, one));
  expect(decideGates({ pods: [gated], visits }).admitted).toEqual(isAdmitted ? [gated] : []);
});

/** Returns the first observation of a release that changes all of `all`. Their sites respond with `status`. */
function releaseOf(all: readonly KubeObject[], pods: readonly Pod[], status: number, change: Change = {}) {
  const stamps = Object.fromEntries(all.map((one) => [one.metadata.uid!, stamp(one)]));
  const changed = all.map(({ metadata }) => metadata.name);
  const release = { stamps, changed, baseline: { ...BASELINE, endpoints: [ANSWERED] }, ...change };
  const state = { ...releasing([...all, SERVICE], release), live: live(all, ...pods), tracked: [], logs: new Map() };
  return { ...state, visits: dueProbes(state).map((one) => visited(one, status)) };
}

it.each([
  ["has the new version", ["web"], "Failed failed"],
  ["is unchanged", [], "Return failed"],
])("a worker fails after a migration, beside a working site that %s", (_, site, expected) => {
  const all = [job("migrate", true), web, workload("worker")];
  const changed = ["migrate", "worker", ...site];
  const decision = decideVerify(releaseOf(all, [pod("web"), pod("worker", BROKEN)], 200, { changed }));
  expect(result(decision)).toBe(expected);
  expect(decision.status?.revisions?.at(-1)?.completedTasks).toEqual(["migrate"]);
  if (site.length > 0) expect(decision.status?.message).toMatch(/^revision 2 stays.* of web; the task migrate /);
  else expect(decision.status?.release).toMatchObject({ remains: { working: ["web"], others: ["worker"] } });
});

it("deletes only the workloads of omitted tasks", () => {
  const state = releaseOf([web], [pod("web")], 200, { omitted: ["migrate"] });
  const members = [web, job("migrate", false), job("seed", true), member("PersistentVolumeClaim", "migrate")];
  expect(deleted(decideVerify({ ...state, live: { ...state.live, members } }))).toEqual(["Job/migrate"]);
});

it("keeps an omitted task while a pod of the failed release waits for it", () => {
  const state = releaseOf([web], [pod("web")], 200, { omitted: ["migrate"] });
  const waiting = pod("failed", {}, { schedulingGates: [{ name: "gate" }] });
  const live = { ...state.live, members: [web, job("migrate", false)], pods: [waiting] };
  expect([0, 20_000].map((stepMs) => deleted(decideVerify({ ...state, live, stepMs })))).toEqual([[], ["Job/migrate"]]);
});

it("checks a port that only another service uses", () => {
  const internal = { ...SERVICE, spec: { selector: ofService("web").labels, ports: [{ port: 80 }] } };
  const before = { ...ANSWERED, host: "web:80" };
  expect(probe(gated, [500], before, [web, internal])).toContain("failed at 10");
  expect(probe(gated, [0, 0, 200], before, [web, internal])).toBe("admitted at 2");
});

it("warns once of a site that only refuses", () => {
  const [site] = doubtfulSites([SERVICE], []);
  const status = reportUnchecked([visited(probesOf(pod("web"), [site!])[0]!, 400)]);
  expect(status.warnings).toEqual([expect.stringMatching(/web is not checked.*site_check: example.com/)]);
  expect([doubtfulSites([SERVICE], [], status), doubtfulSites([SERVICE], [ANSWERED])]).toEqual([[], []]);
});

it("extends the timeout by the grace period of a pod that must stop first", () => {
  const stopping = pod("web", READY, {}, { deletionTimestamp: "x", deletionGracePeriodSeconds: 600 });
  const state = observed(stopping, {}, { ...web, status: {} } as KubeObject);
  expect([900_000, 901_000].map((stepMs) => result(decideVerify({ ...state, stepMs })))).toEqual([
    "Verify",
    "Return failed",
  ]);
});

it("plans the held services once their task has completed", () => {
  const step = (isComplete: boolean): string => {
    const state = releaseOf([job("migrate", isComplete)], [], 200, { held: ["web"] });
    const objects = [...state.version.objects, after("migrate", web)];
    return result(decideVerify({ ...state, version: { ...state.version, objects } }));
  };
  expect([step(false), step(true)]).toEqual(["Verify", "Replan"]);
});

it.each([
  ["itself", "web", "Failed"],
  ["a changed service behind it", "app", "Failed"],
  ["only an unchanged service", "db", "Return failed"],
])("a lasting 503 of a service, if %s writes a volume", (_, writer, expected) => {
  const storage = {
    containers: [{ name: "c", volumeMounts: [{ name: "v" }] }],
    volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }],
  };
  const names = ["web", "app", "db"];
  const all = names.map((name) => workload(name, name === writer ? storage : {}, { strategy: { type: "Recreate" } }));
  const pods = names.map((name) => pod(name));
  const state = releaseOf(all, pods, 503, { changed: ["web", "app"] });
  const { tracked } = decideVerify(state);
  expect(result(decideVerify({ ...state, tracked, stepMs: 60_000 }))).toBe(expected);
});

it.each<[Change, object, string, RegExp | undefined]>([
  [{}, {}, "web did not", /^correct the service/],
  [{}, { onFailure: "Keep" }, "web did not", /^see `tri why/],
  [ROLLBACK, { rollbackTo: 3 }, "in revision 3, web did not", undefined],
  [AUTOMATIC_ROLLBACK, {}, "in revision 1, web did not", undefined],
])("the problem of a failure with %j and %j refers only to what exists", (change, spec, start, fix) => {
  const state = observed(pod("web", {}), change, { ...web, status: {} } as KubeObject);
  const { status } = decideVerify({ ...state, project: { ...state.project, spec }, stepMs: 301_000 });
  const [problem] = status!.problems!;
  expect([problem!.message.slice(0, start.length), problem!.fix]).toEqual([start, fix && expect.stringMatching(fix)]);
  expect(status?.services).toMatchObject([{ name: "web", phase: "starting" }]);
});

it("names the service of a release that is interrupted, or that stays since the service was broken before", () => {
  const deletedWeb = decideVerify(observed(pod("web"), {}, workload("other")));
  expect(deletedWeb.status?.problems).toMatchObject([{ id: "conflict", kind: "Deployment", name: "web" }]);
  const broken = observed(pod("web", BROKEN), { changed: [], baseline: { ...BASELINE, unready: ["web"] } });
  expect(decideVerify(broken).status).toMatchObject({
    message: expect.stringMatching(/^nothing was rolled back, because web did not work before this release either/),
    problems: [{ name: "web" }],
  });
});

it("ends a reinstatement as failed although its services are ready", () => {
  const { status } = decideVerify(observed(pod("web"), { kind: "Reinstatement", finalMessage: "it stays" }));
  expect(status).toMatchObject({ phase: "Failed", message: "it stays", services: [{ phase: "ready" }] });
});

it("lists the services in the order of the version, and a task as due until it has completed", () => {
  const state = releaseOf([job("done", true), job("open", false), web], [pod("web")], 200);
  const project = { ...state.project, status: { ...state.project.status, dueTasks: ["done", "open"] } };
  const { status } = decideVerify({
    ...state,
    project,
    live: { ...state.live, members: state.live.members.toReversed() },
  });
  expect([status?.services?.map(({ name }) => name), status?.dueTasks]).toEqual([["done", "open", "web"], ["open"]]);
});

it("blames a wrong response on the service whose pod gave it, also on a skipped one in front of the change", () => {
  const state = releaseOf([web, workload("app")], [pod("web"), pod("app")], 500, {
    skipped: ["web"],
    changed: ["app"],
    stamps: { "Deployment/app": stamp(workload("app")) },
  });
  const statuses = decideVerify(state).status?.services?.map(({ status }) => status);
  expect(statuses).toEqual(["HTTP 500 at localhost:80/", "Running"]);
});

it.each([
  ["a backend", "app", ["Verify", "Prune good"]],
  ["the site itself", "web", ["Prune good", "Prune good"]],
])("trusts a good response 2 s after the start of %s only if no old backend can have given it", (_, name, expected) => {
  const state = releaseOf([web, workload("app")], [pod("web"), pod("app")], 200, { changed: [name] });
  const tracked = decideVerify(state).tracked.map((one) => ({ ...one, memory: { unreadyAt: 5000 } }));
  expect([6999, 7000].map((stepMs) => result(decideVerify({ ...state, tracked, stepMs })))).toEqual(expected);
});

it.each([
  ["only has to stay ready", pod("web"), ["web"]],
  ["has no ready pod", pod("web", {}), []],
])("counts a service that %s as working when another one fails", (_, own, working) => {
  const all = [{ ...web, status: {} } as KubeObject, workload("worker")];
  const state = releaseOf(all, [own, pod("worker", BROKEN)], 200);
  expect(decideVerify(state).status?.release).toMatchObject({ remains: { working } });
});

it("records the sites that have answered or refused, and requires as much of the same path on another host", () => {
  const [site] = sitesOf([SERVICE]);
  const [request] = probesOf(pod("web"), [site!]);
  const endpoints = workingEndpoints([200, 404, 500, 0].map((status) => visited(request!, status)));
  expect(endpoints).toEqual([ANSWERED, { ...ANSWERED, grade: GRADE.refusal }]);
  const others = [{ host: "old" }, { host: "old", port: 81 }, { host: "old", service: "old" }, { path: "/old" }];
  expect(others.map((one) => requiredGrade(request!, [{ ...ANSWERED, ...one }]))).toEqual([GRADE.answer, 0, 0, 0]);
  expect(reportUnchecked([visited(request!, 200)])).toEqual({});
});

it("requests an internal port only if its service changes, or if it has responded", () => {
  const internal = { ...SERVICE, spec: { selector: ofService("web").labels, ports: [{ port: 80 }] } };
  const objects = [web, internal];
  const found = [
    dueSites(objects, []),
    dueSites(objects, ["web"]),
    dueSites(objects, [], [ANSWERED]),
    dueSites([SERVICE], []),
  ];
  expect(found.map(({ length }) => length)).toEqual([0, 1, 1, 1]);
});
