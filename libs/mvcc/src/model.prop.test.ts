import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { inRange } from "./bytes.ts";
import { SnapshotReader, takeSnapshot } from "./snapshot.ts";
import { MvccStore, type Outcome } from "./store.ts";
import { type Command, type KeyValue, type Op, type WriteOp, putOp, rangeOp } from "./types.ts";
import { type WatchEvent, WatchHub, type WatchSpec, type Watcher } from "./watch-hub.ts";

// The model copies the whole key space at every revision.
type State = ReadonlyMap<string, KeyValue>;

const KEYS = ["a", "b", "c", "ca", "d", "e"];
const LEASES = [1n, 2n];
/** The size must be set: by default fast-check generates at most ten steps, too few for compactions to matter. */
const HISTORY = { maxLength: 60, size: "max" } as const;

const key = fc.constantFrom(...KEYS);
const rangeEnd = fc.constantFrom("", "c", "d", "z", "\0");
const put: fc.Arbitrary<Op> = fc
  .record({ key, value: fc.nat(9), lease: fc.constantFrom(0n, ...LEASES), prevKv: fc.boolean() })
  .map(({ value, ...rest }) => putOp(rest.key, Uint8Array.of(value), rest));
const remove: fc.Arbitrary<Op> = fc.record({
  type: fc.constant("deleteRange" as const),
  key,
  rangeEnd,
  prevKv: fc.boolean(),
});
const read: fc.Arbitrary<Op> = fc.tuple(key, rangeEnd).map(([k, end]) => rangeOp(k, end));
const txn: fc.Arbitrary<WriteOp> = fc
  .record({ k: key, n: fc.nat(3), success: fc.array(fc.oneof(put, remove, read), { maxLength: 3 }), failure: put })
  .map(({ k, n, success, failure }) => ({
    type: "txn",
    compare: [{ target: "version", key: k, rangeEnd: "", result: "=", value: BigInt(n) }],
    success,
    failure: [failure],
  }));
/** Compacts to `by` revisions below the newest one. */
type CompactBehind = { readonly type: "compactBehind"; readonly by: number };
const write: fc.Arbitrary<WriteOp> = fc.oneof(
  { weight: 4, arbitrary: put as fc.Arbitrary<WriteOp> },
  { weight: 2, arbitrary: remove as fc.Arbitrary<WriteOp> },
  { weight: 3, arbitrary: txn },
);
const command: fc.Arbitrary<WriteOp | CompactBehind> = fc.oneof(
  { weight: 9, arbitrary: write },
  { weight: 1, arbitrary: fc.nat(8).map((by): CompactBehind => ({ type: "compactBehind", by })) },
);

/** Creates a store with the test leases already granted. */
function withLeases(): MvccStore {
  const store = new MvccStore();
  for (const [at, id] of LEASES.entries()) store.apply(at + 1, { type: "leaseGrant", id, ttl: 60 });
  return store;
}

function applyNext(store: MvccStore, each: WriteOp | CompactBehind): Outcome {
  const command: Command =
    each.type === "compactBehind" ? { type: "compact", revision: store.revision - each.by } : each;
  return store.apply(store.appliedIndex + 1, command);
}

function applyToModel(state: State, revision: number, ops: readonly Op[]) {
  const next = new Map(state);
  const results: unknown[] = [];
  let wrote = false;
  for (const op of ops) {
    if (op.type === "put") {
      const old = next.get(op.key);
      next.set(op.key, {
        key: op.key,
        value: op.value,
        createRevision: old?.createRevision ?? revision + 1,
        modRevision: revision + 1,
        version: (old?.version ?? 0) + 1,
        lease: op.lease,
      });
      results.push(plain(op.prevKv && old !== undefined ? [old] : []));
      wrote = true;
    } else if (op.type === "deleteRange") {
      const deleted = modelRange(next, op.key, op.rangeEnd);
      for (const kv of deleted) next.delete(kv.key);
      results.push([deleted.length, plain(op.prevKv ? deleted : [])]);
      wrote ||= deleted.length > 0;
    } else if (op.type === "range") {
      const found = modelRange(next, op.key, op.rangeEnd);
      results.push([found.length, plain(found)]);
    }
  }
  return { state: next, wrote, results };
}

/** Converts the store's result to the model's format. */
function resultsOf(result: Outcome["result"]): unknown[] {
  switch (result?.type) {
    case "put":
      return [plain(result.prevKv === undefined ? [] : [result.prevKv])];
    case "deleteRange":
      return [[result.deleted, plain(result.prevKvs)]];
    case "range":
      return [[result.count, plain(result.kvs)]];
    case "txn":
      return result.responses.flatMap(resultsOf);
    default:
      return [];
  }
}

function modelRange(state: State, from: string, end: string): KeyValue[] {
  const found = [...state.values()].filter((kv) => inRange(kv.key, from, end));
  return found.sort((a, b) => (a.key < b.key ? -1 : 1));
}

const plain = (kvs: readonly KeyValue[]): unknown[] =>
  kvs.map((kv) => [kv.key, [...kv.value], kv.createRevision, kv.modRevision, kv.version, kv.lease]);

const eventText = (event: WatchEvent): string =>
  `${event.type} ${event.kv.key} @${event.kv.modRevision} was ${event.prevKv?.modRevision ?? "-"}`;

/**
 * A watcher that starts at the compacted revision receives that revision's events, but without the previous values (as
 * in etcd).
 */
const withoutCompactedPrev = (events: readonly string[], compactRevision: number): string[] =>
  events.map((text) => (revisionOf(text) <= compactRevision ? text.replace(/ was .*/, "") : text));

const EVERYTHING = { key: "a", rangeEnd: "\0", prevKv: true, noPut: false, noDelete: false };

/** The events that a watcher of all keys must receive for one step of the model. */
function modelEvents(before: State, after: State, revision: number): string[] {
  const events: string[] = [];
  for (const k of KEYS) {
    const old = before.get(k);
    const current = after.get(k);
    if (current?.modRevision === revision) {
      events.push(`put ${k} @${revision} was ${old?.modRevision ?? "-"}`);
    }
    if (current === undefined && old !== undefined) {
      events.push(`delete ${k} @${revision} was ${old.modRevision}`);
    }
  }
  return events.sort();
}

/** Returns the operations that the store executes. For a transaction, the comparison selects the branch. */
function executedOps(each: WriteOp, state: State): readonly Op[] {
  if (each.type !== "txn") return [each];
  const compare = each.compare[0]!;
  return (state.get(compare.key)?.version ?? 0) === Number(compare.value) ? each.success : each.failure;
}

/**
 * Checks reads and historical watches at every readable revision against the model, both in the store and in a copy
 * restored from its snapshot.
 */
function checkHistory(store: MvccStore, restored: MvccStore, states: readonly State[], all: string[], spec: WatchSpec) {
  const { compactRevision } = store;
  const expected = all.filter((text) => isWatched(text, spec));
  const found: unknown[] = [];
  const wanted: unknown[] = [];
  for (let revision = Math.max(1, compactRevision); revision <= store.revision; revision++) {
    const op = rangeOp(spec.key, spec.rangeEnd, { revision });
    const kvs = plain(modelRange(states[revision]!, spec.key, spec.rangeEnd));
    const late = sortRevisions(watchAll(store, { ...spec, startRevision: revision }));
    const sinceRevision = expected.filter((text) => revisionOf(text) >= revision);
    wanted.push(kvs, kvs, withoutCompactedPrev(sinceRevision, compactRevision));
    found.push(plain(store.range(op).kvs), plain(restored.range(op).kvs));
    found.push(withoutCompactedPrev(late, compactRevision));
  }
  expect(found).toEqual(wanted);
  // The restored store returns the same events for all keys, including their order within a revision and previous
  // values.
  const everything = { ...EVERYTHING, startRevision: Math.max(1, compactRevision) };
  expect(watchAll(restored, everything)).toEqual(watchAll(store, everything));
  expect(withoutCompactedPrev(sortRevisions(watchAll(store, everything)), compactRevision)).toEqual(
    withoutCompactedPrev(all, compactRevision).filter((text) => revisionOf(text) >= compactRevision),
  );
  if (compactRevision > 1) {
    const old = rangeOp(spec.key, spec.rangeEnd, { revision: compactRevision - 1 });
    expect(() => store.range(old)).toThrow("has been compacted");
    expect(watchAll(store, { ...spec, startRevision: compactRevision - 1 })).toEqual(["compacted"]);
  }
  for (const id of LEASES) {
    const attached = [...states.at(-1)!.values()].filter((kv) => kv.lease === id).map((kv) => kv.key);
    expect([store.leases.keysOf(id), restored.leases.keysOf(id)]).toEqual([attached.sort(), attached]);
  }
  expect(digest(restored)).toEqual(digest(store));
}

describe("MvccStore against the model", () => {
  it("results, reads, watches and snapshots match at every readable revision", async () => {
    let compactions = 0;
    await fc.assert(
      fc.property(
        fc.array(fc.tuple(command, fc.nat(3)), HISTORY),
        key,
        rangeEnd,
        fc.nat(5),
        fc.record({ noPut: fc.boolean(), noDelete: fc.boolean() }),
        (steps, from, end, pace, filters) => {
          const store = withLeases();
          const hub = new WatchHub(store);
          const spec = { key: from, rangeEnd: end, startRevision: 1, prevKv: true, ...filters };
          const watcher = hub.watch(spec, () => undefined);
          const received: string[] = [];
          const all: string[] = [];
          const states: State[] = [new Map(), new Map()];
          for (const [step, [each, trims]] of steps.entries()) {
            const before = states.at(-1)!;
            const revision = store.revision;
            const outcome = applyNext(store, each);
            hub.publish();
            if (outcome.error === undefined && each.type === "compactBehind") compactions += 1;
            if (outcome.error === undefined && each.type !== "compactBehind") {
              const next = applyToModel(before, revision, executedOps(each, before));
              expect(resultsOf(outcome.result)).toEqual(next.results);
              if (next.wrote) {
                states.push(next.state);
                all.push(...modelEvents(before, next.state, revision + 1));
              }
            }
            expect(store.revision).toBe(states.length - 1);
            store.trim(trims);
            if (step % (pace + 1) === 0) drain(watcher, received);
          }
          drain(watcher, received);
          if (!received.includes("compacted")) {
            const expected = all.filter((text) => isWatched(text, spec));
            expect(withoutCompactedPrev(sortRevisions(received), store.compactRevision)).toEqual(
              withoutCompactedPrev(expected, store.compactRevision),
            );
          }
          checkHistory(store, roundTrip(store), states, all, spec);
        },
      ),
      { numRuns: 60 },
    );
    expect(compactions, "the runs must include compactions").toBeGreaterThan(60);
  });

  it("snapshots do not depend on what was trimmed, and trimming keeps everything in a snapshot", async () => {
    await fc.assert(
      fc.property(fc.array(command, HISTORY), fc.array(write, HISTORY), (commands, after) => {
        const one = withLeases();
        const two = withLeases();
        const run = (each: WriteOp | CompactBehind): void => {
          applyNext(one, each);
          applyNext(two, each);
          while (two.trim(10));
        };
        for (const each of commands) run(each);
        run(putOp("z", Uint8Array.of(0)));
        const compactTo = one.revision;
        for (const each of after) run(each);
        run({ type: "compactBehind", by: one.revision - compactTo });
        expect(digest(one)).toEqual(digest(two));
        // Sizes match only because "z" is a new key: a version that it replaced would survive until the next
        // compaction.
        while (one.trim(10));
        expect([sizes(one), sizes(two)]).toEqual([sizes(roundTrip(one)), sizes(one)]);
      }),
      { numRuns: 60 },
    );
  });
});

function drain(watcher: Watcher, into: string[]): void {
  for (;;) {
    const batch = watcher.take(2);
    if (batch === undefined) return;
    if (batch.type === "compacted") {
      into.push("compacted");
      return;
    }
    into.push(...batch.events.map(eventText));
    if (batch.events.length > 0) expect(batch.events.at(-1)!.kv.modRevision).toBe(batch.revision);
  }
}

/** Sorts events within a revision, whose order the model does not track. */
function sortRevisions(events: readonly string[]): string[] {
  return [...events].sort((a, b) => revisionOf(a) - revisionOf(b) || (a < b ? -1 : 1));
}

function revisionOf(event: string): number {
  return Number(/@(\d+)/.exec(event)![1]);
}

function isWatched(event: string, { key: from, rangeEnd: end, noPut, noDelete }: WatchSpec): boolean {
  const [type, k] = event.split(" ");
  return inRange(k!, from, end) && !(type === "put" ? noPut : noDelete);
}

/** Returns all events of a new watch. */
function watchAll(store: MvccStore, spec: WatchSpec): string[] {
  const received: string[] = [];
  drain(
    new WatchHub(store).watch(spec, () => undefined),
    received,
  );
  return received;
}

function sizes({ sizeBytes, liveBytes, keyCount, log }: MvccStore): number[] {
  return [sizeBytes, liveBytes, keyCount, log.length];
}

function frames(store: MvccStore): Uint8Array[] {
  const snapshot = takeSnapshot(store);
  const all: Uint8Array[] = [];
  for (let frame = snapshot.next(); frame !== undefined; frame = snapshot.next()) all.push(frame);
  snapshot.release();
  return all;
}

function roundTrip(store: MvccStore): MvccStore {
  const reader = new SnapshotReader();
  for (const frame of frames(store)) reader.push(frame);
  return reader.finish();
}

function digest(store: MvccStore): string {
  return frames(store)
    .map((frame) => Buffer.from(frame).toString("hex"))
    .join("");
}
