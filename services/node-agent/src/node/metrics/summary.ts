import type { MeasuredContainer } from "./measured.ts";
import type { MeasuredVolume } from "./volume-stats.ts";

/** Machine-wide CPU and memory usage. */
export interface MachineUsage {
  readonly cpuSeconds: number;
  readonly workingSetBytes: number;
}

/** Renders `/stats/summary`: the usage of the node, pods, containers and volumes, as JSON. */
export function renderSummary(
  nodeName: string,
  containers: readonly MeasuredContainer[],
  machine: MachineUsage,
  now: number,
  volumes?: ReadonlyMap<string, readonly MeasuredVolume[]>,
): string {
  const time = new Date(now).toISOString();
  const usage = ({ cpuSeconds, workingSetBytes }: MachineUsage): object => ({
    cpu: { time, usageCoreNanoSeconds: Math.round(cpuSeconds * 1e9) },
    memory: { time, workingSetBytes },
  });
  const pods = [...Map.groupBy(containers, ({ pod }) => pod.uid).values()].map((members) => {
    const { name, namespace, uid } = members[0]!.pod;
    const sum = {
      cpuSeconds: members.reduce((total, { stats }) => total + stats.cpuSeconds, 0),
      workingSetBytes: members.reduce((total, { stats }) => total + stats.memory.workingSet, 0),
    };
    return {
      podRef: { name, namespace, uid },
      ...usage(sum),
      volume: volumes?.get(uid)?.map((volume) => ({ time, ...volume })),
      containers: members.map(({ container, stats }) => ({
        name: container.name,
        startTime: new Date(container.startedAt).toISOString(),
        ...usage({ cpuSeconds: stats.cpuSeconds, workingSetBytes: stats.memory.workingSet }),
      })),
    };
  });
  return JSON.stringify({ node: { nodeName, ...usage(machine) }, pods });
}
