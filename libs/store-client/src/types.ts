/**
 * Store client interface, with etcd v3 semantics. Keys are strings (UTF-8 on the wire), values are bytes, revisions are
 * safe integers.
 */

/** A key-value pair at some revision. */
export interface KeyValue {
  readonly key: string;
  readonly value: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  /** Number of writes since the key was created. */
  readonly version: number;
}

/** Reads `[key, rangeEnd)`, or just `key` if `rangeEnd` is omitted. For prefixes see {@link prefixEnd}. */
export interface RangeRequest {
  readonly key: string;
  readonly rangeEnd?: string;
  /** Maximum number of keys to return. Unlimited if 0 or unset. */
  readonly limit?: number;
  /** Revision to read at; the latest if 0 or unset. Reading a compacted revision fails with `Expired`. */
  readonly revision?: number;
  /** Read the local state of one member, which may be stale. Default: linearizable. */
  readonly serializable?: boolean;
  readonly keysOnly?: boolean;
  readonly countOnly?: boolean;
}

/** Result of a range read. `revision` is the current revision of the store, even for reads at an older one. */
export interface RangeResult {
  readonly revision: number;
  readonly kvs: readonly KeyValue[];
  /** Whether the limit cut off the result. */
  readonly more: boolean;
  /** Number of keys in the range, regardless of the limit. */
  readonly count: number;
}

export interface PutRequest {
  readonly key: string;
  readonly value: Uint8Array;
  readonly prevKv?: boolean;
}

export interface PutResult {
  readonly revision: number;
  readonly prevKv?: KeyValue;
}

export interface DeleteRangeRequest {
  readonly key: string;
  readonly rangeEnd?: string;
  readonly prevKv?: boolean;
}

export interface DeleteRangeResult {
  readonly revision: number;
  readonly deleted: number;
  /** Empty unless the request set `prevKv`. */
  readonly prevKvs: readonly KeyValue[];
}

/** A precondition of a transaction. A missing key has version, create and mod revision 0, and no value. */
export type Compare =
  | {
      readonly key: string;
      readonly target: "version" | "create" | "mod";
      readonly result: "=" | "!=" | ">" | "<";
      readonly value: number;
    }
  | { readonly key: string; readonly target: "value"; readonly result: "=" | "!="; readonly value: Uint8Array };

export type TxnOp =
  | { readonly range: RangeRequest }
  | { readonly put: PutRequest }
  | { readonly deleteRange: DeleteRangeRequest };

/**
 * Runs `success` if all comparisons hold, and `failure` otherwise. Operations run in order at a single revision. Each
 * branch is limited to 128 operations.
 */
export interface TxnRequest {
  readonly compare: readonly Compare[];
  readonly success: readonly TxnOp[];
  readonly failure?: readonly TxnOp[];
  /**
   * Fails with the reason `StoreFull` if the live keys and the values in `success` would exceed this percentage of the
   * quota. The memory store ignores it.
   */
  readonly quotaPercent?: number | undefined;
}

export type TxnOpResult =
  | { readonly range: RangeResult }
  | { readonly put: PutResult }
  | { readonly deleteRange: DeleteRangeResult };

export interface TxnResult {
  /** The revision of the transaction if it wrote anything, otherwise the current revision. */
  readonly revision: number;
  readonly succeeded: boolean;
  readonly responses: readonly TxnOpResult[];
}

export interface WatchEvent {
  readonly type: "put" | "delete";
  /** For a deletion only key and `modRevision` are set. */
  readonly kv: KeyValue;
  /** The previous key-value pair, if `prevKv` was requested. Absent if the key was new or the pair was compacted. */
  readonly prevKv?: KeyValue;
}

export interface WatchRequest {
  readonly key: string;
  readonly rangeEnd?: string;
  /** First revision to deliver. If 0 or unset, the watch starts at the next revision. */
  readonly startRevision?: number;
  /** Whether to call `onProgress` about once per second while the watch is idle. */
  readonly progressNotify?: boolean;
  readonly prevKv?: boolean;
}

/** Watch callbacks. Each event is delivered exactly once and in revision order, even across a failover. */
export interface WatchHandlers {
  /**
   * Called when the watch is established, and again after a failover. All events after `revision` will be delivered.
   */
  onCreated?(revision: number): void;
  /**
   * Called with the events from one or more whole revisions, oldest first. `revision` is the latest of those revisions.
   */
  onEvents(events: readonly WatchEvent[], revision: number): void;
  /** All events up to `revision` have been delivered. */
  onProgress?(revision: number): void;
  /**
   * The watch ended and will not resume: `Expired` when the start revision is compacted or the store has lost its
   * history (list again), `Forbidden`, `BadRequest`, or `ServiceUnavailable` when a layer above cannot decode events.
   * Connection errors do not end a watch.
   */
  onEnd(error: StoreWatchEnd): void;
}

export interface StoreWatchEnd {
  readonly code: "Expired" | "Forbidden" | "BadRequest" | "ServiceUnavailable";
  readonly message: string;
  readonly compactRevision?: number;
}

export interface Watch {
  /** Requests an `onProgress` call once all current events have been delivered. */
  requestProgress(): void;
  /** Ends the watch. No handler is called afterwards. */
  close(): void;
}

export interface StoreAlarm {
  /** "0" if the members differ, and no majority shows which one is corrupt. */
  readonly memberId: string;
  readonly type: "NOSPACE" | "CORRUPT";
}

export interface StoreStatus {
  readonly endpoint: string;
  readonly memberId: string;
  /** Member ID of the leader, or "0" if there is none. */
  readonly leader: string;
  readonly revision: number;
  readonly raftTerm: number;
  /** The commit index. */
  readonly raftIndex: number;
  readonly raftAppliedIndex: number;
  readonly isLearner: boolean;
  /** Bytes of all keys with their history. */
  readonly dbSize: number;
  /** Bytes of the live keys, which the quota limits. */
  readonly dbSizeInUse: number;
  /** In bytes. 0 if the member reports none. */
  readonly dbSizeQuota: number;
  readonly alarms: readonly StoreAlarm[];
  readonly uptimeSeconds?: number | undefined;
  readonly diskHangs?: boolean;
  /** Whether the member rejects new keys because its disk is full. */
  readonly diskFull?: boolean;
  readonly version: string;
}

/**
 * Store client. Every call settles within about 8 s. Errors are `TriremeError`:
 * - `ServiceUnavailable`: not applied, because no member is reachable or there is no leader; retry later.
 * - `Timeout`: a read timed out.
 * - `Unknown`: a write that may or may not have been applied. It is never retried automatically.
 * - `Expired`: the revision is compacted. `BadRequest`, `Forbidden`, `TooManyRequests`, `RequestEntityTooLarge`.
 */
export interface StoreClient {
  range(request: RangeRequest): Promise<RangeResult>;
  put(request: PutRequest): Promise<PutResult>;
  deleteRange(request: DeleteRangeRequest): Promise<DeleteRangeResult>;
  txn(request: TxnRequest): Promise<TxnResult>;
  /**
   * Returns the current revision using a linearizable read. A cache that has reached this revision reflects all
   * previously acknowledged writes.
   */
  readRevision(): Promise<number>;
  /** Compacts the history before `revision`. Reads and watches below it fail with `Expired`. */
  compact(revision: number): Promise<void>;
  watch(request: WatchRequest, handlers: WatchHandlers): Watch;
  /** The status of the connected member. */
  status(): Promise<StoreStatus>;
  close(): Promise<void>;
}

/** `endpoints` are HOST:PORT, the local member first. */
export interface StoreClientOptions {
  readonly endpoints: readonly string[];
  /** Re-read for each new connection, so that rotated certificates are picked up. */
  readonly tls: { readonly ca: Buffer; readonly cert: Buffer; readonly key: Buffer };
}

/** Returns the `rangeEnd` that selects all keys starting with `prefix`. The prefix must be ASCII. */
export function prefixEnd(prefix: string): string {
  if (prefix === "") return "\0";
  return prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);
}
