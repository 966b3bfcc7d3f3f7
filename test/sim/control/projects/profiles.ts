import { NO_FAULTS, type Profile } from "../profiles.ts";

/** `crash` and `pause` apply to the project controller only: to each of its writes, and each read of the Project. */
export const PROFILES = {
  races: NO_FAULTS,
  crashes: { ...NO_FAULTS, crash: 0.06 },
  failovers: { ...NO_FAULTS, pause: 0.04 },
  mixed: { event: 0.05, stall: 0.02, request: 0.04, crash: 0.02, pause: 0 },
} satisfies Record<string, Profile>;

export function profileOf(seed: number): keyof typeof PROFILES {
  const names = Object.keys(PROFILES) as (keyof typeof PROFILES)[];
  return names[seed % names.length]!;
}

const REPEATED = ["Plan", "Clear", "Apply", "Verify", "Prune"];
export const STEPS = ["Accept", ...REPEATED, "Return", ...REPEATED.map((step) => `${step} back`)];
/** The writes of a client, before each of which it may be killed. */
export const WRITES = ["claims", "version", "spec"];

export const COUNTED = [
  ...STEPS.map((step) => `leaders lost at ${step}`),
  ...[...WRITES, ...STEPS].map((step) => `clients killed at ${step}`),
  ...STEPS.map((step) => `superseded at ${step}`),
  "Succeeded",
  "RolledBack",
  "Failed",
  "Interrupted",
  "Suspended",
  "rollbacks undone",
  "rollbacks requested",
  "stopped after a task",
  "volumes deleted",
  "services deleted",
  "pods gated",
  "crashes",
  "pauses",
  "writes fenced",
  "responses lost",
  "pairs released",
  "pairs undone",
  "pairs left failed",
  "fixes printed",
];
