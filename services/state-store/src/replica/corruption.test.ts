import { describe, expect, it, onTestFinished, vi } from "vitest";
import { MvccStore, putOp } from "@trireme/mvcc";
import { silentLogger } from "@trireme/telemetry";
import { CorruptionCheck, UNKNOWN_MEMBER, findCorruptMembers } from "./corruption.ts";

describe("findCorruptMembers", () => {
  it.each([
    ["equal hashes", [7, 7, 7], 3, []],
    ["one member differs", [7, 8, 7], 3, [2n]],
    ["the checking member differs", [8, 7, 7], 3, [1n]],
    ["two of five differ", [7, 8, 7, 9, 7], 5, [2n, 4n]],
    ["one differs, but only three of five respond", [7, 8, 7], 5, [UNKNOWN_MEMBER]],
    ["two different hashes without a majority", [7, 8], 3, [UNKNOWN_MEMBER]],
    ["all differ", [7, 8, 9], 3, [UNKNOWN_MEMBER]],
    ["single member", [7], 1, []],
    ["no other member responds", [7], 3, []],
  ])("%s", (_what, hashes, voters, expected) => {
    const byId = new Map(hashes.map((hash, at): [bigint, number] => [BigInt(at + 1), hash]));
    expect(findCorruptMembers(byId, voters)).toEqual(expected);
  });
});

describe("the check at startup", () => {
  /** Creates three members with the same three puts, except that those in `broken` have a different second value. */
  function members(...broken: number[]): CorruptionCheck[] {
    const checks: CorruptionCheck[] = [];
    for (const id of [1, 2, 3]) {
      const store = new MvccStore();
      for (let i = 1; i <= 3; i++)
        store.apply(i, putOp(`k${i}`, Uint8Array.of(broken.includes(id) && i === 2 ? 9 : i)));
      // The third member is ahead of the others.
      if (id === 3) store.apply(4, putOp("late", Uint8Array.of(1)));
      checks.push(
        new CorruptionCheck({
          store,
          self: BigInt(id),
          periodMs: 0,
          log: silentLogger,
          request: async (to, request) => {
            if (request.$case !== "keysHash") throw new Error(`unexpected request ${request.$case}`);
            const { revision, compactRevision } = request.value;
            const hash = await checks[Number(to) - 1]!.hashBetween(Number(revision), Number(compactRevision));
            return { $case: "compactionHash", value: { known: hash !== undefined, hash: hash ?? 0 } };
          },
          isLeader: () => false,
          voters: () => [1n, 2n, 3n],
          raiseAlarm: () => Promise.resolve(),
          ready: () => Promise.resolve(),
          onSelfCorrupt: () => undefined,
        }),
      );
    }
    return checks;
  }

  it("detects that a majority has different data, and is inconclusive without a majority", async () => {
    expect(await members()[0]!.differsFromMajority()).toBe(false);
    expect(await members(1)[0]!.differsFromMajority()).toBe(true);
    // Another member is corrupt, not this one.
    expect(await members(1)[1]!.differsFromMajority()).toBe(false);
    // The other members have not reached this revision yet.
    expect(await members(3)[2]!.differsFromMajority()).toBeUndefined();
  });
});

describe("the periodic check", () => {
  /** Returns the alarms of a check in which member 3 differs, and member 2 has no hash for its first requests. */
  async function alarmsWith(lateRequests: number): Promise<bigint[]> {
    const store = new MvccStore();
    store.apply(1, putOp("k", Uint8Array.of(1)));
    const { revision } = store;
    const alarms: bigint[] = [];
    const check: CorruptionCheck = new CorruptionCheck({
      store,
      self: 1n,
      periodMs: 0,
      log: silentLogger,
      request: async (to) => {
        const value = { known: to === 3n || lateRequests-- <= 0, hash: check.hashAt(revision)! + Number(to === 3n) };
        return { $case: "compactionHash", value };
      },
      isLeader: () => true,
      voters: () => [1n, 2n, 3n],
      raiseAlarm: async (member) => alarms.push(member),
      ready: () => Promise.resolve(),
      onSelfCorrupt: () => undefined,
    });
    const compact = { type: "compact", revision } as const;
    check.applied(compact, store.apply(2, compact));
    await expect.poll(() => check.hashAt(revision)).toBeDefined();
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    await Promise.all([check.check(), vi.runAllTimersAsync()]);
    return alarms;
  }

  it("waits for a member that is still hashing, to identify the corrupt one", async () => {
    expect(await alarmsWith(2)).toEqual([3n]);
  });

  it("raises an alarm for the cluster if that member never responds", async () => {
    expect(await alarmsWith(Infinity)).toEqual([UNKNOWN_MEMBER]);
  });
});
