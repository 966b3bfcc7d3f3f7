// A seeded simulation: servers race for one key while their transactions are lost, delayed or left without a response.
import { TriremeError, createPrng, hasCode } from "@trireme/base";
import { type StoreClient, type TxnRequest, createMemoryStore } from "@trireme/store-client";
import { describe, expect, it } from "vitest";
import { EPOCH_KEY, RECEIPT_PREFIX, withAppliedOnce } from "./applied-once.ts";

const KEY = "/registry/key";
const SEEDS = 40;

type Bug = (request: TxnRequest) => TxnRequest;

const withReceipt =
  (value: (id: Uint8Array) => Uint8Array): Bug =>
  (request) => ({
    ...request,
    success: request.success.map((op) =>
      "put" in op && op.put.key.startsWith(RECEIPT_PREFIX) ? { put: { ...op.put, value: value(op.put.value) } } : op,
    ),
  });

/** Planted bugs, as changes to the transactions that reach the store. */
const BUGS: Record<string, Bug> = {
  "let a late transaction commit": (request) => ({
    ...request,
    compare: request.compare.filter(({ key }) => key !== EPOCH_KEY),
  }),
  "omit the request ID": withReceipt(() => new Uint8Array()),
};

/** Returns the revisions of the writes that were applied and of those that were reported, and the unknown outcomes. */
async function simulate(seed: number, bug: Bug = (request) => request) {
  const prng = createPrng(seed);
  const store = createMemoryStore();
  const applied: number[] = [];
  const reported: number[] = [];
  const late: TxnRequest[] = [];
  let unknown = 0;
  const deliver: StoreClient["txn"] = async (request) => {
    const result = await store.txn(bug(request));
    if (result.succeeded && request.compare[0]?.key === KEY) applied.push(result.revision);
    return result;
  };
  const txn: StoreClient["txn"] = async (request) => {
    if (late.length > 0 && prng.next() < 0.3) await deliver(late.splice(prng.int(0, late.length - 1), 1)[0]!);
    const fault = prng.next();
    if (fault > 0.15) return deliver(request);
    if (fault > 0.1) await deliver(request);
    else if (fault > 0.03) late.push(request);
    throw new TriremeError("Unknown", "no response");
  };
  // All servers write the same bytes, and the key returns to its absent state: neither identifies a request.
  const serve = async (server: StoreClient): Promise<void> => {
    for (let i = 0; i < 12; i++) {
      const [current] = (await server.range({ key: KEY })).kvs;
      try {
        const result = await server.txn({
          compare: [{ key: KEY, target: "mod", result: "=", value: current?.modRevision ?? 0 }],
          success: [
            current === undefined ? { put: { key: KEY, value: Buffer.from("x") } } : { deleteRange: { key: KEY } },
          ],
        });
        expect(result.responses).toMatchObject(
          result.succeeded ? [current === undefined ? { put: {} } : { deleteRange: { deleted: 1 } }] : [],
        );
        if (result.succeeded) reported.push(result.revision);
      } catch (thrown) {
        if (hasCode(thrown, "Unknown")) unknown += 1;
        else if (!hasCode(thrown, "ServiceUnavailable")) throw thrown;
      }
    }
  };
  await Promise.all([1, 2, 3].map(() => serve(withAppliedOnce({ ...store, txn }))));
  for (const request of late) await deliver(request);
  const isTruthful =
    new Set(reported).size === reported.length &&
    reported.every((revision) => applied.includes(revision)) &&
    applied.length - reported.length <= unknown;
  return { seed, isTruthful, unknown };
}

const campaign = (bug?: Bug) => Promise.all(Array.from({ length: SEEDS }, (_, seed) => simulate(seed + 1, bug)));

describe("interrupted transactions", () => {
  it("are reported as applied if and only if they were, once", async () => {
    const runs = await campaign();
    expect(runs.filter(({ isTruthful }) => !isTruthful)).toEqual([]);
    // An unknown outcome takes four lost responses in a row.
    expect(runs.filter(({ unknown }) => unknown > 0).length).toBeLessThan(SEEDS / 10);
  });

  it.each(Object.entries(BUGS))("finds the planted bug: %s", async (_, bug) => {
    expect((await campaign(bug)).some(({ isTruthful }) => !isTruthful)).toBe(true);
  });

  it("do not prevent deletions in a full store", async () => {
    const inner = createMemoryStore();
    await inner.put({ key: KEY, value: Buffer.from("x") });
    const full = new TriremeError("TooManyRequests", "etcdserver: mvcc: database space exceeded", {
      reason: "StoreFull",
    });
    const store = withAppliedOnce({
      ...inner,
      txn: (request) => (request.success.some((op) => "put" in op) ? Promise.reject(full) : inner.txn(request)),
    });
    await store.txn({ compare: [], success: [{ deleteRange: { key: KEY } }] });
    expect((await store.range({ key: KEY })).count).toBe(0);
  });

  it("have an unknown outcome if the store stays unavailable", async () => {
    const codes = ["Unknown", "ServiceUnavailable"] as const;
    let calls = 0;
    const store = withAppliedOnce({
      ...createMemoryStore(),
      txn: () => Promise.reject(new TriremeError(codes[calls++]!, "no leader")),
    });
    const write = store.txn({ compare: [], success: [{ deleteRange: { key: KEY } }] });
    await expect(write).rejects.toMatchObject({ code: "Unknown" });
  });
});
