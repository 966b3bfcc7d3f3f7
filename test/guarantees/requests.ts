import {
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
  PutRequest,
  RangeRequest,
  type TxnRequest,
} from "@trireme/proto/etcdserverpb/rpc";

const NONE = Buffer.alloc(0);

export function putRequest(key: string, value: string | Buffer, lease = 0n): PutRequest {
  return PutRequest.fromPartial({ key: Buffer.from(key), value: Buffer.from(value), lease });
}

export function rangeRequest(key: string, end = ""): RangeRequest {
  return RangeRequest.fromPartial({ key: Buffer.from(key), rangeEnd: Buffer.from(end, "latin1") });
}

/**
 * Builds a Txn that writes `value` if the key holds `expected` (undefined: the key must not exist), and otherwise reads
 * the current value.
 */
export function compareAndSetRequest(key: string, expected: string | undefined, value: string): TxnRequest {
  const common = { result: CompareResult.EQUAL, key: Buffer.from(key), rangeEnd: NONE };
  const compare: TxnRequest["compare"][number] =
    expected === undefined
      ? { ...common, target: CompareTarget.VERSION, targetUnion: { $case: "version", value: 0n } }
      : { ...common, target: CompareTarget.VALUE, targetUnion: { $case: "value", value: Buffer.from(expected) } };
  return {
    compare: [compare],
    success: [{ request: { $case: "requestPut", value: putRequest(key, value) } }],
    // Read the value on failure: it constrains the possible linearizations.
    failure: [{ request: { $case: "requestRange", value: rangeRequest(key) } }],
  };
}
