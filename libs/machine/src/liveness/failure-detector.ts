/** Distinguishes a dead machine from a busy one and from a broken link, by indirect probes as in SWIM. Pure. */
import type { MonitorMessage } from "@trireme/contracts";

export const ROUND_MS = 500;
/** Rounds are counted, so that a stall of this process silences no machine. */
const ROUNDS = {
  /** Without a pong, after which the witnesses probe a machine. */
  suspect: 2,
  /** Without a pong, before which there is no finding. */
  silent: 6,
  /** Between two requests for a probe. The results arrive within this time. */
  probe: 4,
  /** For which a response to a ping or a request counts. One lost datagram then changes no finding. */
  valid: 12,
};
/** These machines ping each other twice a second. Any further ones take no part, and are judged by their heartbeats. */
export const MAX_WATCHED = 32;

/** Machines by their addresses. */
export interface Watched {
  /** Includes this machine. */
  readonly machines: readonly string[];
  /** The machines whose majority decides, in the order of their preference as detours. */
  readonly witnesses: readonly string[];
}

/** A finding about a machine that this one does not reach. */
export type Reachability =
  /** A majority of the witnesses does not reach it, and none does. */
  | { readonly type: "dead" }
  /** The witness `via` reaches both machines. */
  | { readonly type: "linkBroken"; readonly via: string };

export interface Datagram {
  readonly to: string;
  readonly message: MonitorMessage;
}

interface Peer {
  /** The round of the last pong, or of the first ping. */
  heardAt: number;
  /** The latest result of each witness since that pong, with the round of its request. */
  readonly votes: Map<string, { readonly isSilent: boolean; readonly round: number }>;
}

interface Request {
  readonly peer: Peer;
  readonly round: number;
  /** Undefined for a ping. */
  readonly witness?: string;
}

export class FailureDetector {
  private readonly self: string;
  private readonly newId: () => string;
  private peers = new Map<string, Peer>();
  private witnesses: readonly string[] = [];
  /** By their ids, which a forged response lacks. */
  private readonly requests = new Map<string, Request>();
  private round = 0;

  /** `self` is this machine's address. `newId` returns a random id. */
  constructor(self: string, newId: () => string) {
    this.self = self;
    this.newId = newId;
  }

  /** Begins a round, and returns the datagrams for the monitors. */
  startRound({ machines, witnesses }: Watched): Datagram[] {
    const round = ++this.round;
    const watched = machines.slice(0, MAX_WATCHED);
    const others = watched.includes(this.self) ? watched.filter((address) => address !== this.self) : [];
    this.peers = new Map(others.map((one) => [one, this.peers.get(one) ?? { heardAt: round - 1, votes: new Map() }]));
    this.witnesses = witnesses;
    for (const [id, request] of this.requests) if (!this.isValid(request)) this.requests.delete(id);
    const datagrams: Datagram[] = [];
    for (const [address, peer] of this.peers) {
      datagrams.push({ to: address, message: { type: "ping", id: this.register({ peer, round }) } });
      const suspectedFor = this.missedBy(peer) - ROUNDS.suspect;
      if (suspectedFor < 0 || suspectedFor % ROUNDS.probe !== 0) continue;
      for (const witness of new Set([this.self, ...witnesses].filter((one) => one !== address))) {
        const id = this.register({ peer, round, witness });
        datagrams.push({ to: witness, message: { type: "probe", id, address } });
      }
    }
    return datagrams;
  }

  receive(message: MonitorMessage): void {
    const request = this.requests.get(message.id);
    if (request === undefined) return;
    const { peer, round, witness } = request;
    if (message.type === "pong" && witness === undefined) {
      peer.heardAt = this.round;
      peer.votes.clear();
    }
    if (message.type !== "probed" || witness === undefined) return;
    const isLatest = round > Math.max(peer.heardAt, peer.votes.get(witness)?.round ?? 0);
    if (isLatest) peer.votes.set(witness, { isSilent: message.isSilent, round });
  }

  /** Returns the findings by address. A machine that responds has none, and neither has one without enough evidence. */
  findings(): Map<string, Reachability> {
    const findings = new Map<string, Reachability>();
    for (const [address, peer] of this.peers) {
      const finding = this.judge(peer);
      if (finding !== undefined) findings.set(address, finding);
    }
    return findings;
  }

  private judge(peer: Peer): Reachability | undefined {
    const isSilentFor = (witness: string): boolean | undefined => {
      const vote = peer.votes.get(witness);
      return vote && this.isValid(vote) ? vote.isSilent : undefined;
    };
    if (this.missedBy(peer) < ROUNDS.silent || isSilentFor(this.self) !== true) return undefined;
    const via = this.witnesses.find((witness) => isSilentFor(witness) === false);
    if (via !== undefined) return { type: "linkBroken", via };
    return 2 * this.witnesses.filter(isSilentFor).length > this.witnesses.length ? { type: "dead" } : undefined;
  }

  /** Returns the number of whole rounds that have ended since the last pong. */
  private missedBy({ heardAt }: Peer): number {
    return this.round - heardAt - 1;
  }

  private isValid({ round }: { readonly round: number }): boolean {
    return this.round - round <= ROUNDS.valid;
  }

  private register(request: Request): string {
    const id = this.newId();
    this.requests.set(id, request);
    return id;
  }
}
