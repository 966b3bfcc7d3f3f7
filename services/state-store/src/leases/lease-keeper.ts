import { randomBytes } from "node:crypto";
import { type Clock, errorFrom, sleep } from "@trireme/base";
import { type Command, Lessor, MAX_LEASE_TTL_SECONDS, type MvccStore, type Outcome, storeError } from "@trireme/mvcc";
import type { LeaseGrantRequest } from "@trireme/proto/etcdserverpb/rpc";
import type { Logger } from "@trireme/telemetry";
import { serverError } from "../errors.ts";
import type { PeerRequest, SendPeerRequest } from "../peers/requests.ts";
import type { Replica } from "../replica/replica.ts";

/** Interval between expiry checks. A lease can outlive its TTL by up to this long. */
const CHECK_MS = 100;

/** Maximum revocations in progress. Each is a log entry, so this leaves capacity for client writes. etcd allows 16. */
const MAX_REVOKING = 64;

/** Retry interval and overall timeout for requests that must reach the leader. */
const RETRY_MS = 50;
const REQUEST_TIMEOUT_MS = 7000;

/** Minimum TTL in election timeouts, as in etcd: a lease must survive a normal leader change. */
const MIN_TTL_ELECTIONS = 1.5;

export interface TimeToLive {
  /** Remaining seconds; -1 when the lease does not exist. */
  readonly ttl: number;
  readonly grantedTtl: number;
  readonly keys: readonly string[];
}

export interface LeaseKeeperOptions {
  readonly store: MvccStore;
  readonly self: bigint;
  readonly electionMs: number;
  readonly clock: Clock;
  readonly log: Logger;
  readonly request: SendPeerRequest;
}

/**
 * Renews and expires leases on the leader, using the Lessor of libs/mvcc. Other members forward requests to the leader.
 */
export class LeaseKeeper {
  private readonly options: LeaseKeeperOptions;
  private readonly lessor: Lessor;
  private replica: Replica | undefined;
  private timer: NodeJS.Timeout | undefined;
  /** In-flight proposals to clear a checkpoint, by lease ID. */
  private readonly clearing = new Map<bigint, Promise<void>>();
  /** Settles once every checkpoint proposed so far has been applied or has failed. */
  private lastCheckpoint: Promise<void> = Promise.resolve();
  private revoking = 0;
  private expired: bigint[] = [];

  constructor(options: LeaseKeeperOptions) {
    this.options = options;
    this.lessor = new Lessor(options.store);
  }

  start(replica: Replica): void {
    this.replica = replica;
  }

  stop(): void {
    this.lessor.demote();
    this.updateTimer();
  }

  /** Promotes or demotes the lessor when this member gains or loses leadership. Idempotent. */
  setLeader(isLeader: boolean): void {
    if (isLeader === this.lessor.isPrimary) return;
    this.expired = [];
    if (isLeader) this.lessor.promote(this.options.clock.monotonic(), this.options.electionMs);
    else this.lessor.demote();
    this.updateTimer();
  }

  /** Runs the expiry checks only on a leader that has leases. */
  private updateTimer(): void {
    if (this.lessor.isPrimary && this.options.store.leases.size > 0) {
      this.timer ??= setInterval(() => this.expire(), CHECK_MS);
    } else {
      clearInterval(this.timer);
      this.timer = undefined;
    }
  }

  /** Updates the lessor after a command has been applied. */
  applied(command: Command | undefined, outcome: Outcome): void {
    if (command === undefined || outcome.error !== undefined) return;
    if (command.type === "leaseGrant") this.lessor.granted(command.id, this.options.clock.monotonic());
    if (command.type === "leaseRevoke") this.lessor.revoked(command.id);
    this.updateTimer();
    if (command.type !== "leaseCheckpoint") return;
    for (const { id, remaining } of command.leases) if (remaining === 0) this.lessor.checkpointCleared(id);
  }

  /** Assigns the lease ID and enforces the minimum TTL before proposing, so that applying is deterministic. */
  withDefaults(request: LeaseGrantRequest): LeaseGrantRequest {
    if (request.TTL > BigInt(MAX_LEASE_TTL_SECONDS)) throw storeError("leaseTtlTooLarge");
    const minTtl = BigInt(Math.ceil((MIN_TTL_ELECTIONS * this.options.electionMs) / 1000));
    return {
      ID: request.ID === 0n ? this.newLeaseId() : request.ID,
      TTL: request.TTL < minTtl ? minTtl : request.TTL,
    };
  }

  /** Renews a lease. Returns its TTL in seconds, or 0 when it does not exist. */
  async renew(id: bigint): Promise<number> {
    return this.onLeader(
      () => this.renewLocally(id),
      async (leader, timeoutMs) => {
        const response = await this.options.request(leader, { $case: "renewLease", value: { ID: id } }, timeoutMs);
        return response.$case === "renewLease" ? Number(response.value.TTL) : 0;
      },
    );
  }

  async timeToLive(id: bigint, withKeys: boolean): Promise<TimeToLive> {
    return this.onLeader(
      () => this.timeToLiveLocally(id, withKeys),
      async (leader, timeoutMs) => {
        const request: PeerRequest = { $case: "leaseTimeToLive", value: { ID: id, keys: withKeys } };
        const response = await this.options.request(leader, request, timeoutMs);
        if (response.$case !== "leaseTimeToLive") throw serverError("leaderChanged");
        const { TTL, grantedTTL, keys } = response.value;
        return { ttl: Number(TTL), grantedTtl: Number(grantedTTL), keys: keys.map((key) => key.toString("latin1")) };
      },
    );
  }

  /**
   * Renews a lease on the leader; throws "not leader" elsewhere. The read barrier confirms the leadership and applies
   * everything committed before the request, so a lease whose revocation was acknowledged is not renewed (B19).
   */
  async renewLocally(id: bigint): Promise<number> {
    await this.confirmLeadership();
    for (;;) {
      while (this.lessor.hasCheckpoint(id) && !this.lessor.isExpiring(id)) await this.clearCheckpoint(id);
      const ttl = this.lessor.renew(id, this.options.clock.monotonic());
      if (ttl !== undefined) return ttl;
      if (!this.lessor.isExpiring(id)) return 0;
      // The revocation was proposed. Report the expiry only once it is applied.
      await sleep(RETRY_MS);
      if (!this.lessor.isPrimary) throw serverError("notLeader");
    }
  }

  /** Commits an entry that clears a lease's checkpoint, ahead of a renewal. Concurrent calls share one entry. */
  private clearCheckpoint(id: bigint): Promise<void> {
    const running = this.clearing.get(id);
    if (running !== undefined) return running;
    // Earlier checkpoints must precede this entry in the log.
    const cleared = this.lastCheckpoint
      .then(() => this.writeCheckpoint([{ id, remaining: 0 }]))
      .then(() => this.lessor.ownCheckpointCleared(id))
      .finally(() => this.clearing.delete(id));
    this.clearing.set(id, cleared);
    return cleared;
  }

  /** Writes remaining TTLs to the log. Throws "not leader" when the leader changes before they are applied. */
  private async writeCheckpoint(leases: readonly { readonly id: bigint; readonly remaining: number }[]): Promise<void> {
    const { replica } = this;
    if (replica === undefined || !this.lessor.isPrimary) throw serverError("notLeader");
    const term = replica.currentTerm;
    const value = {
      term: BigInt(term),
      leases: leases.map(({ id, remaining }) => ({ id, remaining: BigInt(remaining) })),
    };
    const { error } = await replica.propose({ $case: "leaseCheckpoint", value }, true);
    if (error !== undefined) throw error;
    if (!this.lessor.isPrimary || replica.currentTerm !== term) throw serverError("notLeader");
  }

  /** Returns the remaining TTL on the leader; throws "not leader" elsewhere. */
  async timeToLiveLocally(id: bigint, withKeys: boolean): Promise<TimeToLive> {
    await this.confirmLeadership();
    const { store, clock } = this.options;
    const lease = store.leases.get(id);
    const remainingMs = this.lessor.remainingMs(id, clock.monotonic());
    if (lease === undefined || remainingMs === undefined) return { ttl: -1, grantedTtl: 0, keys: [] };
    const keys = withKeys ? store.leases.keysOf(id) : [];
    return { ttl: Math.floor(remainingMs / 1000), grantedTtl: lease.ttl, keys };
  }

  private async confirmLeadership(): Promise<void> {
    const { replica } = this;
    if (replica === undefined || !this.lessor.isPrimary) throw serverError("notLeader");
    const term = replica.currentTerm;
    await replica.readBarrier();
    if (!this.lessor.isPrimary || replica.currentTerm !== term) throw serverError("notLeader");
  }

  /**
   * Runs `local` if this member is the leader, otherwise `remote`, and retries with the next leader until the timeout.
   */
  private async onLeader<T>(
    local: () => Promise<T>,
    remote: (leader: bigint, timeoutMs: number) => Promise<T>,
  ): Promise<T> {
    const { clock, self } = this.options;
    const deadline = clock.monotonic() + REQUEST_TIMEOUT_MS;
    for (;;) {
      const leader = this.replica?.currentLeader ?? 0n;
      try {
        if (leader === self) return await local();
        if (leader !== 0n) return await remote(leader, deadline - clock.monotonic());
      } catch (thrown) {
        const error = errorFrom(thrown);
        if (!error.retryable) throw error;
      }
      if (clock.monotonic() + RETRY_MS > deadline) throw serverError(leader === 0n ? "noLeader" : "readTimeout");
      await sleep(RETRY_MS);
    }
  }

  private expire(): void {
    const now = this.options.clock.monotonic();
    // Skip leases whose checkpoint is being cleared, since a new checkpoint would undo the clearing entry.
    for (const id of this.clearing.keys()) this.lessor.skipCheckpoint(id);
    const checkpoints = this.lessor.takeCheckpoints(now);
    if (checkpoints.length > 0) {
      const previous = this.lastCheckpoint;
      this.lastCheckpoint = this.writeCheckpoint(checkpoints)
        .catch((error: unknown) => this.options.log.debug("failed to checkpoint leases", { err: errorFrom(error) }))
        .then(() => previous);
    }
    this.expired.push(...this.lessor.takeExpired(now));
    while (this.revoking < MAX_REVOKING && this.expired.length > 0) void this.revoke(this.expired.shift()!);
  }

  /** Revokes an expired lease. Confirms leadership first, since a stalled member may have been deposed (B18). */
  private async revoke(id: bigint): Promise<void> {
    const { replica } = this;
    if (replica === undefined) return;
    this.revoking += 1;
    try {
      const term = replica.currentTerm;
      await this.confirmLeadership();
      if (!this.lessor.confirmExpired(id, this.options.clock.monotonic())) return;
      const value = { id, expiredInTerm: BigInt(term), spareApiKeys: false };
      await replica.propose({ $case: "leaseRevoke", value }, true);
    } catch (error) {
      this.options.log.debug("failed to revoke expired lease, will retry", { err: errorFrom(error) });
    } finally {
      this.revoking -= 1;
      if (this.expired.length > 0 && this.lessor.isPrimary) void this.revoke(this.expired.shift()!);
    }
  }

  /** Returns a random unused lease ID. As in etcd, IDs are positive. */
  private newLeaseId(): bigint {
    for (;;) {
      const id = randomBytes(8).readBigUInt64BE() >> 1n;
      if (id !== 0n && !this.options.store.leases.has(id)) return id;
    }
  }
}
