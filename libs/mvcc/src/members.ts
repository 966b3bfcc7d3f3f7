/** A member of the cluster. Whether it votes is defined only by Raft's configuration (B20, B21). */
export interface MemberInfo {
  readonly id: bigint;
  /** Empty until the member has started and published its name. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  /** Empty until the member has started. */
  readonly clientUrls: readonly string[];
}

/**
 * The cluster's members and their URLs. Changed only by applied commands, in the same entries that change Raft's
 * configuration.
 *
 * Invariant: a removed member's ID is never reused.
 */
export class Members {
  private readonly members = new Map<bigint, MemberInfo>();
  private readonly removedIds = new Set<bigint>();

  constructor(members: readonly MemberInfo[] = [], removed: readonly bigint[] = []) {
    for (const member of members) this.members.set(member.id, member);
    for (const id of removed) this.removedIds.add(id);
  }

  get size(): number {
    return this.members.size;
  }

  get(id: bigint): MemberInfo | undefined {
    return this.members.get(id);
  }

  isRemoved(id: bigint): boolean {
    return this.removedIds.has(id);
  }

  /** All members, ordered by ID. */
  list(): MemberInfo[] {
    return [...this.members.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  /** IDs of removed members, in order. */
  removed(): bigint[] {
    return [...this.removedIds].sort((a, b) => (a < b ? -1 : 1));
  }

  /** Adds a member. Returns false if its ID is in use or belonged to a removed member. */
  add(member: MemberInfo): boolean {
    if (this.members.has(member.id) || this.removedIds.has(member.id)) return false;
    this.members.set(member.id, member);
    return true;
  }

  /** Removes a member. Returns false if it does not exist. */
  remove(id: bigint): boolean {
    if (!this.members.delete(id)) return false;
    this.removedIds.add(id);
    return true;
  }

  /** Updates attributes of a member. Returns false when it does not exist. */
  update(id: bigint, change: Partial<Omit<MemberInfo, "id">>): boolean {
    const member = this.members.get(id);
    if (member === undefined) return false;
    this.members.set(id, { ...member, ...change });
    return true;
  }
}
