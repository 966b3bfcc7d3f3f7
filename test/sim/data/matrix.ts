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
] as const;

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

export type OperationName = (typeof OPERATIONS)[number];
export type FaultName = (typeof FAULTS)[number];

export const operationOf = (seed: number): OperationName => OPERATIONS[seed % OPERATIONS.length]!;
export const faultOf = (seed: number): FaultName => FAULTS[seed % FAULTS.length]!;

export const COUNTED = [
  ...OPERATIONS.map((name) => `${name} succeeded` as const),
  ...FAULTS,
  "operations failed",
  "operations with a machine down",
  "faults during an operation",
  "rows",
  "volumes restored",
  "volumes continued from a copy",
  "rows of replaced writers",
  "conflicts resolved",
  "primaries elected",
  "containers fenced",
  "unsynced changes lost",
] as const;

export type Counted = (typeof COUNTED)[number];
