// Measures the event loop delay and the memory of a store process.
import { existsSync, readFileSync, rmSync } from "node:fs";
import { sleep } from "@trireme/base";

/** Durations of event loop turns, in milliseconds. */
export interface Turns {
  readonly p99: number;
  readonly max: number;
}

/** Measurements since the last reading. */
export interface ProbeReading {
  /** Wall-clock delay, including time in which other processes used the CPU. */
  readonly delay: Turns;
  /** CPU time of the event loop thread. */
  readonly work: Turns;
  readonly memory: NodeJS.MemoryUsage;
}

const FILE_VARIABLE = "TRIREME_BENCH_PROBE";
const TIMEOUT_MS = 10_000;

/**
 * Probe code that is loaded into the store process, as inline JavaScript to minimize memory overhead. A timer fires
 * every millisecond; any extra delay between two firings is time that the event loop spent on other work.
 */
const SOURCE = `
import { renameSync, writeFileSync } from "node:fs";
const file = process.env.${FILE_VARIABLE};
const cpuMs = () => { const { user, system } = process.threadCpuUsage(); return (user + system) / 1000; };
let delay = [], work = [], at = performance.now(), cpu = cpuMs();
setInterval(() => {
  const now = performance.now(), used = cpuMs();
  delay.push(Math.max(0, now - at - 1));
  work.push(used - cpu);
  [at, cpu] = [now, used];
}, 1).unref();
const turns = (all) => { all.sort((a, b) => a - b); return { p99: all[Math.floor(0.99 * (all.length - 1))] ?? 0, max: all.at(-1) ?? 0 }; };
process.on("SIGUSR2", () => {
  const reading = { delay: turns(delay), work: turns(work), memory: process.memoryUsage() };
  writeFileSync(file + ".new", JSON.stringify(reading));
  renameSync(file + ".new", file);
  [delay, work, at, cpu] = [[], [], performance.now(), cpuMs()];
});`;

/** Node flags that load the probe. */
export const PROBE_FLAGS = ["--import", `data:text/javascript,${encodeURIComponent(SOURCE)}`];

export function probeEnvironment(file: string): Record<string, string> {
  return { [FILE_VARIABLE]: file };
}

/** Reads and resets the probe of a process. */
export async function readProbe(pid: number, file: string): Promise<ProbeReading> {
  rmSync(file, { force: true });
  process.kill(pid, "SIGUSR2");
  for (const deadline = performance.now() + TIMEOUT_MS; performance.now() < deadline; await sleep(10)) {
    if (existsSync(file)) return JSON.parse(readFileSync(file, "utf8")) as ProbeReading;
  }
  throw new Error(`no response from the probe of process ${pid}`);
}
