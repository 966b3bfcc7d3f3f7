// Measures `tri up` of a new cluster on an installed machine: seconds, CPU seconds, and the memory of all its processes
// two seconds later. Arguments: `default`, `small`, and a number of rounds (default 5). Prints medians.
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { sleep } from "@trireme/base";
import { cgroupRoots, processesIn } from "@trireme/machine";
import { ROOT } from "../e2e/cluster.ts";
import { must } from "../e2e/process.ts";
import { type Memory, memoryOf, sumOf } from "./memory/readings.ts";

const NAME = "bench-up";
const CGROUP = `/trireme/${NAME}`;
const SHAPES = { default: [], small: ["--small"] };
const SETTLE_MS = 2_000;
const MB = 1024 ** 2;

const tri = (...args: string[]): Promise<string> =>
  must(join(ROOT, "tri"), [...args, "--cluster", NAME], { timeoutMs: 300_000 });

/** Returns the CPU time of the cluster's cgroup, which includes `tri up` itself and processes that have exited. */
function cpuSeconds(): number {
  for (const root of cgroupRoots()) {
    const read = (file: string): string =>
      existsSync(join(root, CGROUP, file)) ? readFileSync(join(root, CGROUP, file), "utf8") : "";
    const seconds = Number(read("cpuacct.usage")) / 1e9 || Number(/usage_usec (\d+)/.exec(read("cpu.stat"))?.[1]) / 1e6;
    if (seconds > 0) return seconds;
  }
  throw new Error(`no CPU accounting for the cgroup ${CGROUP}`);
}

function memoryIfRunning(pid: number): Memory[] {
  try {
    return [memoryOf(pid)];
  } catch (thrown) {
    if (["ENOENT", "ESRCH"].includes((thrown as NodeJS.ErrnoException).code ?? "")) return [];
    throw thrown;
  }
}

async function measure(options: readonly string[]) {
  try {
    const started = performance.now();
    await tri("up", ...options);
    const times = { seconds: (performance.now() - started) / 1000, cpuSeconds: cpuSeconds() };
    await sleep(SETTLE_MS);
    const { pss, rss } = sumOf([...processesIn(CGROUP)].flatMap(memoryIfRunning));
    return { ...times, pssMb: pss / MB, rssMb: rss / MB };
  } finally {
    await tri("down", "--purge");
  }
}

const words = process.argv.slice(2);
const rounds = Number(words.find((word) => /^[1-9]\d*$/.test(word)) ?? 5);
const chosen = Object.entries(SHAPES).filter(([shape]) => words.includes(shape));
for (const [shape, options] of chosen.length > 0 ? chosen : Object.entries(SHAPES)) {
  const results = [];
  for (let round = 0; round < rounds; round++) results.push(await measure(options));
  for (const figure of ["seconds", "cpuSeconds", "pssMb", "rssMb"] as const) {
    const values = results.map((result) => Number(result[figure].toFixed(1))).toSorted((a, b) => a - b);
    console.log(JSON.stringify({ bench: "up", shape, figure, median: values[rounds >> 1], values }));
  }
}
