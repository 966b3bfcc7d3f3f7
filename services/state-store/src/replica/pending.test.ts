import { ManualClock } from "@trireme/base";
import type { Outcome } from "@trireme/mvcc";
import type { Entry, Raft } from "@trireme/raft";
import { describe, expect, it } from "vitest";
import { encodeCommand } from "../apply/command.ts";
import { Proposals } from "./proposals.ts";
import { Reads } from "./reads.ts";

const OUTCOME: Outcome = { revision: 5, result: { type: "done" } };

function createProposals(): {
  clock: ManualClock;
  proposals: Proposals;
  begin: () => { entry: Entry; results: string[]; counter: number };
} {
  const clock = new ManualClock();
  const proposals = new Proposals(clock);
  return {
    clock,
    proposals,
    begin() {
      const results: string[] = [];
      const { id, outcome } = proposals.begin(7000);
      outcome.then(
        (value) => results.push(`revision ${value.revision}`),
        (error: Error & { code: string }) => results.push(`${error.code}: ${error.message}`),
      );
      const data = encodeCommand(id, { $case: "compact", value: { revision: 1n, physical: false } });
      return { results, counter: id.counter, entry: { index: 10, term: 3, type: "normal", data } };
    },
  };
}

let attempts = 0n;
const to = (leader: bigint, onRefused = (): void => undefined) => ({ to: leader, id: (attempts += 1n), onRefused });
const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe("Proposals", () => {
  it("are resolved by their entry, under any leader", async () => {
    const { proposals, begin } = createProposals();
    const one = begin();
    proposals.forwarded(one.counter, to(2n));
    proposals.applied({ ...one.entry, index: 77, term: 9 }, OUTCOME);
    await settle();
    expect([one.results, proposals.size]).toEqual([["revision 5"], 0]);
  });

  it("are not resolved by an entry of another process with the same counter", async () => {
    const { proposals, begin } = createProposals();
    const one = begin();
    proposals.applied(createProposals().begin().entry, OUTCOME);
    await settle();
    expect(one.results).toEqual([]);
  });

  it("fail when an entry of another term is applied at their index", async () => {
    const { proposals, begin } = createProposals();
    const one = begin();
    proposals.proposed(one.counter, { index: 10, term: 2 });
    proposals.applied({ index: 10, term: 3, type: "empty", data: new Uint8Array(0) }, OUTCOME);
    await settle();
    expect(one.results).toEqual(["ServiceUnavailable: etcdserver: leader changed"]);
  });

  it("forwarded to an earlier, unreachable leader have an unknown outcome when the next term starts", async () => {
    const { proposals, begin } = createProposals();
    const old = begin();
    const slow = begin();
    const current = begin();
    const own = begin();
    proposals.forwarded(old.counter, to(2n));
    proposals.forwarded(slow.counter, to(4n));
    proposals.forwarded(current.counter, to(3n));
    proposals.proposed(own.counter, { index: 10, term: 2 });
    proposals.termStarted(3n, (id) => id === 4n);
    await settle();
    expect([old, slow, current, own].map(({ results }) => results.length)).toEqual([1, 0, 0, 0]);
    expect(old.results[0]).toMatch(/^Unknown/);
  });

  it("may be proposed again after the refusal of their last attempt", async () => {
    const { clock, proposals, begin } = createProposals();
    const one = begin();
    const refusals: string[] = [];
    const [first, second] = ["first", "second"].map((name) => to(2n, () => void refusals.push(name))) as [
      ReturnType<typeof to>,
      ReturnType<typeof to>,
    ];
    proposals.forwarded(one.counter, first);
    proposals.leaderChanged();
    proposals.refused(first.id, false);
    proposals.forwarded(one.counter, second);
    // A late duplicate of the first rejection must not affect the second attempt.
    proposals.refused(first.id, false);
    expect(refusals).toEqual(["first"]);
    clock.advance(2000);
    proposals.expire();
    proposals.applied(one.entry, OUTCOME);
    proposals.refused(second.id, false);
    await settle();
    expect([one.results, refusals]).toEqual([["revision 5"], ["first"]]);
  });

  it("time out with an unknown outcome, unless they were never proposed", async () => {
    const { clock, proposals, begin } = createProposals();
    const sent = begin();
    const queued = begin();
    proposals.forwarded(sent.counter, to(2n));
    clock.advance(7000);
    proposals.expire();
    await settle();
    expect([sent.results, queued.results]).toEqual([
      ["Unknown: etcdserver: request timed out"],
      ["ServiceUnavailable: etcdserver: no leader"],
    ]);
  });
});

describe("Reads", () => {
  function createReads(): { clock: ManualClock; reads: Reads; requested: bigint[]; read: () => string[] } {
    const clock = new ManualClock();
    const requested: bigint[] = [];
    const raft: Pick<Raft, "readIndex"> = {
      readIndex() {
        requested.push(BigInt(requested.length + 1));
        return { kind: "waiting", id: requested.at(-1)! };
      },
    };
    const reads = new Reads(raft, clock);
    const read = (): string[] => {
      const results: string[] = [];
      reads.wait(7000, 3000).then(
        () => results.push("ok"),
        (error: Error) => results.push(error.message),
      );
      return results;
    };
    return { clock, reads, requested, read };
  }

  it("wait for a round that started later, and until its index is applied", async () => {
    const { reads, requested, read } = createReads();
    const first = read();
    reads.startRound();
    const second = read();
    reads.startRound();
    expect(requested).toEqual([1n]);
    reads.confirmed([{ id: 1n, index: 8 }], []);
    reads.applied(7);
    await settle();
    expect([first, second]).toEqual([[], []]);
    reads.applied(8);
    await settle();
    expect([first, second]).toEqual([["ok"], []]);
    reads.startRound();
    reads.confirmed([{ id: 2n, index: 8 }], []);
    reads.applied(8);
    await settle();
    expect([second, requested]).toEqual([["ok"], [1n, 2n]]);
  });

  it("retry a lost round with a new id, and ignore the late response", async () => {
    const { clock, reads, requested, read } = createReads();
    const results = read();
    reads.startRound();
    clock.advance(600);
    reads.tick(true);
    reads.startRound();
    expect(requested).toEqual([1n, 2n]);
    reads.confirmed([{ id: 1n, index: 1 }], []);
    reads.applied(100);
    await settle();
    expect(results).toEqual([]);
    reads.confirmed([], [2n]);
    reads.startRound();
    expect(requested.length).toBe(3);
  });

  it("time out if the confirmed index is not applied", async () => {
    const { clock, reads, read } = createReads();
    const first = read();
    clock.advance(200);
    const second = read();
    reads.startRound();
    reads.confirmed([{ id: 1n, index: 8 }], []);
    clock.advance(6900);
    reads.tick(false);
    reads.applied(8);
    await settle();
    expect([first, second]).toEqual([["etcdserver: request timed out"], ["ok"]]);
  });

  it("fail without a leader after three elections, and otherwise time out", async () => {
    const { clock, reads, read } = createReads();
    const results = read();
    clock.advance(3100);
    reads.tick(true);
    await settle();
    expect(results).toEqual([]);
    reads.tick(false);
    await settle();
    expect(results).toEqual(["etcdserver: no leader"]);
    const late = read();
    clock.advance(7100);
    reads.tick(true);
    await settle();
    expect(late).toEqual(["etcdserver: request timed out"]);
  });
});
