/**
 * Store client, used mainly by the apiserver.
 *
 * Callers must: branch on an error's `code`; re-read the state before retrying after `Unknown`; express preconditions
 * as Txn comparisons; keep watch handlers fast and never throw from them; close clients and watches.
 */
export { createStoreClient } from "./client.ts";
export { createMemoryStore } from "./memory.ts";
export {
  type Compare,
  type KeyValue,
  type PutRequest,
  type StoreClient,
  type StoreStatus,
  type TxnOp,
  type TxnOpResult,
  type TxnRequest,
  type TxnResult,
  type Watch,
  type WatchEvent,
  type WatchHandlers,
  type WatchRequest,
  prefixEnd,
} from "./types.ts";
