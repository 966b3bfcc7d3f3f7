import { type Alert, JOB_DEFINITION, type Pod, REJECTED_INGRESSES, SERVE_UNREADY } from "@trireme/api";
import { MAX_WAIT_SECONDS } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import {
  BACKING_OFF,
  BETWEEN_CRASHES,
  CREATING,
  START,
  World,
  at,
  deployment,
  node,
  pod,
  project,
  route,
} from "../testing/world.ts";
import { GRADE } from "./site.ts";
import { sentenceOf, verdictOf } from "./verdict.ts";

const WEB = pod("web", "node2");
const DB = pod("db", "node1");
const LOST = new Map([node("node1", "Unknown"), node("node2")]);
const traffic = (requests: number, errors: number, latencyMs = 10) => ({ requests, errors, latencyMs });

/** A site that passes its check. The counts are those of 6 s. */
function visited(requests: number, errors: number) {
  return { ...route([200], traffic(5 * requests, 5 * errors)), recent: { requests, errors, failingPaths: [] } };
}

describe("pods", () => {
  it("a site whose node has died is down, until its replacement serves", () => {
    const world = new World().run(0).run(15, { nodes: LOST, clusterAlerts: [{ id: "node/node1" } as Alert] });
    const [problem] = verdictOf([world.report]).problems;
    expect(sentenceOf(problem!, START, "UTC")).toBe("blog is down since 14:02: its database was on node1");
    expect(problem!.fix).toBe("tri why deployment/db -n blog");
    world.run(60, { pods: [WEB, pod("db", "node2", CREATING, 15)], clusterAlerts: [] });
    expect(world.report.alerts).toMatchObject([{ type: "ApplicationDown", since: at(0), cause: "node/node1" }]);
    world.run(10, { pods: [WEB, DB, pod("db", "node2")] });
    expect([world.state, world.report.alerts, world.begun]).toEqual(["Healthy", [], ["application/blog<node/node1"]]);
  });

  it.each([
    ["postgres", "", "its database"],
    ["store", "migrate", "store"],
  ])("a site is down without the service %s, whose image has any name", (name, dependsOn, subject) => {
    const workloads = [deployment("web", 1, dependsOn), deployment("migrate", 0, name), deployment(name)];
    const { state } = new World().run(0, { workloads, pods: [WEB, pod(name, "node1")], nodes: LOST });
    expect(state).toBe(`Down: ${subject} was on node1`);
  });

  it("a lost replica or worker only degrades it", () => {
    const replicas = { workloads: [deployment("web", 2)], pods: [WEB, pod("web", "node1")], nodes: LOST };
    expect(new World().run(0, replicas).state).toBe("Degraded: it had a replica on node1");
    const worker = { workloads: [deployment("web"), deployment("mail")], pods: [WEB, pod("mail", "node1")] };
    expect(new World().run(0, { ...worker, nodes: LOST }).state).toBe("Degraded: mail was on node1");
  });

  it("a crash loop is one alert, although its container is ready between the crashes", () => {
    const world = new World();
    for (const backOff of [10, 20, 40]) {
      world.run(backOff, { pods: [WEB, pod("db", "node1", BACKING_OFF)] });
      world.run(3, { pods: [WEB, pod("db", "node1", BETWEEN_CRASHES, world.seconds)] }).changeLeader();
      expect(world.state).toBe('Down: its database keeps restarting: container "db" exited with code 3');
    }
    expect(world.report.alerts).toMatchObject([{ since: at(0) }]);
    expect([world.run(30).state, world.report.alerts, world.begun]).toEqual(["Healthy", [], ["application/blog"]]);
  });

  it("a pod that never starts is down after three minutes, and one whose probe begins to fail at once", () => {
    const world = new World().run(179, { pods: [WEB, pod("db", "node1", CREATING, 0)] });
    expect([world.state, world.run(1).state]).toEqual(["Starting", expect.stringMatching(/^Down: /)]);
    const unready = pod("db", "node1", { ready: false, state: { running: { startedAt: at(-60) } } }, 0);
    expect(new World().run(0, { pods: [WEB, unready] }).state).toMatch(/^Down/);
  });

  const unschedulable = {
    ...pod("db", undefined, {}, 0),
    status: {
      conditions: [{ type: "PodScheduled", status: "False", reason: "Unschedulable", message: "no\u001b room" }],
    },
  } as Pod;

  const drained = new Map([node("node1", "True", { unschedulable: true }), node("node2")]);

  it("a service that a drain has stopped is down", () => {
    expect(new World().run(30, { pods: [WEB, unschedulable], nodes: drained }).state).toMatch(/^Down: its database/);
  });

  it("quotes the scheduler without control characters", () => {
    const { state } = new World().run(30, { pods: [WEB, unschedulable] });
    expect(state).toBe('Down: its database is not scheduled: "no room"');
  });

  it.each([
    ["a stop", "Stopped", { workloads: [deployment("web", 0), deployment("db", 0)], pods: [] }],
    ["a rolling update", "Healthy", { pods: [WEB, DB, pod("web", "node1", CREATING, 0)] }],
    [
      "a restart of the database",
      "Starting",
      { pods: [pod("web", "node2", BACKING_OFF), pod("db", "node1", CREATING, 0)] },
    ],
    ["a release", "Starting", { project: project("Verifying"), pods: [WEB, pod("db", "node1", BACKING_OFF)] }],
    ["a restart of the cluster", "Starting", { restartedAt: START, nodes: LOST }],
    ["a drain that leaves a replica without a node", "Healthy", { pods: [WEB, DB, unschedulable], nodes: drained }],
  ])("%s raises no alert", (_, state, change) => {
    const world = new World().run(0).run(140, change);
    expect([world.state, world.begun]).toEqual([state, []]);
  });

  it("a wait for the next pod raises no alert, although the responses after it are late", () => {
    const world = new World().run(120, { routes: [route([200], traffic(100, 0))] });
    world.run(MAX_WAIT_SECONDS, { pods: [pod("web", "node2", CREATING, 120), DB], routes: [route([], traffic(0, 0))] });
    expect(world.state).toBe("Starting");
    // The figures of a route cover 30 s.
    world.run(30, { pods: [WEB, DB], routes: [route([200], traffic(200, 0, 15_000))] });
    world.run(120, { routes: [route([200], traffic(100, 0))] });
    expect([world.state, world.begun]).toEqual(["Healthy", []]);
  });

  it("a service whose kind changes in a release is healthy while one of its two workloads serves", () => {
    const old = { ...deployment("web"), kind: "StatefulSet" };
    const ownerReferences = [{ kind: "StatefulSet", name: "web", controller: true }];
    const oldPod = { ...WEB, metadata: { ...WEB.metadata, name: "web-0", ownerReferences } } as Pod;
    const starting = pod("web", "node1", CREATING, 0);
    const facts = { project: project("Verifying"), workloads: [old, deployment("web")] };
    const world = new World().run(40, { ...facts, pods: [oldPod, starting] });
    expect(world.state).toBe("Healthy");
    expect(world.run(5, { pods: [starting] }).state).toBe("Starting");
    const deleted = { ...old, metadata: { ...old.metadata, deletionTimestamp: at(45) } };
    expect(world.run(5, { workloads: [deleted, deployment("web")], pods: [WEB] }).state).toBe("Healthy");
  });

  it("after a power cut, a site is not healthy until its nodes show that they run pods", () => {
    const booted = { isSilent: false, offsetMs: 0, brokenPaths: [], arePodsReachable: false };
    const running = { ...booted, arePodsReachable: true };
    const evidence = (node1: typeof booted) => ({ evidence: new Map(Object.entries({ node1, node2: running })) });
    const world = new World().run(0);
    expect(world.run(5, { restartedAt: START }).state).toBe("Starting");
    expect(world.run(5, evidence(booted)).state).toBe("Starting");
    expect(world.run(1, evidence(running)).state).toBe("Healthy");
    // A firewall may block all monitors.
    expect(new World().run(60, { restartedAt: START }).state).toBe("Healthy");
  });

  it("a site is down while a failed release waits for the deletion of its database", () => {
    const db = deployment("db");
    const workloads = [deployment("web"), { ...db, metadata: { ...db.metadata, deletionTimestamp: at(0) } }];
    const after = (phase: string) => new World().run(0, { workloads, nodes: LOST, project: project(phase) }).state;
    expect([after("Succeeded"), after("Failed")]).toEqual(["Healthy", "Down: its database was on node1"]);
  });

  it("a site without its worker is not healthy during a restart of the cluster", () => {
    const worker = { workloads: [deployment("web"), deployment("mail")], pods: [WEB, pod("mail", "node1")] };
    expect(new World().run(100, { ...worker, restartedAt: START, nodes: LOST }).state).toBe("Starting");
  });

  it("neither a restart nor a release excuses a node for long", () => {
    expect(new World().run(170, { restartedAt: START, nodes: LOST }).begun).toEqual(["application/blog"]);
    expect(new World().run(15, { project: project("Verifying"), nodes: LOST }).begun).toEqual(["application/blog"]);
  });
});

describe("a database that fails its healthcheck", () => {
  const withheld = pod("db", "node1", { ready: false, state: { running: { startedAt: at(-60) } } }, 0);
  const served = { ...withheld, metadata: { ...withheld.metadata, annotations: { [SERVE_UNREADY]: "true" } } };

  it("degrades a site that answers, also for a new leader, and takes it down once it fails", () => {
    const world = new World().run(60, { pods: [WEB, served] });
    const { report } = world;
    expect(report.alerts).toMatchObject([
      { type: "ApplicationDegraded", reason: expect.stringMatching(/^its database/) },
    ]);
    expect(world.changeLeader().run(5, { routes: [route([])] }).report).toEqual(report);
    expect(world.run(1, { routes: [route([500])] }).state).toMatch(/^Down: its database/);
    expect(world.run(1, { routes: [route([200])] }).state).toMatch(/^Degraded: its database/);
  });

  it.each([
    ["all visitors get errors", { routes: [visited(6, 6)] }],
    ["no site shows that it works", { routes: [] }],
    ["it receives no traffic", { pods: [WEB, withheld] }],
    ["its node is lost", { nodes: LOST }],
  ])("is an outage if %s", (_, change) => {
    expect(new World().run(15, { pods: [WEB, served], ...change }).state).toMatch(/^Down: its database/);
  });
});

describe("responses", () => {
  it("a site that responds with 500 is down, also for a new leader that has no response yet", () => {
    const world = new World().run(0).run(8, { routes: [route([500])] });
    expect([world.state, world.begun]).toEqual(["Down: web responds to / with HTTP 500", ["application/blog"]]);
    const { report } = world;
    world.changeLeader().run(20, { routes: [route([])] });
    expect(world.run(20, { routes: [route([500])] }).report).toEqual(report);
    expect(world.run(10, { routes: [route([200], traffic(100, 90))] }).report.alerts).toEqual([]);
  });

  it("a site that fails all visitors is down although it passes its check, until one of them is served", () => {
    const failing = visited(6, 6);
    const latest = (requests: number) => [{ ...failing, recent: { requests, errors: 0, failingPaths: [] } }];
    const world = new World().run(0).run(9, { routes: [failing] });
    expect([world.state, world.run(1).state]).toEqual([
      "Healthy",
      "Down: web responds to all visitors with server errors",
    ]);
    expect(world.changeLeader().run(6, { routes: latest(0) }).state).toMatch(/^Down/);
    expect(world.run(6, { routes: latest(1) }).state).toMatch(/^Degraded/);
    expect([world.run(6, { routes: [visited(6, 0)] }).state, world.begun]).toEqual(["Healthy", ["application/blog"]]);
  });

  it("a port with another protocol does not prolong an outage of the pods", () => {
    const routes = [route([0], undefined, { required: GRADE.silent })];
    const world = new World().run(30, { routes, pods: [pod("web", "node2", BACKING_OFF), pod("db", "node1")] });
    expect(world.state).toMatch(/^Down/);
    expect(world.run(30, { pods: [WEB, pod("db", "node1")] }).state).toBe("Healthy");
  });

  it.each([
    ["one pod of two fails", route([500, 200]), "Degraded"],
    ["it has stopped responding", route([0]), "Down"],
    ["its port has another protocol", route([0], undefined, { required: GRADE.silent }), "Healthy"],
    ["it has answered, and now refuses its visitors", route([400], traffic(100, 0)), "Down"],
    ["it has always responded with 404", route([404], undefined, { required: GRADE.refusal }), "Healthy"],
    ["its Service has no endpoints", { ...route([]), selector: { app: "typo" }, emptyIn: "blog" }, "Down"],
    ["visitors are served", route([500], traffic(100, 1)), "Healthy"],
    ["a flood of errors hides that one visitor is served", visited(1e6, 1e6 - 1), "Degraded"],
    ["few requests fail", { ...visited(2, 2), traffic: traffic(9, 9) }, "Healthy"],
    ["it is always slow", route([200], traffic(50, 0, 30_000)), "Healthy"],
  ])("if %s", (_, one, state) => {
    expect(new World().run(90, { routes: [one] }).state.split(":")[0]).toBe(state);
  });

  it("names the logs of a site with errors, and the restart of one that hangs", () => {
    const fixes = [500, 0].map((status) => new World().run(15, { routes: [route([status])] }).report.alerts![0]!.fix);
    expect(fixes).toEqual(["tri logs deployment/web --tail 50 -n blog", "tri restart deployment/web -n blog"]);
  });

  it("errors raise no alert while a user has stopped the database", () => {
    const db = deployment("db", 0);
    const stopped = { ...db, metadata: { ...db.metadata, annotations: { "trireme.dev/stopped": "1" } } };
    const world = new World().run(600, {
      workloads: [deployment("web"), stopped],
      pods: [WEB],
      routes: [route([500])],
    });
    expect([world.state, world.begun]).toEqual(["Down: web responds to / with HTTP 500", []]);
  });

  it("a lasting fault before the pods degrades the application that it leads to", () => {
    const fault = { object: "ingress/web", message: "expired", services: ["web"] };
    const world = new World().run(20, { routeFaults: [fault] });
    expect(world.state).toBe("Healthy");
    expect(world.run(30).changeLeader().run(1).state).toBe('Degraded: requests fail at ingress/web: "expired"');
    expect(world.report.alerts).toMatchObject([{ fix: "tri why ingress/web -n blog" }]);
    expect(world.run(60, { routeFaults: [{ ...fault, services: ["other"] }] }).state).toBe("Healthy");
  });

  it.each([
    [["a", "a,b"], ["a"], "Down"],
    [["a", ""], ["a"], "Degraded"],
    [["a", "a"], ["a", "b"], "Degraded"],
    [["b", "b"], ["a"], "Healthy"],
  ])("if the nodes reject the Ingresses %j, a site behind %j is %s", (rejected, ingresses, state) => {
    const nodes = new Map([node("node1"), node("node2")]);
    for (const [index, { metadata }] of [...nodes.values()].entries())
      metadata.annotations = { [REJECTED_INGRESSES]: rejected[index]! };
    expect(new World().run(0, { nodes, routes: [{ ...route([200]), ingresses }] }).state.split(":")[0]).toBe(state);
  });

  it("a fault before the pods of a compose service names no kind", () => {
    const web = deployment("web");
    web.metadata.annotations = { [JOB_DEFINITION]: "1" };
    const routeFaults = [{ object: "ingress/web", message: "expired", services: ["web"] }];
    expect(new World().run(50, { workloads: [web], pods: [WEB], routeFaults }).report.alerts).toMatchObject([
      { reason: 'requests fail at web: "expired"', fix: "tri events --types warning -p blog" },
    ]);
  });

  it("a missing certificate counts once its order has failed, with one alert", () => {
    const routeFaults = [{ object: "ingress/web", message: "not found", services: ["web"], ordered: "tls" }];
    const world = new World().run(60, { routeFaults });
    expect(world.state).toBe("Healthy");
    world.run(10, { certificates: [{ secret: "tls", ingress: "web", hosts: ["a.test"], error: "refused" }] });
    expect([world.run(60).state, world.begun]).toEqual([expect.stringMatching(/^Degraded/), ["certificate/tls"]]);
  });

  it("a burst of errors raises no alert", () => {
    const world = new World().run(30, { routes: [route([200], traffic(500, 500))] });
    expect(world.run(5, { routes: [route([500])] }).run(60, { routes: [route([200])] }).begun).toEqual([]);
  });

  it("is slow only far above its usual latency, without an alert", () => {
    const world = new World().run(10, { routes: [route([200], traffic(50, 0, 20))] });
    expect(world.run(90, { routes: [route([200], traffic(50, 0, 1500))] }).state).toBe("Healthy");
    expect(world.run(60, { routes: [route([200], traffic(50, 0, 4000))] }).state).toMatch(/^Slow/);
    expect(world.begun).toEqual([]);
  });
});

describe("releases", () => {
  const problems = [{ id: "not-ready", message: "db did not start\nlast log line: secret" }];
  const broken = [WEB, pod("db", "node1", BACKING_OFF)];

  it("a rollback is one alert, until the next good release", () => {
    const world = new World().run(40, { project: project("Verifying"), pods: broken });
    world.run(20, { project: project("RollingBack") });
    world.run(60, { project: project("RolledBack", { problems }), pods: [WEB, DB] });
    world.run(60, { project: project("Verifying") });
    expect(world.report.alerts).toMatchObject([{ type: "ReleaseFailed", fix: "tri why -p blog" }]);
    const other = { metadata: { name: "shop" } };
    expect(sentenceOf(verdictOf([world.report, other]).problems[0]!, START, "UTC")).toMatch(
      /^the last release of blog was rolled back at \d\d:\d\d: "db did not start"$/,
    );
    expect(world.run(10, { project: project("Succeeded") }).report.alerts).toEqual([]);
    expect(world.begun).toEqual(["release/blog/1"]);
  });

  it("a degraded project keeps its time and its alert across a release", () => {
    const mail = pod("mail", "node1", BACKING_OFF);
    const workloads = [deployment("web"), deployment("mail")];
    const world = new World().run(600, { workloads, pods: [WEB, mail] });
    world.run(10, { project: project("Verifying"), pods: [pod("web", "node2", CREATING, 600), mail] });
    world.run(60, { project: project("Succeeded"), pods: [WEB, mail] });
    expect(world.report.applications).toMatchObject([{ state: "Degraded", since: at(0) }]);
    expect(world.begun).toEqual(["application/blog"]);
    expect(world.run(60, { pods: [WEB, pod("mail", "node1")] }).state).toBe("Healthy");
  });

  it("each failed release has its own alert, with its own time", () => {
    const conditions = [{ type: "Finished", status: "True", lastTransitionTime: at(600) }];
    const second = project("RolledBack", { observedGeneration: 2, conditions });
    const world = new World().run(600, { project: project("RolledBack") });
    world.run(10, { project: { ...second, metadata: { name: "blog", generation: 2 } } });
    expect(world.report.alerts).toMatchObject([{ id: "release/blog/2", since: at(600) }]);
  });

  it("a site that breaks soon after a good release has its rollback as the fix, also for a new leader", () => {
    const revisions = [1, 2].map((revision) => ({ revision, digest: `${revision}`, time: at(0), outcome: "good" }));
    const breaksAt = (seconds: number) =>
      new World().run(seconds, { project: project("Succeeded", { revisions }) }).run(20, { routes: [route([404])] });
    expect(
      breaksAt(60)
        .changeLeader()
        .run(5, { routes: [route([])] }).report.alerts,
    ).toMatchObject([
      {
        reason: "web responds to / with HTTP 404, soon after the release of revision 2",
        fix: "tri rollback blog --to-revision 1",
      },
    ]);
    expect(breaksAt(3600).report.alerts![0]!.fix).toMatch(/^tri logs/);
  });

  it("a release that stays has a rollback as its fix, if its status names a revision", () => {
    const fixOf = (status: object) =>
      new World().run(1, { project: project("Failed", status) }).report.alerts?.[0]?.fix;
    expect(fixOf({ rollbackRevision: 3 })).toBe("tri rollback blog --to-revision 3");
    expect(fixOf({})).toBe("tri why -p blog");
  });

  it("a release that stays explains the outage that follows it, but no later one", () => {
    const failed = project("Failed", { problems });
    expect(new World().run(20, { project: failed, pods: broken }).begun[1]).toBe("application/blog<release/blog/1");
    expect(new World().run(90, { project: failed }).run(20, { pods: broken }).begun[1]).toBe("application/blog");
  });
});

it("bounds a report, and keeps the applications that are down", () => {
  const workloads = Array.from({ length: 400 }, (_, i) => {
    const one = deployment(`app${i}`, i === 399 ? 1 : 0);
    return { ...one, metadata: { ...one.metadata, labels: {} } };
  });
  const { applications } = new World().run(0, { workloads, pods: [pod("app399", "node1", BACKING_OFF)] }).report;
  expect(applications).toHaveLength(300);
  expect(applications!.filter(({ state }) => state === "Down")).toHaveLength(1);
});
