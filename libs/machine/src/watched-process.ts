import type { ChildProcess } from "node:child_process";
import { existsSync, readFileSync, readdirSync } from "node:fs";
import { type ProgramResult, tryProgram } from "@trireme/system";
import { inCgroupsOfJob } from "./job-cgroups.ts";

const MAX_ERROR_BYTES = 4096;
/** If a first backup takes longer, the next run reuses the data already uploaded. */
const TIMEOUT_MS = 12 * 3600_000;
/** More than a process reads and writes while it only retries a request. */
const PROGRESS_BYTES = 64 * 1024;
/** Makes half a second of CPU time count as progress. */
const BYTES_PER_TICK = PROGRESS_BYTES / 50;
/** Makes five seconds of waiting for a CPU count as progress: a process that cannot run is slow, not hung. */
const BYTES_PER_WAITED_NS = PROGRESS_BYTES / 5e9;

interface WatchOptions {
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
  /** The process is killed after an interval of this length without progress. */
  readonly stallMs: number;
  /** The process is killed if the first text on its standard error matches. */
  readonly endsOn?: RegExp;
  readonly signal: AbortSignal;
}

export interface Outcome extends ProgramResult {
  readonly isStalled: boolean;
}

/** Returns a command line whose process dies with this one, and does not inherit its protection from the OOM killer. */
export function dependent(command: readonly string[]): readonly string[] {
  if (process.platform !== "linux") return command;
  // In a sandbox, /proc is read-only.
  const script = 'echo 1000 2>/dev/null >/proc/self/oom_score_adj; exec "$@"';
  return ["setpriv", "--pdeathsig", "KILL", "sh", "-c", script, "sh", ...inCgroupsOfJob(command)];
}

/** Runs a program that may be slow but must not hang. After an abort, throws its reason once the process has ended. */
export async function runWatched(
  command: readonly string[],
  { stallMs, endsOn, ...options }: WatchOptions,
): Promise<Outcome> {
  let isStalled = false;
  const onStart = (child: ChildProcess): void => {
    let before = 0;
    const watchdog = setInterval(() => {
      const work = workOf(child.pid);
      if (work - before < PROGRESS_BYTES) isStalled = child.kill("SIGKILL");
      before = work;
    }, stallMs);
    child.stderr?.once("data", (text) => endsOn?.test(String(text)) && child.kill("SIGKILL"));
    child.on("close", () => clearInterval(watchdog));
  };
  const result = await tryProgram(dependent(command), {
    ...options,
    timeout: TIMEOUT_MS,
    killSignal: "SIGKILL",
    onStart,
  });
  return { ...result, stderr: result.stderr.slice(-MAX_ERROR_BYTES), isStalled };
}

/** Returns a number that grows with the I/O and the CPU time of a process, or NaN if the kernel does not count them. */
function workOf(pid: number | undefined): number {
  try {
    const counters = readFileSync(`/proc/${pid}/io`, "utf8").match(/\d+/g) ?? [];
    const [user, system] = readFileSync(`/proc/${pid}/stat`, "utf8").split(" ").slice(13, 15).map(Number);
    const time = (user! + system!) * BYTES_PER_TICK + waitedNs(pid) * BYTES_PER_WAITED_NS;
    return counters.reduce((sum, text) => sum + Number(text), time);
  } catch {
    return NaN;
  }
}

/** Returns how long the threads of a process have waited for a CPU, or 0 if the kernel does not count that. */
function waitedNs(pid: number | undefined): number {
  if (!existsSync(`/proc/${pid}/schedstat`)) return 0;
  const waited = (thread: string): string =>
    readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8").split(" ")[1]!;
  return readdirSync(`/proc/${pid}/task`).reduce((sum, thread) => sum + Number(waited(thread)), 0);
}
