import { errorFrom } from "@trireme/base";
import { isTerminal, plainLine, printable } from "./colour.ts";

/** Reports the progress of slow steps, on stderr. */
export interface Progress {
  /**
   * Runs a step and prints its name with its duration or error. A step that is `partOf` a larger task is shown only
   * while it runs, unless it fails.
   */
  step<T>(name: string, work: () => Promise<T>, partOf?: string): Promise<T>;
  note(text: string): void;
  /** Shows the present state of a slow task, or ends it without `text`. A state that is soon replaced is not printed. */
  tick(text?: string): void;
}

/** Steps that finish faster than this are not printed. */
const QUIET_MS = 150;
/** Interval at which a running step is reported. */
const REPEAT_MS = 3_000;
/** Without a terminal, the pauses between two states grow with the age of the process, within these bounds. */
const PAUSE_MS = { min: 5_000, max: 60_000 };

const ERASE_LINE = "\u001B[K";

type StepStatus = "started" | "running" | "done" | "failed";

type ProgressEvent =
  | { type: "note"; message: string }
  | { type: "step"; name: string; status: StepStatus; ms: number; message?: string };

/**
 * Returns the format that `--progress` selects. Only "tty" permits cursor movement. With "json", each line on stderr
 * is an object with a `type`. The option is stored in the environment, so that child processes inherit it.
 */
export function progressMode(): "tty" | "plain" | "json" {
  const mode = process.env.TRIREME_PROGRESS;
  if (mode === "tty" || mode === "plain" || mode === "json") return mode;
  return isTerminal(process.stderr) ? "tty" : "plain";
}

/** Whether `--verbose` was given. It is stored in the environment, like `--progress`. */
export const isVerbose = (): boolean => Boolean(process.env.TRIREME_VERBOSE);

/** Returns when the state after one at `nowMs` may be printed. Times are milliseconds since the start of the process. */
export const nextTickMs = (nowMs: number): number => nowMs + Math.min(PAUSE_MS.max, Math.max(PAUSE_MS.min, 2 * nowMs));

/** All steps and services of a process share one budget of lines. */
let tickDueMs = nextTickMs(0);

export function createProgress(write = (line: string): void => void process.stderr.write(line)): Progress {
  let pending: NodeJS.Timeout | undefined;
  const emit = (event: ProgressEvent): void => write(`${JSON.stringify(event)}\n`);
  /** Removes the present state, and prints `text` if there is one. */
  const print = (text?: string): void => {
    clearTimeout(pending);
    const line = text === undefined ? "" : `  ${printable(text)}\n`;
    if (progressMode() === "tty") write(ERASE_LINE + line);
    else if (line !== "") write(line);
  };
  const show = (state: string): void => {
    const text = `... ${plainLine(state)}`;
    if (progressMode() === "tty")
      return write(`${ERASE_LINE}${`  ${text}`.slice(0, (process.stderr.columns || 80) - 1)}\r`);
    if (isVerbose()) return print(text);
    clearTimeout(pending);
    const waitMs = tickDueMs - performance.now();
    if (waitMs > 0) {
      pending = setTimeout(show, waitMs, state).unref();
      return;
    }
    tickDueMs = nextTickMs(performance.now());
    print(text);
  };
  return {
    async step(name, work, partOf) {
      const start = performance.now();
      const report = (status: StepStatus, message?: string): void => {
        const ms = Math.round(performance.now() - start);
        if (progressMode() === "json") return emit({ type: "step", name, ms, status, ...(message && { message }) });
        const seconds = `${(ms / 1000).toFixed(1)} s`;
        const title = partOf === undefined ? name : `${partOf}: ${name}`;
        if (status === "running") show(`${title} (${seconds})`);
        else if (status === "failed") print(`${title}: failed after ${seconds}: ${message?.split("\n")[0]}`);
        else if (status === "done") {
          const isKept = ms >= QUIET_MS && (partOf === undefined || isVerbose());
          print(isKept ? formatStep(name, ms) : undefined);
        } else if (partOf !== undefined && !isVerbose()) show(title);
      };
      report("started");
      const waiting = setInterval(() => report("running"), REPEAT_MS);
      try {
        const result = await work();
        report("done");
        return result;
      } catch (thrown) {
        report("failed", errorFrom(thrown).message);
        throw thrown;
      } finally {
        clearInterval(waiting);
      }
    },
    note: (message) => (progressMode() === "json" ? emit({ type: "note", message }) : print(message)),
    tick(message) {
      if (progressMode() === "json") return message === undefined ? undefined : emit({ type: "note", message });
      return message === undefined ? print() : show(message);
    },
  };
}

const formatStep = (name: string, ms: number): string => `${name.padEnd(48)} ${(ms / 1000).toFixed(1).padStart(5)} s`;

/** Runs a step that reports its own states and errors. Prints its duration if it was slow, or with `--verbose`. */
export async function timed<T>(progress: Progress, name: string, work: () => Promise<T>): Promise<T> {
  const start = performance.now();
  const result = await work();
  const ms = performance.now() - start;
  if (ms >= (isVerbose() ? QUIET_MS : REPEAT_MS)) progress.note(formatStep(name, ms));
  return result;
}

/** Returns a progress whose steps are all part of `task`. */
export function partsOf(task: string, progress: Progress): Progress {
  return { ...progress, step: (name, work) => progress.step(name, work, task) };
}

/** Formats the size of a transfer in decimal units, as Docker does. */
export function formatBytes(bytes: number): string {
  const power = Math.min(4, Math.floor(Math.log10(Math.max(1, bytes)) / 3));
  return power === 0 ? `${bytes} B` : `${(bytes / 1000 ** power).toFixed(1)} ${"kMGT"[power - 1]}B`;
}
