/** What a seed does. Pure. */
import { type Prng, createPrng } from "@trireme/base";

export const SERVERS = ["server1", "server2", "server3"];
export const NODES = ["node1", "node2", "node3"];
export const HOSTS = [...SERVERS, ...NODES];

/** The faults that damage a store for good. A round has at most one, since Raft assumes that a majority keeps its log. */
const DAMAGE = ["flipped bit", "empty store", "old disk image"] as const;

/** Consecutive seeds begin with consecutive kinds. */
export const FAULT_KINDS = [
  "power cut",
  "flipped bit",
  "stalled disk",
  "one-way partition",
  "blackout",
  "empty store",
  "full disk",
  "wrong clock",
  "freeze",
  "old disk image",
  "partition",
  "cut",
  "packet loss",
  "frozen NATS",
] as const;
export type FaultKind = (typeof FAULT_KINDS)[number];

/** Their number shares no factor with that of the kinds, so that each operation meets each kind. */
export const OPERATIONS = [
  "release",
  "backup",
  "move",
  "restore",
  "release",
  "drain",
  "move",
  "join",
  "release",
  "enable standbys",
  "restore with standbys",
  "drain with standbys",
  "disable standbys",
] as const;
export type Operation = (typeof OPERATIONS)[number];

export interface Fault {
  readonly kind: FaultKind;
  readonly host: string;
  /** The other end of a partition. */
  readonly peer: string;
  /** From the start of the operation. */
  readonly delayMs: number;
}

export interface Round {
  readonly seed: number;
  readonly operation: Operation;
  /** On different hosts. */
  readonly faults: readonly Fault[];
  /** How long all faults last together. */
  readonly holdMs: number;
}

/** The time that Trireme has to report a fault. */
export const MINUTE_MS = 60_000;
/** Leaves time for a verdict that begins after the minute. */
const LONG_MS = MINUTE_MS + 10_000;
/** About the duration of an operation without faults. */
const MAX_DELAY_MS = 12_000;

/** Any 28 consecutive seeds begin with each kind twice: once briefly, and once for over a minute. */
export function planRound(seed: number): Round {
  const prng = createPrng(seed);
  const faults: Fault[] = [];
  const first = FAULT_KINDS[seed % FAULT_KINDS.length]!;
  const count = first === "blackout" ? 1 : prng.int(1, 3);
  while (faults.length < count) {
    const kind = faults.length === 0 ? first : pick(prng, FAULT_KINDS);
    const host = pick(prng, isDamage(kind) || kind === "frozen NATS" ? SERVERS : HOSTS);
    const peer = pick(prng, HOSTS.toSpliced(HOSTS.indexOf(host), 1));
    const conflicts = (other: Fault): boolean =>
      other.host === host || kind === "blackout" || (isDamage(kind) && isDamage(other.kind));
    if (!faults.some(conflicts)) faults.push({ kind, host, peer, delayMs: prng.int(0, MAX_DELAY_MS) });
  }
  const isLong = (seed + Math.floor(seed / FAULT_KINDS.length)) % 2 === 0;
  const operation = OPERATIONS[seed % OPERATIONS.length]!;
  return { seed, operation, faults, holdMs: isLong ? LONG_MS : prng.int(2_000, 20_000) };
}

export function isDamage(kind: FaultKind): boolean {
  return DAMAGE.some((one) => one === kind);
}

/** Returns the hosts that a fault involves. */
export function hostsOf({ kind, host, peer }: Fault): readonly string[] {
  if (kind === "blackout") return HOSTS;
  return kind === "partition" || kind === "one-way partition" ? [host, peer] : [host];
}

export function describeFault(fault: Fault): string {
  return fault.kind === "blackout" ? fault.kind : `${fault.kind} of ${hostsOf(fault).join(" and ")}`;
}

function pick<T>(prng: Prng, items: readonly T[]): T {
  return items[prng.int(0, items.length - 1)]!;
}
