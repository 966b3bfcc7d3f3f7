/**
 * `tri bench up [default] [small] [ROUNDS] [CHECKOUT]`: `tri up` of a new cluster on an installed machine: seconds, CPU
 * seconds, and the memory of all its processes two seconds later. Each figure is the median of ROUNDS rounds (default
 * 5). The baseline is the default cluster of CHECKOUT, the absolute path of another release, in alternating rounds.
 * Without one, it is the time that as many Node processes need to start and exit.
 */
import { join } from "node:path";
import { sleep } from "@trireme/base";
import { processesIn } from "@trireme/machine";
import { ROOT } from "../e2e/cluster.ts";
import { must } from "../e2e/process.ts";
import { type Memory, memoryOf, sumOf } from "./memory/readings.ts";
import { median, printFigure } from "./report/figures.ts";
import { cgroupCpuSeconds } from "./report/cpu.ts";

const NAME = "bench-up";
const CGROUP = `/trireme/${NAME}`;
const SHAPES = { default: [], small: ["--small"] };
const SETTLE_MS = 2_000;
const MB = 1024 ** 2;

/** Node processes and threads of each shape. */
const THREADS = { default: 26, small: 9 };
const UNITS = { seconds: "s", cpuSeconds: "s", pssMb: "MB", rssMb: "MB" } as const;

type Result = Partial<Record<keyof typeof UNITS, number>>;

function memoryIfRunning(pid: number): Memory[] {
  try {
    return [memoryOf(pid)];
  } catch (thrown) {
    if (["ENOENT", "ESRCH"].includes((thrown as NodeJS.ErrnoException).code ?? "")) return [];
    throw thrown;
  }
}

async function startNodeProcesses(count: number): Promise<Result> {
  const started = performance.now();
  await Promise.all(Array.from({ length: count }, () => must(process.execPath, ["--require=node:http2", "--eval=0"])));
  return { seconds: (performance.now() - started) / 1000 };
}

async function measure(checkout: string, options: readonly string[]): Promise<Result> {
  const tri = (...args: string[]): Promise<string> =>
    must(join(checkout, "tri"), [...args, "--cluster", NAME], { timeoutMs: 300_000 });
  try {
    const started = performance.now();
    await tri("up", ...options);
    const times = { seconds: (performance.now() - started) / 1000, cpuSeconds: cgroupCpuSeconds(CGROUP) };
    await sleep(SETTLE_MS);
    const { pss, rss } = sumOf([...processesIn(CGROUP)].flatMap(memoryIfRunning));
    return { ...times, pssMb: pss / MB, rssMb: rss / MB };
  } finally {
    await tri("down", "--purge");
  }
}

const words = process.argv.slice(2);
const rounds = Number(words.find((word) => /^[1-9]\d*$/.test(word)) ?? 5);
const other = words.find((word) => word.startsWith("/"));
const shapes = Object.keys(SHAPES) as (keyof typeof SHAPES)[];
const chosen = shapes.filter((shape) => words.includes(shape));
for (const shape of chosen.length > 0 ? chosen : shapes) {
  const results: Result[] = [];
  const baselines: Result[] = [];
  for (let round = 0; round < rounds; round++) {
    results.push(await measure(ROOT, SHAPES[shape]));
    baselines.push(await (other === undefined ? startNodeProcesses(THREADS[shape]) : measure(other, SHAPES.default)));
  }
  for (const name of Object.keys(UNITS) as (keyof Result)[]) {
    const [value, baseline] = [results, baselines].map((all) => median(all.flatMap((one) => one[name] ?? [])));
    printFigure({ bench: "up", figure: `${shape}, ${name}`, unit: UNITS[name], value: value!, baseline });
  }
}
