import { TriremeError, assert, errorFrom } from "@trireme/base";
import type {
  KeyValue,
  PutRequest,
  StoreClient,
  TxnOp,
  TxnOpResult,
  TxnRequest,
  TxnResult,
  WatchEvent,
  WatchHandlers,
  WatchRequest,
} from "@trireme/store-client";
import { SEALED_PREFIX, type SealingKeys, WRITE_KEY_PATH } from "./sealing-keys.ts";

/** Maximum attempts for a write that races with a change of the write key. A rotation changes it only once. */
const MAX_ATTEMPTS = 4;

/**
 * Wraps a store so that Secrets are encrypted at rest: encrypts on writes below {@link SEALED_PREFIX}, and decrypts in
 * reads, transactions and watches.
 *
 * Invariant: a value is encrypted with the key that was active at its revision. Each transaction compares the revision
 * of the write key and is repeated with the new key after a rotation.
 */
export function sealedStore(store: StoreClient, keys: SealingKeys): StoreClient {
  return {
    async range(request) {
      const result = await store.range(request);
      return { ...result, kvs: await openAll(keys, result.kvs) };
    },
    async put(request) {
      if (!isSealedKey(request.key)) return store.put(request);
      const result = await writeSealed(store, keys, { compare: [], success: [{ put: request }] });
      const [answer] = result.responses;
      assert(answer !== undefined && "put" in answer, "unexpected response type for a put");
      return answer.put;
    },
    async deleteRange(request) {
      const result = await store.deleteRange(request);
      return { ...result, prevKvs: await openAll(keys, result.prevKvs) };
    },
    async txn(request) {
      const seals = request.success.some((op) => "put" in op && isSealedKey(op.put.key));
      return openTxn(keys, seals ? await writeSealed(store, keys, request) : await store.txn(request));
    },
    watch: (request, handlers) => watchOpened(store, keys, request, handlers),
    readRevision: () => store.readRevision(),
    compact: (revision) => store.compact(revision),
    status: () => store.status(),
    close: () => store.close(),
  };
}

function isSealedKey(key: string): boolean {
  return key.startsWith(SEALED_PREFIX);
}

async function writeSealed(store: StoreClient, keys: SealingKeys, request: TxnRequest): Promise<TxnResult> {
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const writeKey = await keys.writeKey();
    await keys.ensureKey(writeKey.keyId);
    const seal = (op: TxnOp): TxnOp =>
      "put" in op && isSealedKey(op.put.key) ? { put: sealPut(keys, op.put, writeKey.keyId) } : op;
    assert(
      (request.failure ?? []).every((op) => "range" in op),
      "the failure branch of an encrypted write must be read-only",
    );
    const result = await store.txn({
      ...request,
      compare: [...request.compare, { key: WRITE_KEY_PATH, target: "mod", result: "=", value: writeKey.revision }],
      success: request.success.map(seal),
      failure: [...(request.failure ?? []), { range: { key: WRITE_KEY_PATH } }],
    });
    if (result.succeeded) return result;
    const answer = result.responses.at(-1);
    assert(answer !== undefined && "range" in answer, "the last operation must read the write key");
    const found = answer.range.kvs[0];
    if (found?.modRevision === writeKey.revision) return { ...result, responses: result.responses.slice(0, -1) };
    keys.updateWriteKey(found);
  }
  throw new TriremeError("Conflict", "the encryption key changed repeatedly; please try again");
}

function sealPut(keys: SealingKeys, put: PutRequest, keyId: string): PutRequest {
  const value = keys.sealer.seal(put.key, put.value, keyId);
  assert(value !== undefined, `key ${keyId} must be available`);
  return { ...put, value };
}

async function openTxn(keys: SealingKeys, result: TxnResult): Promise<TxnResult> {
  const responses: TxnOpResult[] = [];
  for (const one of result.responses) {
    if ("range" in one) responses.push({ range: { ...one.range, kvs: await openAll(keys, one.range.kvs) } });
    else if ("deleteRange" in one) {
      const prevKvs = await openAll(keys, one.deleteRange.prevKvs);
      responses.push({ deleteRange: { ...one.deleteRange, prevKvs } });
    } else responses.push(one);
  }
  return { ...result, responses };
}

/** Decrypts values, fetching missing encryption keys as needed. */
async function openAll(keys: SealingKeys, kvs: readonly KeyValue[]): Promise<readonly KeyValue[]> {
  if (!kvs.some(mayBeSealed)) return kvs;
  const opened: KeyValue[] = [];
  for (const kv of kvs) {
    const first = tryOpen(keys, kv);
    if ("missing" in first) {
      await keys.ensureKey(first.missing);
      const second = tryOpen(keys, kv);
      assert(!("missing" in second), `key ${first.missing} must be available`);
      opened.push(second);
    } else opened.push(first);
  }
  return opened;
}

/** Keys-only reads and delete events carry no value to decrypt. */
function mayBeSealed(kv: KeyValue): boolean {
  return kv.value.length > 0 && isSealedKey(kv.key);
}

function tryOpen(keys: SealingKeys, kv: KeyValue): KeyValue | { readonly missing: string } {
  if (!mayBeSealed(kv)) return kv;
  const opened = keys.sealer.unseal(kv.key, kv.value);
  return "missing" in opened ? opened : { ...kv, value: opened.value };
}

/** Decrypts events. An error ends the watch, and the client starts a new one. */
function watchOpened(
  store: StoreClient,
  keys: SealingKeys,
  request: WatchRequest,
  handlers: WatchHandlers,
): ReturnType<StoreClient["watch"]> {
  const watch = store.watch(request, {
    ...handlers,
    onEvents(events, revision) {
      let opened: WatchEvent[];
      try {
        opened = events.map((event) => openEvent(keys, event));
      } catch (thrown) {
        watch.close();
        handlers.onEnd({ code: "ServiceUnavailable", message: errorFrom(thrown).message });
        return;
      }
      handlers.onEvents(opened, revision);
    },
  });
  return watch;
}

function openEvent(keys: SealingKeys, event: WatchEvent): WatchEvent {
  if (!isSealedKey(event.kv.key)) return event;
  const open = (kv: KeyValue): KeyValue => {
    const opened = tryOpen(keys, kv);
    if (!("missing" in opened)) return opened;
    throw new TriremeError(
      "ServiceUnavailable",
      `${kv.key} is encrypted with key ${opened.missing}, which this server does not have`,
    );
  };
  return { ...event, kv: open(event.kv), ...(event.prevKv === undefined ? {} : { prevKv: open(event.prevKv) }) };
}
