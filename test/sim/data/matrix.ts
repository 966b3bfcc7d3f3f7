/** The lengths of both lists have no common divisor, so consecutive seeds begin with all pairs in turn. */
export const OPERATIONS = [
  "release",
  "degraded release",
  "change of standbys",
  "backup",
  "restore",
  "undo",
  "move",
  "clone",
  "failover",
  "node recovery",
  "cluster restore",
  "move from Docker",
] as const;

/** These end some seeds, outside of the matrix. */
export const HAND_OVERS = ["drain", "shutdown"] as const;

export const FAULTS = [
  "power cut",
  "agent crash",
  "agent restart",
  "frozen agent",
  "network cut",
  "reboot without network",
  "container crash",
  "controller crash",
  "server outage",
  "lossy API",
  "wrong clock",
  "failing repositories",
  "full disk",
] as const;

/** These do little harm alone, so they occur only as the second fault of a round. */
export const SECOND_FAULTS = ["missing folder", "stale caches", "expiry", "wrong verdict"] as const;

export type OperationName = (typeof OPERATIONS | typeof HAND_OVERS)[number];
export type FaultName = (typeof FAULTS | typeof SECOND_FAULTS)[number];

export const operationOf = (seed: number): OperationName => OPERATIONS[seed % OPERATIONS.length]!;
export const faultOf = (seed: number): FaultName => FAULTS[seed % FAULTS.length]!;

export const COUNTED = [
  ...[...OPERATIONS, ...HAND_OVERS].map((name) => `${name} succeeded` as const),
  ...FAULTS,
  ...SECOND_FAULTS,
  "second faults",
  "operations failed",
  "operations with a machine down",
  "faults during an operation",
  "rows",
  "volumes restored",
  "volumes continued from a copy",
  "rows of replaced writers",
  "conflicts resolved",
  "primaries elected",
  "verdicts",
  "containers fenced",
  "unsynced changes lost",
  "reads of idle volumes",
  "pods evicted",
  "folders left on a lost machine",
  "commands ended early",
  "Docker starts during a copy",
] as const;

export type Counted = (typeof COUNTED)[number];
