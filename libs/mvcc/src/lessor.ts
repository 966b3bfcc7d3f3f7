import { EventQueue, assert } from "@trireme/base";
import type { Leases } from "./leases.ts";

/**
 * Maximum leases expired per second, as in etcd: each revocation is a log entry, and a burst would delay other writes.
 */
export const MAX_EXPIRIES_PER_SECOND = 1000;

/** Rate at which expiries are staggered after a leader change. Leaves headroom for regular expiries. */
const SPREAD_PER_SECOND = 750;

/** Delay before an expired lease is returned again when its revocation was not applied (etcd: 3 s). */
const RETRY_MS = 3000;

const SECOND_MS = 1000;

/** Interval between checkpoints, which cover only leases with more than this time left (etcd: 5 min). */
export const CHECKPOINT_MS = 300_000;

/** Maximum leases per checkpoint entry, as in etcd. */
const MAX_CHECKPOINTS = 1000;

/** Expiry timer for one lease grant. A lease ID that is revoked and granted again gets a new timer. */
interface LeaseTimer {
  readonly id: bigint;
  expiresAt: number;
  /** Whether the revocation was proposed. It may still be applied even if the proposal seems to have failed. */
  isRevoking: boolean;
}

interface QueueItem {
  readonly timer: LeaseTimer;
  /** Earliest time to check the timer. The lease may have been renewed since. */
  readonly at: number;
}

/**
 * Tracks lease expiry on the leader, like etcd's lessor. Pure: the caller passes the time (monotonic, in milliseconds)
 * and revokes the expired leases.
 *
 * Invariant (T1): a lease expires only after its full TTL since the grant, the last renewal or a leader change. A
 * leader change adds an election timeout, during which the old leader may have renewed the lease.
 */
export class Lessor {
  private readonly store: { readonly leases: Leases };
  /** Timers by lease ID; undefined while this member is not the leader. */
  private timers: Map<bigint, LeaseTimer> | undefined;
  /** Leases returned by {@link takeExpired}. */
  private readonly expiring = new Set<bigint>();
  /** One item per timer. A renewal updates only the timer; an item popped before the new expiry is requeued. */
  private queue = new EventQueue<QueueItem>();
  /** Leases that this leader has checkpointed and whose checkpoint has not been cleared yet. */
  private readonly checkpointed = new Set<bigint>();
  private toCheckpoint: bigint[] = [];
  private nextCheckpointAt = 0;
  /** Time from which TTLs are counted after a leader change: the promotion time plus `extendMs`. */
  private extendedFrom = 0;
  private budgetSecond = 0;
  private budget = MAX_EXPIRIES_PER_SECOND;

  private readonly checkpointMs: number;

  /** Reads `store.leases` on each access, because a snapshot replaces it. */
  constructor(store: { readonly leases: Leases }, checkpointMs = CHECKPOINT_MS) {
    this.store = store;
    this.checkpointMs = checkpointMs;
  }

  private get leases(): Leases {
    return this.store.leases;
  }

  /** Whether this member is the leader and tracks expiry. */
  get isPrimary(): boolean {
    return this.timers !== undefined;
  }

  /**
   * Starts tracking expiry on becoming leader. Each lease gets its checkpointed TTL (or else its full TTL) plus
   * `extendMs`. Expiries are staggered if there are many leases.
   */
  promote(now: number, extendMs: number): void {
    this.demote();
    this.timers = new Map();
    this.nextCheckpointAt = now + this.checkpointMs;
    this.extendedFrom = now + extendMs;
    const all = this.leases.list().map(({ id, ttl, remaining = ttl }) => ({
      id,
      at: this.extendedFrom + remaining * SECOND_MS,
    }));
    all.sort((a, b) => a.at - b.at);
    const spread = all.length > SPREAD_PER_SECOND ? SECOND_MS / SPREAD_PER_SECOND : 0;
    let earliest = 0;
    for (const { id, at } of all) {
      const expiresAt = Math.max(at, earliest);
      earliest = expiresAt + spread;
      this.startTimer(id, expiresAt);
    }
  }

  /** Stops tracking expiry. Called when this member loses leadership. */
  demote(): void {
    this.timers = undefined;
    this.expiring.clear();
    this.queue = new EventQueue();
    this.checkpointed.clear();
    this.toCheckpoint = [];
  }

  /** Starts the lease's expiry timer. Called after its grant is applied. */
  granted(id: bigint, now: number): void {
    const lease = this.leases.get(id);
    if (lease !== undefined) this.startTimer(id, now + lease.ttl * SECOND_MS);
  }

  private startTimer(id: bigint, expiresAt: number): void {
    if (this.timers === undefined) return;
    const timer = { id, expiresAt, isRevoking: false };
    this.timers.set(id, timer);
    this.queue.push({ timer, at: expiresAt });
  }

  /** Clears the lease's expiry state. Called after its revocation is applied. */
  revoked(id: bigint): void {
    this.timers?.delete(id);
    this.expiring.delete(id);
    this.checkpointed.delete(id);
  }

  /**
   * Returns the remaining TTLs to write to the log now, if any. The returned leases must not be renewed before a
   * checkpoint of 0 is applied (see {@link hasCheckpoint}), or the next leader would expire them too early.
   */
  takeCheckpoints(now: number): { id: bigint; remaining: number }[] {
    const { timers } = this;
    if (timers === undefined) return [];
    if (now >= this.nextCheckpointAt) {
      this.nextCheckpointAt = now + this.checkpointMs;
      const long = [...timers.values()].filter(({ expiresAt }) => expiresAt - now > this.checkpointMs);
      this.toCheckpoint = long.map(({ id }) => id);
    }
    const taken = this.toCheckpoint.splice(0, MAX_CHECKPOINTS);
    return taken.flatMap((id) => {
      const timer = timers.get(id);
      if (timer === undefined || timer.expiresAt <= now || this.expiring.has(id)) return [];
      this.checkpointed.add(id);
      return [{ id, remaining: Math.ceil((timer.expiresAt - now) / SECOND_MS) }];
    });
  }

  /** Whether the lease has a proposed or applied checkpoint, which a new leader would use instead of the full TTL. */
  hasCheckpoint(id: bigint): boolean {
    return this.checkpointed.has(id) || this.leases.get(id)?.remaining !== undefined;
  }

  /** Excludes a lease that is about to be renewed from the current checkpoint. */
  skipCheckpoint(id: bigint): void {
    this.toCheckpoint = this.toCheckpoint.filter((other) => other !== id);
  }

  /**
   * Called after an entry that clears the lease's checkpoint is applied. The previous leader may have proposed it and
   * renewed the lease after this member took over with the checkpointed TTL, so restore the full TTL.
   */
  checkpointCleared(id: bigint): void {
    const timer = this.timers?.get(id);
    const lease = this.leases.get(id);
    if (timer === undefined || lease === undefined || timer.isRevoking) return;
    timer.expiresAt = Math.max(timer.expiresAt, this.extendedFrom + lease.ttl * SECOND_MS);
  }

  /**
   * Called once this leader's own entry clearing the checkpoint is applied. That entry must have been proposed after
   * all of its other checkpoints for the lease.
   */
  ownCheckpointCleared(id: bigint): void {
    if (this.leases.get(id)?.remaining === undefined) this.checkpointed.delete(id);
  }

  /**
   * Rechecks a lease from {@link takeExpired} once all previously committed entries are applied. If this returns true,
   * the caller must revoke the lease; otherwise it stays active.
   */
  confirmExpired(id: bigint, now: number): boolean {
    const timer = this.timers?.get(id);
    if (timer === undefined || !this.expiring.has(id)) return false;
    timer.isRevoking ||= timer.expiresAt <= now;
    if (!timer.isRevoking) this.expiring.delete(id);
    return timer.isRevoking;
  }

  /** Whether {@link takeExpired} returned the lease. Only another leader can still renew it. */
  isExpiring(id: bigint): boolean {
    return this.expiring.has(id);
  }

  /**
   * Renews a lease and returns its TTL in seconds; undefined when it does not exist or is expiring. The caller must
   * have confirmed its leadership and applied everything committed before the request (B19).
   */
  renew(id: bigint, now: number): number | undefined {
    assert(this.timers !== undefined, "only the leader can renew leases");
    const lease = this.leases.get(id);
    const timer = this.timers.get(id);
    if (lease === undefined || timer === undefined || this.expiring.has(id)) return undefined;
    assert(!this.hasCheckpoint(id), `lease ${id} renewed before its checkpoint was cleared`);
    timer.expiresAt = Math.max(timer.expiresAt, now + lease.ttl * SECOND_MS);
    return lease.ttl;
  }

  /** Remaining time in milliseconds, at least 0; undefined when the lease does not exist. */
  remainingMs(id: bigint, now: number): number | undefined {
    const timer = this.timers?.get(id);
    return timer === undefined ? undefined : Math.max(0, timer.expiresAt - now);
  }

  /**
   * Returns expired leases within the rate limit. Until a lease is revoked, it is returned again after
   * {@link RETRY_MS}.
   */
  takeExpired(now: number): bigint[] {
    const { timers } = this;
    if (timers === undefined) return [];
    const second = Math.floor(now / SECOND_MS);
    if (second !== this.budgetSecond) {
      this.budgetSecond = second;
      this.budget = MAX_EXPIRIES_PER_SECOND;
    }
    const expired: bigint[] = [];
    while (this.budget > 0) {
      const next = this.queue.peek();
      if (next === undefined || next.at > now) break;
      this.queue.pop();
      const { timer } = next;
      if (timers.get(timer.id) !== timer) continue;
      if (timer.expiresAt > now) {
        this.queue.push({ timer, at: timer.expiresAt });
        continue;
      }
      this.budget -= 1;
      this.expiring.add(timer.id);
      this.queue.push({ timer, at: now + RETRY_MS });
      expired.push(timer.id);
    }
    return expired;
  }
}
