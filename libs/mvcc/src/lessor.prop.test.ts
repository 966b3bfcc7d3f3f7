import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { Lessor, MAX_EXPIRIES_PER_SECOND } from "./lessor.ts";
import { MvccStore } from "./store.ts";

/*
 * Goal: T1, a lease never expires early and never outlives its revocation, whichever member leads.
 * Method: three members share one replicated state; a proposal is applied at once, or lost with the leadership. A
 * deposed leader keeps renewing for up to an election timeout, until it notices. The expiry times promised to lease
 * holders are recorded and compared with every expiry.
 */

const ELECTION_MS = 1000;
const MEMBERS = 3;
const CHECKPOINT_MS = 1500;

type Step =
  | { readonly do: "grant"; readonly lease: number; readonly ttl: number }
  | { readonly do: "renew"; readonly lease: number; readonly byDeposed: boolean }
  | { readonly do: "revoke"; readonly lease: number }
  | { readonly do: "wait"; readonly ms: number }
  | { readonly do: "elect"; readonly member: number };

const lease = fc.integer({ min: 1, max: 8 });
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 3,
    arbitrary: fc.record({ do: fc.constant("grant" as const), lease, ttl: fc.integer({ min: 1, max: 9 }) }),
  },
  { weight: 4, arbitrary: fc.record({ do: fc.constant("renew" as const), lease, byDeposed: fc.boolean() }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant("revoke" as const), lease }) },
  {
    weight: 5,
    arbitrary: fc.record({
      do: fc.constant("wait" as const),
      ms: fc.oneof(fc.integer({ min: 1, max: 900 }), fc.integer({ min: 1, max: 4000 })),
    }),
  },
  { weight: 2, arbitrary: fc.record({ do: fc.constant("elect" as const), member: fc.nat(MEMBERS - 1) }) },
);

class Cluster {
  now = 5_000;
  readonly store = new MvccStore();
  readonly promisedUntil = new Map<bigint, number>();
  expiries = 0;
  checkpoints = 0;
  private readonly lessors = Array.from({ length: MEMBERS }, () => new Lessor(this.store, CHECKPOINT_MS));
  private leader = 0;
  private deposed: { member: number; until: number; checkpointed: Set<bigint> } | undefined;

  constructor() {
    this.lessors[0]!.promote(this.now, ELECTION_MS);
  }

  run(each: Step): void {
    switch (each.do) {
      case "grant": {
        const id = BigInt(each.lease);
        if (this.apply({ type: "leaseGrant", id, ttl: each.ttl }) !== undefined) return;
        // A deposed leader does not apply the grant: the first entry of the new term would end its leadership.
        this.lessors[this.leader]!.granted(id, this.now);
        this.promisedUntil.set(id, this.now + each.ttl * 1000);
        return;
      }
      case "renew":
        this.renew(BigInt(each.lease), each.byDeposed);
        return;
      case "revoke":
        this.revoke(BigInt(each.lease));
        return;
      case "wait":
        // The store checks the leases ten times per second.
        for (const until = this.now + each.ms; this.now < until;) {
          this.now = Math.min(until, this.now + 100);
          this.expire();
        }
        return;
      case "elect":
        if (each.member === this.leader) return;
        this.deposed = { member: this.leader, until: this.now + ELECTION_MS, checkpointed: this.checkpointed() };
        this.leader = each.member;
        this.lessors[each.member]!.promote(this.now, ELECTION_MS);
    }
  }

  private renew(id: bigint, byDeposed: boolean): void {
    if (this.deposed !== undefined && this.now >= this.deposed.until) {
      this.lessors[this.deposed.member]!.demote();
      this.deposed = undefined;
    }
    const member = byDeposed && this.deposed !== undefined ? this.deposed.member : this.leader;
    const exists = this.store.leases.has(id);
    // A deposed leader does not see that the new leader has cleared a checkpoint.
    if (member !== this.leader && this.deposed!.checkpointed.has(id)) return;
    if (this.lessors[member]!.hasCheckpoint(id)) {
      // Proposals of a deposed leader are lost, so it cannot clear a checkpoint.
      if (member !== this.leader) return;
      this.apply({ type: "leaseCheckpoint", leases: [{ id, remaining: 0 }] });
      this.lessors[member]!.ownCheckpointCleared(id);
    }
    const ttl = this.lessors[member]!.renew(id, this.now);
    if (ttl === undefined) return;
    expect(exists, `lease ${id} was renewed after its revocation`).toBe(true);
    this.promisedUntil.set(id, Math.max(this.promisedUntil.get(id)!, this.now + ttl * 1000));
  }

  private checkpointed(): Set<bigint> {
    const leases = this.store.leases.list().filter(({ remaining }) => remaining !== undefined);
    return new Set(leases.map(({ id }) => id));
  }

  private expire(): void {
    const left = this.lessors[this.leader]!.takeCheckpoints(this.now);
    if (left.length > 0) this.apply({ type: "leaseCheckpoint", leases: left });
    this.checkpoints += left.length;
    for (const id of this.lessors[this.leader]!.takeExpired(this.now)) {
      expect(this.now, `lease ${id} expired early`).toBeGreaterThanOrEqual(this.promisedUntil.get(id)!);
      this.revoke(id);
      this.expiries += 1;
    }
  }

  private revoke(id: bigint): void {
    if (this.apply({ type: "leaseRevoke", id }) !== undefined) return;
    for (const lessor of this.lessors) lessor.revoked(id);
    this.promisedUntil.delete(id);
  }

  private apply(command: Parameters<MvccStore["apply"]>[1]): Error | undefined {
    return this.store.apply(this.store.appliedIndex + 1, command).error;
  }
}

describe("Lessor", () => {
  it("T1: no lease expires early under any leader, and all expire eventually (B18, B19)", async () => {
    let expiries = 0;
    let checkpoints = 0;
    await fc.assert(
      fc.property(fc.array(step, { minLength: 1, maxLength: 80, size: "max" }), (steps) => {
        const cluster = new Cluster();
        for (const each of steps) cluster.run(each);
        cluster.run({ do: "wait", ms: 9_000 + ELECTION_MS + 1000 });
        expect(cluster.store.leases.size).toBe(0);
        expiries += cluster.expiries;
        checkpoints += cluster.checkpoints;
      }),
      { numRuns: 300 },
    );
    expect(expiries, "the runs must include expiries").toBeGreaterThan(300);
    expect(checkpoints, "the runs must include checkpoints").toBeGreaterThan(100);
  });

  it("F21: 10,000 leases that expire together are revoked at a limited rate, also after a leader change", () => {
    for (const failover of [false, true]) {
      const store = new MvccStore();
      const one = new Lessor(store);
      const two = new Lessor(store);
      one.promote(0, ELECTION_MS);
      for (let id = 1n; id <= 10_000n; id++) {
        store.apply(store.appliedIndex + 1, { type: "leaseGrant", id, ttl: 5 });
        one.granted(id, 0);
      }
      const lessor = failover ? two : one;
      if (failover) {
        one.demote();
        two.promote(1000, ELECTION_MS);
      }
      const first = failover ? 1000 + ELECTION_MS + 5000 : 5000;
      const perSecond = new Map<number, number>();
      let expired = 0;
      for (let now = 1000; now < 40_000; now += 100) {
        const due = lessor.takeExpired(now);
        if (now < first) expect(due).toEqual([]);
        expired += due.length;
        const second = Math.floor(now / 1000);
        perSecond.set(second, (perSecond.get(second) ?? 0) + due.length);
        for (const id of due) {
          store.apply(store.appliedIndex + 1, { type: "leaseRevoke", id });
          lessor.revoked(id);
        }
      }
      expect(expired).toBe(10_000);
      // A new leader spreads the expiries out below the rate limit, to leave room for regular expiries.
      expect(Math.max(...perSecond.values())).toBeLessThanOrEqual(failover ? 800 : MAX_EXPIRIES_PER_SECOND);
      expect(store.leases.size).toBe(0);
    }
  });

  it("starts a new leader from the last checkpoint, so that leader changes do not extend a lease forever", () => {
    const store = new MvccStore();
    const apply = (command: Parameters<MvccStore["apply"]>[1]) => store.apply(store.appliedIndex + 1, command);
    apply({ type: "leaseGrant", id: 1n, ttl: 900 });
    apply({ type: "leaseGrant", id: 2n, ttl: 60 });
    let now = 0;
    for (let leader = 0; leader < 3; leader++) {
      const lessor = new Lessor(store);
      lessor.promote(now, ELECTION_MS);
      expect(lessor.takeCheckpoints(now)).toEqual([]);
      now += 300_400;
      const left = lessor.takeCheckpoints(now);
      // Leases that will expire before the next checkpoint are skipped.
      expect(left).toEqual(leader < 2 ? [{ id: 1n, remaining: 601 - 299 * leader }] : []);
      apply({ type: "leaseCheckpoint", leases: left });
    }
    const last = new Lessor(store);
    last.promote(now, ELECTION_MS);
    expect(last.remainingMs(1n, now)).toBe(302_000 + ELECTION_MS);
    expect([last.hasCheckpoint(1n), last.hasCheckpoint(2n)]).toEqual([true, false]);
    expect(() => last.renew(1n, now)).toThrow("before its checkpoint was cleared");
    apply({ type: "leaseCheckpoint", leases: [{ id: 1n, remaining: 0 }] });
    last.ownCheckpointCleared(1n);
    expect([last.renew(1n, now), last.remainingMs(1n, now)]).toEqual([900, 900_000]);
  });

  it("restores the full TTL when clearing the checkpoint was committed but not applied at the leader change (T1)", () => {
    const store = new MvccStore();
    const apply = (command: Parameters<MvccStore["apply"]>[1]) => store.apply(store.appliedIndex + 1, command);
    apply({ type: "leaseGrant", id: 1n, ttl: 900 });
    apply({ type: "leaseCheckpoint", leases: [{ id: 1n, remaining: 100 }] });
    const clear = (lessor: Lessor): void => {
      apply({ type: "leaseCheckpoint", leases: [{ id: 1n, remaining: 0 }] });
      lessor.checkpointCleared(1n);
    };
    const prompt = new Lessor(store);
    prompt.promote(0, ELECTION_MS);
    clear(prompt);
    expect([prompt.takeExpired(101_000), prompt.remainingMs(1n, 0)]).toEqual([[], 900_000 + ELECTION_MS]);

    // Quorum is lost for longer than the checkpointed TTL. The revocation is not in the log and is never proposed.
    apply({ type: "leaseCheckpoint", leases: [{ id: 1n, remaining: 100 }] });
    const late = new Lessor(store);
    late.promote(0, ELECTION_MS);
    expect(late.takeExpired(101_000)).toEqual([1n]);
    clear(late);
    expect([late.confirmExpired(1n, 101_100), late.isExpiring(1n), late.takeExpired(110_000)]).toEqual([
      false,
      false,
      [],
    ]);
    late.ownCheckpointCleared(1n);
    expect(late.renew(1n, 110_000)).toBe(900);
    expect(late.takeExpired(1_010_000)).toEqual([1n]);
    expect(late.confirmExpired(1n, 1_010_000)).toBe(true);
    // Once confirmed, the expiry is final.
    clear(late);
    expect([late.confirmExpired(1n, 1_010_001), late.renew(1n, 1_010_001)]).toEqual([true, undefined]);
  });

  it("returns a lease again until its revocation is applied, and does not renew it", () => {
    const store = new MvccStore();
    const lessor = new Lessor(store);
    lessor.promote(0, 0);
    store.apply(1, { type: "leaseGrant", id: 1n, ttl: 2 });
    lessor.granted(1n, 0);
    expect([lessor.takeExpired(1999), lessor.remainingMs(1n, 1500)]).toEqual([[], 500]);
    expect(lessor.takeExpired(2000)).toEqual([1n]);
    expect([lessor.renew(1n, 2100), lessor.isExpiring(1n), lessor.takeExpired(4000)]).toEqual([undefined, true, []]);
    expect(lessor.takeExpired(5000)).toEqual([1n]);
    // Another leader can renew the lease, because no client was notified of the expiry.
    const next = new Lessor(store);
    next.promote(5000, 1000);
    expect(next.renew(1n, 7500)).toBe(2);
    expect(next.takeExpired(9000)).toEqual([]);
    expect(next.takeExpired(9500)).toEqual([1n]);
  });

  it("treats a lease granted again as new, ignoring the old timer and checkpoint", () => {
    const { lessor, apply } = leading();
    const grant = (ttl: number, now: number): void => {
      apply({ type: "leaseGrant", id: 1n, ttl });
      lessor.granted(1n, now);
    };
    const revoke = (): void => {
      apply({ type: "leaseRevoke", id: 1n });
      lessor.revoked(1n);
    };
    grant(2, 0);
    revoke();
    grant(900, 1000);
    expect(lessor.takeExpired(2000)).toEqual([]);
    expect(lessor.takeCheckpoints(300_000)).toEqual([{ id: 1n, remaining: 601 }]);
    expect(lessor.hasCheckpoint(1n)).toBe(true);
    revoke();
    grant(5, 301_000);
    expect([lessor.hasCheckpoint(1n), lessor.renew(1n, 302_000)]).toEqual([false, 5]);
    expect(lessor.takeExpired(307_000)).toEqual([1n]);
    revoke();
    grant(5, 308_000);
    expect([lessor.isExpiring(1n), lessor.renew(1n, 309_000), lessor.remainingMs(1n, 400_000)]).toEqual([false, 5, 0]);
  });

  it("limits the size of checkpoint entries, and skips leases being renewed and checkpoints of an earlier term", () => {
    const { lessor, apply } = leading();
    for (let id = 1n; id <= 2500n; id++) {
      apply({ type: "leaseGrant", id, ttl: 900 });
      lessor.granted(id, 0);
    }
    const sizes = [300_000, 300_100, 300_200, 300_300].map((now) => {
      const left = lessor.takeCheckpoints(now);
      lessor.skipCheckpoint(2500n);
      return left.length;
    });
    expect(sizes).toEqual([1000, 1000, 499, 0]);
    expect([lessor.hasCheckpoint(2499n), lessor.hasCheckpoint(2500n)]).toEqual([true, false]);
    expect(lessor.takeCheckpoints(600_000)).toEqual([]);
    expect(lessor.renew(2500n, 600_000)).toBe(900);
    lessor.promote(600_000, ELECTION_MS);
    expect(lessor.takeCheckpoints(900_000)).toHaveLength(1000);
    lessor.demote();
    lessor.promote(900_000, ELECTION_MS);
    expect([lessor.takeCheckpoints(900_100), lessor.hasCheckpoint(1n)]).toEqual([[], false]);
  });

  it("blocks renewals from the checkpoint's proposal until it is cleared in the state", () => {
    const { lessor, apply } = leading();
    apply({ type: "leaseGrant", id: 1n, ttl: 900 });
    lessor.granted(1n, 0);
    const leases = lessor.takeCheckpoints(300_000);
    // The checkpoint is not applied yet, but another leader may still apply it.
    expect(() => lessor.renew(1n, 300_100)).toThrow("before its checkpoint was cleared");
    apply({ type: "leaseCheckpoint", leases });
    lessor.ownCheckpointCleared(1n);
    expect(lessor.hasCheckpoint(1n)).toBe(true);
    apply({ type: "leaseCheckpoint", leases: [{ id: 1n, remaining: 0 }] });
    expect(lessor.hasCheckpoint(1n)).toBe(true);
    lessor.ownCheckpointCleared(1n);
    expect([lessor.hasCheckpoint(1n), lessor.renew(1n, 300_200)]).toEqual([false, 900]);
  });

  it("resets expiring and queued leases when promoted again, and never shortens a lease on renewal", () => {
    const { lessor, apply } = leading();
    apply({ type: "leaseGrant", id: 1n, ttl: 2 });
    lessor.granted(1n, 0);
    expect(lessor.takeExpired(2000)).toEqual([1n]);
    lessor.promote(2500, ELECTION_MS);
    expect([lessor.isExpiring(1n), lessor.renew(1n, 2600), lessor.remainingMs(1n, 2600)]).toEqual([false, 2, 2900]);
    expect([lessor.takeExpired(5499), lessor.takeExpired(5500)]).toEqual([[], [1n]]);
    lessor.demote();
    expect([lessor.isPrimary, lessor.takeExpired(9000), lessor.isExpiring(1n)]).toEqual([false, [], false]);
  });
});

/** Creates a leader without leases. */
function leading() {
  const store = new MvccStore();
  const lessor = new Lessor(store);
  lessor.promote(0, ELECTION_MS);
  const apply = (command: Parameters<MvccStore["apply"]>[1]) => store.apply(store.appliedIndex + 1, command);
  return { lessor, apply };
}
