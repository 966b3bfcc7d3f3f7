/**
 * Elects the holder of the virtual IP, like VRRP (RFC 9568) without preemption. It needs no control plane. A partition
 * gives each side a holder, which is safe because every node forwards the address alike. Pure.
 */
import { type Ipv4, type Node, internalIpv4, isExcludedFromLoadBalancers } from "@trireme/api";

export const ROUND_MS = 500;
/** A peer is silent once it has missed this many rounds. Rounds are counted, so a stall of this node silences none. */
export const SILENT_ROUNDS = 4;
/** The time for each preceding candidate to take the address, and for its peers to observe that. */
const TURN_ROUNDS = 4;
/** Longer than a returning node needs to reach all of its peers again. */
const DOUBT_ROUNDS = 10;
/** How long a holder tolerates another one that precedes it, or one that follows it and still does not release. */
const CONFLICT_ROUNDS = { preceding: 6, following: 16 };
/** Each candidate pings all others. */
const MAX_CANDIDATES = 7;

interface Peer {
  readonly missed: number;
  /** Whether it has the address. Undefined until its first response. */
  readonly holds: boolean | undefined;
}

export interface Election {
  readonly isHolder: boolean;
  /** The other candidates that are not silent. */
  readonly responding: ReadonlyMap<string, Peer>;
  readonly silent: ReadonlySet<string>;
  /** Consecutive rounds without any holder, and with another one. */
  readonly vacant: number;
  readonly contested: number;
  /** Positive for some rounds after this node has stalled or reached less than half: the others may have a holder. */
  readonly doubt: number;
}

export interface Round {
  readonly self: string;
  /** In the order of their precedence. */
  readonly candidates: readonly string[];
  /** Whether each peer that has responded since the last round has the address. */
  readonly responses: ReadonlyMap<string, boolean>;
  /** A node that is `starting` keeps the address but does not take it. One that is `leaving` releases it. */
  readonly phase: "starting" | "serving" | "leaving";
  /** Whether the last round was so long ago that the peers may have found this node silent. */
  readonly isLate: boolean;
}

export function newElection(isHolder: boolean): Election {
  return { isHolder, responding: new Map(), silent: new Set(), vacant: 0, contested: 0, doubt: 0 };
}

/** Returns the addresses of the candidates. Servers come first, because they serve the API without another hop. */
export function candidatesOf(nodes: readonly Node[], servers: readonly string[]): Ipv4[] {
  const all = nodes.flatMap((node) => (isExcludedFromLoadBalancers(node) ? [] : (internalIpv4(node) ?? [])));
  const rank = (address: string): number => Number(!servers.includes(address));
  return [...new Set(all)].toSorted((a, b) => rank(a) - rank(b) || (a < b ? -1 : 1)).slice(0, MAX_CANDIDATES);
}

export function nextElection(last: Election, { candidates, isLate, phase, responses, self }: Round): Election {
  if (!candidates.includes(self)) return newElection(false);
  const responding = new Map<string, Peer>();
  const silent = new Set<string>();
  for (const address of candidates.filter((one) => one !== self)) {
    const { holds, missed = 0 } = last.responding.get(address) ?? {};
    if (responses.has(address)) responding.set(address, { holds: responses.get(address), missed: 0 });
    else if (last.silent.has(address) || missed + 1 >= SILENT_ROUNDS) silent.add(address);
    else responding.set(address, { holds, missed: missed + 1 });
  }
  const peers = [...responding.values()];
  const preceding = candidates.slice(0, candidates.indexOf(self)).flatMap((one) => responding.get(one) ?? []);
  const doubt = isLate || 2 * silent.size > candidates.length ? DOUBT_ROUNDS : Math.max(0, last.doubt - 1);
  const vacant = !last.isHolder && peers.every(({ holds }) => holds === false) ? last.vacant + 1 : 0;
  const contested = last.isHolder && peers.some(({ holds }) => holds) ? last.contested + 1 : 0;
  const tolerated = doubt > 0 ? 0 : CONFLICT_ROUNDS[preceding.some(({ holds }) => holds) ? "preceding" : "following"];
  const wants = last.isHolder ? contested <= tolerated : phase === "serving" && vacant > preceding.length * TURN_ROUNDS;
  return { isHolder: wants && phase !== "leaving", responding, silent, vacant, contested, doubt };
}

/**
 * Returns the rounds for which the next holder waits once this node has released the address, or undefined if no peer
 * responds. If this node is the first candidate, the others let its turn pass.
 */
export function successorWait(
  { responding }: Election,
  self: string,
  candidates: readonly string[],
): number | undefined {
  if (responding.size === 0) return undefined;
  return candidates.find((one) => one === self || responding.has(one)) === self ? TURN_ROUNDS : 0;
}

/**
 * Returns the peers that confirm this node as the only holder, or undefined if it may not be. A holder repeats its
 * announcement whenever this changes, since a peer that was cut off may have announced the address too.
 */
export function confirmationOf({ doubt, isHolder, responding }: Election): string | undefined {
  const isSole = isHolder && doubt === 0 && [...responding.values()].every(({ holds }) => holds === false);
  return isSole ? [...responding.keys()].join() : undefined;
}
