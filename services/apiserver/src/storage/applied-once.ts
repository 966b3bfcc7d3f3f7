import { randomBytes } from "node:crypto";
import { TriremeError, assert, errorFrom, hasCode, reasonOf } from "@trireme/base";
import type { Compare, StoreClient, TxnOp, TxnOpResult, TxnRequest, TxnResult } from "@trireme/store-client";
import { AUTHORED_RECEIPT_PREFIX, type AuthoredTxn, RECEIPT_ID_BYTES, withAuthor } from "./authors.ts";

/** Every transaction compares this key's revision, so writing it invalidates all transactions in flight. */
export const EPOCH_KEY = "/requests/epoch";

/** Every transaction writes its request ID to one of these keys. Their history shows which requests were applied. */
export const RECEIPT_PREFIX = "/requests/receipts/";

/** Number of receipt keys. They are reused, so none is ever deleted, and the history of each stays short. */
const RECEIPT_KEYS = 1024;

/** Maximum versions of a receipt key to search: about a minute of writes at the highest rate. */
const MAX_RECEIPTS_READ = 256;

/** Maximum attempts per transaction. Each one that fails means that some server has lost a response. */
const MAX_ATTEMPTS = 16;

/** Maximum lost responses per transaction, and per change of the epoch. */
const MAX_INTERRUPTIONS = 3;

/**
 * Wraps a store so that a transaction without a response is applied exactly once and returns its result. It fails with
 * `Unknown` only if the store stays unavailable. The failure branch of a transaction must be read-only.
 */
export function withAppliedOnce(store: StoreClient): StoreClient {
  const writer = new Writer(store);
  return {
    range: (request) => store.range(request),
    put: (request) => store.put(request),
    deleteRange: (request) => store.deleteRange(request),
    txn: (request) => writer.txn(request),
    readRevision: async () => writer.observe(await store.readRevision()),
    compact: (revision) => store.compact(revision),
    watch: (request, handlers) => store.watch(request, handlers),
    status: () => store.status(),
    close: () => store.close(),
  };
}

interface Receipt {
  readonly key: string;
  readonly value: Uint8Array;
}

class Writer {
  private readonly store: StoreClient;
  private readonly instance = randomBytes(8);
  private counter = 0;
  /** The latest known revision of {@link EPOCH_KEY}. */
  private epoch = 0;
  /** A committed revision. Every transaction that is sent from now on gets a later one. */
  private committed = 0;

  constructor(store: StoreClient) {
    this.store = store;
  }

  observe(revision: number): number {
    this.committed = Math.max(this.committed, revision);
    return revision;
  }

  async txn({ author, ...request }: AuthoredTxn): Promise<TxnResult> {
    const { compare, success, failure = [] } = request;
    assert(failure.every(isRead), "the failure branch of a transaction must be read-only");
    const receipt = this.nextReceipt(author);
    let interruptions = 0;
    for (let attempt = 0; attempt < MAX_ATTEMPTS && interruptions < MAX_INTERRUPTIONS; attempt++) {
      const { epoch, committed } = this;
      try {
        const result = await this.store.txn({
          ...request,
          compare: [...compare, epochIs(epoch)],
          success: [...success, { put: receipt }],
          failure: [...failure, { range: { key: EPOCH_KEY } }],
        });
        this.observe(result.revision);
        if (result.succeeded || this.readEpoch(result) === epoch) {
          return { ...result, responses: result.responses.slice(0, -1) };
        }
      } catch (thrown) {
        // A full store must still accept deletions, so omit the receipt. A lost response then stays unresolved.
        if (reasonOf(thrown) === "StoreFull") return this.store.txn(request);
        if (!hasCode(thrown, "Unknown")) throw thrown;
        interruptions += 1;
        const result = await this.resolve(request, receipt, epoch, committed);
        if (result !== undefined) return result;
      }
    }
    throw new TriremeError("ServiceUnavailable", "the write was interrupted repeatedly");
  }

  private nextReceipt(author: AuthoredTxn["author"]): Receipt {
    const counter = ++this.counter;
    const value = Buffer.alloc(RECEIPT_ID_BYTES, this.instance);
    value.writeUIntBE(counter, 8, 6);
    const slot = counter % RECEIPT_KEYS;
    if (author === undefined) return { key: `${RECEIPT_PREFIX}${slot}`, value };
    return { key: `${AUTHORED_RECEIPT_PREFIX}${slot}`, value: withAuthor(value, author) };
  }

  /** Returns the result of an interrupted transaction, or undefined if it was not applied and never will be. */
  private async resolve(
    request: TxnRequest,
    receipt: Receipt,
    epoch: number,
    sentAfter: number,
  ): Promise<TxnResult | undefined> {
    try {
      await this.endEpoch(epoch);
      const revision = await this.findReceipt(receipt, sentAfter);
      if (revision === undefined) return undefined;
      const responses = await Promise.all(request.success.map((op) => this.resultOf(op, revision)));
      return { succeeded: true, revision, responses };
    } catch (cause) {
      // Any other code would claim that nothing was changed.
      throw new TriremeError("Unknown", errorFrom(cause).message, { cause });
    }
  }

  /** Resolves once transactions of this epoch can no longer be applied. Idempotent. */
  private async endEpoch(epoch: number): Promise<void> {
    const read = { range: { key: EPOCH_KEY } };
    const success = [{ put: { key: EPOCH_KEY, value: new Uint8Array() } }, read];
    for (let attempt = 1; this.epoch === epoch; attempt++) {
      try {
        this.readEpoch(await this.store.txn({ compare: [epochIs(epoch)], success, failure: [read] }));
        return;
      } catch (thrown) {
        if (!hasCode(thrown, "Unknown") || attempt === MAX_INTERRUPTIONS) throw thrown;
      }
    }
  }

  /** Records and returns the epoch that the last operation of a transaction has read. */
  private readEpoch({ responses }: TxnResult): number {
    const last = responses.at(-1);
    assert(last !== undefined && "range" in last, "the last operation must read the epoch");
    const epoch = last.range.kvs[0]?.modRevision ?? 0;
    this.epoch = Math.max(this.epoch, epoch);
    return epoch;
  }

  /** Returns the revision at which the receipt was written, searching from the newest back to `sentAfter`. */
  private async findReceipt({ key, value }: Receipt, sentAfter: number): Promise<number | undefined> {
    let revision = 0;
    for (let read = 0; read < MAX_RECEIPTS_READ; read++) {
      const [found] = (await this.store.range({ key, revision })).kvs;
      if (found === undefined || found.modRevision <= sentAfter) return undefined;
      if (Buffer.compare(found.value, value) === 0) return found.modRevision;
      revision = found.modRevision - 1;
    }
    throw new TriremeError("Expired", "too many writes have followed the interrupted one");
  }

  /** Reconstructs the result of an operation from the history. Reads see all writes of their transaction. */
  private async resultOf(op: TxnOp, revision: number): Promise<TxnOpResult> {
    if (isRead(op)) return { range: await this.store.range({ revision, ...op.range }) };
    if ("deleteRange" in op) {
      const { prevKv, ...keys } = op.deleteRange;
      const { count, kvs } = await this.store.range({ ...keys, revision: revision - 1, countOnly: prevKv !== true });
      return { deleteRange: { revision, deleted: count, prevKvs: kvs } };
    }
    const { key, prevKv } = op.put;
    const [before] = prevKv === true ? (await this.store.range({ key, revision: revision - 1 })).kvs : [];
    return { put: { revision, ...(before === undefined ? {} : { prevKv: before }) } };
  }
}

function epochIs(revision: number): Compare {
  return { key: EPOCH_KEY, target: "mod", result: "=", value: revision };
}

function isRead(op: TxnOp): op is Extract<TxnOp, { range: unknown }> {
  return "range" in op;
}
