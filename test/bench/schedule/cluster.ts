import { readFileSync, writeFileSync } from "node:fs";
import { NODES, PODS, PRIORITYCLASSES, type Pod, type PriorityClass, ROLES } from "@trireme/api";
import { hasCode, sleep } from "@trireme/base";
import { type ApiClient, createApiClient } from "@trireme/client";
import { ELECTION_TIMING } from "@trireme/controller";
import { apiRequest } from "../../e2e/api-request.ts";
import { CLUSTER, type ServerStatus, adminCredentials, status, tri, triOk } from "../../e2e/cluster.ts";
import { expectThat, within } from "../../e2e/process.ts";
import { printFigure } from "../report/figures.ts";
import { HIGH_PRIORITY, type Plan, type Workload, nodesOf } from "./workloads.ts";

const CONCURRENT_WRITES = 32;
const MAX_ATTEMPTS = 30;
const RETRY_MS = 500;
const TIMEOUT_MS = 30 * 60_000;
/** The benchmark saturates the machine, so a slow server must not count as a failed one. */
const TIMING = { connectMs: 60_000, silenceMs: 60_000, probeMs: 60_000, requestMs: 60_000 };
const SCHEDULER_METRICS_PORT = 10_259;
/** The number of nodes that the default pod range has room for. */
const DEFAULT_POD_CIDRS = 1024;
const POD_CIDR = "100.64.0.0/10";

/** Runs each workload against real servers. The nodes exist only as objects. */
export async function measureCluster({ nodes, servers: count, workloads }: Plan): Promise<void> {
  await tri(["down", "--purge"]);
  try {
    const servers = await startServers(count, nodes);
    const { server: _, ...identity } = await adminCredentials();
    const addresses = servers.map(({ endpoints }) => endpoints.https);
    const client = createApiClient({ servers: addresses, ...identity, userAgent: "bench", timing: TIMING });
    await prepare(client, nodes);
    for (const workload of workloads) {
      const { podsPerSecond: value, createdPerSecond: baseline, ...costs } = await measure(client, servers, workload);
      const { name, goal, measured } = workload;
      const verdict = goal === undefined ? {} : { goal, reached: value >= goal };
      const details = { servers: count, nodes, pods: measured.length, ...costs, ...verdict };
      printFigure({ bench: "schedule", figure: `cluster, ${name}`, unit: "pods/s", value, baseline, details });
      if (workload !== workloads.at(-1)) await deletePods(client, workload);
    }
    client.close();
  } finally {
    await tri(["down", "--purge"]);
  }
}

/** Starts a cluster without nodes, whose pod range has room for `nodes`. */
export async function startServers(count: number, nodes: number): Promise<readonly ServerStatus[]> {
  await triOk("up", "--servers", String(count), "--nodes", "0");
  const { servers } = await status();
  if (nodes <= DEFAULT_POD_CIDRS) return servers;
  await triOk("down");
  for (const { name } of servers) {
    const path = `/var/lib/trireme/${CLUSTER}/hosts/${name}/host.json`;
    writeFileSync(path, JSON.stringify({ ...JSON.parse(readFileSync(path, "utf8")), podCidr: POD_CIDR }));
  }
  await triOk("up");
  return (await status()).servers;
}

async function prepare(client: ApiClient, nodes: number): Promise<void> {
  // The node controller would taint nodes without agents. Without their Lease, the controllers only update caches.
  const body = { metadata: { annotations: { "rbac.authorization.kubernetes.io/autoupdate": "false" } }, rules: [] };
  await client.resource(ROLES, "kube-system").patch("system::leader-locking-controllers", { type: "merge", body });
  await sleep(ELECTION_TIMING.leaseMs);
  const { priorityClassName: name, priority: value } = HIGH_PRIORITY;
  await client.resource<PriorityClass>(PRIORITYCLASSES).create({ metadata: { name }, value });
  // Concurrent creates would compete for the same pod CIDR.
  for (const node of nodesOf(nodes)) await withBackpressure(() => client.resource(NODES).create(node));
}

async function measure(client: ApiClient, servers: readonly ServerStatus[], { existing, measured }: Workload) {
  const pods = client.resource<Pod>(PODS, "default");
  await forEach(existing, (pod) => pods.create(pod));
  const before = await decisionBuckets(servers);
  const cpuBefore = cpuMs(servers);
  const started = performance.now();
  await forEach(measured, (pod) => pods.create(pod));
  const createdPerSecond = Math.round((1000 * measured.length) / (performance.now() - started));
  await within(TIMEOUT_MS, "all pods are bound", async () => {
    const { items } = await pods.list({ fieldSelector: "spec.nodeName=", limit: 1 });
    expectThat(items.length === 0, JSON.stringify(items[0]?.status));
  });
  const podsPerSecond = Math.round((1000 * measured.length) / (performance.now() - started));
  const serverCpuMsPerPod = Number(((cpuMs(servers) - cpuBefore) / measured.length).toFixed(2));
  const buckets = [...(await decisionBuckets(servers))].map(([ms, count]) => ({
    ms,
    count: count - (before.get(ms) ?? 0),
  }));
  const decisionP99AtMostMs = buckets.find(({ count }) => count >= 0.99 * buckets.at(-1)!.count)!.ms;
  return { podsPerSecond, createdPerSecond, serverCpuMsPerPod, decisionP99AtMostMs };
}

function deletePods(client: ApiClient, { existing, measured }: Workload): Promise<void> {
  return forEach([...existing, ...measured], ({ metadata }) =>
    client
      .resource(PODS, "default")
      .delete(metadata.name)
      .catch((thrown: unknown) => {
        // The pod was preempted.
        if (!hasCode(thrown, "NotFound")) throw thrown;
      }),
  );
}

async function forEach(pods: readonly Pod[], write: (pod: Pod) => Promise<unknown>): Promise<void> {
  const remaining = pods.values();
  const work = async (): Promise<void> => {
    for (const pod of remaining) await withBackpressure(() => write(pod));
  };
  await Promise.all(Array.from({ length: CONCURRENT_WRITES }, work));
}

/** Repeats a write that an overloaded server rejected without applying it. The delay counts towards the result. */
async function withBackpressure(write: () => Promise<unknown>): Promise<unknown> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await write();
    } catch (thrown) {
      const isOverload = hasCode(thrown, "ServiceUnavailable") || hasCode(thrown, "TooManyRequests");
      if (!isOverload || attempt === MAX_ATTEMPTS) throw thrown;
      await sleep(RETRY_MS);
    }
  }
}

/** Returns the cumulative histogram of the decision times of all schedulers, by upper bound in milliseconds. */
async function decisionBuckets(servers: readonly ServerStatus[]): Promise<Map<number, number>> {
  const { server: _, ...identity } = await adminCredentials();
  const buckets = new Map<number, number>();
  for (const { address } of servers) {
    const { body } = await apiRequest(`${address}:${SCHEDULER_METRICS_PORT}`, identity, {
      method: "GET",
      path: "/metrics",
    });
    for (const [, bound, count] of String(body).matchAll(/algorithm_duration_seconds_bucket\{le="(.+?)"\} (\d+)/g)) {
      const ms = bound === "+Inf" ? Infinity : 1000 * Number(bound);
      buckets.set(ms, (buckets.get(ms) ?? 0) + Number(count));
    }
  }
  return buckets;
}

/** Returns the CPU time of all server processes. The kernel reports it in ticks of 10 ms. */
export function cpuMs(servers: readonly ServerStatus[]): number {
  const stats = servers
    .flatMap(({ pids }) => Object.values(pids))
    .map((pid) => readFileSync(`/proc/${pid}/stat`, "utf8"));
  const ticks = stats.flatMap((stat) => stat.split(") ")[1]!.split(" ").slice(11, 13));
  return 10 * ticks.reduce((sum, one) => sum + Number(one), 0);
}
