import { errorFrom } from "@trireme/base";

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

export function createProgress(write = (line: string): void => void process.stderr.write(line)): Progress {
  return {
    async step(name, work) {
      const start = performance.now();
      const seconds = (): string => `${((performance.now() - start) / 1000).toFixed(1)} s`;
      const waiting = setInterval(() => write(`  ... ${name} (${seconds()})\n`), REPEAT_MS);
      try {
        const result = await work();
        if (performance.now() - start >= QUIET_MS) write(`  ${name.padEnd(48)} ${seconds().padStart(7)}\n`);
        return result;
      } catch (thrown) {
        write(`  ${name}: failed after ${seconds()}: ${errorFrom(thrown).message.split("\n")[0]}\n`);
        throw thrown;
      } finally {
        clearInterval(waiting);
      }
    },
    note: (text) => write(`  ${text}\n`),
  };
}
