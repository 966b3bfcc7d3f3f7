import { keyOf } from "@trireme/api";
import { createPrng } from "@trireme/base";
import { clusterOf, schedule } from "@trireme/scheduling";
import { printFigure } from "../report/figures.ts";
import { type Plan, WORKLOADS, type Workload, nodesOf } from "./workloads.ts";

const WARM_UP_MS = 2_000;

/** Schedules each workload in this process. The baseline is the basic workload, whose pods have no constraints. */
export async function measureAlgorithm({ nodes, workloads }: Plan): Promise<void> {
  const basic = WORKLOADS["basic"]!(nodes, undefined);
  for (const end = cpuMs() + WARM_UP_MS; cpuMs() < end;) measure(nodes, basic);
  const baseline = measure(nodes, basic).rate;
  for (const workload of workloads) {
    const { rate: value, ...decisions } = measure(nodes, workload);
    const details = { nodes, pods: workload.measured.length, ...decisions };
    printFigure({
      bench: "schedule",
      figure: `algorithm, ${workload.name}`,
      unit: "pods/CPU s",
      value,
      baseline,
      details,
    });
  }
}

/** Victims disappear at once. */
function measure(nodes: number, { existing, measured }: Workload) {
  const cluster = clusterOf({ nodes: nodesOf(nodes), pods: existing });
  const prng = createPrng(1);
  const times: number[] = [];
  const started = cpuMs();
  for (const pod of measured) {
    for (;;) {
      const cpu = cpuMs();
      const wall = performance.now();
      const result = schedule(cluster, pod, prng);
      // Take the smaller time: CPU time includes other threads, and wall time includes other processes.
      times.push(Math.min(performance.now() - wall, cpuMs() - cpu));
      if (result.kind === "placement") {
        cluster.assume(pod, result.node);
        break;
      }
      if (result.preemption === undefined) throw new Error(`${pod.metadata.name}: ${result.message}`);
      cluster.nominate(pod, result.preemption.node);
      for (const victim of result.preemption.victims) cluster.removePod(keyOf(victim));
    }
  }
  const rate = (1000 * measured.length) / (cpuMs() - started);
  times.sort((a, b) => a - b);
  const quantile = (share: number): number => times[Math.floor(share * times.length)]!;
  return { rate, decisionP50Ms: quantile(0.5), decisionP99Ms: quantile(0.99) };
}

function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}
