import { type ErrorCode, TriremeError, errorFrom, reasonOf } from "@trireme/base";
import type { StoreClient } from "@trireme/store-client";

/** User-facing messages for store errors, which explain whether a write may have taken effect. */
const MESSAGES: Partial<Readonly<Record<ErrorCode, string>>> = {
  ServiceUnavailable:
    "the store is unavailable: a majority of the servers is unreachable, or a leader election is in progress; nothing was changed, try again",
  NotLeader: "a leader election is in progress in the store; nothing was changed, try again",
  Timeout: "the store did not respond in time: a majority of the servers may be unreachable; try again",
  Unknown:
    "the store became unavailable during the write: the write may or may not have taken effect; read the object before you retry",
};

/** Wraps a store so that its errors explain the outcome of the request and the next step to API users. */
export function withStoreErrors(store: StoreClient): StoreClient {
  const explain = (thrown: unknown): never => {
    const error = errorFrom(thrown);
    if (reasonOf(error) === "StoreFull") {
      throw new TriremeError(error.code, `the store is full, and nothing was changed (${error.message})`, {
        cause: thrown,
        reason: "StoreFull",
        fix: "delete unused objects; `tri status` shows an administrator the largest users of the store",
      });
    }
    const message = MESSAGES[error.code];
    if (message === undefined) throw thrown;
    throw new TriremeError(error.code, `${message} (${error.message})`, { cause: thrown, details: error.details });
  };
  return {
    range: (request) => store.range(request).catch(explain),
    put: (request) => store.put(request).catch(explain),
    deleteRange: (request) => store.deleteRange(request).catch(explain),
    txn: (request) => store.txn(request).catch(explain),
    readRevision: () => store.readRevision().catch(explain),
    compact: (revision) => store.compact(revision).catch(explain),
    watch: (request, handlers) => store.watch(request, handlers),
    status: () => store.status().catch(explain),
    close: () => store.close(),
  };
}
