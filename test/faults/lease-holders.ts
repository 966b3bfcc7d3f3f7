import { sleep } from "@trireme/base";
import { LeasePromises } from "../guarantees/lease-promises.ts";
import type { Member } from "./member.ts";

/** Shorter than most faults, longer than a leader election usually takes. */
const TTL_SECONDS = 3;

const HOLDERS = 2;

let nextId = BigInt(Date.now()) * 1000n;

export function newLeaseId(): bigint {
  return (nextId += 1n);
}

interface HeldLease {
  readonly key: string;
  revoked: boolean;
}

/** Lease holders: each renews a lease for a while, then revokes it or lets it expire. */
export class LeaseHolders {
  readonly prefix: string;
  private readonly members: () => readonly Member[];
  private readonly promises: LeasePromises<string>;
  private readonly held: HeldLease[] = [];
  private readonly running: Promise<void>[] = [];
  private readonly violations: string[] = [];
  private stopped = false;
  granted = 0;
  renewed = 0;

  /** `maxClockRate`: the highest rate of a member's clock relative to this process. */
  constructor(prefix: string, members: () => readonly Member[], maxClockRate: number) {
    this.prefix = prefix;
    this.members = members;
    this.promises = new LeasePromises(maxClockRate);
    for (let i = 0; i < HOLDERS; i++) this.running.push(this.run());
  }

  async stop(): Promise<void> {
    this.stopped = true;
    await Promise.all(this.running);
  }

  private async run(): Promise<void> {
    while (!this.stopped) {
      try {
        await this.hold();
      } catch {
        // The member is down or partitioned. The recorded expiry stays valid.
      }
      await sleep(200 + Math.random() * 300);
    }
  }

  private any(): Member {
    const members = this.members();
    return members[Math.floor(Math.random() * members.length)]!;
  }

  private async hold(): Promise<void> {
    const id = newLeaseId();
    const held: HeldLease = { key: `${this.prefix}${id}`, revoked: false };
    const sentAt = performance.now();
    const { TTL } = await this.any().connection.grant(id, TTL_SECONDS);
    this.granted += 1;
    this.promises.add(held.key, sentAt, Number(TTL));
    await this.any().connection.put(held.key, "held", { lease: id });
    this.held.push(held);
    for (let times = Math.floor(Math.random() * 6); times > 0 && !this.stopped; times--) {
      await sleep(300 + Math.random() * 900);
      const renewedAt = performance.now();
      const ttl = await this.any().connection.renew(id);
      if (ttl === 0) {
        if (this.promises.earlyMs(held.key, performance.now()) > 0) this.violations.push(`T1: ${held.key} ended early`);
        return;
      }
      this.renewed += 1;
      this.promises.add(held.key, renewedAt, ttl);
    }
    if (Math.random() < 0.7) return;
    held.revoked = true;
    await this.any().connection.revoke(id);
    if ((await this.any().connection.renew(id)) !== 0)
      this.violations.push(`T1: ${held.key} was renewed after it was revoked (B19)`);
  }

  /** T1: checks that no lease expired early. `deletions` records when watchers saw each key deleted. */
  check(deletions: readonly { key: string; at: number }[]): string[] {
    const deletedAt = new Map(deletions.map(({ key, at }) => [key, at]));
    const early = this.held.flatMap(({ key, revoked }) => {
      const at = deletedAt.get(key);
      if (revoked || at === undefined) return [];
      const ms = this.promises.earlyMs(key, at);
      return ms > 0 ? [`T1: ${key} expired ${Math.round(ms)} ms early`] : [];
    });
    return [...this.violations, ...early];
  }
}
