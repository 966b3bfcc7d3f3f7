// Measures per-process memory usage on one server (including NATS) and one node, both idle and with many pods.
import { sleep } from "@trireme/base";
import { type ClusterStatus, applyText, getJson, isReady, kubectl, tri } from "../../e2e/cluster.ts";
import { type Figures, MB, type Memory, medians, memoryOf, printMemory, sumOf } from "./readings.ts";

const DEPLOYMENTS = Number(process.env["TRIREME_BENCH_DEPLOYMENTS"] ?? 100);
const NODES = Number(process.env["TRIREME_BENCH_NODES"] ?? 3);
const REPLICAS = 3;
/** Lets caches fill and garbage collection run. */
const SETTLE_MS = 15_000;
/** How long to wait for the pods. On timeout, the measurement proceeds with those that are ready. */
const PODS_TIMEOUT_MS = 240_000;
const POLL_MS = 2_000;
/** Design targets for resident memory, in MB. */
const GOALS: Readonly<Record<string, number>> = { server: 300, agent: 120 };

/** Returns the memory usage of each process on the server and the first node, plus the server's total. */
function reading({ servers, nodes }: ClusterStatus): Map<string, Memory> {
  const out = new Map<string, Memory>();
  const parts = Object.entries(servers[0]!.pids).map(([name, pid]) => [name, memoryOf(pid)] as const);
  for (const [name, memory] of parts) out.set(`server ${name}`, memory);
  out.set("server", sumOf(parts.map(([, memory]) => memory)));
  for (const [name, pid] of Object.entries(nodes[0]!.pids))
    out.set(name === "agent" ? name : `node ${name}`, memoryOf(pid));
  return out;
}

async function measure(state: string, fresh?: Figures): Promise<Figures> {
  await sleep(SETTLE_MS);
  const figures = await medians(reading);
  printMemory(state, figures, fresh, (figure, { rss }) => {
    const goal = GOALS[figure];
    return goal === undefined ? undefined : { goal, reached: rss < goal * MB };
  });
  return figures;
}

const manifest = (name: string): string => `
apiVersion: apps/v1
kind: Deployment
metadata: { name: ${name} }
spec:
  replicas: ${REPLICAS}
  selector: { matchLabels: { app: ${name} } }
  template:
    metadata: { labels: { app: ${name} } }
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{ name: c, image: "trireme.local/hello:1", resources: { requests: { cpu: 1m, memory: 4Mi } } }]
---`;

async function readyPods(): Promise<number> {
  return (await getJson("pods")).items.filter(isReady).length;
}

export async function measurePods(): Promise<void> {
  const up = await tri(["up", "--servers", "1", "--nodes", String(NODES)]);
  if (up.code !== 0) throw new Error(up.stdout + up.stderr);
  const fresh = await measure("fresh");
  await applyText(Array.from({ length: DEPLOYMENTS }, (_, i) => manifest(`bench-${i}`)).join("\n"));
  const deadline = performance.now() + PODS_TIMEOUT_MS;
  while ((await readyPods()) < DEPLOYMENTS * REPLICAS && performance.now() < deadline) await sleep(POLL_MS);
  await measure(`${await readyPods()} ready pods of ${DEPLOYMENTS} Deployments`, fresh);
  await kubectl("delete", "deployments", "--all", "--wait=false");
}
