import { TriremeError } from "@trireme/base";
import { FairSet } from "./fair-set.ts";

export interface ShareBounds {
  readonly total: number;
  /** The share of one group. Default: `total`, so that groups only take turns. */
  readonly perGroup?: number;
  /** Maximum number of waiting jobs per group. Omit it only if the caller bounds them. */
  readonly waiting?: number;
  /** Returns the group in which a name counts, such as the project of a namespace. Default: the name. */
  readonly groupOf?: ((name: string) => string) | undefined;
}

/**
 * Divides a number of slots among groups, such as namespaces or users. No group holds more than its share. Waiting
 * groups are served round-robin, and the jobs of a group in order.
 */
export class Shares {
  private readonly bounds: Required<Omit<ShareBounds, "groupOf">>;
  private readonly groupOf: (name: string) => string;
  private readonly held = new Map<string, number>();
  private readonly waiting = new FairSet<() => void>({ members: Infinity });
  private total = 0;

  constructor({ total, perGroup = total, waiting = Infinity, groupOf = (name) => name }: ShareBounds) {
    this.groupOf = groupOf;
    this.bounds = { total, perGroup, waiting };
  }

  /** The number of slots that all groups hold. */
  get used(): number {
    return this.total;
  }

  /** Acquires slots without waiting. Returns an idempotent release function, or undefined at a bound. */
  tryAcquire(name: string, amount = 1): (() => void) | undefined {
    return this.acquire(this.groupOf(name), amount);
  }

  private acquire(group: string, amount = 1): (() => void) | undefined {
    if (!this.hasRoom(group, amount)) return undefined;
    this.count(group, amount);
    let isReleased = false;
    return () => {
      if (isReleased) return;
      isReleased = true;
      this.count(group, -amount);
      this.dispatch();
    };
  }

  /** Runs a job in a slot. Throws TooManyRequests if the group's queue is full. `signal` ends only the wait. */
  async run<T>(name: string, job: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    signal?.throwIfAborted();
    const group = this.groupOf(name);
    const release = this.acquire(group) ?? (await this.wait(group, signal));
    try {
      return await job();
    } finally {
      release();
    }
  }

  private wait(group: string, signal: AbortSignal | undefined): Promise<() => void> {
    if (this.waiting.sizeOf(group) >= this.bounds.waiting) {
      const message = `${this.bounds.waiting} such requests of "${group}" are waiting, please try again later`;
      throw new TriremeError("TooManyRequests", message, { details: { retryAfterSeconds: 1 } });
    }
    return new Promise((resolve, reject) => {
      const start = (): void => {
        signal?.removeEventListener("abort", abort);
        resolve(this.acquire(group)!);
      };
      const abort = (): void => {
        this.waiting.delete(start);
        reject(signal!.reason);
      };
      signal?.addEventListener("abort", abort, { once: true });
      this.waiting.add(start, group);
    });
  }

  private dispatch(): void {
    while (this.total < this.bounds.total) {
      const start = this.waiting.shift((group) => this.hasRoom(group, 1));
      if (start === undefined) return;
      start();
    }
  }

  private hasRoom(group: string, amount: number): boolean {
    return this.total + amount <= this.bounds.total && (this.held.get(group) ?? 0) + amount <= this.bounds.perGroup;
  }

  private count(group: string, change: number): void {
    this.total += change;
    const held = (this.held.get(group) ?? 0) + change;
    if (held === 0) this.held.delete(group);
    else this.held.set(group, held);
  }
}
