import type { Cluster } from "./cluster.ts";
import type { Result, Trial } from "./trial.ts";

/** Resources for scenarios that do not use a shared cluster. */
export interface Environment {
  /** Starts a cluster that is stopped after the scenario. */
  startCluster(size: number, flags?: readonly string[]): Promise<Cluster>;
  folder(name: string): string;
}

/** A fault scenario that runs on a shared cluster. */
export interface Scenario {
  readonly id: string;
  readonly title: string;
  /** Labels of the guarantees that must hold. */
  readonly holds: string;
  /** Size of the shared cluster. */
  readonly members: 3 | 5;
  /** The highest clock rate of a member relative to the clients. */
  readonly clockRate?: number;
  /** Injects the fault, verifies that it took effect, and heals it. */
  run(trial: Trial): Promise<void>;
}

/** A fault scenario that needs its own cluster. */
export interface StandaloneScenario extends Omit<Scenario, "members" | "run"> {
  readonly members: undefined;
  run(environment: Environment, prefix: string): Promise<Result>;
}
