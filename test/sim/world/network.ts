import type { Prng } from "@trireme/base";
import type { Host } from "./host.ts";

/** Fault probabilities and latency for messages between peers. */
export interface NetworkConditions {
  readonly loss: number;
  readonly duplication: number;
  readonly reordering: number;
  /** Median one-way delay. */
  readonly delayMs: number;
}

function normalConditions(delayMs: number): NetworkConditions {
  return { loss: 0, duplication: 0, reordering: 0, delayMs };
}

/** Time until keepalive pings detect a broken connection: at most one interval plus the ping timeout. */
const KEEPALIVE_MS = 2000;

/** A server that listens on an address. */
export interface Listener {
  readonly host: Host;
  readonly incarnation: number;
}

/** A call between two machines. */
export interface Connection {
  readonly from: Host | undefined;
  readonly to: Host;
  /** Fails the call at both ends. */
  broken(): void;
}

/** The network between machines. */
export class SimNetwork {
  /** Median one-way delay in milliseconds when no fault is active. */
  readonly baseDelayMs: number;
  conditions: NetworkConditions;
  readonly counts = { lost: 0, duplicated: 0, reordered: 0, cut: 0, broken: 0 };
  private readonly prng: Prng;
  private readonly listeners = new Map<string, unknown>();
  private readonly cuts = new Set<string>();
  private readonly connections = new Set<Connection>();
  private readonly schedule: (ms: number, act: () => void) => void;

  constructor(options: {
    readonly prng: Prng;
    readonly baseDelayMs: number;
    readonly schedule: (ms: number, act: () => void) => void;
  }) {
    this.prng = options.prng;
    this.baseDelayMs = options.baseDelayMs;
    this.schedule = options.schedule;
    this.conditions = normalConditions(this.baseDelayMs);
  }

  /** Stops injecting message loss, duplication and reordering. */
  resetConditions(): void {
    this.conditions = normalConditions(this.baseDelayMs);
  }

  listen<L extends Listener>(address: string, listener: L): void {
    this.listeners.set(address, listener);
  }

  /** Returns the running server that listens on an address. */
  listenerAt(address: string): unknown {
    const found = this.listeners.get(address) as Listener | undefined;
    return found !== undefined && found.host.incarnation === found.incarnation ? found : undefined;
  }

  /** Drops everything that `from` sends to `to`. */
  cut(from: Host, to: Host): void {
    const key = `${from.name}>${to.name}`;
    if (this.cuts.has(key)) return;
    this.cuts.add(key);
    // Half of the time keepalive pings break the connection, otherwise messages are lost silently.
    const isDetected = this.prng.next() < 0.5;
    if (!isDetected) return;
    this.schedule(KEEPALIVE_MS * (0.5 + this.prng.next() / 2), () => {
      if (this.cuts.has(key)) this.breakBetween(from, to);
    });
  }

  healAll(): void {
    this.cuts.clear();
  }

  private breakBetween(a: Host, b: Host): void {
    for (const connection of this.connections) {
      const { from, to } = connection;
      if (!((from === a && to === b) || (from === b && to === a))) continue;
      this.counts.broken += 1;
      connection.broken();
    }
  }

  reaches(from: Host | undefined, to: Host | undefined): boolean {
    return from === undefined || to === undefined || !this.cuts.has(`${from.name}>${to.name}`);
  }

  open(connection: Connection): void {
    this.connections.add(connection);
  }

  close(connection: Connection): void {
    this.connections.delete(connection);
  }

  /**
   * Breaks the connections of a process that exited: either immediately or after a keepalive timeout, as if its machine
   * had failed as well.
   */
  hostDown(host: Host): void {
    const delay = this.prng.next() < 0.3 ? KEEPALIVE_MS * this.prng.next() : this.delay();
    for (const connection of this.connections) {
      if (connection.from !== host && connection.to !== host) continue;
      this.schedule(delay, () => connection.broken());
    }
  }

  /** Returns a random one-way delay. */
  delay(): number {
    const { delayMs } = this.conditions;
    return delayMs * (0.3 - Math.log(1 - this.prng.next()) * 0.7);
  }

  /**
   * Returns the delivery delays for a peer message: none if it is lost, two if it is duplicated. With `once` it may be
   * lost or late, but is never duplicated.
   */
  deliveries(once: boolean): { readonly ms: number; readonly ordered: boolean }[] {
    const { loss, duplication, reordering } = this.conditions;
    const { prng, counts } = this;
    if (loss > 0 && prng.next() < loss) {
      counts.lost += 1;
      return [];
    }
    const late = reordering > 0 && prng.next() < reordering;
    if (late) counts.reordered += 1;
    const first = { ms: this.delay() * (late ? 10 : 1), ordered: !late };
    if (once || duplication === 0 || prng.next() >= duplication) return [first];
    counts.duplicated += 1;
    return [first, { ms: this.delay() * 20, ordered: false }];
  }
}
