import type * as mvcc from "@trireme/mvcc";
import * as rpc from "@trireme/proto/etcdserverpb/rpc";
import type * as kv from "@trireme/proto/mvccpb/kv";
import { fromKey } from "../apply/convert.ts";

export function fromAlarm(alarm: mvcc.Alarm): rpc.AlarmMember {
  const types = { noSpace: rpc.AlarmType.NOSPACE, corrupt: rpc.AlarmType.CORRUPT };
  return { memberID: alarm.member, alarm: types[alarm.type] };
}

function fromKeyValue(pair: mvcc.KeyValue): kv.KeyValue {
  return {
    key: fromKey(pair.key),
    createRevision: BigInt(pair.createRevision),
    modRevision: BigInt(pair.modRevision),
    version: BigInt(pair.version),
    value: pair.value as Buffer,
    lease: pair.lease,
  };
}

export function fromRangeResult(result: mvcc.RangeResult, header: rpc.ResponseHeader): rpc.RangeResponse {
  return { header, kvs: result.kvs.map(fromKeyValue), more: result.more, count: BigInt(result.count) };
}

export function fromPutResult(result: mvcc.PutResult, header: rpc.ResponseHeader): rpc.PutResponse {
  return { header, prevKv: result.prevKv === undefined ? undefined : fromKeyValue(result.prevKv) };
}

export function fromDeleteRangeResult(
  result: mvcc.DeleteRangeResult,
  header: rpc.ResponseHeader,
): rpc.DeleteRangeResponse {
  return { header, deleted: BigInt(result.deleted), prevKvs: result.prevKvs.map(fromKeyValue) };
}

/**
 * As in etcd, the headers of operations in a transaction contain only the revision, and nested transactions have none.
 */
const NO_HEADER: rpc.ResponseHeader = { clusterId: 0n, memberId: 0n, raftTerm: 0n, revision: 0n };

export function fromTxnResult(
  result: mvcc.TxnResult,
  header: rpc.ResponseHeader,
  own: rpc.ResponseHeader = header,
): rpc.TxnResponse {
  const inner: rpc.ResponseHeader = { ...NO_HEADER, revision: header.revision };
  const responses = result.responses.map((each) => fromOpResult(each, inner));
  return { header: own, succeeded: result.succeeded, responses };
}

function fromOpResult(result: mvcc.OpResult, header: rpc.ResponseHeader): rpc.ResponseOp {
  switch (result.type) {
    case "range":
      return { response: { $case: "responseRange", value: fromRangeResult(result, header) } };
    case "put":
      return { response: { $case: "responsePut", value: fromPutResult(result, header) } };
    case "deleteRange":
      return { response: { $case: "responseDeleteRange", value: fromDeleteRangeResult(result, header) } };
    case "txn":
      return { response: { $case: "responseTxn", value: fromTxnResult(result, header, NO_HEADER) } };
  }
}

export function fromWatchEvent(event: mvcc.WatchEvent): kv.Event {
  return {
    type: event.type === "put" ? 0 : 1,
    kv: fromKeyValue(event.kv),
    prevKv: event.prevKv === undefined ? undefined : fromKeyValue(event.prevKv),
  };
}
