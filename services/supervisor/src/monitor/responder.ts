import { randomUUID } from "node:crypto";
import { type MachineStatus, type MonitorMessage, type MonitorQuery, PINGS } from "@trireme/contracts";

export interface ResponderOptions {
  readonly status: () => MachineStatus;
  /** Whether an address may send queries. */
  readonly isServer: (address: string) => boolean;
  /** Whether an address may be pinged. */
  readonly isInPodNetwork: (address: string) => boolean;
  /** Whether an address may request a probe, and may be probed. */
  readonly isMachine: (address: string) => boolean;
  /** Returns whether a machine's kernel ignores connections, or undefined if the probe itself fails. Never rejects. */
  readonly probe: (address: string) => Promise<boolean | undefined>;
  readonly isAnnounced: (address: string) => boolean;
  /** Sends to the monitor at `address`, or to `port` there. */
  readonly send: (message: MonitorMessage, address: string, port?: number) => void;
  readonly now: () => number;
}

/** The current and the previous query, of two leaders. */
const MAX_ROUNDS = 4;
/** The requests of one machine that wait for probes. Its two watching processes each suspect at most 31 others. */
const MAX_WAITING = 128;

/** Responds to the datagrams of servers and other monitors. */
export class Responder {
  private readonly options: ResponderOptions;
  /** The pongs for recent queries, by the ids of their pings. The id of a query stays secret from peers. */
  private rounds: { readonly query: string; readonly pongs: Map<string, number> }[] = [];
  /** By the address of the sender. */
  private readonly waiting = new Map<string, number>();

  constructor(options: ResponderOptions) {
    this.options = options;
  }

  receive(message: MonitorMessage, address: string, port: number): void {
    const { isAnnounced, isServer, now, send, status } = this.options;
    const { id } = message;
    if (message.type === "ping") {
      const report = message.address !== undefined && { holds: isAnnounced(message.address) };
      send({ type: "pong", id, ...report }, address, port);
    }
    if (message.type === "pong") {
      for (const { pongs } of this.rounds) if (pongs.has(id)) pongs.set(id, pongs.get(id)! + 1);
    }
    if (message.type === "probe") void this.probe(id, message.address, address, port);
    if (message.type !== "query" || !isServer(address)) return;
    const pongs = this.rounds.find(({ query }) => query === message.previous)?.pongs;
    send({ type: "response", id, time: now(), status: status(), pongs: pongs && [...pongs.values()] }, address, port);
    this.ping(message);
  }

  private async probe(id: string, suspect: string, sender: string, port: number): Promise<void> {
    const { isMachine, probe, send } = this.options;
    const waiting = this.waiting.get(sender) ?? 0;
    if (!isMachine(sender) || !isMachine(suspect) || waiting >= MAX_WAITING) return;
    this.waiting.set(sender, waiting + 1);
    const isSilent = await probe(suspect);
    this.waiting.set(sender, this.waiting.get(sender)! - 1);
    if (isSilent !== undefined) send({ type: "probed", id, isSilent }, sender, port);
  }

  private ping({ id, peers }: MonitorQuery): void {
    const { isInPodNetwork, send } = this.options;
    if (peers.length === 0 || !peers.every(isInPodNetwork) || this.rounds.some(({ query }) => query === id)) return;
    const ids = peers.map(() => randomUUID());
    this.rounds = [...this.rounds.slice(1 - MAX_ROUNDS), { query: id, pongs: new Map(ids.map((one) => [one, 0])) }];
    for (let i = 0; i < PINGS.count; i++) peers.forEach((peer, index) => send({ type: "ping", id: ids[index]! }, peer));
  }
}
