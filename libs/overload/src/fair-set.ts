import { assert } from "@trireme/base";

/** Size limits for a {@link FairSet}. */
export interface FairSetBounds {
  readonly members: number;
  /** Limit per group. Default: {@link FairSetBounds.members}. */
  readonly perGroup?: number;
}

/**
 * A bounded set whose members belong to groups. When the set is full, it evicts the least recently used member of the
 * largest group, so a large group cannot displace smaller ones. With {@link shift}, it is a fair queue.
 */
export class FairSet<T> {
  private readonly bounds: Required<FairSetBounds>;
  /** Each group's members, least recently used first. */
  private readonly groups = new Map<string, Set<T>>();
  private readonly groupOf = new Map<T, string>();

  constructor({ members, perGroup = members }: FairSetBounds) {
    assert(members > 0 && perGroup > 0, "a fair set's capacity must be at least 1");
    this.bounds = { members, perGroup };
  }

  get size(): number {
    return this.groupOf.size;
  }

  [Symbol.iterator](): Iterator<T> {
    return this.groupOf.keys();
  }

  sizeOf(group: string): number {
    return this.groups.get(group)?.size ?? 0;
  }

  has(member: T): boolean {
    return this.groupOf.has(member);
  }

  /** Adds a member as the most recently used of its group. Returns the member that was evicted to make room, if any. */
  add(member: T, group: string): T | undefined {
    this.delete(member);
    const members = this.groups.get(group) ?? new Set();
    const full = members.size >= this.bounds.perGroup;
    const from = full ? members : this.size >= this.bounds.members ? this.largest() : undefined;
    const evicted = from?.values().next().value;
    if (evicted !== undefined) this.delete(evicted);
    members.add(member);
    this.groups.set(group, members);
    this.groupOf.set(member, group);
    return evicted;
  }

  /** Removes and returns the least recently used member of the next eligible group, round-robin. */
  shift(isEligible?: (group: string) => boolean): T | undefined {
    for (const [group, members] of this.groups) {
      if (isEligible?.(group) === false) continue;
      const [member] = members;
      this.delete(member!);
      if (this.groups.delete(group)) this.groups.set(group, members);
      return member;
    }
    return undefined;
  }

  /** Removes and returns the least recently used member of the largest group. */
  evict(): T | undefined {
    const member = this.largest()?.values().next().value;
    if (member !== undefined) this.delete(member);
    return member;
  }

  /** Makes a member the most recently used of its group. */
  touch(member: T): void {
    const members = this.groups.get(this.groupOf.get(member) ?? "");
    if (members?.delete(member) === true) members.add(member);
  }

  delete(member: T): void {
    const group = this.groupOf.get(member);
    if (group === undefined) return;
    this.groupOf.delete(member);
    const members = this.groups.get(group);
    members?.delete(member);
    if (members?.size === 0) this.groups.delete(group);
  }

  private largest(): Set<T> | undefined {
    let largest: Set<T> | undefined;
    for (const members of this.groups.values()) if (members.size > (largest?.size ?? 0)) largest = members;
    return largest;
  }
}
