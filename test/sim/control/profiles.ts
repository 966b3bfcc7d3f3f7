/** Probabilities of faults. */
export interface Profile {
  /** Per bus message: loss, duplication or reordering. Per watch batch: the watch breaks or expires. */
  readonly event: number;
  /** Per change of an object: one process receives no events of its resource for several seconds. */
  readonly stall: number;
  /** Per request: it is lost, or its response is. */
  readonly request: number;
  /** Per committed write: the process crashes before it receives the response. */
  readonly crash: number;
  /** Per committed write: the process is paused until its Lease has expired. A second candidate takes over. */
  readonly pause: number;
}

export const NO_FAULTS: Profile = { event: 0, stall: 0, request: 0, crash: 0, pause: 0 };

export const PROFILES = {
  mixed: { event: 0.05, stall: 0.03, request: 0.05, crash: 0.02, pause: 0 },
  events: { ...NO_FAULTS, event: 0.3, stall: 0.02 },
  stalls: { ...NO_FAULTS, stall: 0.15 },
  requests: { ...NO_FAULTS, stall: 0.08, request: 0.25 },
  crashes: { ...NO_FAULTS, crash: 1 },
  failovers: { ...NO_FAULTS, stall: 0.1, pause: 0.08 },
} satisfies Record<string, Profile>;

export type ProfileName = keyof typeof PROFILES;

export function profileOf(seed: number): ProfileName {
  const names = Object.keys(PROFILES) as ProfileName[];
  return names[seed % names.length]!;
}

export const COUNTED = [
  ...(["writes", "writes fenced", "requests lost", "responses lost", "crashes", "pauses", "caches stalled"] as const),
  ...(["events lost", "events duplicated", "events reordered", "watches broken", "watches expired"] as const),
  ...(["evictions refused", "pods preempted", "pods of lost nodes deleted", "fenced pods replaced"] as const),
  ...(["volumes failed over", "late writes refused"] as const),
];

export type Counted = (typeof COUNTED)[number];
