import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";

const MAX_OUTPUT_BYTES = 64 * 1024 * 1024;
const MAX_ERROR_BYTES = 4096;
/** If a first backup takes longer, the next run reuses the data already uploaded. */
const TIMEOUT_MS = 12 * 3600_000;
/** More than a process reads and writes while it only retries a request. */
const PROGRESS_BYTES = 64 * 1024;
/** Makes half a second of CPU time count as progress. */
const BYTES_PER_TICK = PROGRESS_BYTES / 50;

interface WatchOptions {
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
  /** The process is killed after an interval of this length without progress. */
  readonly stallMs: number;
  readonly signal: AbortSignal;
}

export interface Outcome {
  readonly code: number | null;
  readonly output: string;
  /** The end of the standard error. */
  readonly errors: string;
  readonly isStalled: boolean;
}

/** Returns a command line whose process dies with this one, and does not inherit its protection from the OOM killer. */
export function dependent(command: readonly string[]): [command: string, args: string[]] {
  if (process.platform !== "linux") return [command[0]!, command.slice(1)];
  return ["setpriv", ["--pdeathsig", "KILL", "choom", "-n", "1000", "--", ...command]];
}

/** Runs a program that may be slow but must not hang. After an abort, throws its reason once the process has ended. */
export async function runWatched(
  command: readonly string[],
  { cwd, env, stallMs, signal }: WatchOptions,
): Promise<Outcome> {
  signal.throwIfAborted();
  const child = spawn(...dependent(command), { cwd, env, timeout: TIMEOUT_MS, stdio: ["ignore", "pipe", "pipe"] });
  const outcome = { output: "", errors: "", isStalled: false };
  child.stdout.setEncoding("utf8").on("data", (text: string) => {
    if (outcome.output.length < MAX_OUTPUT_BYTES) outcome.output += text;
  });
  child.stderr.setEncoding("utf8").on("data", (text: string) => {
    outcome.errors = (outcome.errors + text).slice(-MAX_ERROR_BYTES);
  });
  const kill = (): boolean => child.kill("SIGKILL");
  let before = 0;
  const watchdog = setInterval(() => {
    const work = workOf(child.pid);
    if (work - before < PROGRESS_BYTES) outcome.isStalled = kill();
    before = work;
  }, stallMs);
  signal.addEventListener("abort", kill);
  try {
    const [code] = (await once(child, "close")) as [number | null];
    if (code !== 0) signal.throwIfAborted();
    return { ...outcome, code };
  } finally {
    clearInterval(watchdog);
    signal.removeEventListener("abort", kill);
  }
}

/** Returns a number that grows with the I/O and the CPU time of a process, or NaN if the kernel does not count them. */
function workOf(pid: number | undefined): number {
  try {
    const counters = readFileSync(`/proc/${pid}/io`, "utf8").match(/\d+/g) ?? [];
    const [user, system] = readFileSync(`/proc/${pid}/stat`, "utf8").split(" ").slice(13, 15).map(Number);
    return counters.reduce((sum, text) => sum + Number(text), (user! + system!) * BYTES_PER_TICK);
  } catch {
    return NaN;
  }
}
