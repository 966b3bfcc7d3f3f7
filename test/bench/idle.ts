/**
 * `tri bench idle [CHECKOUT]`: CPU time and wake-ups of an idle cluster with three servers, three nodes and three pods,
 * summed per program. Each figure is the median of five windows of 10 s, after a minute of warm-up. CHECKOUT is the
 * directory of another release, which is measured first as the baseline for ratios.
 */
import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { sleep } from "@trireme/base";
import { readLivePid } from "@trireme/machine";
import { CLUSTER, type ClusterStatus, HELLO, ROOT } from "../e2e/cluster.ts";
import { must } from "../e2e/process.ts";
import { median, printFigure } from "./report/figures.ts";

const WARM_UP_MS = 60_000;
const WINDOWS = 5;
const WINDOW_SECONDS = 10;

/** Counters of a thread, read from its directory in /proc. */
const COUNTERS = {
  cores: (task: string) => Number(readFileSync(`${task}/schedstat`, "utf8").split(" ")[0]) / 1e9,
  "wake-ups/s": (task: string) =>
    Number(/^voluntary_ctxt_switches:\s+(\d+)/m.exec(readFileSync(`${task}/status`, "utf8"))![1]),
};

interface Figure {
  readonly figure: string;
  readonly unit: string;
  readonly value: number;
}

function pidsByProgram({ servers, nodes, balancer }: ClusterStatus): [string, Set<number>][] {
  // The status omits the monitors.
  const monitors = [...servers, ...nodes].flatMap(({ name }) => {
    const id = readLivePid(`/var/lib/trireme/${CLUSTER}/hosts/${name}/run/monitor.pid`);
    return id === undefined ? [] : [{ pids: { monitor: id.pid } }];
  });
  const hosts = [...servers, ...nodes, ...monitors, { pids: { balancer: balancer.pid } }];
  const all = hosts.flatMap(({ pids }) => Object.entries(pids));
  const groups = Map.groupBy(all, ([program]) => program).set("total", all);
  return [...groups].map(([program, entries]) => [program, new Set(entries.map(([, pid]) => pid))]);
}

function readCounters(cluster: ClusterStatus): Figure[] {
  return pidsByProgram(cluster).flatMap(([figure, pids]) => {
    const tasks = [...pids].flatMap((pid) => readdirSync(`/proc/${pid}/task`).map((id) => `/proc/${pid}/task/${id}`));
    return Object.entries(COUNTERS).map(([unit, read]) => {
      return { figure, unit, value: tasks.reduce((sum, task) => sum + read(task), 0) };
    });
  });
}

async function measure(checkout: string): Promise<Figure[]> {
  const tri = (...args: string[]): Promise<string> =>
    must(join(checkout, "tri"), [...args, "--cluster", CLUSTER], { timeoutMs: 600_000 });
  await tri("down", "--purge");
  try {
    await tri("up", "-f", HELLO);
    const cluster = JSON.parse(await tri("status", "-o", "json")) as ClusterStatus;
    await sleep(WARM_UP_MS);
    const readings = [readCounters(cluster)];
    while (readings.length <= WINDOWS) {
      await sleep(WINDOW_SECONDS * 1000);
      readings.push(readCounters(cluster));
    }
    return readings[0]!.map((first, index) => {
      const values = readings.map((reading) => reading[index]!.value);
      return { ...first, value: median(values.slice(1).map((value, i) => value - values[i]!)) / WINDOW_SECONDS };
    });
  } finally {
    await tri("down", "--purge");
  }
}

const baselines = process.argv[2] === undefined ? [] : await measure(process.argv[2]);
for (const one of await measure(ROOT)) {
  const baseline = baselines.find(({ figure, unit }) => figure === one.figure && unit === one.unit)?.value;
  printFigure({ bench: "idle", ...one, baseline });
}
