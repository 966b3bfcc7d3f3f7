/**
 * The replicated state machine of the store: keys with their history, transactions, watches, leases, alarms and
 * members. Pure: no clock, no randomness, no I/O.
 *
 * For each batch of committed entries, call the following in order:
 * 1. `store.apply(index, command)` for every entry, without gaps;
 * 2. `hub.publish()`, which notifies the watchers;
 * 3. occasionally `store.trim(n)`, in small slices, to free compacted history.
 *
 * The leader also runs a `Lessor`: call `promote` and `demote` on leader changes, report applied grants and
 * revocations, and propose a revocation for each lease that `takeExpired` returns.
 *
 * Keys are byte strings with one character per byte; convert them with latin1.
 */
export { type Alarm, type AlarmType, Alarms } from "./alarms.ts";
export { inRange } from "./bytes.ts";
export { ERROR_TEXT, storeError } from "./errors.ts";
export { type Lease, Leases, MAX_LEASE_TTL_SECONDS } from "./leases.ts";
export { Lessor } from "./lessor.ts";
export { type MemberInfo, Members } from "./members.ts";
export { RangeStream } from "./range-stream.ts";
export { RESTORE_REVISION_BUMP, type RestoreOptions, restoreToNewCluster } from "./restore.ts";
export { type FrameSource, SnapshotReader, type StoreSnapshot, keyFrames, takeSnapshot } from "./snapshot.ts";
export { MvccStore, type Outcome } from "./store.ts";
export { addsData, checkCommand, checkOp } from "./txn.ts";
export {
  type Command,
  type CompactOp,
  type Compare,
  type CompareResult,
  type DeleteRangeOp,
  type DeleteRangeResult,
  type DoneResult,
  type KeyValue,
  type Op,
  type OpResult,
  type PutOp,
  type PutResult,
  type RangeOp,
  type RangeResult,
  type SortTarget,
  type TxnOp,
  type TxnResult,
  type WriteOp,
  putOp,
  rangeOp,
} from "./types.ts";
export { type WatchBatch, type WatchEvent, WatchHub, type WatchSpec, type Watcher } from "./watch-hub.ts";
