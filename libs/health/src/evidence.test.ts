import { EXCLUDED_FROM_LOAD_BALANCERS, type Node } from "@trireme/api";
import type { MachineStatus } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { World, deployment, node, pod, project, route } from "../testing/world.ts";
import type { Evidence } from "./facts.ts";

const DAY_MS = 86_400_000;
const WELL: MachineStatus = { down: [], restarting: [], hasPods: true };
const STALLED = { status: { ...WELL, disk: { folder: "run", fault: "Stalled" } } } as const;
const LOST = new Map([node("node1", "Unknown"), node("node2")]);

/** Returns the evidence of machines that are well, except for the given fields. */
function machines(changes: Record<string, Partial<Evidence>>) {
  const well = { status: WELL, isSilent: false, offsetMs: 0, arePodsReachable: true, brokenPaths: [] };
  return { evidence: new Map(Object.entries(changes).map(([name, change]) => [name, { ...well, ...change }])) };
}

const cluster = (): World =>
  new World().run(0, { workloads: [], pods: [], routes: [], cluster: { servers: [], disks: new Map(), volumes: [] } });
const alertsOf = (changes: Record<string, Partial<Evidence>>) => cluster().run(20, machines(changes)).report.alerts!;
const summariesOf = (changes: Record<string, Partial<Evidence>>) => alertsOf(changes).map(({ summary }) => summary);

describe("alerts", () => {
  it("name the failing process of a server, and end by themselves", () => {
    const world = cluster().run(10, machines({ server3: { status: { ...WELL, restarting: ["store"] } } }));
    expect(world.report.alerts).toMatchObject([{ id: "processes/server3", reason: "store keeps restarting" }]);
    expect(world.run(10, machines({ server3: {} })).report.alerts).toEqual([]);
  });

  it("ignore a restart, a short loss of pings, and a machine whose monitor never responds", () => {
    const world = cluster().run(9, machines({ node1: { status: { ...WELL, down: ["dns"] }, brokenPaths: ["node2"] } }));
    expect(world.run(600, machines({ node1: {}, node2: { status: undefined } })).begun).toEqual([]);
  });

  it("report a monitor that has stopped responding, unless its machine is down", () => {
    const silent = machines({ node1: { status: undefined, isSilent: true, arePodsReachable: false } });
    expect(cluster().run(40, silent).begun).toEqual(["monitor/node1"]);
    expect(cluster().run(40, { ...silent, nodes: LOST }).begun).toEqual(["node/node1"]);
  });

  it("give a silent monitor behind a broken path that cause", () => {
    const cut = machines({ node1: { status: undefined, isSilent: true }, node2: { brokenPaths: ["node1"] } });
    expect(cluster().run(40, cut).begun).toEqual(["network/node1/node2", "monitor/node1<network/node1/node2"]);
  });

  it("do not say that a dead machine runs while its node has the grace of a Lease", () => {
    const silent = machines({ node1: { status: undefined, isSilent: true, arePodsReachable: false } });
    expect(cluster().run(39, silent).begun).toEqual([]);
  });

  it("report a failing address hook, and an address without a holder", () => {
    const settings = { metadata: { name: "trireme-settings" }, data: { "network.address-hook": "on" } };
    const alertsWith = (status: string, reason: string) => {
      const [name, one] = node("node1");
      const conditions = [...one.status!.conditions!, { type: "AddressHolder", status, reason, message: "exit 1" }];
      const nodes = new Map([[name, { ...one, status: { conditions } }]]);
      return cluster()
        .run(30, { settings, nodes })
        .report.alerts!.map(({ severity, type }) => `${severity} ${type}`);
    };
    expect(alertsWith("True", "Elected")).toEqual([]);
    expect(alertsWith("True", "HookFailed")).toEqual(["Critical AddressHookFailed"]);
    expect(alertsWith("False", "HookFailed")).toEqual(["Critical AddressNotHeld", "Warning AddressHookFailed"]);
  });

  it("report a node that keeps failing to copy an image", () => {
    const [name, one] = node("node1");
    const missing = { type: "ImagesMissing", status: "True", message: "shop:1: no room" };
    const nodes = new Map([[name, { ...one, status: { conditions: [...one.status!.conditions!, missing] } }]]);
    expect(cluster().run(120, { nodes }).begun).toEqual([]);
    expect(cluster().run(160, { nodes }).report.alerts).toMatchObject([
      { type: "ImagesMissing", severity: "Warning", reason: 'it cannot copy "shop:1: no room"' },
    ]);
  });

  it("name both ends of a broken path, or the node that several have in common", () => {
    expect(summariesOf({ b: { brokenPaths: ["a"] }, a: { brokenPaths: ["b"] } })).toEqual([
      "the network between a and b is broken",
    ]);
    const paths = { a: { brokenPaths: ["c"] }, b: { brokenPaths: ["c"] }, d: { brokenPaths: ["e"] } };
    expect(alertsOf(paths).map(({ id }) => id)).toEqual(["network/c", "network/d/e"]);
  });

  it("name the odd clock, also that of the controller, and of two clocks both", () => {
    const ahead = { offsetMs: 40 * DAY_MS };
    const behind = { offsetMs: -40 * DAY_MS };
    expect(summariesOf({ a: {}, b: ahead, c: { offsetMs: 900 } })).toEqual(["the clock of b is ahead of the others"]);
    expect(summariesOf({ a: {}, b: behind, c: behind })).toEqual(["the clock of a is ahead of the others"]);
    expect(summariesOf({ a: {}, b: behind })).toEqual(["the clocks of a and b differ"]);
  });

  it.each([
    ["clock/node1", { offsetMs: -DAY_MS }],
    ["disk/node1", STALLED],
    ["processes/node1", { status: { ...WELL, down: ["agent"] } }],
  ])("give a node without heartbeats the cause %s, and its fix", (cause, node1) => {
    const { alerts } = cluster().run(20, { ...machines({ node1, node2: {}, server1: {} }), nodes: LOST }).report;
    expect(alerts).toMatchObject([
      { id: cause },
      { summary: "node node1 does not report", cause, fix: alerts![0]!.fix },
    ]);
  });
});

describe("a starved machine", () => {
  const starved = machines({ node1: { status: { ...WELL, isCpuStarved: true } } });
  const ready = new Map([node("node1"), node("node2")]);

  it("raises no alert while all its parts respond", () => {
    expect(cluster().run(600, starved).begun).toEqual([]);
  });

  it("is one alert, and the cause of each silence of its node and its server", () => {
    const world = cluster().run(20, { ...starved, nodes: LOST });
    const servers = [{ addresses: ["192.0.2.1"], hostname: "node1" }];
    world.run(600, { nodes: ready }).run(20, { cluster: { servers, disks: new Map(), volumes: [] } });
    expect(world.begun).toEqual(["cpu/node1", "node/node1<cpu/node1", "server/node1<cpu/node1"]);
    expect(world.run(120, machines({ node1: {} })).report.alerts).toMatchObject([{ id: "server/node1" }]);
  });

  it("is reported as down once its monitor is silent too", () => {
    const dead = machines({ node1: { status: undefined, isSilent: true, arePodsReachable: false } });
    const world = cluster().run(20, { ...starved, nodes: LOST });
    const { alerts } = world.run(60, dead).report;
    expect(alerts).toMatchObject([{ summary: "node node1 is down" }, { id: "cpu/node1" }]);
    expect(alerts![0]).not.toHaveProperty("cause");
  });
});

describe("an ingress proxy that does not respond", () => {
  const SILENT = { status: { ...WELL, isProxySilent: true } };
  const routes = [{ ...route([200]), ingresses: ["uid"] }];
  const silentOn = (...names: string[]) =>
    cluster().run(20, machines(Object.fromEntries(names.map((name) => [name, SILENT])))).report.alerts!;

  it("raises no alert for a restart", () => {
    const world = cluster().run(19, machines({ node1: SILENT }));
    expect(world.run(60, machines({ node1: {} })).begun).toEqual([]);
  });

  it.each([
    ["processes/node1", { down: ["ingress"] }],
    ["cpu/node1", { isCpuStarved: true }],
  ])("has the cause %s, and its fix", (cause, status) => {
    const alerts = alertsOf({ node1: { status: { ...SILENT.status, ...status } } });
    expect(alerts).toMatchObject([{ id: cause }, { id: "proxy/node1", cause, fix: alerts[0]!.fix }]);
  });

  it("degrades a site, and takes it down once no other proxy responds, also during a release", () => {
    const world = new World().run(0, { routes, clusterAlerts: silentOn("node1") });
    expect(world.state).toBe("Degraded: the ingress proxy of node1 does not respond");
    expect(world.run(0, { clusterAlerts: silentOn("node1", "node2") }).state).toMatch(/^Down: the ingress proxy/);
    expect(world.run(5, { project: project("Verifying") }).state).toMatch(/^Down/);
    expect([world.run(10, { clusterAlerts: [] }).state, world.begun]).toEqual([
      "Healthy",
      ["application/blog<proxy/node1"],
    ]);
  });

  const [, ready] = node("node1");
  const conditions = [...ready.status!.conditions!, { type: "AddressHolder", status: "True" }];
  const labels = { [EXCLUDED_FROM_LOAD_BALANCERS]: "" };
  const asNode1 = (one: Node) => ({ nodes: new Map([["node1", one], node("node2")]) });

  it.each([
    ["its node holds the cluster's address", "Down", asNode1({ ...ready, status: { conditions } })],
    ["its node receives no visitors", "Healthy", asNode1({ ...ready, metadata: { name: "node1", labels } })],
    ["the site has only a published port", "Healthy", { routes: [route([200])] }],
    ["the site is stopped", "Stopped", { workloads: [deployment("web", 0)], pods: [] }],
  ])("if %s, the state is %s", (_, state, change) => {
    const world = new World().run(30, { routes, clusterAlerts: silentOn("node1"), ...change });
    expect(world.state.split(":")[0]).toBe(state);
  });
});

describe("applications", () => {
  it("a database on a stalled disk degrades a site that still responds", () => {
    const clusterAlerts = alertsOf({ node1: STALLED });
    const world = new World().run(0).run(0, { clusterAlerts });
    expect(world.state).toBe("Degraded: its database runs on node1, and the disk of node1 has stalled");
    expect(world.begun).toEqual(["application/blog<disk/node1"]);
    expect(world.run(10, { clusterAlerts: [] }).report).toMatchObject({
      applications: [{ state: "Healthy" }],
      alerts: [],
    });
  });

  it("the fix for a site behind a broken path is not a restart", () => {
    const clusterAlerts = alertsOf({ node1: { brokenPaths: ["node2"] } });
    expect(new World().run(60, { clusterAlerts, routes: [route([0])] }).report.alerts).toMatchObject([
      { type: "ApplicationDown", cause: "network/node1/node2", fix: clusterAlerts[0]!.fix },
    ]);
  });

  it("the fault of another machine does not affect it", () => {
    expect(new World().run(60, { clusterAlerts: alertsOf({ node3: STALLED }) }).state).toBe("Healthy");
  });

  it("a node that only misses heartbeats does not make it down, unless its requests fail", () => {
    const world = new World().run(60, { ...machines({ node1: {} }), nodes: LOST });
    expect(world.state).toBe("Degraded: its database is on node1, which has stopped reporting");
    expect(world.run(15, { routes: [route([0])] }).state).toMatch(/^Down: its database is on node1/);
    const rebooted = { ...machines({ node1: { arePodsReachable: false } }), nodes: LOST, pods: [pod("db", "node1")] };
    expect(new World().run(0, rebooted).state).toBe("Down: its database was on node1");
  });
});
