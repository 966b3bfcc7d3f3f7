import { assert } from "@trireme/base";

/** etcd's maximum lease TTL, chosen so that conversion to nanoseconds does not overflow. */
export const MAX_LEASE_TTL_SECONDS = 9_000_000_000;

/** A replicated lease. Its expiry time is not replicated, because only the leader measures time. */
export interface Lease {
  readonly id: bigint;
  /** Granted TTL in seconds. */
  readonly ttl: number;
  /** Remaining TTL in seconds at the last checkpoint; absent if the lease has been renewed since. */
  readonly remaining?: number;
}

/**
 * The leases and the keys attached to them. Changed only by applied commands.
 *
 * Invariant: a key is attached to a lease if and only if its newest version is live and names that lease. Snapshots
 * therefore need not store attachments.
 */
export class Leases {
  private readonly leases = new Map<bigint, Lease>();
  private readonly attached = new Map<bigint, Set<string>>();

  get size(): number {
    return this.leases.size;
  }

  has(id: bigint): boolean {
    return this.leases.has(id);
  }

  get(id: bigint): Lease | undefined {
    return this.leases.get(id);
  }

  /** All leases, ordered by ID. */
  list(): Lease[] {
    return [...this.leases.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  /** The keys attached to a lease, in byte order. */
  keysOf(id: bigint): string[] {
    return [...(this.attached.get(id) ?? [])].sort();
  }

  grant(lease: Lease): void {
    assert(lease.id !== 0n && !this.leases.has(lease.id), `lease ${lease.id} granted twice`);
    this.leases.set(lease.id, lease);
  }

  /** Sets the remaining TTL of a lease; 0 clears it. Does nothing when the lease no longer exists. */
  checkpoint(id: bigint, remaining: number): void {
    const lease = this.leases.get(id);
    if (lease === undefined) return;
    const { ttl } = lease;
    this.leases.set(id, remaining > 0 && remaining < ttl ? { id, ttl, remaining } : { id, ttl });
  }

  /** Removes a lease whose keys have been deleted. */
  remove(id: bigint): void {
    assert((this.attached.get(id)?.size ?? 0) === 0, `lease ${id} still has keys`);
    this.leases.delete(id);
    this.attached.delete(id);
  }

  /** Moves a key from lease `from` to lease `to`. An ID of 0 means no lease. */
  reattach(key: string, from: bigint, to: bigint): void {
    if (from === to) return;
    if (from !== 0n) this.attached.get(from)?.delete(key);
    if (to === 0n) return;
    assert(this.leases.has(to), `lease ${to} does not exist`);
    const keys = this.attached.get(to);
    if (keys === undefined) this.attached.set(to, new Set([key]));
    else keys.add(key);
  }
}
