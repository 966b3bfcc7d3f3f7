/** Derives evidence from the responses of the machines' monitors. Pure. */
import { type MonitorQuery, type MonitorResponse, PINGS } from "@trireme/contracts";
import type { Evidence } from "@trireme/health";

export interface SurveyedMachine {
  readonly name: string;
  readonly address: string;
  /** Set on a node. `gateway` is its address in the pod network. */
  readonly node?: { readonly gateway: string; readonly isReady: boolean } | undefined;
}

/** One moment on the controller's two clocks, in milliseconds. */
export interface Instant {
  readonly wall: number;
  readonly monotonic: number;
}

/** The time for a response, and for the pongs of a query. */
export const ROUND_MS = 5_000;
/** Evidence outlasts one round without a response. */
const EXPIRY_MS = 12_000;
/** A path breaks when a round loses this many pings, and is repaired when a round loses none. */
const LOST_PINGS = 3;
/** Broken paths are pinged in each round. The limit keeps the pings to one node within its receive buffer. */
const MAX_BROKEN = 16;

interface Round {
  readonly query: MonitorQuery;
  readonly peers: readonly string[];
  readonly sentAt: Instant;
  response?: MonitorResponse;
  /** Whether another node has received all pongs of this machine. */
  hasAnswered?: boolean;
  /** The nodes that have lost pings to this machine, until the round shows that it was responsive. */
  readonly lostBy: Entry[];
}

interface Entry {
  machine: SurveyedMachine;
  current?: Round;
  previous?: Round | undefined;
  latest?: Pick<MonitorResponse, "status"> & { readonly offsetMs: number; readonly at: number };
  /** When the last ping that its pod network answered was sent. */
  reachedAt: number;
  readonly broken: Set<string>;
}

/** Queries each machine once per round. Each node pings a few others, and all of them in turn. */
export class Survey {
  private entries = new Map<string, Entry>();
  private byId = new Map<string, Entry>();
  private rounds = 0;
  /** How many more broken paths this round may record. */
  private room = 0;

  /** Begins a round. Responses to earlier queries are then ignored. `newId` returns a random id. */
  startRound(machines: readonly SurveyedMachine[], now: Instant, newId: () => string): void {
    const entries = machines.map((machine): Entry => {
      const entry = this.entries.get(machine.name) ?? { machine, reachedAt: -Infinity, broken: new Set<string>() };
      return Object.assign(entry, { machine });
    });
    this.entries = new Map(entries.map((entry) => [entry.machine.name, entry]));
    const isUsable = (entry: Entry): boolean =>
      !!entry.machine.node?.isReady && (isFresh(entry, now.monotonic) || isReached(entry, now.monotonic));
    // Pings show whether the pods of a node still run after it has lost this server, or all of them.
    const targets = entries.filter((entry) => !isFresh(entry, now.monotonic) || entry.latest!.status.hasPods);
    const names = targets.flatMap(({ machine }) => (machine.node ? machine.name : []));
    const usable = new Set(targets.filter(isUsable).map(({ machine }) => machine.name));
    for (const [index, entry] of entries.entries()) {
      const isReporting = isUsable(entry) && isFresh(entry, now.monotonic);
      for (const peer of entry.broken) if (!isReporting || !usable.has(peer)) entry.broken.delete(peer);
      const peers = entry.machine.node?.isReady ? peersOf(entry, names, index + this.rounds * PINGS.peers) : [];
      const gateways = peers.map((name) => this.entries.get(name)!.machine.node!.gateway);
      const query = { type: "query", id: newId(), peers: gateways, previous: entry.current?.query.id } as const;
      entry.previous = entry.current;
      entry.current = { query, peers, sentAt: now, lostBy: [] };
    }
    this.byId = new Map(entries.map((entry) => [entry.current!.query.id, entry]));
    this.room = entries.reduce((room, { broken }) => room - broken.size, MAX_BROKEN);
    this.rounds += 1;
  }

  /** Returns the queries of this round that have no response. */
  pending(): { readonly address: string; readonly query: MonitorQuery }[] {
    return [...this.byId.values()].map(({ current, machine }) => ({ address: machine.address, query: current!.query }));
  }

  receive(response: MonitorResponse, now: Instant): void {
    const entry = this.byId.get(response.id);
    if (entry === undefined) return;
    this.byId.delete(response.id);
    const { sentAt } = Object.assign(entry.current!, { response });
    // The machine has read its clock between the query and now. The smallest such offset does not grow with delays.
    const offsetMs = response.time - Math.min(Math.max(response.time, sentAt.wall), now.wall);
    entry.latest = { status: response.status, offsetMs, at: sentAt.monotonic };
    for (const [index, name] of entry.previous?.peers.entries() ?? []) {
      const peer = this.entries.get(name);
      const pongs = response.pongs?.[index];
      if (peer !== undefined && pongs !== undefined) this.recordPings(entry, peer, pongs);
    }
  }

  /** Returns the evidence of each machine, by name. */
  evidence(now: number): Map<string, Evidence> {
    return new Map(
      Array.from(this.entries, ([name, entry]): [string, Evidence] => {
        const { status, offsetMs = 0 } = (isFresh(entry, now) ? entry.latest : undefined) ?? {};
        const isSilent = status === undefined && entry.latest !== undefined;
        const arePodsReachable = status?.hasPods ?? isReached(entry, now);
        return [name, { status, offsetMs, isSilent, arePodsReachable, brokenPaths: [...entry.broken] }];
      }),
    );
  }

  private recordPings(from: Entry, to: Entry, pongs: number): void {
    if (pongs > 0) to.reachedAt = from.previous!.sentAt.monotonic;
    if (pongs >= PINGS.count) from.broken.delete(to.machine.name);
    const round = to.previous;
    if (round === undefined || !to.machine.node?.isReady) return;
    // Lost pings are no evidence about the path if either end was too slow for all others as well.
    if (from.previous!.response && pongs <= PINGS.count - LOST_PINGS) round.lostBy.push(from);
    round.hasAnswered ||= pongs >= PINGS.count;
    if (!round.hasAnswered && !round.response?.status.hasPods) return;
    for (const { broken } of round.lostBy.splice(0))
      if (!broken.has(to.machine.name) && this.room-- > 0) broken.add(to.machine.name);
  }
}

const isFresh = ({ latest }: Entry, now: number): boolean => latest !== undefined && now - latest.at < EXPIRY_MS;
const isReached = ({ reachedAt }: Entry, now: number): boolean => now - reachedAt < EXPIRY_MS;

/** Returns the ends of a node's broken paths, and then the targets from `start` on. */
function peersOf({ broken, machine }: Entry, targets: readonly string[], start: number): string[] {
  const length = Math.min(targets.length, PINGS.peers + 1);
  const next = Array.from({ length }, (_, i) => targets[(start + i) % targets.length]!);
  return [...new Set([...broken, ...next])].filter((name) => name !== machine.name).slice(0, PINGS.peers);
}
