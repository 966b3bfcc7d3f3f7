/**
 * Operations, commands and results of the state machine. Keys are byte strings with one character (0..255) per byte, so
 * that JavaScript's string order is etcd's byte order.
 */

import type { Alarm } from "./alarms.ts";
import type { MemberInfo } from "./members.ts";

/** A key-value pair at some revision. */
export interface KeyValue {
  readonly key: string;
  readonly value: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  /** Number of writes since the key was created; 0 marks a deletion. */
  readonly version: number;
  readonly lease: bigint;
}

/** Special `rangeEnd` that selects all keys >= `key`. */
export const END_OF_KEYS = "\0";

export type SortTarget = "key" | "version" | "create" | "mod" | "value";

export interface RangeOp {
  readonly type: "range";
  readonly key: string;
  /** Exclusive end of the range. If empty, only `key` is read. */
  readonly rangeEnd: string;
  /** Maximum number of keys to return, or 0 for no limit. */
  readonly limit: number;
  /** Revision to read at, or 0 for the latest. */
  readonly revision: number;
  readonly keysOnly: boolean;
  readonly countOnly: boolean;
  readonly sortOrder: "none" | "ascend" | "descend";
  readonly sortTarget: SortTarget;
  /** Inclusive bounds on a key's mod and create revisions. 0 disables a bound. */
  readonly minModRevision: number;
  readonly maxModRevision: number;
  readonly minCreateRevision: number;
  readonly maxCreateRevision: number;
}

export interface PutOp {
  readonly type: "put";
  readonly key: string;
  /** The store may retain these bytes, so they must not change. */
  readonly value: Uint8Array;
  readonly lease: bigint;
  readonly prevKv: boolean;
  readonly ignoreValue: boolean;
  readonly ignoreLease: boolean;
}

export interface DeleteRangeOp {
  readonly type: "deleteRange";
  readonly key: string;
  readonly rangeEnd: string;
  readonly prevKv: boolean;
}

export type CompareResult = "=" | "!=" | ">" | "<";

/**
 * A Txn comparison, which must hold for every key in the range. For a missing key, numeric targets are 0 and value
 * comparisons fail.
 */
export type Compare =
  | {
      readonly target: "version" | "create" | "mod" | "lease";
      readonly key: string;
      readonly rangeEnd: string;
      readonly result: CompareResult;
      readonly value: bigint;
    }
  | {
      readonly target: "value";
      readonly key: string;
      readonly rangeEnd: string;
      readonly result: CompareResult;
      readonly value: Uint8Array;
    };

export interface TxnOp {
  readonly type: "txn";
  readonly compare: readonly Compare[];
  readonly success: readonly Op[];
  readonly failure: readonly Op[];
}

export type Op = RangeOp | PutOp | DeleteRangeOp | TxnOp;

export interface CompactOp {
  readonly type: "compact";
  readonly revision: number;
}

/** Grants a lease. The ID must not be in use. */
export interface LeaseGrantOp {
  readonly type: "leaseGrant";
  readonly id: bigint;
  /** Seconds. */
  readonly ttl: number;
}

/** Revokes a lease and deletes its keys at one revision. */
export interface LeaseRevokeOp {
  readonly type: "leaseRevoke";
  readonly id: bigint;
  /** Keys that the caller may not delete. The request is rejected if one of them is attached to the lease. */
  readonly except?: { readonly key: string; readonly rangeEnd: string };
}

/** Stores the remaining TTL of leases, so that leader changes do not keep extending them. */
export interface LeaseCheckpointOp {
  readonly type: "leaseCheckpoint";
  /** Remaining TTL of each lease, in seconds. 0 clears the checkpoint when the lease is renewed. */
  readonly leases: readonly { readonly id: bigint; readonly remaining: number }[];
}

export interface AlarmOp {
  readonly type: "alarm";
  readonly alarm: Alarm;
  readonly on: boolean;
}

/** Adds a member. Carried in the same log entry as the Raft configuration change. */
export interface MemberAddOp {
  readonly type: "memberAdd";
  readonly member: MemberInfo;
}

/** Removes a member. Carried in the same log entry as the Raft configuration change. */
export interface MemberRemoveOp {
  readonly type: "memberRemove";
  readonly id: bigint;
}

/** Updates a member's peer URLs, or its self-published name and client URLs. */
export interface MemberUpdateOp {
  readonly type: "memberUpdate";
  readonly id: bigint;
  readonly change: Partial<Omit<MemberInfo, "id">>;
}

/** Operations that write keys. */
export type WriteOp = PutOp | DeleteRangeOp | TxnOp;

/** The command in a log entry. */
export type Command =
  | WriteOp
  | CompactOp
  | LeaseGrantOp
  | LeaseRevokeOp
  | LeaseCheckpointOp
  | AlarmOp
  | MemberAddOp
  | MemberRemoveOp
  | MemberUpdateOp;

export interface RangeResult {
  readonly type: "range";
  readonly kvs: readonly KeyValue[];
  readonly more: boolean;
  readonly count: number;
}

export interface PutResult {
  readonly type: "put";
  readonly prevKv: KeyValue | undefined;
}

export interface DeleteRangeResult {
  readonly type: "deleteRange";
  readonly deleted: number;
  readonly prevKvs: readonly KeyValue[];
}

export interface TxnResult {
  readonly type: "txn";
  readonly succeeded: boolean;
  readonly responses: readonly OpResult[];
}

export type OpResult = RangeResult | PutResult | DeleteRangeResult | TxnResult;

/** Result of a command that returns nothing. */
export interface DoneResult {
  readonly type: "done";
}

/** Creates a range operation with etcd's defaults. */
export function rangeOp(key: string, rangeEnd = "", options: Partial<RangeOp> = {}): RangeOp {
  return {
    type: "range",
    key,
    rangeEnd,
    limit: 0,
    revision: 0,
    keysOnly: false,
    countOnly: false,
    sortOrder: "none",
    sortTarget: "key",
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
    ...options,
  };
}

/** Creates a put operation with etcd's defaults. */
export function putOp(key: string, value: Uint8Array, options: Partial<PutOp> = {}): PutOp {
  return { type: "put", key, value, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false, ...options };
}
