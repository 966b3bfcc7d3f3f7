import type { Bug } from "./bugs.ts";

/** Describes a simulation for campaigns and for the search for planted bugs. */
export interface Simulation {
  /** Name of the suite in `tri test`. */
  readonly suite: string;
  /** Path of the simulation's entry point. With `--worker`, it runs the seeds that its parent sends. */
  readonly main: string;
  readonly bugs: readonly Bug<string>[];
  /** Returns the profile of a seed, or several with commas between them. */
  readonly profileOf: (seed: number) => string;
  /** The events that a campaign must cover. */
  readonly counted: readonly string[];
  /** Default number of seeds, and the number in CI. */
  readonly seeds: number;
  readonly ciSeeds: number;
}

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
  readonly counts: readonly (readonly [string, number])[];
  /** Hash of the event trace. Deterministic for a given seed and code version. */
  readonly trace: string;
  readonly steps: number;
  readonly undecided: number;
  readonly cpuSeconds: number;
}
