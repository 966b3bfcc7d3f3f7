import { AGENT_RESTARTING, type Deployment, type Node, type Pod, WARM_UP_SECONDS } from "@trireme/api";
import { createPrng } from "@trireme/base";
import { LEAVING_MS, NODE_SHUTTING_DOWN } from "@trireme/contracts";
import { clusterOf } from "@trireme/scheduling";
import { describe, expect, it } from "vitest";
import {
  BUSY_MS,
  SETTLE_MS,
  type ServiceObserved,
  type SpreadObserved,
  type SpreadState,
  decideSpread,
  initialState,
  observeNodes,
} from "./decide.ts";

function node(name: string, ready: { status: string; message?: string } = { status: "True" }, more: object = {}): Node {
  const status = { allocatable: { cpu: "1", memory: "1Gi", pods: "9" }, conditions: [{ type: "Ready", ...ready }] };
  return { metadata: { name, labels: { zone: name === "a" ? "west" : "east" } }, status, ...more } as Node;
}

/** Returns a service with one available pod for each letter of `nodes`. */
function service(name: string, nodes: string, spec: Partial<Pod["spec"]> = {}): ServiceObserved {
  const replicas = nodes.length;
  const status = { replicas, updatedReplicas: replicas, availableReplicas: replicas };
  const pods = nodes.split("").map((nodeName, i): Pod => ({
    metadata: {
      name: `${name}-${i}`,
      namespace: "shop",
      uid: `${name}-${i}-${nodeName}`,
      labels: { name },
      annotations: { [WARM_UP_SECONDS]: "6" },
      ownerReferences: [{ apiVersion: "apps/v1", kind: "ReplicaSet", name, uid: name, controller: true }],
    },
    spec: { containers: [], nodeName, ...spec },
    status: { phase: "Running", conditions: [{ type: "Ready", status: "True" }] },
  }));
  const deployment = { metadata: { name, namespace: "shop" }, spec: { replicas }, status } as Deployment;
  return { deployment, pods, isReleasing: false };
}

const NODES = [node("a"), node("b"), node("c")];

function observe(services: ServiceObserved[], nodes = NODES): SpreadObserved {
  return {
    nodes,
    keys: () => services.map(({ deployment }) => deployment.metadata.name),
    service: (key) => services.find(({ deployment }) => deployment.metadata.name === key),
    cluster: () => clusterOf({ nodes, pods: services.flatMap(({ pods }) => pods) }),
    prng: createPrng(1),
  };
}

/** Returns the state after the node c has joined at time 0. */
const joined = (...services: ServiceObserved[]): SpreadState =>
  observeNodes(initialState(NODES.slice(0, 2), 0), observe(services), 0);

function decide(state: SpreadState, services: ServiceObserved[], now = SETTLE_MS) {
  const { move, ...rest } = decideSpread(state, observe(services), now);
  return { ...rest, move: move && `${move.deployment.metadata.name}: ${move.pod.spec.nodeName} to ${move.to}` };
}

describe("the start of a round", () => {
  const up = node("c");
  const lost = node("c", { status: "Unknown" });
  const unready = node("c", { status: "False" });
  const restarting = { ...lost, metadata: { name: "c", annotations: { [AGENT_RESTARTING]: "true" } } };

  it.each<[string, (Node | undefined)[], boolean]>([
    ["a return", [up, lost, unready, up], true],
    ["the return of a node that was lost before the term", [lost, up], true],
    ["a reboot", [up, node("c", { status: "False", message: NODE_SHUTTING_DOWN }), up], true],
    ["an uncordon", [up, { ...up, spec: { unschedulable: true } }, up], true],
    ["a join", [undefined, unready, up], true],
    ["a join that is not ready yet", [undefined, unready], false],
    ["a new term", [up, up], false],
    ["a loss", [up, lost], false],
    ["a restart of the runtime", [up, unready, up], false],
    ["a slow restart of the agent", [up, restarting, lost, unready, up], false],
  ])("%s", (_, history, startsRound) => {
    const [first, ...later] = history.map((one) => (one === undefined ? [] : [one]));
    const services = [service("web", "aa")];
    const state = later.reduce((one, nodes) => observeNodes(one, observe(services, nodes), 0), initialState(first!, 0));
    expect(state.round.size > 0).toBe(startsRound);
  });

  it("waits until no node has come or gone for a minute", () => {
    const web = service("web", "aa");
    const state = observeNodes(joined(web), observe([web], [node("a"), node("b"), lost]), 50_000);
    expect(decide(state, [web])).toEqual({ state, requeueAfterMs: 50_000 });
  });
});

describe("a round", () => {
  const stopsFirst = service("web", "aab");
  stopsFirst.deployment.spec.strategy = { rollingUpdate: { maxSurge: 0, maxUnavailable: 1 } };
  const labelSelector = { matchLabels: { name: "web" } };
  const byZone = { topologyKey: "zone", maxSkew: 1, whenUnsatisfiable: "ScheduleAnyway", labelSelector };

  it.each<[string, ServiceObserved, string | undefined]>([
    ["moves a pod from the fullest node", service("web", "abb"), "web: b to c"],
    ["leaves replicas that are apart", service("web", "ab"), undefined],
    ["leaves replicas that cannot be further apart", service("web", "aabc"), undefined],
    ["leaves replicas that fit nowhere else", service("web", "aa", { nodeSelector: { zone: "west" } }), undefined],
    ["keeps zones even", service("web", "aabbb", { topologySpreadConstraints: [byZone] }), undefined],
    ["leaves a service that stops first", stopsFirst, undefined],
    [
      "leaves a mounted folder",
      service("web", "aa", { volumes: [{ name: "v", hostPath: { path: "/v" } }] }),
      undefined,
    ],
  ])("%s", (_, web, expected) => {
    const { move, state } = decide(joined(web), [web]);
    expect(move).toBe(expected);
    expect(state.round.size).toBe(expected === undefined ? 0 : 1);
  });

  it("moves one pod of the cluster at a time", () => {
    const services = [service("web", "aab"), service("api", "abb")];
    const { state } = decide(joined(...services), services);
    expect(decide(state, services).move).toBeUndefined();
    expect(decide(state, [service("web", "ccb"), services[1]!]).move).toBe("api: b to c");
  });

  it("continues with a service while its moves help", () => {
    const web = service("web", "aaa");
    const { state } = decide(joined(web), [web]);
    expect(decide(state, [service("web", "baa")]).move).toBe("web: a to c");
  });

  it.each([
    ["has landed on a node that is as crowded", "bab", SETTLE_MS],
    ["has not become available", "aab", SETTLE_MS + LEAVING_MS],
  ])("ends if the replacement %s", (_, nodes, now) => {
    const web = service("web", "aab");
    const { state } = decide(joined(web), [web]);
    expect(decide(state, [service("web", nodes)], now)).toEqual({ state: { ...state, round: new Map() } });
  });

  it.each<[string, (web: ServiceObserved) => ServiceObserved]>([
    ["a release", (web) => ({ ...web, isReleasing: true })],
    ["a missing replica", (web) => ({ ...web, pods: web.pods.slice(0, 2) })],
    ["an unavailable replica", (web) => ({ ...web, deployment: { ...web.deployment, status: {} } })],
  ])("waits for %s, within a bound", (_, busy) => {
    const web = service("web", "aab");
    const { move, state } = decide(joined(web), [busy(web)]);
    expect(move).toBeUndefined();
    expect(decide(state, [web]).move).toBe("web: a to c");
    expect(decide(state, [busy(web)], BUSY_MS)).toEqual({ state: { ...state, round: new Map() } });
  });
});
