import type { Prng } from "@trireme/base";

export type Fault =
  | "kill"
  | "powerLoss"
  | "crashAll"
  | "pause"
  | "partition"
  | "isolation"
  | "network"
  | "disk"
  | "failedSync"
  | "clock"
  | "transfer"
  | "snapshot"
  | "damage";

/** Log size limits. Small values force frequent snapshots and WAL segment rotation. */
export interface LogSizes {
  readonly walSegmentBytes: number;
  readonly snapshotBytes: number;
  readonly trailingEntries: number;
}

/** The workload and faults derived from a seed. */
export interface Scenario {
  readonly profile: ProfileName;
  readonly initialSize: number;
  readonly heartbeatMs: number;
  readonly sizes: LogSizes;
  readonly changesMembers: boolean;
  /** Probability with which a learner is promoted at each opportunity. */
  readonly promotionRate: number;
  /** Probability that the leader is killed when a follower appends its own removal. */
  readonly interruptedRemovalRate: number;
  readonly clients: number;
  /** Typical interval between two requests of a client, in milliseconds. */
  readonly requestIntervalMs: number;
  /** Probability that a request follows the last one immediately. */
  readonly burstRate: number;
  readonly leaseHolders: number;
  readonly apiservers: number;
  /** Faults to select from. Listing a fault more than once increases its weight. */
  readonly faults: readonly Fault[];
  /** Maximum interval between two faults, in milliseconds. */
  readonly faultIntervalMs: number;
  /** Probability that a fault hits the leader rather than a random member. */
  readonly leaderBias: number;
  /** Median one-way network delay, in milliseconds. */
  readonly delayMs: number;
}

const ALL_FAULTS: readonly Fault[] = [
  "kill",
  "powerLoss",
  "crashAll",
  "pause",
  "partition",
  "isolation",
  "network",
  "disk",
  "failedSync",
  "clock",
  "transfer",
  "snapshot",
];

const BASE_DELAY_MS = 0.3;

type Bias = Partial<Omit<Scenario, "profile" | "initialSize">>;

/**
 * Swarm testing profiles. Concentrating on a few kinds of fault reaches states that an even mix does not. No profile is
 * tailored to a specific bug.
 */
const PROFILES = {
  /** A mixed profile. The seed selects the enabled faults. */
  mixed: () => ({}),
  /** Members join, stay learners for a long time, and leave, while leaders change. */
  members: () => ({
    changesMembers: true,
    promotionRate: 0.3,
    interruptedRemovalRate: 0.8,
    requestIntervalMs: 100,
    faultIntervalMs: 2000,
    faults: ["partition", "partition", "transfer", "transfer", "kill", "pause", "network"],
  }),
  /** Tiny segments and snapshots, slow disks, and power losses. */
  snapshots: () => ({
    sizes: { walSegmentBytes: 4 * 1024, snapshotBytes: 4 * 1024, trailingEntries: 5 },
    requestIntervalMs: 100,
    faultIntervalMs: 1000,
    faults: ["powerLoss", "powerLoss", "kill", "disk", "disk", "snapshot", "failedSync", "partition", "crashAll"],
  }),
  /** Many requests over a slow network that reorders messages, with very few crashes. */
  latency: (prng) => ({
    clients: 6,
    requestIntervalMs: 100,
    delayMs: 2 + prng.next() * 20,
    faultIntervalMs: 6000,
    faults: ["network", "network", "partition", "transfer", "pause", "disk"],
  }),
  /** Paused processes, mostly leaders, with delayed and duplicated messages. */
  pauses: () => ({
    clients: 5,
    requestIntervalMs: 100,
    leaderBias: 0.8,
    faultIntervalMs: 2000,
    faults: ["pause", "pause", "pause", "network", "clock"],
  }),
  /** One isolated member at a time, in a healthy cluster with few requests. */
  isolation: (prng) => ({
    requestIntervalMs: 1000,
    burstRate: 0.2,
    clients: 2,
    leaseHolders: prng.int(0, 1),
    leaderBias: 0,
    faultIntervalMs: 6000,
    faults: ["isolation"],
  }),
  /** Many leases, and leaders that are deposed while paused or partitioned. */
  leases: () => ({
    leaseHolders: 6,
    leaderBias: 0.8,
    faultIntervalMs: 2000,
    faults: ["pause", "pause", "partition", "transfer", "clock", "kill"],
  }),
  /** Like `mixed`, with apiservers that lose responses in place of some of the clients. */
  apiservers: () => ({ apiservers: 2, clients: 2, leaseHolders: 0 }),
  /** Damaged and rolled-back disks, among all other faults. Without membership changes, a majority stays intact. */
  damage: () => ({
    changesMembers: false,
    faultIntervalMs: 1500,
    faults: [...ALL_FAULTS, "damage", "damage", "damage", "damage", "damage", "damage"],
  }),
} satisfies Readonly<Record<string, (prng: Prng) => Bias>>;

export type ProfileName = keyof typeof PROFILES;

/** Profiles are assigned round-robin to pairs of seeds. Each pair covers a three- and a five-member cluster. */
const PROFILE_ORDER: readonly ProfileName[] = [
  "mixed",
  "members",
  "snapshots",
  "latency",
  "apiservers",
  "pauses",
  "isolation",
  "leases",
  "damage",
];

/** All seeds from this one on have the profile `damage`, so that a campaign can consist of it. */
const FIRST_DAMAGE_SEED = 1_000_000;

export function profileOf(seed: number): ProfileName {
  if (seed >= FIRST_DAMAGE_SEED) return "damage";
  return PROFILE_ORDER[Math.floor(seed / 2) % PROFILE_ORDER.length]!;
}

export function drawScenario(seed: number, prng: Prng): Scenario {
  const draw = <T>(from: readonly T[]): T => from[prng.int(0, from.length - 1)]!;
  const profile = profileOf(seed);
  // Enable a random subset, so that rare faults are also tested in isolation.
  const known = ALL_FAULTS.filter(() => prng.next() < 0.6);
  const mixed: Omit<Scenario, "profile" | "initialSize"> = {
    heartbeatMs: draw([100, 200, 250]),
    sizes: { walSegmentBytes: 16 * 1024, snapshotBytes: 8 * 1024, trailingEntries: 10 },
    changesMembers: prng.next() < 0.5,
    promotionRate: 1,
    interruptedRemovalRate: 0,
    clients: 3,
    requestIntervalMs: draw([100, 250, 500, 1000]),
    burstRate: 0.6,
    leaseHolders: 2,
    apiservers: 0,
    faults: known.length > 0 ? known : ALL_FAULTS,
    faultIntervalMs: draw([1000, 2000, 6000]),
    leaderBias: 0.4,
    delayMs: BASE_DELAY_MS,
  };
  // Profiles other than `mixed` enable membership changes for 20% of their seeds.
  const changesMembers = profile === "mixed" ? mixed.changesMembers : prng.next() < 0.2;
  const bias: Bias = PROFILES[profile](prng);
  return { ...mixed, changesMembers, ...bias, profile, initialSize: seed % 2 === 0 ? 3 : 5 };
}
