import { errorFrom } from "@trireme/base";
import { isTerminal, printable } from "./colour.ts";

/** Reports the progress of slow steps, on stderr. */
export interface Progress {
  /** Runs a step and prints its name with its duration or error. */
  step<T>(name: string, work: () => Promise<T>): Promise<T>;
  note(text: string): void;
}

/** Steps that finish faster than this are not printed. */
const QUIET_MS = 150;
/** Interval at which a running step is printed. */
const REPEAT_MS = 3_000;

const ERASE_LINE = "\u001B[K";

type ProgressEvent =
  | { type: "note"; message: string }
  | { type: "step"; name: string; status: "started" | "running" | "done" | "failed"; ms: number; message?: string };

/**
 * Returns the format that `--progress` selects. Only "tty" permits cursor movement. With "json", each line on stderr
 * is an object with a `type`. The option is stored in the environment, so that child processes inherit it.
 */
export function progressMode(): "tty" | "plain" | "json" {
  const mode = process.env.TRIREME_PROGRESS;
  if (mode === "tty" || mode === "plain" || mode === "json") return mode;
  return isTerminal(process.stderr) ? "tty" : "plain";
}

export function createProgress(write = (line: string): void => void process.stderr.write(line)): Progress {
  const emit = (event: ProgressEvent): void => {
    const line = progressMode() === "json" ? JSON.stringify(event) : formatEvent(event);
    if (line === undefined) return;
    if (progressMode() !== "tty") return write(`${printable(line)}\n`);
    // On a terminal, the next line overwrites that of a running step.
    const isRunning = event.type === "step" && event.status === "running";
    const clipped = printable(line).slice(0, (process.stderr.columns || 80) - 1);
    write(`${ERASE_LINE}${isRunning ? `${clipped}\r` : `${printable(line)}\n`}`);
  };
  return {
    async step(name, work) {
      const start = performance.now();
      const step = () => ({ type: "step" as const, name, ms: Math.round(performance.now() - start) });
      emit({ ...step(), status: "started" });
      const waiting = setInterval(() => emit({ ...step(), status: "running" }), REPEAT_MS);
      try {
        const result = await work();
        emit({ ...step(), status: "done" });
        return result;
      } catch (thrown) {
        emit({ ...step(), status: "failed", message: errorFrom(thrown).message });
        throw thrown;
      } finally {
        clearInterval(waiting);
      }
    },
    note: (message) => emit({ type: "note", message }),
  };
}

function formatEvent(event: ProgressEvent): string | undefined {
  if (event.type === "note") return `  ${event.message}`;
  const { name, status, ms, message = "" } = event;
  const seconds = `${(ms / 1000).toFixed(1)} s`;
  if (status === "running") return `  ... ${name} (${seconds})`;
  if (status === "failed") return `  ${name}: failed after ${seconds}: ${message.split("\n")[0]}`;
  return status === "done" && ms >= QUIET_MS ? `  ${name.padEnd(48)} ${seconds.padStart(7)}` : undefined;
}

/** Formats the size of a transfer in decimal units, as Docker does. */
export function formatBytes(bytes: number): string {
  const power = Math.min(4, Math.floor(Math.log10(Math.max(1, bytes)) / 3));
  return power === 0 ? `${bytes} B` : `${(bytes / 1000 ** power).toFixed(1)} ${"kMGT"[power - 1]}B`;
}
