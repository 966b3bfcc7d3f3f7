import {
  CONFIGMAPS,
  DEPLOYMENTS,
  HOST_LABEL,
  type HealthReport,
  type KubeObject,
  NAMESPACES,
  NODES,
  PODS,
  PROJECTS,
  SERVICEACCOUNTS,
  SERVICES,
  formatTime,
} from "@trireme/api";
import type { Demand } from "@trireme/bus";
import { CREDENTIALS_PATH, EXPIRES_ANNOTATION, PROJECT_LABEL, USERS_NAMESPACE } from "@trireme/contracts";
import { beforeEach, expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { HealthController, type HealthSources } from "./controller.ts";

const READY = { phase: "Running", conditions: ["Ready", "ContainersReady"].map((type) => ({ type, status: "True" })) };
const labels = { app: "web" };
const named = (name: string, rest: object = {}, metadata: object = {}) =>
  ({ metadata: { name, namespace: "blog", ...metadata }, ...rest }) as KubeObject;

let cluster: FakeCluster;
let controller: HealthController;
let queued: string[];
let probes: string[];
let status: string;
let isPending: boolean;
let demand: Demand | undefined;
let report: Parameters<HealthSources["watchEvidence"]>[0];

function putPod(annotations = {}): void {
  const ownerReferences = [{ kind: "Deployment", name: "web", controller: true }];
  const spec = { nodeName: "node1", containers: [{ name: "web" }] };
  cluster.put(PODS, named("web-1", { spec, status: READY }, { labels, annotations, ownerReferences }));
}

/** Reconciles every second, which is more often than the controller requests. */
async function run(seconds: number): Promise<HealthReport | undefined> {
  for (let i = 0; i < seconds; i++) {
    cluster.deliver();
    await controller.reconcile("blog");
    await new Promise((resolve) => setImmediate(resolve));
    cluster.clock.advance(1000);
  }
  return cluster.list("healthreports")[0];
}

beforeEach(() => {
  cluster = new FakeCluster();
  queued = [];
  probes = [];
  status = "200";
  isPending = false;
  demand = undefined;
  const raw = async (_: string, path: string) => {
    probes.push(path);
    return { status: 200, headers: {}, body: Buffer.from(status) };
  };
  Object.assign(cluster.context.client, { raw });
  const usage = {
    node: () => undefined,
    traffic: () => undefined,
    recentTraffic: () => undefined,
    demand: () => demand,
  };
  const watchEvidence: HealthSources["watchEvidence"] = (listener) => {
    report = listener;
    return () => undefined;
  };
  const faults = { servedHosts: () => [], ingressFaults: () => [], isPending: () => isPending };
  const sources = { usage, certificates: () => [], rollbackRefusal: () => undefined, watchEvidence };
  controller = new HealthController(cluster.context, { ...sources, ...faults });
  controller.watch((key) => queued.push(key));
  cluster.put(NAMESPACES, { metadata: { name: "blog" } });
  cluster.put(NODES, { metadata: { name: "node1" }, status: READY } as KubeObject);
  cluster.put(PROJECTS, named("blog", { spec: {} }));
  cluster.put(DEPLOYMENTS, named("web", { spec: { template: { metadata: { labels }, spec: { containers: [{}] } } } }));
  const spec = { type: "LoadBalancer", selector: labels, ports: [{ port: 80, targetPort: 8080 }] };
  cluster.put(SERVICES, named("web", { spec }));
  putPod();
});

it("queues a namespace once for many changes", () => {
  for (let i = 0; i < 100; i++) putPod();
  cluster.deliver();
  expect(queued).toEqual([]);
  cluster.clock.advance(1000);
  expect(queued.toSorted()).toEqual(["blog", "kube-system"]);
});

it("writes a report only when it changes, probes rarely, and deletes an empty report", async () => {
  expect((await run(60))?.applications).toMatchObject([{ name: "web", state: "Healthy" }]);
  expect(cluster.requests).toEqual(["create healthreports"]);
  expect(probes).toEqual(Array.from({ length: 3 }, () => "/api/v1/namespaces/blog/pods/http:web-1:8080/proxy/"));
  cluster.remove(PODS, "blog", "web-1");
  cluster.remove(DEPLOYMENTS, "blog", "web");
  expect(await run(2)).toBeUndefined();
});

it("alerts on the token of a project's user, and lists it once all servers can read the table", async () => {
  const inDays = (days: number): string => formatTime(cluster.clock.now() + days * 86_400_000);
  const putServer = (storageFormat: string): unknown => {
    const metadata = { namespace: "kube-system", labels: { [HOST_LABEL]: "server" } };
    return cluster.put(CONFIGMAPS, named("trireme-host-s1", { data: { role: "server", storageFormat } }, metadata));
  };
  for (const project of ["blog", "shop"]) {
    const marks = { labels: { [PROJECT_LABEL]: project }, annotations: { [EXPIRES_ANNOTATION]: inDays(29) } };
    const metadata = { namespace: USERS_NAMESPACE, creationTimestamp: inDays(-151), ...marks };
    cluster.put(SERVICEACCOUNTS, named(project, {}, metadata));
  }
  putServer("8");
  const report8 = await run(2);
  expect([report8?.alerts, report8?.safeguards]).toMatchObject([[{ id: "token/blog" }], undefined]);
  putServer("9");
  expect((await run(2))?.safeguards).toMatchObject([{ id: "token/blog", state: "Expiring" }]);
});

it("alerts on a certificate that the API lists, also while a later request fails", async () => {
  const expiresAt = cluster.clock.now() + 86_400_000;
  const items = [{ kind: "certificate", id: "k", user: "admin", firstUsedAt: expiresAt - 365 * 86_400_000, expiresAt }];
  const raw = async (_: string, path: string) => {
    const code = path.startsWith(CREDENTIALS_PATH) ? Number(status) : 404;
    return { status: code, headers: {}, body: Buffer.from(JSON.stringify({ items })) };
  };
  Object.assign(cluster.context.client, { raw });
  cluster.put(NAMESPACES, { metadata: { name: "kube-system" } });
  for (status of ["200", "503", "503"]) {
    cluster.deliver();
    await controller.reconcile("kube-system");
    expect((cluster.list("healthreports")[0] as HealthReport).alerts).toMatchObject([{ id: "credential/k" }]);
    cluster.clock.advance(61_000);
  }
});

it("degrades an application whose published port is not open", async () => {
  isPending = true;
  cluster.remove(PROJECTS, "blog", "blog");
  expect((await run(35))?.applications).toMatchObject([{ state: "Degraded", fix: "tri why service/web -n blog" }]);
});

it("finds server errors without visitors within 35 s", async () => {
  await run(1);
  status = "500";
  expect((await run(35))?.alerts).toMatchObject([
    { type: "ApplicationDown", reason: "it responds to / with HTTP 500" },
  ]);
});

it("records one event when an alert begins, and one when it ends", async () => {
  await run(1);
  for (const next of ["500", "503", "200"]) {
    status = next;
    await run(60);
  }
  expect(cluster.events).toEqual([
    "HealthReport blog: ApplicationDown: web is down: it responds to / with HTTP 500",
    "HealthReport blog: Resolved: web is down",
  ]);
});

it("remembers that a site has answered, also while it has no pod", async () => {
  await run(1);
  cluster.remove(PODS, "blog", "web-1");
  await run(1);
  status = "400";
  putPod();
  expect((await run(35))?.alerts).toMatchObject([{ reason: "it responds to / with HTTP 400" }]);
});

it("reports a published Service that selects no pod", async () => {
  const spec = { type: "LoadBalancer", selector: { app: "typo" }, ports: [{ port: 80 }] };
  cluster.put(SERVICES, named("web", { spec }));
  expect((await run(20))?.alerts).toMatchObject([{ summary: "web is down", fix: "tri why service/web -n blog" }]);
});

it("backs off from a port that does not use HTTP, and spares a pod that opts out", async () => {
  status = "";
  expect((await run(300))?.alerts).toEqual([]);
  expect(probes).toHaveLength(6);
  putPod({ "trireme.dev/health-probe": "false" });
  await run(60);
  expect(probes).toHaveLength(6);
});

it("does not blame a pod on a machine that only this server cannot reach", async () => {
  await run(1);
  status = "";
  report(new Map([["node1", { isSilent: true, offsetMs: 0, arePodsReachable: true, brokenPaths: [] }]]));
  expect((await run(60))?.applications).toMatchObject([{ state: "Healthy" }]);
});

it("writes nothing into a namespace that is being deleted", async () => {
  cluster.put(NAMESPACES, { metadata: { name: "blog", deletionTimestamp: "2026-11-22T10:00:00Z" } });
  expect(await run(2)).toBeUndefined();
});

it("reports an overload from the demand on a Service, and does not write each sample", async () => {
  const means = (value: number) => ({ latest: value, recent: value, long: value });
  await run(2);
  demand = { arrivals: means(70), answers: means(20), open: means(300) };
  const overloaded = await run(40);
  expect(overloaded?.alerts).toMatchObject([{ id: "overload/web", reason: expect.stringMatching(/^70 requests/) }]);
  demand = { ...demand, arrivals: means(74) };
  expect(await run(40)).toEqual(overloaded);
  expect(await controller.reconcile("blog")).toEqual({ requeueAfterMs: 5000 });
});
