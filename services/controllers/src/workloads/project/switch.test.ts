/** Goal: a host moves only once its new service has passed. Method: run the pure steps of a move from `web` to `front`. */
import type { KubeObject, Project } from "@trireme/api";
import { HOST_IP } from "@trireme/contracts";
import { idOf, storedRelease } from "@trireme/release";
import { expect, it } from "vitest";
import {
  BASELINE,
  BROKEN,
  type Change,
  READY,
  checkpoint,
  deleted,
  job,
  live,
  member,
  ofService,
  pod,
  releasing,
  result,
  source,
  workload,
} from "../../../testing/project-fixture.ts";
import { decideAccept } from "./accept.ts";
import { type Attempt, decidePlan, dueObjects } from "./apply.ts";
import { assertRules } from "./rules.ts";
import { decideSwitch, dueRoutes } from "./switch.ts";
import { decideVerify, stamp } from "./verify.ts";

const service = (name: string): KubeObject =>
  member("Service", name, ofService(name), { spec: { selector: ofService(name).labels, ports: [{ port: 80 }] } });

function ingress(name: string, path = "/", annotations = {}): KubeObject {
  const paths = [{ path, pathType: "Prefix", backend: { service: { name, port: { number: 80 } } } }];
  const spec = { rules: [{ host: "a.test", http: { paths } }] };
  return member("Ingress", name, { ...ofService(name), annotations }, { spec });
}

const OFFICE = { "nginx.ingress.kubernetes.io/allowlist-source-range": "10.0.0.1/32" };

const MEMBERS = [service("web"), workload("web"), ingress("web")];
const OBJECTS = [service("web"), workload("web"), service("front"), workload("front"), ingress("front")];
const WAITING: Change = { changed: ["front"], deferred: ["Ingress/web", "Ingress/front"] };
const attemptsOf = (objects: KubeObject[]) => objects.map((object): Attempt => ({ object, result: "changed" }));

function plan(change: Change) {
  const state = releasing(OBJECTS, { step: "Plan", ...change });
  const release = checkpoint(decidePlan({ ...state, pods: [], members: MEMBERS, attempts: attemptsOf(OBJECTS) }))!;
  return { release, due: dueObjects({ ...state, release }, live(MEMBERS)).map(idOf) };
}

it("neither deletes the old route nor applies the new one before the switch", () => {
  const { release, due } = plan({});
  expect(release).toMatchObject({ step: "Apply", obsolete: [], deferred: ["Ingress/web", "Ingress/front"] });
  expect(due).toEqual(["Service/web", "Deployment/web", "Service/front", "Deployment/front"]);
});

const WRITES_DATA = {
  containers: [{ name: "c", volumeMounts: [{ name: "data", mountPath: "/data" }] }],
  volumes: [{ name: "data", persistentVolumeClaim: { claimName: "data" } }],
};
const writer = (name: string, route = ingress(name)) => [service(name), workload(name, WRITES_DATA), route];

function replacing(members: KubeObject[], objects: KubeObject[]) {
  const state = releasing(objects, { step: "Plan" }, { removeOrphans: true });
  return checkpoint(decidePlan({ ...state, pods: [], members, attempts: attemptsOf(objects) }))!;
}

it("moves a host at once if its service must stop before its successor starts", () => {
  const release = replacing(writer("web"), writer("front"));
  expect(release).toMatchObject({ step: "Clear", obsolete: ["Deployment/web", "Ingress/web"] });
  expect(release.deferred).toBeUndefined();
});

it("takes a scheduled service that becomes a server for such a successor, but no service that runs already", () => {
  const deferredBeside = (old: KubeObject) => replacing([...writer("web"), old], writer("front")).deferred;
  const scheduled = member("CronJob", "front", ofService("front"), { spec: { jobTemplate: workload("front") } });
  expect([deferredBeside(scheduled), deferredBeside(workload("front"))]).toEqual([undefined, WAITING.deferred]);
});

it("gives such a successor no host at once below which the restricted path of another service waits", () => {
  const admin = [service("admin"), workload("admin"), ingress("admin", "/admin", OFFICE)];
  const release = replacing(writer("web", ingress("web", "/admin", OFFICE)), [...writer("front"), ...admin]);
  expect(release.deferred).toEqual(["Ingress/web", "Ingress/front", "Ingress/admin"]);
  expect(release.obsolete).toEqual(["Deployment/web"]);
});

it("defers nothing a second time", () => {
  expect(plan({ step: "Replan", obsolete: [], hasSwitched: true }).due).toContain("Ingress/front");
});

it.each([
  ["its service has passed", READY, READY, "Switch"],
  ["only a service is broken that was so before", READY, BROKEN, "Switch"],
  ["its service is broken", BROKEN, READY, "Return failed"],
])("the next step of a waiting route if %s", (_, front, web, expected) => {
  const workloads = Object.entries({ front, web }).map(([name, status]) =>
    status === READY ? workload(name) : { ...workload(name), status: {} },
  );
  const stamps = Object.fromEntries(workloads.map((one) => [idOf(one), stamp(one)]));
  const state = releasing(OBJECTS, { ...WAITING, stamps, baseline: { ...BASELINE, unready: ["web"] } });
  const observed = { live: live(workloads, pod("front", front), pod("web", web)), visits: [], logs: new Map() };
  const decision = decideVerify({ ...state, ...observed, tracked: [] });
  assertRules(state.project, decision);
  expect(result(decision)).toBe(expected);
});

it.each([
  ["an unchanged target has not passed", { ...workload("front"), status: {} }, "Verify"],
  ["an unchanged target was deleted", workload("other"), "Interrupted"],
])("does not switch while %s", (_, front, expected) => {
  const stamps = { "Deployment/front": stamp(workload("front")) };
  const state = releasing(OBJECTS, { ...WAITING, changed: [], stamps });
  const decision = decideVerify({ ...state, live: live([front]), visits: [], logs: new Map(), tracked: [] });
  expect(result(decision)).toBe(expected);
});

it("rolls back after a migration, since a service whose route waits has no visitors yet", () => {
  const workloads = [job("migrate", true), workload("front"), { ...workload("web"), status: {} }];
  const stamps = Object.fromEntries(workloads.map((one) => [idOf(one), stamp(one)]));
  const state = releasing([...OBJECTS, workloads[0]!], { ...WAITING, changed: ["migrate", "front", "web"], stamps });
  const members = [...workloads, service("web"), service("front"), ingress("web")];
  const observed = { live: live(members, pod("front"), pod("web", BROKEN)), visits: [], logs: new Map() };
  const decision = decideVerify({ ...state, ...observed, tracked: [] });
  expect(checkpoint(decision)).toMatchObject({ step: "Return", remains: { tasks: ["migrate"] } });
});

it("deletes the old route after the new one is applied", () => {
  const state = releasing(OBJECTS, { ...WAITING, step: "Switch", hasSwitched: true });
  const attempts = attemptsOf(dueRoutes(state, MEMBERS));
  const after = (stepMs: number, members: KubeObject[]) => decideSwitch({ ...state, attempts, members, stepMs });
  expect(attempts.map(({ object }) => idOf(object))).toEqual(["Ingress/front"]);
  expect(deleted(after(0, MEMBERS))).toEqual(["Ingress/web"]);
  expect(result(after(121_000, MEMBERS))).toBe("Failed failed");
});

/** Returns the time at which the step ends, given the result of its write in each second. The last one repeats. */
function endOfSwitch(results: Attempt["result"][], deferred = WAITING.deferred!): number {
  const state = releasing(OBJECTS, { ...WAITING, deferred, step: "Switch", hasSwitched: true });
  let unchangedSince: number | undefined;
  for (let second = 0; second < 100; second++) {
    const attempts = [{ object: ingress("front"), result: results[second] ?? results.at(-1)! }];
    const decision = decideSwitch({ ...state, attempts, members: [], stepMs: 1000 * second, unchangedSince });
    if (result(decision) === "Replan") return second;
    unchangedSince = decision.unchangedSince;
  }
  return Infinity;
}

it("gives the proxies 6 s after the last write of a host", () => {
  const outage = Array.from({ length: 10 }, () => "unavailable" as const);
  expect(endOfSwitch(["changed", "unchanged"])).toBe(7);
  expect(endOfSwitch([...outage, "changed", "unchanged"])).toBe(17);
  expect(endOfSwitch(["changed", "unchanged", "unchanged", "changed", "unchanged"])).toBe(10);
});

it("waits neither for a published port, nor for ever for a host that each write changes", () => {
  expect(endOfSwitch(["changed"], ["Service/front"])).toBe(0);
  expect(endOfSwitch(["changed"])).toBe(66);
});

it("switches a published port, but leaves a node port to the next plan", () => {
  const publishing = (name: string, type: string) =>
    member("Service", name, { annotations: { [HOST_IP]: "0.0.0.0" } }, { spec: { type } });
  const objects = [publishing("a", "LoadBalancer"), publishing("b", "NodePort"), service("c"), ingress("d")];
  const state = releasing(objects, { deferred: ["Service/a", "Service/b", "Service/c"], step: "Switch" });
  expect(dueRoutes(state, []).map(idOf)).toEqual(["Service/a"]);
});

it("deletes a restricted route after the open route of its host", () => {
  const open = ingress("web");
  const metadata = { ...open.metadata, name: "admin", uid: "Ingress/admin", annotations: OFFICE };
  const state = releasing(OBJECTS, { ...WAITING, deferred: ["Ingress/admin", "Ingress/web"], step: "Switch" });
  const members = [{ ...open, metadata }, open];
  expect(deleted(decideSwitch({ ...state, attempts: [], members }))).toEqual(["Ingress/web", "Ingress/admin"]);
});

it("keeps the old route and the pods that have passed if the new route is rejected", () => {
  const state = releasing(OBJECTS, { ...WAITING, step: "Switch", hasSwitched: true });
  const attempts: Attempt[] = [{ object: ingress("front"), result: "rejected", message: "no" }];
  const decision = decideSwitch({ ...state, attempts, members: MEMBERS });
  expect([result(decision), deleted(decision)]).toEqual(["Failed failed", []]);
});

it("repeats an unavailable write for a minute, and a deletion for another", () => {
  const state = releasing(OBJECTS, { ...WAITING, step: "Switch", hasSwitched: true });
  const at = (stepMs: number, ...attempts: Attempt[]) => {
    const decision = decideSwitch({ ...state, attempts, members: MEMBERS, stepMs });
    return [result(decision), ...deleted(decision)].join("");
  };
  const outage: Attempt = { object: ingress("front"), result: "unavailable", message: "down" };
  expect([at(59_999, outage), at(60_000, outage)]).toEqual(["", "Failed failed"]);
  expect([at(120_000), at(120_001)]).toEqual(["Ingress/web", "Failed failed"]);
});

it("stores the switch so that a leader of 0.5.0 plans again", () => {
  const { release } = releasing(OBJECTS, { ...WAITING, step: "Switch", hasSwitched: true, held: [] });
  expect(storedRelease(release)).toMatchObject({ step: "Verify", held: WAITING.deferred });
  expect(checkpoint({ status: { release: storedRelease(release) } })).toEqual(release);
});

/** Returns the state after a request has superseded a release. */
function superseding(project: Project) {
  const request = { history: project.status!.revisions!, good: undefined, skipped: [], secrets: [], working: [] };
  const state = releasing(OBJECTS);
  const { status } = decideAccept({ ...state, ...request, project, source: source(20), live: live(MEMBERS) });
  return { ...state, project: { ...project, status: status! }, release: checkpoint({ status: status! })! };
}
const switched = (change: Change = {}) =>
  releasing(OBJECTS, { ...WAITING, step: "Switch", hasSwitched: true, obsolete: [], ...change }).project;

it("keeps the pods that have passed if a request supersedes their release and is refused", () => {
  const attempts: Attempt[] = [{ object: ingress("front"), result: "rejected", message: "no" }];
  const refused = (project: Project) => decidePlan({ ...superseding(project), pods: [], members: MEMBERS, attempts });
  expect(refused(switched()).status?.message).toMatch(/^nothing was rolled back, because the new pods have passed/);
  expect(refused(superseding(switched()).project).status?.phase).toBe("Failed");
  // Only a rollback completes these releases.
  for (const change of [
    { step: "Verify", hasSwitched: false },
    { step: "Clear", obsolete: ["a"] },
  ] satisfies Change[])
    expect(checkpoint(refused(switched(change)))?.step).toBe("Return");
});

it("lets the routes of a request wait for its own pods, although the superseded release has switched", () => {
  const decision = decidePlan({
    ...superseding(switched()),
    pods: [],
    members: MEMBERS,
    attempts: attemptsOf(OBJECTS),
  });
  expect(checkpoint(decision)).toMatchObject({ step: "Apply", deferred: WAITING.deferred });
  expect(checkpoint(decision)?.hasSwitched).toBeFalsy();
});
