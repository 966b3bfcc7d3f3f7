import { TriremeError, errorFrom } from "@trireme/base";
import { KVClient, type RangeResponse, type TxnResponse } from "@trireme/proto/etcdserverpb/rpc";
import type { StoreClient } from "@trireme/store-client";
import { fromRange, fromTxn, toRange, toTxn } from "../../libs/store-client/src/wire.ts";
import { withAppliedOnce } from "../../services/apiserver/src/storage/applied-once.ts";
import { isDefinite } from "../guarantees/outcome.ts";
import { must } from "../guarantees/violation.ts";
import { type CallResult, call, clientOf, sleep, withTimeout } from "./calls.ts";
import type { Coverage } from "./coverage.ts";
import type { Machine } from "./machine.ts";
import type { Oracle } from "./oracle.ts";
import type { World } from "./world/world.ts";

/** Outside the range that the other clients read. */
const KEY = "/registry/key";

const TIMEOUT_MS = 2000;
/** Share of the transactions whose connection is lost within {@link LOST_WITHIN_MS}, before or after they commit. */
const LOSS_RATE = 0.25;
const LOST_WITHIN_MS = 10;

/** The revision at which a write was reported as applied, or the kind of its failure. */
type Outcome = number | "failed" | "unknown";

interface Options {
  readonly world: World;
  readonly oracle: Oracle;
  readonly coverage: Coverage;
  readonly machines: () => readonly Machine[];
}

/** Writers that use the apiserver's resolution of interrupted transactions. Checks A1. */
export class ApiWriters {
  private readonly options: Options;
  /** By the unique value of each write. */
  private readonly outcomes = new Map<string, Outcome>();
  private losses = 0;
  stopped = false;

  constructor(options: Options) {
    this.options = options;
  }

  /** Runs one apiserver with two concurrent requests, which share its epoch. */
  async run(): Promise<void> {
    const used: Pick<StoreClient, "range" | "txn"> = {
      range: async (request) =>
        fromRange(
          await this.send<RangeResponse>("Timeout", (kv) =>
            call((done) => kv.range(toRange(request), ...withTimeout(TIMEOUT_MS), done)),
          ),
        ),
      txn: async (request) =>
        fromTxn(
          await this.send<TxnResponse>("Unknown", (kv) =>
            call((done) => kv.txn(toTxn(request), ...withTimeout(this.timeoutMs()), done)),
          ),
        ),
    };
    const store = withAppliedOnce(used as StoreClient);
    await Promise.all([this.writeRepeatedly(store), this.writeRepeatedly(store)]);
  }

  private async writeRepeatedly(store: StoreClient): Promise<void> {
    const { coverage, oracle, world } = this.options;
    const { workload } = world.random;
    while (!this.stopped) {
      await sleep(workload.next() * 2000);
      const value = String(this.outcomes.size);
      this.outcomes.set(value, "unknown");
      // A second copy of a conditional write fails its comparison, and that of an unconditional one is applied.
      const current = oracle.model.states.at(-1)!.get(KEY)?.mod ?? 0;
      const compare = workload.next() < 0.5 ? [{ key: KEY, target: "mod", result: "=", value: current } as const] : [];
      const { losses } = this;
      try {
        const result = await store.txn({ compare, success: [{ put: { key: KEY, value: Buffer.from(value) } }] });
        this.outcomes.set(value, result.succeeded ? result.revision : "failed");
        if (this.losses > losses) coverage.add("interrupted writes resolved");
      } catch (thrown) {
        const { code } = errorFrom(thrown);
        if (code === "ServiceUnavailable") this.outcomes.set(value, "failed");
        else if (code !== "Unknown") throw thrown;
      }
    }
  }

  private timeoutMs(): number {
    const { workload } = this.options.world.random;
    return workload.next() < LOSS_RATE ? workload.next() * LOST_WITHIN_MS : TIMEOUT_MS;
  }

  /** Sends a request to a random member. Throws the errors of the store client: `lost` if there is no response. */
  private async send<A>(lost: "Timeout" | "Unknown", request: (kv: KVClient) => Promise<CallResult<A>>): Promise<A> {
    const { machines, world } = this.options;
    const up = machines().filter(({ host }) => host.up);
    const machine = up[world.random.workload.int(0, up.length - 1)];
    if (machine === undefined) throw new TriremeError("ServiceUnavailable", "no member is running");
    const result = await request(clientOf(KVClient, machine));
    if (result.error === undefined) return result.response;
    if (isDefinite(result.error)) throw new TriremeError("ServiceUnavailable", result.error.details);
    this.losses += 1;
    throw new TriremeError(lost, result.error.details);
  }

  /** A1: compares the reported outcomes with the history. */
  check(): void {
    const applied = Map.groupBy(
      this.options.oracle.model.states.flatMap((state, revision) => {
        const found = state.get(KEY);
        return found?.mod === revision ? [found] : [];
      }),
      ({ value }) => value,
    );
    for (const [value, outcome] of this.outcomes) {
      const revisions = applied.get(value)?.map(({ mod }) => mod) ?? [];
      must(
        revisions.length <= 1 && (outcome === "unknown" || outcome === (revisions[0] ?? "failed")),
        `A1: write ${value} has the outcome ${outcome}, but was applied at [${revisions.join(", ")}]`,
      );
    }
  }
}
