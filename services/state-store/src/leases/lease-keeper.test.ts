import { ManualClock } from "@trireme/base";
import { MvccStore, type Outcome } from "@trireme/mvcc";
import { silentLogger } from "@trireme/telemetry";
import { afterEach, describe, expect, it } from "vitest";
import { type Request, toCommand } from "../apply/convert.ts";
import type { Replica } from "../replica/replica.ts";
import { LeaseKeeper } from "./lease-keeper.ts";

let keeper: LeaseKeeper | undefined;
afterEach(() => keeper?.stop());

/** Creates a keeper on the leader. Its proposals are applied only when the test calls `apply`. */
function startKeeper(barrier = () => Promise.resolve()): {
  clock: ManualClock;
  store: MvccStore;
  keeper: LeaseKeeper;
  proposed: { request: Request; apply: () => void }[];
} {
  const clock = new ManualClock();
  const store = new MvccStore();
  const proposed: { request: Request; apply: () => void }[] = [];
  const created = new LeaseKeeper({
    store,
    self: 1n,
    electionMs: 1000,
    clock,
    log: silentLogger,
    request: () => Promise.reject(new Error("no other members")),
  });
  const replica = {
    store,
    currentTerm: 4,
    currentLeader: 1n,
    readBarrier: barrier,
    propose: (request: Request) =>
      new Promise<Outcome>((resolve) => {
        const apply = (): void => {
          const command = toCommand(request);
          const outcome = store.apply(store.appliedIndex + 1, command);
          created.applied(command, outcome);
          resolve(outcome);
        };
        proposed.push({ request, apply });
      }),
  };
  keeper = created;
  created.start(replica as unknown as Replica);
  created.setLeader(true);
  return { clock, store, keeper: created, proposed };
}

/**
 * Makes the keeper the leader, with a 100 s checkpoint for lease 7. Returns a function that applies the previous
 * leader's entry clearing that checkpoint.
 */
function inheritCheckpoint(store: MvccStore, leases: LeaseKeeper): () => void {
  const apply = (command: Parameters<MvccStore["apply"]>[1]): void => {
    leases.applied(command, store.apply(store.appliedIndex + 1, command));
  };
  leases.setLeader(false);
  apply({ type: "leaseGrant", id: 7n, ttl: 1000 });
  apply({ type: "leaseCheckpoint", leases: [{ id: 7n, remaining: 100 }] });
  leases.setLeader(true);
  return () => apply({ type: "leaseCheckpoint", leases: [{ id: 7n, remaining: 0 }] });
}

describe("long leases", () => {
  it("are checkpointed periodically, and renewed only after the checkpoint is cleared (T1)", async () => {
    const { clock, store, keeper: leases, proposed } = startKeeper();
    const grant = { type: "leaseGrant", id: 7n, ttl: 1000 } as const;
    leases.applied(grant, store.apply(1, grant));
    expect(await leases.renew(7n)).toBe(1000);
    expect(proposed).toEqual([]);
    clock.advance(301_000);
    await expect.poll(() => proposed.length).toBe(1);
    expect(proposed[0]!.request).toEqual({
      $case: "leaseCheckpoint",
      value: { term: 4n, leases: [{ id: 7n, remaining: 699n }] },
    });
    // Two renewals arrive while the checkpoint proposal is pending. Both block until it is applied.
    const ttls: number[] = [];
    const renewals = [leases.renew(7n), leases.renew(7n)].map((each) => each.then((ttl) => ttls.push(ttl)));
    await new Promise((resolve) => setTimeout(resolve, 20));
    expect([proposed.length, ttls]).toEqual([1, []]);
    proposed[0]!.apply();
    expect(store.leases.get(7n)?.remaining).toBe(699);
    await expect.poll(() => proposed.length).toBe(2);
    expect([store.leases.get(7n)?.remaining, ttls]).toEqual([699, []]);
    proposed[1]!.apply();
    await Promise.all(renewals);
    expect([ttls, store.leases.get(7n)?.remaining, proposed.length]).toEqual([[1000, 1000], undefined, 2]);
    expect((await leases.timeToLive(7n, false)).ttl).toBe(1000);
  });

  it("get their full TTL when the previous leader's clearing is applied after the leader change (T1)", async () => {
    const { store, keeper: leases } = startKeeper();
    const clear = inheritCheckpoint(store, leases);
    expect((await leases.timeToLive(7n, false)).ttl).toBe(101);
    clear();
    expect((await leases.timeToLive(7n, false)).ttl).toBe(1001);
  });

  it("are not revoked if the clearing is applied before the revocation is proposed (T1)", async () => {
    const barriers: (() => void)[] = [];
    const {
      clock,
      store,
      keeper: leases,
      proposed,
    } = startKeeper(() => new Promise((resolve) => barriers.push(resolve)));
    const clear = inheritCheckpoint(store, leases);
    clock.advance(102_000);
    await expect.poll(() => barriers.length).toBe(1);
    // The read barrier applies everything that was committed before.
    clear();
    barriers[0]!();
    await new Promise((resolve) => setTimeout(resolve, 50));
    expect(proposed).toEqual([]);
    clock.advance(900_000);
    await expect.poll(() => barriers.length).toBe(2);
    barriers[1]!();
    await expect.poll(() => proposed.map(({ request }) => request.$case)).toEqual(["leaseRevoke"]);
  });
});
