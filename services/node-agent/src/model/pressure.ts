import type { EvictionSignal, EvictionThreshold } from "@trireme/contracts";

/** Node conditions that report resource pressure. */
export type Pressure = "MemoryPressure" | "DiskPressure" | "PIDPressure";

/** Available amount and capacity of a node resource: bytes, inodes or process ids. */
export interface Available {
  readonly available: number;
  readonly capacity: number;
}

export type Signals = Readonly<Partial<Record<EvictionSignal, Available>>>;

/** An eviction threshold that has been met. */
export interface Shortage {
  readonly signal: EvictionSignal;
  readonly available: number;
  /** Minimum available amount. */
  readonly threshold: number;
}

/** For each active pressure condition, when its threshold was last met (monotonic milliseconds). */
export type ShortageTimes = Readonly<Partial<Record<Pressure, number>>>;

const PRESSURES: Readonly<Record<EvictionSignal, Pressure>> = {
  "memory.available": "MemoryPressure",
  "nodefs.available": "DiskPressure",
  "nodefs.inodesFree": "DiskPressure",
  "pid.available": "PIDPressure",
};

/** Cap on percentage-based disk thresholds. A large disk can fall below the percentage and still have ample space. */
const ENOUGH_DISK_BYTES = 5 * 1024 * 1024 * 1024;

/** Returns the eviction thresholds that are met, in the order given. */
export function shortagesOf(thresholds: readonly EvictionThreshold[], signals: Signals): Shortage[] {
  return thresholds.flatMap(({ signal, least }): Shortage[] => {
    const seen = signals[signal];
    if (seen === undefined) return [];
    const { available, capacity } = seen;
    const share = "share" in least ? Math.floor(least.share * capacity) : undefined;
    const isDisk = signal === "nodefs.available";
    const threshold =
      share === undefined ? (least as { amount: number }).amount : isDisk ? Math.min(share, ENOUGH_DISK_BYTES) : share;
    return available < threshold ? [{ signal, available, threshold }] : [];
  });
}

/** Room that suffices to start a pod, whatever the threshold is. */
const START_BYTES = 512 * 1024 * 1024;

/** Returns the part of an eviction threshold below which no pod starts. */
export const roomToStart = (threshold: number): number => Math.min(threshold / 5, START_BYTES);

export const isOfDisk = ({ signal }: Shortage): boolean => PRESSURES[signal] === "DiskPressure";

/** Whether a shortage of the disk keeps new pods away. Before that, an update would stop a database for nothing. */
export const fillsDisk = (shortage: Shortage): boolean =>
  isOfDisk(shortage) && shortage.available < roomToStart(shortage.threshold);

/**
 * Returns the pressure conditions to report. To prevent flapping, a condition stays set for `transitionMs` after its
 * threshold was last met. Raising `transitionMs` does not restore a cleared condition.
 */
export function afterShortages(
  times: ShortageTimes,
  shortages: readonly Shortage[],
  transitionMs: number,
  now: number,
): ShortageTimes {
  const active = Object.entries(times).filter(([, last]) => now - last <= transitionMs);
  return {
    ...Object.fromEntries(active),
    ...Object.fromEntries(shortages.map(({ signal }) => [PRESSURES[signal], now])),
  };
}

/** Kubelet's event reasons for a condition that became true or false. */
const CHANGES: Readonly<Record<Pressure, readonly [begins: string, ends: string]>> = {
  MemoryPressure: ["NodeHasInsufficientMemory", "NodeHasSufficientMemory"],
  DiskPressure: ["NodeHasDiskPressure", "NodeHasNoDiskPressure"],
  PIDPressure: ["NodeHasInsufficientPID", "NodeHasSufficientPID"],
};

/** Returns the event reasons for changed conditions. */
export function pressureChanges(before: ReadonlySet<Pressure>, after: ReadonlySet<Pressure>): string[] {
  const began = [...after].filter((pressure) => !before.has(pressure)).map((pressure) => CHANGES[pressure][0]);
  const ended = [...before].filter((pressure) => !after.has(pressure)).map((pressure) => CHANGES[pressure][1]);
  return [...began, ...ended];
}
