/**
 * A stack that is fair across nested groups, each identified by a key path. Groups are served round-robin at every
 * level, so creating more subgroups does not increase a group's share. Within a group, order is LIFO.
 */
export class FairStack<T> {
  private readonly groups = new Map<string | number, FairStack<T>>();
  private readonly members: T[] = [];

  get isEmpty(): boolean {
    return this.groups.size === 0 && this.members.length === 0;
  }

  /** Adds a member to the group at the given key path and returns the group's new size. */
  push(member: T, [key, ...rest]: readonly (string | number)[]): number {
    if (key === undefined) return this.members.push(member);
    if (!this.groups.has(key)) this.groups.set(key, new FairStack());
    return this.groups.get(key)!.push(member, rest);
  }

  /** Removes and returns the next member; undefined if there is none. */
  pop(): T | undefined {
    const [next] = this.groups;
    if (next === undefined) return this.members.pop();
    const [key, group] = next;
    const member = group.pop();
    this.groups.delete(key);
    if (!group.isEmpty) this.groups.set(key, group);
    return member;
  }

  /** Removes a member that was pushed with this path. Idempotent. */
  delete(member: T, [key, ...rest]: readonly (string | number)[]): void {
    if (key === undefined) {
      const index = this.members.indexOf(member);
      if (index >= 0) this.members.splice(index, 1);
      return;
    }
    const group = this.groups.get(key);
    group?.delete(member, rest);
    if (group?.isEmpty === true) this.groups.delete(key);
  }
}
