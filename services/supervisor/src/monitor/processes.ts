/** Judges the processes of a machine from successive samples of their pid files. Pure. */
import type { MachineStatus } from "@trireme/contracts";

/** A process that should be running. */
export interface ProcessSample {
  readonly name: string;
  /** Differs for each start. */
  readonly instance: string;
  readonly isAlive: boolean;
}

export interface ProcessHistory extends ProcessSample {
  /** The samples that showed a new instance, since one last ran for STABLE_MS. */
  readonly restarts: number;
  readonly since: number;
}

const STABLE_MS = 30_000;
/** An upgrade restarts a process once or twice. */
const MAX_RESTARTS = 2;

/** Returns the histories after a sample at `now`, in milliseconds. */
export function recordSamples(
  histories: readonly ProcessHistory[],
  samples: readonly ProcessSample[],
  now: number,
): ProcessHistory[] {
  return samples.map((sample) => {
    const { instance, restarts = -1, since = now } = histories.find(({ name }) => name === sample.name) ?? {};
    if (instance !== sample.instance) return { ...sample, restarts: restarts + 1, since: now };
    return { ...sample, restarts: now - since >= STABLE_MS ? 0 : restarts, since };
  });
}

export function failingProcesses(histories: readonly ProcessHistory[]): Pick<MachineStatus, "down" | "restarting"> {
  const names = (isFailing: (one: ProcessHistory) => boolean) => histories.filter(isFailing).map(({ name }) => name);
  return {
    down: names(({ isAlive, restarts }) => !isAlive && restarts <= MAX_RESTARTS),
    restarting: names(({ restarts }) => restarts > MAX_RESTARTS),
  };
}
