import { keyOf } from "@trireme/api";
import { createPrng } from "@trireme/base";
import { clusterOf, schedule } from "@trireme/scheduling";
import { type Plan, nodesOf } from "./workloads.ts";

/** Schedules each workload in this process. Victims disappear at once. */
export async function measureAlgorithm({ nodes, workloads }: Plan): Promise<void> {
  for (const { name, existing, measured } of workloads) {
    const cluster = clusterOf({ nodes: nodesOf(nodes), pods: existing });
    const prng = createPrng(1);
    const times: number[] = [];
    const started = cpuMs();
    for (const pod of measured) {
      for (;;) {
        const [cpu, wall] = [cpuMs(), performance.now()];
        const result = schedule(cluster, pod, prng);
        // Take the smaller time: CPU time includes other threads, and wall time includes other processes.
        times.push(Math.min(performance.now() - wall, cpuMs() - cpu));
        if (result.kind === "placement") {
          cluster.assume(pod, result.node);
          break;
        }
        if (result.preemption === undefined) throw new Error(`${name}: ${result.message}`);
        cluster.nominate(pod, result.preemption.node);
        for (const victim of result.preemption.victims) cluster.removePod(keyOf(victim));
      }
    }
    const podsPerCpuSecond = Math.round((1000 * measured.length) / (cpuMs() - started));
    times.sort((a, b) => a - b);
    const quantile = (share: number): number => Number(times[Math.floor(share * times.length)]!.toFixed(2));
    const figures = { podsPerCpuSecond, decisionP50Ms: quantile(0.5), decisionP99Ms: quantile(0.99) };
    console.log(
      JSON.stringify({
        bench: "schedule",
        part: "algorithm",
        workload: name,
        nodes,
        pods: measured.length,
        ...figures,
      }),
    );
  }
}

function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}
