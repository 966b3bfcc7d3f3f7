/**
 * `tri bench pods [small] [ROUNDS]`: a Deployment from its creation to 3 available pods, and from 1 to 30 pods. The
 * baseline starts the same pods on the same nodes with bare CRI calls, and ends when their containers run. `small` uses
 * one server and one node instead of three each. Each figure is the median of three rounds, or of ROUNDS.
 */
import { readFileSync } from "node:fs";
import { DEPLOYMENTS, type Deployment, PODS, type Pod } from "@trireme/api";
import { sleep } from "@trireme/base";
import { createInformer, listWatchOf } from "@trireme/controller";
import { CLUSTER, type ClusterStatus, containerTask, isReady, status, triOk } from "../e2e/cluster.ts";
import { adminClient } from "../e2e/following-client.ts";
import { startBare } from "./pods/bare.ts";
import { cgroupCpuSeconds, processCpuSeconds } from "./report/cpu.ts";
import { ROUNDS, median, printFigure } from "./report/figures.ts";

const TIMEOUT_MS = 300_000;
const POLL_MS = 10;
/** Lets events be written and sandboxes be removed before the next measurement. */
const SETTLE_MS = 1500;
const NAME = "bench";

const DEPLOYMENT: Deployment = {
  metadata: { name: NAME },
  spec: {
    replicas: 3,
    selector: { matchLabels: { app: NAME } },
    template: {
      metadata: { labels: { app: NAME } },
      spec: {
        terminationGracePeriodSeconds: 1,
        containers: [
          {
            name: "c",
            image: "trireme.local/hello:1",
            readinessProbe: { httpGet: { path: "/", port: 8080 }, periodSeconds: 1 },
            resources: { requests: { cpu: "10m", memory: "8Mi" } },
          },
        ],
      },
    },
  },
};

const UNITS = {
  "first pod": "s",
  "all pods": "s",
  total: "CPU s",
  servers: "CPU s",
  agents: "CPU s",
  "engine and containers": "CPU s",
  "processes and threads started on the machine": "per pod",
};
type Reading = Partial<Record<keyof typeof UNITS, number>>;

const results = new Map<string, { unit: string; values: number[]; baselines: number[] }>();

function record(scenario: string, reading: Reading, baseline: Reading = {}): void {
  for (const [name, value] of Object.entries(reading) as [keyof Reading, number][]) {
    const figure = `${scenario}: ${name}`;
    const result = results.get(figure) ?? { unit: UNITS[name], values: [], baselines: [] };
    results.set(figure, result);
    result.values.push(value);
    if (baseline[name] !== undefined) result.baselines.push(baseline[name]);
  }
}

/** Waits for a condition, and returns the time of `performance.now()` in seconds. */
async function until(condition: () => boolean): Promise<number> {
  const deadline = performance.now() + TIMEOUT_MS;
  while (!condition()) {
    if (performance.now() > deadline) throw new Error(`timed out waiting for ${String(condition)}`);
    await sleep(POLL_MS);
  }
  return performance.now() / 1000;
}

function readCounters({ servers, nodes }: ClusterStatus) {
  const total = cgroupCpuSeconds(`/trireme/${CLUSTER}`);
  const sum = (hosts: readonly { name: string }[]): number =>
    hosts.reduce((seconds, { name }) => seconds + cgroupCpuSeconds(`/trireme/${CLUSTER}/${name}`), 0);
  const agents = processCpuSeconds(nodes.flatMap(({ pids }) => [pids.agent, pids.dns, pids.supervisor]));
  const forks = Number(/^processes (\d+)/m.exec(readFileSync("/proc/stat", "utf8"))![1]);
  return { total, servers: sum(servers), agents, engine: sum(nodes) - agents, forks };
}

/** Measures the start of `count` pods. `ready` returns how many of them are ready. */
async function measure(cluster: ClusterStatus, count: number, start: () => Promise<unknown>, ready: () => number) {
  await sleep(SETTLE_MS);
  const before = readCounters(cluster);
  const startedAt = performance.now() / 1000;
  const [, first, all] = await Promise.all([start(), until(() => ready() > 0), until(() => ready() === count)]);
  const after = readCounters(cluster);
  return {
    "first pod": first - startedAt,
    "all pods": all - startedAt,
    total: after.total - before.total,
    servers: after.servers - before.servers,
    agents: after.agents - before.agents,
    "engine and containers": after.engine - before.engine,
    "processes and threads started on the machine": (after.forks - before.forks) / count,
  };
}

async function measureBare(cluster: ClusterStatus, pods: readonly Pod[]): Promise<Reading> {
  let started = 0;
  const removals: (() => Promise<void>)[] = [];
  const start = () =>
    Promise.all(
      cluster.nodes.map(async (node) => {
        const own = pods.filter(({ spec }) => spec.nodeName === node.name);
        removals.push(await startBare(node, own, () => started++));
      }),
    );
  const reading = await measure(cluster, pods.length, start, () => started);
  await Promise.all(removals.map((remove) => remove()));
  return reading;
}

async function measureRounds(rounds: number): Promise<void> {
  const [cluster, client] = await Promise.all([status(), adminClient()]);
  const api = client.resource<Deployment>(DEPLOYMENTS, "default");
  const pods = createInformer<Pod>({ name: "pods", listWatch: listWatchOf(client, PODS, "default") });
  const owners = createInformer<Deployment>({ name: "owners", listWatch: listWatchOf(client, DEPLOYMENTS, "default") });
  for (const informer of [pods, owners]) informer.start();
  const available = (): number => owners.get("default", NAME)?.status?.availableReplicas ?? 0;
  const scale = (replicas: number) => api.patch(NAME, { type: "merge", body: { spec: { replicas } } });
  const secondsUntil = async (condition: () => boolean, action: () => unknown): Promise<Reading> => {
    const startedAt = performance.now() / 1000;
    await action();
    return { "all pods": (await until(condition)) - startedAt };
  };
  const scaleDown = (count: number) =>
    secondsUntil(
      () => pods.list().length === count && available() === count,
      () => scale(count),
    );
  for (let round = 0; round < rounds; round++) {
    const applied = await measure(cluster, 3, () => api.create(DEPLOYMENT), available);
    const three = pods.list();
    await scaleDown(1);
    record("apply to 3 available", applied, await measureBare(cluster, three));

    const [kept] = pods.list();
    const grown = await measure(
      cluster,
      29,
      () => scale(30),
      () => available() - 1,
    );
    const added = pods.list().filter(({ metadata }) => metadata.uid !== kept!.metadata.uid);
    record("30 to 1", await scaleDown(1));
    record("1 to 30", grown, await measureBare(cluster, added));

    const { pid } = await containerTask(pods.list()[0]);
    const isRestarted = (pod: Pod): boolean => pod.status?.containerStatuses?.[0]?.restartCount === 1 && isReady(pod);
    const kill = () => process.kill(pid, "SIGKILL");
    record("killed to ready", await secondsUntil(() => pods.list().every(isRestarted), kill));
    await api.delete(NAME);
    await until(() => pods.list().length === 0 && available() === 0);
  }
}

const words = process.argv.slice(2);
await triOk("down", "--purge");
try {
  await triOk("up", ...(words.includes("small") ? ["--servers", "1", "--nodes", "1"] : []));
  await measureRounds(Number(words.find((word) => /^[1-9]\d*$/.test(word)) ?? ROUNDS));
} finally {
  await triOk("down", "--purge");
}
for (const [figure, { unit, values, baselines }] of results) {
  const baseline = baselines.length === 0 ? undefined : median(baselines);
  printFigure({ bench: "pods", figure, unit, value: median(values), baseline });
}
process.exit();
