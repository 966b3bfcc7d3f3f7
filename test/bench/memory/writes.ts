// Measures a local cluster's memory usage before and after several minutes of writes, and again after idling.
import { CONFIGMAPS, type ConfigMap } from "@trireme/api";
import { sleep } from "@trireme/base";
import { type ClusterStatus, HELLO, triOk } from "../../e2e/cluster.ts";
import { adminClient } from "../../e2e/following-client.ts";
import { type Figures, type Memory, medians, memoryOf, printMemory, sumOf } from "./readings.ts";

const MINUTES = Number(process.env["TRIREME_BENCH_MINUTES"] ?? 10);
const QUIET_MINUTES = Number(process.env["TRIREME_BENCH_QUIET_MINUTES"] ?? 5);
/** Time for a new cluster to finish starting up. */
const SETTLE_MS = 30_000;
const MINUTE_MS = 60_000;

/** Number of ConfigMaps that are updated every second, and the size of each. */
const OBJECTS = 25;
const OBJECT_BYTES = 2_000;

/** Maximum allowed ratio of memory usage after the idle period to memory usage before the writes. */
const GOAL = 1.5;

const ALL = "all processes";

/** Returns the total memory usage of each component across all hosts. */
function reading({ servers, nodes, balancer }: ClusterStatus): Map<string, Memory> {
  const parts: (readonly [name: string, pid: number])[] = [["balancer", balancer.pid]];
  for (const { pids } of [...servers, ...nodes]) parts.push(...Object.entries(pids));
  const byName = Map.groupBy(parts, ([name]) => name);
  const sums = [...byName].map(([name, same]) => [name, sumOf(same.map(([, pid]) => memoryOf(pid)))] as const);
  return new Map([...sums, [ALL, sumOf(sums.map(([, memory]) => memory))]]);
}

async function measure(state: string, fresh?: Figures): Promise<Figures> {
  const figures = await medians(reading);
  printMemory(state, figures, fresh, (figure, { pss }) =>
    fresh === undefined || figure !== ALL ? undefined : { goal: GOAL, reached: pss <= GOAL * fresh.get(ALL)!.pss },
  );
  return figures;
}

/** Replaces all objects once per second. Returns the number of successful writes. Throws if more than a tenth fail. */
async function write(minutes: number): Promise<number> {
  const client = await adminClient();
  const maps = client.resource<ConfigMap>(CONFIGMAPS, "default");
  const objectOf = (i: number, round: number): ConfigMap => ({
    apiVersion: "v1",
    kind: "ConfigMap",
    metadata: { name: `bench-${i}` },
    data: { text: `${round} `.padEnd(OBJECT_BYTES, "memory ") },
  });
  let written = 0;
  const failures: unknown[] = [];
  const each = async (run: (i: number) => Promise<unknown>): Promise<void> => {
    const results = await Promise.allSettled(Array.from({ length: OBJECTS }, (_, i) => run(i)));
    for (const result of results) {
      if (result.status === "fulfilled") written += 1;
      else failures.push(result.reason);
    }
    if (failures.length > OBJECTS + written / 10) throw new Error("too many writes failed", { cause: failures[0] });
  };
  try {
    await each((i) => maps.create(objectOf(i, 0)));
    const started = performance.now();
    for (let round = 1; round <= minutes * 60; round++) {
      await sleep(Math.max(0, started + round * 1000 - performance.now()));
      await each((i) => maps.update(objectOf(i, round)));
    }
    return written;
  } finally {
    client.close();
  }
}

export async function measureWrites(): Promise<void> {
  await triOk("up", "-f", HELLO);
  await sleep(SETTLE_MS);
  const before = await measure("fresh");
  const written = await write(MINUTES);
  await measure(`after ${written} writes in ${MINUTES} minutes`, before);
  await sleep(QUIET_MINUTES * MINUTE_MS);
  await measure(`after ${QUIET_MINUTES} quiet minutes`, before);
}
