/** Goal: the routes authorize, call the right nodes and distrust their responses. Method: fake agents and caches. */
import { INGRESSES, NAMESPACES, NODES, type Resource } from "@trireme/api";
import { type Clock, TriremeError, sleep } from "@trireme/base";
import {
  LOGS_PATH,
  type NodeQuery,
  POST_MORTEMS_PATH,
  TRAFFIC_PATH,
  USAGE_PATH,
  VOLUME_USAGE_PATH,
} from "@trireme/history";
import { silentLogger } from "@trireme/telemetry";
import { expect, it } from "vitest";
import type { Attributes } from "../../request/policy.ts";
import { sendTo, startServer } from "../../../testing/server-fixture.ts";
import type { Exchange } from "../exchange.ts";
import { gridOf } from "./parse-query.ts";
import { type RecordRoutesParts, recordRoutes } from "./record-routes.ts";

const CREATED = "2026-01-01T00:00:00Z";
const HOUR = 3_600_000;
const PATHS = [LOGS_PATH, POST_MORTEMS_PATH, USAGE_PATH, TRAFFIC_PATH, VOLUME_USAGE_PATH];
const EMPTY = { lines: [], pods: [], items: [], series: [], truncated: false, problems: [] };

const line = (second: number, namespace = "shop") => {
  const time = `2026-01-01T00:00:0${second}.000000000Z`;
  return { time, namespace, pod: "web", container: "c", stream: "stdout", text: `${second}` };
};

/** `agents` are the responses by node. The node `down` has stopped its heartbeats, and the pod `web` is on `a`. */
function create(agents: Readonly<Record<string, object>>, ingresses: readonly object[] = []) {
  const time = { now: Date.parse(CREATED) };
  const sent = new Map<string, NodeQuery>();
  const web = { metadata: { namespace: "shop", name: "web", creationTimestamp: CREATED }, spec: { nodeName: "a" } };
  const nodes = Object.keys(agents).map((name) => {
    return {
      metadata: { name },
      status: { conditions: [{ type: "Ready", status: name === "down" ? "Unknown" : "True" }] },
    };
  });
  let onEvent: (event: object) => void;
  const routes = recordRoutes({
    cache: { subscribe: (_: unknown, listener: { onEvent: typeof onEvent }) => ({ onEvent } = listener) },
    objects: {
      cachedIn: (resource: Resource) => (resource === NODES ? nodes : resource === INGRESSES ? ingresses : [web]),
      cached: (at: { resource: Resource }) => ({
        object: at.resource === NAMESPACES ? { metadata: { creationTimestamp: CREATED } } : web,
      }),
    },
    authorizer: {
      authorize: ({ name }: { name: string }, { namespace }: Attributes) => ({
        allowed: name === "admin" || namespace === "shop",
      }),
    },
    async post({ metadata: { name } }: (typeof nodes)[number], _: string, body: string) {
      sent.set(name, JSON.parse(body));
      if (name === "slow") await sleep(4500);
      if (name === "hung") await new Promise(() => undefined);
      if (agents[name] instanceof Error) throw agents[name];
      return { ...EMPTY, ...agents[name] };
    },
    clock: { now: () => time.now } as Clock,
    log: silentLogger,
  } as unknown as RecordRoutesParts);
  const get = async (path: string, query: string, name = "tenant") => {
    let body = "";
    const response = { req: { headers: {} }, setHeader: () => response, end: (text: unknown) => (body = String(text)) };
    const exchange = { caller: { user: { name, groups: [] } }, query: new URLSearchParams(query), response };
    sent.clear();
    await routes
      .find((one) => one.path === path)!
      .handle({ ...exchange, signal: new AbortController().signal } as unknown as Exchange);
    return JSON.parse(body);
  };
  const removePodOn = (nodeName: string) => onEvent({ previous: { object: { ...web, spec: { nodeName } } } });
  return { get, removePodOn, sent, time };
}

it("merges logs without gaps, and reports the nodes that are missing", async () => {
  const pods = [{ namespace: "shop", name: "web", node: "a" }];
  const { get, sent } = create({
    a: { lines: [line(1), line(4), line(5, "other")], pods },
    b: { lines: [line(2), line(3)], pods, truncated: true },
    down: {},
    cut: new TriremeError("ServiceUnavailable", "10.0.0.1"),
    malformed: { lines: [{ ...line(6), text: {} }] },
  });
  expect(await get(LOGS_PATH, "namespace=shop")).toEqual({
    lines: [line(2), line(3), line(4)],
    pods: [pods[0], { ...pods[0], node: "b", removedAt: expect.any(Number) }],
    truncated: true,
    problems: [
      'node "down": it is unreachable',
      'node "cut": it did not respond',
      'node "malformed": the query failed',
    ],
  });
  expect(sent.has("down")).toBe(false);
});

it("waits for the logs of a slow node, but not for its other records", { timeout: 30_000 }, async () => {
  const { get } = create({ slow: { lines: [line(2)] }, a: { lines: [line(1)] } });
  const [logs, postMortems] = await Promise.all([get(LOGS_PATH, "", "admin"), get(POST_MORTEMS_PATH, "", "admin")]);
  expect(logs).toMatchObject({ lines: [line(1), line(2)], problems: [] });
  expect(postMortems.problems).toEqual(['node "slow": it did not respond']);
});

it("hides an earlier namespace of the same name from all but administrators", async () => {
  const { get, sent } = create({ a: {} });
  for (const path of PATHS) {
    await get(path, "namespace=shop&createdSince=0");
    expect(sent.get("a")?.createdSince).toBe(Date.parse(CREATED));
    await get(path, "namespace=shop", "admin");
    expect(sent.get("a")?.createdSince).toBeUndefined();
  }
});

it("calls only the nodes that had pods in a recent period", async () => {
  const { get, removePodOn, sent, time } = create({ a: {}, b: {}, c: {} });
  const calledSince = async (ago: number): Promise<string[]> => {
    await get(LOGS_PATH, `namespace=shop&since=${time.now - ago}`);
    return [...sent.keys()];
  };
  time.now += HOUR;
  removePodOn("b");
  time.now += HOUR;
  expect([await calledSince(1000), await calledSince(HOUR), await calledSince(3 * HOUR)]).toEqual([
    ["a"],
    ["a", "b"],
    ["a", "b", "c"],
  ]);
});

it("accepts only logged requests from a node without a pod, and waits less for it", { timeout: 15_000 }, async () => {
  const request = { ...line(2), pod: "web.ingress", container: "requests" };
  const forged = [line(3), { ...line(4), container: "requests" }];
  const { get, time } = create({ a: { lines: [line(1)] }, b: { lines: [request, ...forged] }, hung: {} }, [{}]);
  time.now += HOUR;
  expect((await get(LOGS_PATH, `namespace=shop&since=${time.now}`)).lines).toEqual([line(1), request]);
});

it("joins the usage of a pod's name, and lets a node report only its own", async () => {
  const series = (values: (number | null)[]) => [
    { namespace: "shop", name: "web", cpuMillicores: values, memoryBytes: values },
  ];
  const { get, time } = create({ a: { series: series([1, null]) }, b: { series: series([null, 2]) } });
  expect((await get(USAGE_PATH, `namespace=shop&since=${time.now - 15_000}`)).series).toEqual(series([1, 2]));
  expect((await get(USAGE_PATH, "node=*", "admin")).series).toMatchObject([{ name: "a" }, { name: "b" }]);
  expect((await get(USAGE_PATH, "node=b", "admin")).series).toMatchObject([{ name: "b" }]);
});

it("adds up the traffic of all nodes, also of those without pods", async () => {
  const web = (requestsPerSecond: unknown[], latencyMs: unknown[], namespace = "shop") => ({
    series: [{ namespace, name: "web", requestsPerSecond, errorsPerSecond: requestsPerSecond, latencyMs }],
  });
  const { get, time } = create({
    a: web([1, 0], [10, null]),
    b: web([3, null], [50, null]),
    foreign: web([7, 7], [7, 7], "other"),
    hostile: web([-1, "1"], [1e308, {}]),
  });
  time.now += HOUR;
  expect(await get(TRAFFIC_PATH, `namespace=shop&node=a&since=${time.now - 15_000}`)).toMatchObject({
    ...web([4, 0], [40, null]),
    problems: [],
  });
});

it("merges arrivals and percentiles, also with a node of 0.5.0", async () => {
  const web = (requests: number, more: object) => ({
    series: [
      { namespace: "shop", name: "web", requestsPerSecond: [requests], errorsPerSecond: [0], latencyMs: [1], ...more },
    ],
  });
  const { get, time } = create({
    a: web(1, { arrivalsPerSecond: [10], p95Ms: [100] }),
    b: web(3, { arrivalsPerSecond: [30], p95Ms: [500] }),
    old: web(4, {}),
  });
  expect((await get(TRAFFIC_PATH, `namespace=shop&since=${time.now}`)).series).toMatchObject([
    { requestsPerSecond: [8], arrivalsPerSecond: [44], p95Ms: [400] },
  ]);
});

it("uses fine steps for the last hour, and coarse ones for at most a week", () => {
  const now = 1000 * HOUR;
  expect(gridOf({}, now)).toEqual({ start: now - HOUR, stepMs: 15_000, steps: 241 });
  expect(gridOf({ since: now - 24 * HOUR }, now)).toMatchObject({ stepMs: 300_000, steps: 289 });
  expect(gridOf({ since: 0 }, now)).toMatchObject({ stepMs: 1_800_000, steps: 338 });
  expect(gridOf({ until: 0 }, now).steps).toBe(0);
});

it("serves a tenant its own namespace, and nothing else", async () => {
  const server = await startServer();
  try {
    const send = (path: string, options = {}) => sendTo(server.dir, server.ports.rest, path, options);
    const roleRef = { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: "view" };
    const body = { metadata: { name: "tenant" }, roleRef, subjects: [{ kind: "User", name: "tenant" }] };
    await send("/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings", { method: "POST", body });
    const statusOf = async (path: string) => (await send(path, { headers: { "impersonate-user": "tenant" } })).status;
    for (const path of PATHS) {
      const queries = ["namespace=default", "namespace=kube-system", "", "namespace=default&since=x"];
      expect(await Promise.all(queries.map((query) => statusOf(`${path}?${query}`)))).toEqual([200, 403, 403, 400]);
      expect((await send(path)).status).toBe(200);
    }
    expect(await statusOf(`${LOGS_PATH}?namespace=default&labelSelector=%3D%3D(`)).toBe(400);
    expect(await statusOf(`${USAGE_PATH}?namespace=default&node=*`)).toBe(403);
  } finally {
    await server.stop();
  }
});
