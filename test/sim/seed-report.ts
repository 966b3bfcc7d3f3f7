import type { Counted } from "./coverage.ts";

/** The result of one seed, as a worker sends it to its parent. */
export interface SeedReport {
  readonly seed: number;
  readonly failure:
    | {
        readonly message: string;
        readonly stack: string;
        /** The last log lines of the members. */
        readonly lines: readonly string[];
      }
    | undefined;
  readonly counts: readonly (readonly [Counted, number])[];
  /** Hash of the event trace. Deterministic for a given seed and code version. */
  readonly trace: string;
  readonly steps: number;
  readonly undecided: number;
  readonly cpuSeconds: number;
}
