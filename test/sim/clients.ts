import type { Prng } from "@trireme/base";
import { compareAndSetRequest, putRequest, rangeRequest } from "../guarantees/requests.ts";
import { KVClient, type RangeResponse, type TxnRequest, type TxnResponse } from "@trireme/proto/etcdserverpb/rpc";
import type { Coverage } from "./coverage.ts";
import { type RegisterOp, checkRegister } from "../guarantees/linearizability.ts";
import type { Machine } from "./machine.ts";
import type { Oracle } from "./oracle.ts";
import type { Scenario } from "./scenario.ts";
import { type CallError, isDefinite } from "../guarantees/outcome.ts";
import { call, clientOf, sleep, withTimeout } from "./calls.ts";
import { must } from "../guarantees/violation.ts";
import type { World } from "./world/world.ts";

/** Few keys, so that requests conflict. */
const KEYS = ["a", "b", "c", "d", "e"];

/** Suffix of a second key that transactions write as well. */
const TWIN = "'";

/** A lease that is never granted: a transaction that uses it must fail as a whole. */
const NO_LEASE = 999n;

interface Recorded extends RegisterOp {
  readonly key: string;
}

/**
 * Clients that send one request at a time to random members. Each response is compared with the model at once, and the
 * history of each key is checked for linearizability at the end.
 */
export class Clients {
  private readonly world: World;
  private readonly oracle: Oracle;
  private readonly coverage: Coverage;
  private readonly machines: () => readonly Machine[];
  private readonly prng: Prng;
  private readonly recorded: Recorded[] = [];
  /** The highest revision in any response so far. */
  acknowledged = 1;
  private writes = 0;
  stopped = false;
  private readonly scenario: Scenario;

  constructor(options: {
    readonly world: World;
    readonly oracle: Oracle;
    readonly coverage: Coverage;
    readonly machines: () => readonly Machine[];
    readonly scenario: Scenario;
  }) {
    this.world = options.world;
    this.oracle = options.oracle;
    this.coverage = options.coverage;
    this.machines = options.machines;
    this.scenario = options.scenario;
    this.prng = options.world.random.workload;
  }

  async run(): Promise<void> {
    const { prng } = this;
    const { burstRate, requestIntervalMs } = this.scenario;
    while (!this.stopped) {
      // Send in bursts: most races need concurrent requests.
      await sleep(prng.next() < burstRate ? 2 * prng.next() : requestIntervalMs * 5 * prng.next());
      const up = this.machines().filter((machine) => machine.host.up);
      const machine = up[prng.int(0, up.length - 1)];
      if (machine !== undefined) await this.request(machine);
    }
  }

  private async request(machine: Machine): Promise<void> {
    const kv = clientOf(KVClient, machine);
    const key = KEYS[this.prng.int(0, KEYS.length - 1)]!;
    const dice = this.prng.int(0, 99);
    if (dice < 35) await this.read(kv, key);
    else if (dice < 40) await this.readAll(kv);
    else if (dice < 62) await this.put(kv, key);
    else if (dice < 72) await this.remove(kv, key);
    else if (dice < 88) await this.compareAndSet(kv, key);
    else if (dice < 94) await this.putBoth(kv, key);
    else if (dice < 97) await this.putHalf(kv, key);
    else await this.compact(kv);
  }

  private async read(kv: KVClient, key: string): Promise<void> {
    const called = this.world.now;
    const floor = this.acknowledged;
    const answer = await call<RangeResponse>((done) => kv.range(rangeRequest(key), ...withTimeout(TIMEOUT_MS), done));
    if (answer.error !== undefined) {
      this.failed(answer.error);
      return;
    }
    const [found] = answer.response.kvs;
    const revision = Number(answer.response.header!.revision);
    const value = found?.value.toString("latin1");
    const expected = this.oracle.model.states[revision]?.get(key)?.value;
    must(value === expected, `S8: ${key} is ${value} at revision ${revision}, expected ${expected}`);
    this.checkRevision(revision, floor, `a read of ${key}`);
    this.coverage.add("reads");
    this.record({ kind: "read", key, found: value, called, returned: this.world.now });
  }

  /** Reads all keys in one request. */
  private async readAll(kv: KVClient): Promise<void> {
    const floor = this.acknowledged;
    const answer = await call<RangeResponse>((done) =>
      kv.range(rangeRequest("a", "\0"), ...withTimeout(TIMEOUT_MS), done),
    );
    if (answer.error !== undefined) {
      this.failed(answer.error);
      return;
    }
    const revision = Number(answer.response.header!.revision);
    const found = answer.response.kvs.map((each) => `${each.key}=${each.value.toString("latin1")}`).join(" ");
    const state = [...this.oracle.model.states[revision]!].filter(([key]) => key >= "a");
    const expected = state.sort(([x], [y]) => (x < y ? -1 : 1)).map(([key, { value }]) => `${key}=${value}`);
    must(
      found === expected.join(" "),
      `S8: all keys are "${found}" at revision ${revision}, expected "${expected.join(" ")}"`,
    );
    this.checkRevision(revision, floor, "a read of all keys");
    this.coverage.add("reads");
  }

  private async put(kv: KVClient, key: string): Promise<void> {
    const value = this.freshValue();
    await this.write([{ kind: "write", key, value }], (done) =>
      kv.put(putRequest(key, value), ...withTimeout(TIMEOUT_MS), done),
    );
  }

  private async remove(kv: KVClient, key: string): Promise<void> {
    const request = { key: Buffer.from(key), rangeEnd: Buffer.alloc(0), prevKv: false };
    await this.write([{ kind: "write", key, value: undefined }], (done) =>
      kv.deleteRange(request, ...withTimeout(TIMEOUT_MS), done),
    );
  }

  private async compareAndSet(kv: KVClient, key: string): Promise<void> {
    // Usually expect the current value, so that the comparison tends to succeed.
    const present = this.oracle.model.states[this.acknowledged]?.get(key)?.value;
    const expected = this.prng.next() < 0.8 ? present : undefined;
    const value = this.freshValue();
    const request = compareAndSetRequest(key, expected, value);
    const called = this.world.now;
    const floor = this.acknowledged;
    const answer = await call<TxnResponse>((done) => kv.txn(request, ...withTimeout(TIMEOUT_MS), done));
    const op = { kind: "compareAndSet", key, expected, value, called } as const;
    if (answer.error !== undefined) {
      if (this.failed(answer.error)) this.rejected(key, value);
      else this.record({ ...op, returned: Infinity });
      return;
    }
    const { succeeded } = answer.response;
    const revision = Number(answer.response.header!.revision);
    this.checkRevision(revision, floor, `a compare-and-set of ${key}`);
    this.coverage.add("writes");
    const returned = this.world.now;
    if (succeeded) {
      this.checkWritten(revision, key, value);
      this.record({ ...op, succeeded, returned });
      return;
    }
    const [branch] = answer.response.responses;
    must(branch?.response?.$case === "responseRange", "S8: a failed transaction did not run its failure branch");
    const found = branch.response.value.kvs[0]?.value.toString();
    must(found !== expected, `S8: the comparison of ${key} with ${expected} failed although it has this value`);
    this.record({ kind: "read", key, found, called, returned });
  }

  /** Writes two keys in one transaction. */
  private async putBoth(kv: KVClient, key: string): Promise<void> {
    const value = this.freshValue();
    const request: TxnRequest = {
      compare: [],
      success: [key, key + TWIN].map((each) => ({ request: { $case: "requestPut", value: putRequest(each, value) } })),
      failure: [],
    };
    await this.write([{ kind: "write", key, value }], (done) => kv.txn(request, ...withTimeout(TIMEOUT_MS), done));
  }

  /** Sends a transaction whose second put fails: the first must not be applied either. */
  private async putHalf(kv: KVClient, key: string): Promise<void> {
    const value = this.freshValue();
    const request: TxnRequest = {
      compare: [],
      success: [
        { request: { $case: "requestPut", value: putRequest(key, value) } },
        { request: { $case: "requestPut", value: putRequest(key + TWIN, value, NO_LEASE) } },
      ],
      failure: [],
    };
    const answer = await call<TxnResponse>((done) => kv.txn(request, ...withTimeout(TIMEOUT_MS), done));
    must(answer.error !== undefined, `S8: a transaction with a nonexistent lease succeeded`);
    if (!this.failed(answer.error)) return;
    this.rejected(key, value);
    this.rejected(key + TWIN, value);
  }

  private async compact(kv: KVClient): Promise<void> {
    const revision = this.acknowledged - this.prng.int(0, 20);
    if (revision < 2) return;
    const request = { revision: BigInt(revision), physical: false };
    const answer = await call((done) => kv.compact(request, ...withTimeout(TIMEOUT_MS), done));
    if (answer.error === undefined) this.coverage.add("compactions");
  }

  private async write<A extends { header?: { revision: bigint } | undefined }>(
    ops: readonly Pick<Recorded, "kind" | "key" | "value">[],
    run: Parameters<typeof call<A>>[0],
  ): Promise<void> {
    const called = this.world.now;
    const floor = this.acknowledged;
    const answer = await call(run);
    if (answer.error !== undefined) {
      const certain = this.failed(answer.error);
      for (const op of ops) {
        if (!certain) this.record({ ...op, called, returned: Infinity });
        else if (op.value !== undefined) this.rejected(op.key, op.value);
      }
      return;
    }
    const revision = Number(answer.response.header!.revision);
    for (const op of ops) {
      this.checkRevision(revision, floor, `a write of ${op.key}`);
      if (op.value !== undefined) this.checkWritten(revision, op.key, op.value);
      this.record({ ...op, called, returned: this.world.now });
    }
    this.coverage.add("writes");
  }

  private freshValue(): string {
    this.writes += 1;
    return String(this.writes);
  }

  private record(op: Recorded): void {
    this.recorded.push(op);
  }

  /** Counts a failure. Returns whether the request definitely has no effect. */
  private failed(error: CallError): boolean {
    must(error.code !== 13, `assertion or crash: internal error: ${error.details}`);
    const certain = isDefinite(error);
    this.coverage.add(certain ? "definite failures" : "unknown outcomes");
    return certain;
  }

  private readonly rejections = new Set<string>();

  private rejected(key: string, value: string): void {
    this.rejections.add(`${key}=${value}`);
  }

  /** S8: an acknowledged write is in the history at its revision. */
  private checkWritten(revision: number, key: string, value: string): void {
    const found = this.oracle.model.states[revision]?.get(key);
    must(
      found?.value === value && found.mod === revision,
      `S8: ${key}=${value} was acknowledged at revision ${revision}, but is not in the history`,
    );
  }

  /** S8: no response has a lower revision than one returned before its request was sent. */
  private checkRevision(revision: number, floor: number, what: string): void {
    must(revision >= floor, `S8: ${what} returned revision ${revision} after revision ${floor} was acknowledged`);
    this.acknowledged = Math.max(this.acknowledged, revision);
  }

  /** Final check: the history of each key is linearizable, and no rejected write happened. */
  check(): void {
    for (const state of this.oracle.model.states) {
      for (const [key, { value }] of state ?? []) {
        const write = `${key}=${value}`;
        must(!this.rejections.has(write), `S8: ${write} happened although it was rejected`);
      }
    }
    for (const key of KEYS) {
      const history = this.recorded.filter((op) => op.key === key);
      const verdict = checkRegister(history);
      must(
        verdict !== "not linearizable",
        `S8: the history of ${key} is not linearizable (${history.length} operations)`,
      );
      if (verdict === "undecided") this.undecided += 1;
    }
  }

  /** Number of keys with too many concurrent operations to check for linearizability. */
  undecided = 0;
}

const TIMEOUT_MS = 4000;
