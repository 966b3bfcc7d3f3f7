// Checks that large lists do not block other requests. Two clients list 20,000 objects from each member in turn, while
// a probe measures each store's event loop delay.
import { Metadata } from "@grpc/grpc-js";
import { GRPC_TO_ADDRESS } from "@trireme/pki";
import { KVClient, RangeRequest } from "@trireme/proto/etcdserverpb/rpc";
import { LoopbackStores } from "../bench/store/loopback.ts";
import { expectAtMost, note } from "./report.ts";
import { retry } from "./writes.ts";

const OBJECTS = 20_000;
const PREFIX = "/registry/core/pods/";
/** Object sizes are uniformly distributed over this range. */
const SMALLEST_BYTES = 1000;
const LARGEST_BYTES = 2000;
/** The maximum number of operations in a transaction. */
const PUTS_PER_TXN = 128;

/** Upper bound for the p99 event loop delay. */
const P99_BOUND_MS = 20;
/** Event loop delay limit on an idle machine. A longer stall delays a heartbeat. */
const HEARTBEAT_MS = 100;
/** Event loop delay limit on a busy machine: half the election timeout. A longer stall risks an election. */
const HALF_ELECTION_MS = 500;

export interface ListOptions {
  /** Number of list requests that each client sends to each member. */
  readonly lists: number;
  /** Whether to measure wall-clock delay, which requires an idle machine, instead of event loop CPU time. */
  readonly byClock: boolean;
}

export async function boundList({ lists, byClock }: ListOptions): Promise<void> {
  const stores = await LoopbackStores.start({ probed: true });
  const session = stores.session();
  try {
    for (let at = 0; at < OBJECTS; at += PUTS_PER_TXN) {
      const success = Array.from({ length: Math.min(PUTS_PER_TXN, OBJECTS - at) }, (_, i) => {
        const bytes = SMALLEST_BYTES + ((7919 * (at + i)) % (LARGEST_BYTES - SMALLEST_BYTES));
        return { put: { key: `${PREFIX}${String(at + i).padStart(8, "0")}`, value: Buffer.alloc(bytes, at) } };
      });
      await retry(() => session.txn({ compare: [], success }));
    }
    const { term } = await stores.leader();
    // Reset the probes, to exclude the writes.
    for (const member of stores.members) await stores.probe(member);
    for (const member of stores.members) {
      const kv = new KVClient(member.endpoint, stores.credentials(), {
        ...GRPC_TO_ADDRESS,
        "grpc.max_receive_message_length": -1,
      });
      const started = performance.now();
      const repeat = async (): Promise<void> => {
        for (let i = 0; i < lists; i++) expectAll(await list(kv));
      };
      await Promise.all([repeat(), repeat()]);
      kv.close();
      const each = (performance.now() - started) / lists;
      note(`${member.name}: two concurrent lists of ${OBJECTS} objects took ${Math.round(each)} ms`);
    }
    for (const member of stores.members) {
      const { delay, work } = await stores.probe(member);
      const turns = byClock ? delay : work;
      expectAtMost(`${member.name}: event loop delay, p99`, turns.p99, P99_BOUND_MS, "ms");
      expectAtMost(`${member.name}: event loop delay, max`, turns.max, byClock ? HEARTBEAT_MS : HALF_ELECTION_MS, "ms");
      const [p99, max] = byClock ? [work.p99, work.max] : [delay.p99, delay.max];
      note(`${byClock ? "CPU time" : "wall clock"}: p99 ${p99.toFixed(1)} ms, max ${max.toFixed(1)} ms`);
    }
    expectAtMost("elections during the lists", Number((await stores.leader()).term - term), 0, "");
  } finally {
    await session.close();
    await stores.stop();
  }
}

function expectAll(found: number): void {
  if (found !== OBJECTS) throw new Error(`a list returned ${found} objects, expected ${OBJECTS}`);
}

function list(kv: KVClient): Promise<number> {
  const end = Buffer.from(PREFIX);
  end[end.length - 1]! += 1;
  const request = RangeRequest.fromPartial({ key: Buffer.from(PREFIX), rangeEnd: end });
  return new Promise((resolve, reject) => {
    kv.range(request, new Metadata(), { deadline: Date.now() + 60_000 }, (error, response) => {
      if (error === null) resolve(response.kvs.length);
      else reject(error);
    });
  });
}
