/**
 * Goal: planned pod terminations cause no failed requests, with and without the bus. Method: 200 requests per second at
 * a constant rate, half on new and half on reused connections, half through the balancer to a NodePort and half from a
 * pod to the Service's address, during five rolling updates and a `kubectl drain`; then again while all nats-servers
 * are first frozen and then stopped. The test app completes open requests after SIGTERM and responds with `Connection:
 * close`. Two injected faults prove that this load detects failed requests: a node without its traffic rules, and pods
 * that are killed.
 */
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { apiRequest, towardsNodes } from "../api-request.ts";
import {
  CLUSTER,
  adminCredentials,
  applyText,
  cachedStatus,
  containerTask,
  ensureCluster,
  freshNamespace,
  getJson,
  inHost,
  kubectl,
  leaveNamespace,
  livePods,
  nodePortResponds,
  status,
  tryKubectl,
} from "../cluster.ts";
import { type LoadReport } from "../http.ts";
import type { GeneratorReport, Rates } from "../load-generator.ts";
import { type Load, expectNoneFailed, startLoad, sumOf } from "../load.ts";
import { eventually, expectThat, must } from "../process.ts";

const NS = "rollouts";
const NODE_PORT = 30183;
/** Requests per second for each of the two load generators. */
const RATES = { fresh: 50, kept: 50 };
const MANIFEST = `
apiVersion: apps/v1
kind: Deployment
metadata: { name: web, namespace: ${NS} }
spec:
  replicas: 3
  selector: { matchLabels: { app: rolled } }
  template:
    metadata: { labels: { app: rolled } }
    spec:
      terminationGracePeriodSeconds: 10
      containers:
        - name: web
          image: trireme.local/hello:1
          ports: [{ name: http, containerPort: 8080 }]
          readinessProbe: { httpGet: { path: /readyz, port: http }, periodSeconds: 1, timeoutSeconds: 10 }
          resources: { requests: { cpu: 10m, memory: 16Mi } }
---
apiVersion: v1
kind: Service
metadata: { name: web, namespace: ${NS} }
spec:
  type: NodePort
  selector: { app: rolled }
  ports: [{ name: http, port: 80, targetPort: http, nodePort: ${NODE_PORT} }]
---
apiVersion: v1
kind: Pod
metadata: { name: client, namespace: ${NS}, labels: { app: client } }
spec:
  terminationGracePeriodSeconds: 0
  containers: [{ name: client, image: trireme.local/hello:1 }]
`;

interface Drains {
  count: number;
  seconds: number;
}

/** Returns the metrics of terminating pods that waited for the proxies to drain them, by outcome. */
async function drains(): Promise<Record<string, Drains>> {
  const out: Record<string, Drains> = {};
  const { nodes } = await cachedStatus();
  const identity = towardsNodes(await adminCredentials(), CLUSTER);
  for (const { address } of nodes) {
    const { body } = await apiRequest(`${address}:10250`, identity, { method: "GET", path: "/metrics" });
    const rows = String(body).matchAll(/^tri_pod_drain_seconds_(count|sum)\{.*?outcome="(\w+)".*?\} ([\d.e+-]+)/gm);
    for (const [, what, outcome, value] of rows) {
      const one = (out[outcome!] ??= { count: 0, seconds: 0 });
      one[what === "count" ? "count" : "seconds"] += Number(value);
    }
  }
  return out;
}

/** Returns the number of pods drained since `before` and their mean drain time, by outcome. */
async function drainedSince(
  before: Record<string, Drains>,
): Promise<Record<string, { count: number; meanMs: number }>> {
  const out: Record<string, { count: number; meanMs: number }> = {};
  for (const [outcome, { count, seconds }] of Object.entries(await drains())) {
    const more = count - (before[outcome]?.count ?? 0);
    if (more === 0) continue;
    out[outcome] = { count: more, meanMs: Math.round(((seconds - (before[outcome]?.seconds ?? 0)) / more) * 1000) };
  }
  return out;
}

async function rollOut(times: number): Promise<void> {
  for (let i = 0; i < times; i++) {
    await kubectl("rollout", "restart", "deployment/web", "-n", NS);
    await kubectl("rollout", "status", "deployment/web", "-n", NS, "--timeout=60s");
  }
}

let cordoned = "";
/** Resumes the processes that a test has frozen. */
let thaw = (): void => undefined;
const nothing = async (): Promise<void> => undefined;
/** Undoes an injected fault. */
let restore = nothing;

/** Drains a node that runs one of the pods. */
async function drainOne(): Promise<void> {
  const [pod] = await livePods("app=rolled", NS);
  cordoned = pod.spec.nodeName;
  await kubectl("drain", cordoned, "--ignore-daemonsets", "--pod-selector=app=rolled", "--timeout=60s");
  await kubectl("rollout", "status", "deployment/web", "-n", NS, "--timeout=60s");
  expect((await livePods("app=rolled", NS)).filter((each) => each.spec.nodeName === cordoned)).toEqual([]);
  await kubectl("uncordon", cordoned);
  cordoned = "";
}

/** Starts two load generators: an external one through the balancer, and one in a pod that targets the cluster IP. */
async function startLoads(rates: Rates = RATES): Promise<Load[]> {
  const { clusterIP } = (await getJson("service", "web", "-n", NS)).spec;
  const { pid } = await containerTask(await getJson("pod", "client", "-n", NS));
  return [startLoad(`http://127.0.0.1:${NODE_PORT}/`, rates), startLoad(`http://${clusterIP}/`, rates, pid)];
}

/** Uses a short timeout to detect failures quickly. Normal responses take milliseconds. */
const FAULT_RATES: Rates = { ...RATES, timeoutMs: 1_000 };

/** Starts the load, injects a fault, waits until the last `last` generators report failures, and stops the load. */
async function sumWithFault(last: number, inject: () => Promise<unknown>): Promise<LoadReport> {
  const loads = await startLoads(FAULT_RATES);
  const each = () => Promise.all(loads.slice(-last).map(async (load) => sumOf([await load.results()])));
  let ended: Promise<GeneratorReport[]> | undefined;
  const end = () => (ended ??= Promise.all(loads.map((load) => load.stop())));
  try {
    await eventually("requests succeed", async () =>
      expectThat(
        (await each()).every(({ ok }) => ok > 10),
        "not yet",
      ),
    );
    // Take a baseline: with such a short timeout, a machine stall may already have caused failures.
    const before = await each();
    await inject();
    await eventually("the load reports the injected fault", async () => {
      const now = await each();
      expectThat(
        now.every(({ failed }, i) => failed > before[i]!.failed),
        JSON.stringify(now),
      );
    });
    await restore();
    return sumOf(await end());
  } finally {
    await restore();
    await end();
  }
}

async function expectNoFailures(loads: readonly Load[], what: string, before: Record<string, Drains>): Promise<void> {
  const reports = await Promise.all(loads.map((load) => load.stop()));
  const drained = await drainedSince(before);
  console.log(`${what}: by the balancer ${JSON.stringify(reports[0])}; inside ${JSON.stringify(reports[1])}`);
  console.log(`${what}: drained ${JSON.stringify(drained)}`);
  expectNoneFailed(sumOf(reports), RATES.fresh * 4);
  for (const { fresh, kept } of reports) expect(Math.min(fresh.sent, kept.sent)).toBeGreaterThan(RATES.fresh * 4);
  // At least 16 pods terminated. At least 14 of their drains must have been acknowledged rather than timing out.
  expect(drained["acknowledged"]?.count ?? 0).toBeGreaterThanOrEqual(14);
}

describe("rolling updates and drains under load", () => {
  beforeAll(async () => {
    await ensureCluster();
    await freshNamespace(NS);
    await applyText(MANIFEST);
    await Promise.all([
      kubectl("rollout", "status", "deployment/web", "-n", NS, "--timeout=60s"),
      kubectl("wait", "pod/client", "-n", NS, "--for=condition=Ready", "--timeout=60s"),
    ]);
    await nodePortResponds(NODE_PORT);
  });
  afterAll(async () => {
    thaw();
    await restore();
    if (cordoned !== "") await tryKubectl(["uncordon", cordoned]);
    await leaveNamespace(NS);
  });

  it("cause no failed requests", async () => {
    const before = await drains();
    const loads = await startLoads();
    await rollOut(5);
    await drainOne();
    await expectNoFailures(loads, "with NATS", before);
  });

  it("cause no failed requests while NATS is frozen or stopped", async () => {
    const { servers } = await status();
    const signal = (name: "nats" | "supervisor", what: NodeJS.Signals): void => {
      for (const { pids } of servers) process.kill(pids[name], what);
    };
    const before = await drains();
    const loads = await startLoads();
    // The supervisors are frozen as well, so that they do not restart nats-server.
    signal("supervisor", "SIGSTOP");
    let dead = false;
    thaw = () => {
      thaw = () => undefined;
      if (!dead) signal("nats", "SIGCONT");
      signal("supervisor", "SIGCONT");
    };
    signal("nats", "SIGSTOP");
    await rollOut(3);
    signal("nats", "SIGKILL");
    dead = true;
    await rollOut(2);
    await drainOne();
    thaw();
    await expectNoFailures(loads, "without NATS", before);
    await eventually("all nats-servers run", async () => {
      const now = (await status()).servers.map((server) => server.pids.nats);
      expectThat(
        now.every((pid, i) => pid > 0 && pid !== servers[i]!.pids.nats),
        `pids ${now.join()}`,
      );
    });
  });

  it("would fail this test if a node had no traffic rules", async () => {
    const { nodeName } = (await getJson("pod", "client", "-n", NS)).spec;
    const { netns, pids } = (await status()).nodes.find((node) => node.name === nodeName)!;
    const nft = async (args: readonly string[], input?: string): Promise<string> => {
      const done = await inHost(netns, "nft", args, input === undefined ? {} : { input });
      expectThat(done.code === 0, done.stderr);
      return done.stdout;
    };
    const rules = await nft(["list", "table", "ip", "trireme-proxy"]);
    // Freeze the agent's ruleset monitor, or the agent would restore the rules at once.
    const monitor = Number(await must("pgrep", ["-P", String(pids.agent), "-f", "nft monitor"]));
    process.kill(monitor, "SIGSTOP");
    const again = `table ip trireme-proxy\ndelete table ip trireme-proxy\n${rules}`;
    restore = async () => {
      restore = nothing;
      await nft(["-f", "-"], again).finally(() => process.kill(monitor, "SIGCONT"));
    };
    // Check only the in-pod generator, since external requests are also routed through other nodes.
    const total = await sumWithFault(1, () => nft(["delete", "table", "ip", "trireme-proxy"]));
    expect(() => expectNoneFailed(total, 0)).toThrow(/requests failed: .*(no response in 1000 ms|ECONN|EHOST|ENET)/);
  });

  it("would fail this test if pods were killed", async () => {
    const total = await sumWithFault(2, () =>
      kubectl("delete", "pod", "-l", "app=rolled", "-n", NS, "--force", "--grace-period=0"),
    );
    expect(() => expectNoneFailed(total, 0)).toThrow(
      /requests failed: .*(no response in 1000 ms|ECONN|socket hang up)/,
    );
  });
});
