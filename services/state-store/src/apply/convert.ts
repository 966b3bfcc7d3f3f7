import { TriremeError, assert } from "@trireme/base";
import { asBuffer } from "@trireme/proto/bytes";
import * as mvcc from "@trireme/mvcc";
import * as rpc from "@trireme/proto/etcdserverpb/rpc";
import type { Command as WireCommand } from "@trireme/proto/trireme/store/v1/command";

/** A client request as stored in a log entry. */
export type Request = NonNullable<WireCommand["command"]>;

const SORT_TARGETS: Record<rpc.RangeRequest_SortTarget, mvcc.SortTarget> = {
  [rpc.RangeRequest_SortTarget.KEY]: "key",
  [rpc.RangeRequest_SortTarget.VERSION]: "version",
  [rpc.RangeRequest_SortTarget.CREATE]: "create",
  [rpc.RangeRequest_SortTarget.MOD]: "mod",
  [rpc.RangeRequest_SortTarget.VALUE]: "value",
};
const SORT_ORDERS: Record<rpc.RangeRequest_SortOrder, mvcc.RangeOp["sortOrder"]> = {
  [rpc.RangeRequest_SortOrder.NONE]: "none",
  [rpc.RangeRequest_SortOrder.ASCEND]: "ascend",
  [rpc.RangeRequest_SortOrder.DESCEND]: "descend",
};
const COMPARE_RESULTS: Record<rpc.Compare_CompareResult, mvcc.CompareResult> = {
  [rpc.Compare_CompareResult.EQUAL]: "=",
  [rpc.Compare_CompareResult.GREATER]: ">",
  [rpc.Compare_CompareResult.LESS]: "<",
  [rpc.Compare_CompareResult.NOT_EQUAL]: "!=",
};
const ALARM_TYPES: Record<rpc.AlarmType, mvcc.AlarmType | undefined> = {
  [rpc.AlarmType.NONE]: undefined,
  [rpc.AlarmType.NOSPACE]: "noSpace",
  [rpc.AlarmType.CORRUPT]: "corrupt",
};

/** The keys of API objects. Only API servers may write them, because they run authorization, admission and audit. */
export const API_KEYS = { key: "/registry/", rangeEnd: "/registry0" } as const;

/** Converts key bytes to the Latin-1 string form that the state machine uses. */
export function toKey(bytes: Uint8Array): string {
  return bytes.length === 0 ? "" : asBuffer(bytes).toString("latin1");
}

export function fromKey(key: string): Buffer {
  return Buffer.from(key, "latin1");
}

/** Converts a revision or limit. Values beyond 2^53 are clamped, because no revision is that large. */
export function toNumber(value: bigint): number {
  return Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, Number(value)));
}

/** Rejects enum values that this release does not support. */
function supported<T>(value: T | undefined, what: string): T {
  if (value === undefined) throw new TriremeError("BadRequest", `etcdserver: ${what}`);
  return value;
}

export function toRangeOp(request: rpc.RangeRequest): mvcc.RangeOp {
  return {
    type: "range",
    key: toKey(request.key),
    rangeEnd: toKey(request.rangeEnd),
    limit: toNumber(request.limit),
    revision: toNumber(request.revision),
    keysOnly: request.keysOnly,
    countOnly: request.countOnly,
    sortOrder: supported(SORT_ORDERS[request.sortOrder], "invalid sort option"),
    sortTarget: supported(SORT_TARGETS[request.sortTarget], "invalid sort option"),
    minModRevision: toNumber(request.minModRevision),
    maxModRevision: toNumber(request.maxModRevision),
    minCreateRevision: toNumber(request.minCreateRevision),
    maxCreateRevision: toNumber(request.maxCreateRevision),
  };
}

function toPutOp(request: rpc.PutRequest): mvcc.PutOp {
  const { value, lease, prevKv, ignoreValue, ignoreLease } = request;
  return { type: "put", key: toKey(request.key), value, lease, prevKv, ignoreValue, ignoreLease };
}

function toDeleteRangeOp(request: rpc.DeleteRangeRequest): mvcc.DeleteRangeOp {
  const { prevKv } = request;
  return { type: "deleteRange", key: toKey(request.key), rangeEnd: toKey(request.rangeEnd), prevKv };
}

function toTxnOp(request: rpc.TxnRequest): mvcc.TxnOp {
  return {
    type: "txn",
    compare: request.compare.map(toCompare),
    success: request.success.map(toOp),
    failure: request.failure.map(toOp),
  };
}

function toOp(op: rpc.RequestOp): mvcc.Op {
  const { request } = op;
  switch (request?.$case) {
    case "requestRange":
      return toRangeOp(request.value);
    case "requestPut":
      return toPutOp(request.value);
    case "requestDeleteRange":
      return toDeleteRangeOp(request.value);
    case "requestTxn":
      return toTxnOp(request.value);
    case undefined:
      // etcd returns this error for an empty operation.
      throw mvcc.storeError("keyNotFound");
  }
}

function toCompare(compare: rpc.Compare): mvcc.Compare {
  const base = {
    key: toKey(compare.key),
    rangeEnd: toKey(compare.rangeEnd),
    result: supported(COMPARE_RESULTS[compare.result], "unknown compare result"),
  };
  const operand = compare.targetUnion;
  const integer = (field: string): bigint =>
    operand !== undefined && operand.$case !== "value" && operand.$case === field ? operand.value : 0n;
  switch (compare.target) {
    case rpc.Compare_CompareTarget.VERSION:
      return { ...base, target: "version", value: integer("version") };
    case rpc.Compare_CompareTarget.CREATE:
      return { ...base, target: "create", value: integer("createRevision") };
    case rpc.Compare_CompareTarget.MOD:
      return { ...base, target: "mod", value: integer("modRevision") };
    case rpc.Compare_CompareTarget.LEASE:
      return { ...base, target: "lease", value: integer("lease") };
    case rpc.Compare_CompareTarget.VALUE:
      return { ...base, target: "value", value: operand?.$case === "value" ? operand.value : new Uint8Array(0) };
    default:
      throw new TriremeError("BadRequest", "etcdserver: unknown compare target");
  }
}

/** Converts a client request to a state machine command. */
export function toCommand(request: Request): mvcc.Command {
  switch (request.$case) {
    case "put":
      return toPutOp(request.value);
    case "deleteRange":
      return toDeleteRangeOp(request.value);
    case "txn":
      return toTxnOp(request.value);
    case "compact":
      return { type: "compact", revision: toNumber(request.value.revision) };
    case "leaseGrant":
      return { type: "leaseGrant", id: request.value.ID, ttl: toNumber(request.value.TTL) };
    case "leaseRevoke": {
      const { id, spareApiKeys } = request.value;
      return { type: "leaseRevoke", id, ...(spareApiKeys ? { except: API_KEYS } : {}) };
    }
    case "leaseCheckpoint": {
      const leases = request.value.leases.map(({ id, remaining }) => ({ id, remaining: toNumber(remaining) }));
      return { type: "leaseCheckpoint", leases };
    }
    case "alarm": {
      const type = supported(ALARM_TYPES[request.value.alarm], "unknown alarm");
      const on = request.value.action === rpc.AlarmRequest_AlarmAction.ACTIVATE;
      return { type: "alarm", alarm: { member: request.value.memberID, type }, on };
    }
    case "memberAdd": {
      const { member } = request.value;
      assert(member !== undefined, "memberAdd without a member");
      return { type: "memberAdd", member: toMemberInfo(member) };
    }
    case "memberRemove":
      return { type: "memberRemove", id: request.value.id };
    case "memberUpdate": {
      const { id, peerUrls, name, clientUrls } = request.value;
      const published = name === "" ? {} : { name, clientUrls };
      return { type: "memberUpdate", id, change: { ...(peerUrls.length > 0 ? { peerUrls } : {}), ...published } };
    }
  }
}

export function toMemberInfo(member: rpc.Member): mvcc.MemberInfo {
  return { id: member.ID, name: member.name, peerUrls: member.peerURLs, clientUrls: member.clientURLs };
}

export function fromMemberInfo(member: mvcc.MemberInfo, isLearner: boolean): rpc.Member {
  const { id, name, peerUrls, clientUrls } = member;
  return { ID: id, name, peerURLs: [...peerUrls], clientURLs: [...clientUrls], isLearner };
}
