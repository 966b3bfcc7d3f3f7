import { sleep } from "@trireme/base";
import { type CallError, isDefinite } from "../guarantees/outcome.ts";
import { compareAndSetRequest } from "../guarantees/requests.ts";
import type { Op, Outcome } from "./history.ts";
import type { Member } from "./member.ts";

/** Few keys, so that requests conflict; replaced every second, so that each history stays short enough to check. */
const KEYS = ["a", "b", "c"];
const GENERATION_MS = 1000;

const CLIENTS = 6;

/** Maximum interval between two requests of a client. */
const PAUSE_MS = 25;

const TIMEOUT_MS = 2000;

type Answer = Omit<Extract<Outcome, { kind: "ok" }>, "kind" | "returned">;

/** Clients that send reads and writes to random members and record the outcomes. */
export class Workload {
  readonly ops: Op[] = [];
  readonly prefix: string;
  /** The longest time without an acknowledged write, in milliseconds. */
  longestGapMs = 0;
  acknowledged = 0;
  private readonly members: () => readonly Member[];
  private readonly clients: Promise<void>[] = [];
  private lastAck = performance.now();
  private generation = 0;
  private count = 0;
  private paused = false;
  private busy = 0;
  private stopped = false;
  private readonly lastSeen = new Map<string, string | undefined>();
  private readonly timer: NodeJS.Timeout;

  constructor(prefix: string, members: () => readonly Member[]) {
    this.prefix = prefix;
    this.members = members;
    this.timer = setInterval(() => this.replaceKeys(), GENERATION_MS);
    for (let i = 0; i < CLIENTS; i++) this.clients.push(this.client());
  }

  private replaceKeys(): void {
    this.generation += 1;
    this.lastSeen.clear();
  }

  /** Stops sending requests until `resume`, and waits for those in flight. */
  async pause(): Promise<void> {
    this.paused = true;
    while (this.busy > 0) await sleep(5);
  }

  resume(): void {
    this.paused = false;
    this.lastAck = performance.now();
  }

  async stop(): Promise<void> {
    this.stopped = true;
    clearInterval(this.timer);
    await Promise.all(this.clients);
  }

  private async client(): Promise<void> {
    while (!this.stopped) {
      await sleep(Math.random() * PAUSE_MS);
      const members = this.members();
      const member = members[Math.floor(Math.random() * members.length)];
      if (this.paused || this.stopped || member === undefined) continue;
      this.busy += 1;
      await this.any(member);
      this.busy -= 1;
    }
  }

  private any(member: Member): Promise<Outcome> {
    const key = `${this.prefix}${this.generation}/${KEYS[Math.floor(Math.random() * KEYS.length)]}`;
    const dice = Math.random();
    if (dice < 0.35) return this.read(member, key);
    if (dice < 0.4) return this.serializableRead(member, key);
    if (dice < 0.7) return this.put(member, key);
    if (dice < 0.78) return this.remove(member, key);
    return this.compareAndSet(member, key);
  }

  key(name: string): string {
    return `${this.prefix}${this.generation}/${name}`;
  }

  read(member: Member, key: string, timeoutMs = TIMEOUT_MS): Promise<Outcome> {
    return this.record({ kind: "read", key }, async () => {
      const { header, kvs } = await member.connection.range(key, { timeoutMs });
      return { revision: Number(header?.revision), found: kvs[0]?.value.toString(), changed: false };
    });
  }

  /** Sends a serializable read, which may return stale data. */
  private serializableRead(member: Member, key: string): Promise<Outcome> {
    return this.record({ kind: "serializableRead", key }, async () => {
      const { header, kvs } = await member.connection.range(key, { serializable: true, timeoutMs: TIMEOUT_MS });
      return { revision: Number(header?.revision), found: kvs[0]?.value.toString(), changed: false };
    });
  }

  /** Writes a unique value, extended by `padding` bytes. */
  put(member: Member, key: string, options: { padding?: number; timeoutMs?: number } = {}): Promise<Outcome> {
    const value = this.freshValue() + "-".repeat(options.padding ?? 0);
    return this.record({ kind: "put", key, value }, async () => {
      const { timeoutMs = TIMEOUT_MS } = options;
      const { header } = await member.connection.put(key, value, { timeoutMs });
      return { revision: Number(header?.revision), changed: true };
    });
  }

  private remove(member: Member, key: string): Promise<Outcome> {
    return this.record({ kind: "delete", key }, async () => {
      const { header, deleted } = await member.connection.remove(key, TIMEOUT_MS);
      return { revision: Number(header?.revision), changed: deleted > 0n };
    });
  }

  private compareAndSet(member: Member, key: string): Promise<Outcome> {
    const expected = this.lastSeen.get(key);
    const value = this.freshValue();
    const request = compareAndSetRequest(key, expected, value);
    return this.record({ kind: "compareAndSet", key, value, expected }, async () => {
      const { header, succeeded, responses } = await member.connection.txn(request, TIMEOUT_MS);
      const branch = responses[0]?.response;
      const found = branch?.$case === "responseRange" ? branch.value.kvs[0]?.value.toString() : undefined;
      return { revision: Number(header?.revision), found, changed: succeeded };
    });
  }

  private freshValue(): string {
    this.count += 1;
    return String(this.count);
  }

  private async record(op: Omit<Op, "called" | "outcome">, run: () => Promise<Answer>): Promise<Outcome> {
    const called = performance.now();
    let outcome: Outcome;
    try {
      const answer = await run();
      outcome = { kind: "ok", returned: performance.now(), ...answer };
      this.lastSeen.set(op.key, answer.changed ? op.value : answer.found);
      if (answer.changed) this.writeAcknowledged();
    } catch (error) {
      outcome = { kind: isDefinite(error as CallError) ? "rejected" : "unknown" };
    }
    this.ops.push({ ...op, called, outcome });
    return outcome;
  }

  private writeAcknowledged(): void {
    const now = performance.now();
    this.longestGapMs = Math.max(this.longestGapMs, now - this.lastAck);
    this.lastAck = now;
    this.acknowledged += 1;
  }
}
