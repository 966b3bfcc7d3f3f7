import { setImmediate } from "node:timers/promises";
import { type KeyValue, type MvccStore, type RangeOp, RangeStream } from "@trireme/mvcc";
import { RangeResponse, type ResponseHeader } from "@trireme/proto/etcdserverpb/rpc";
import { ChunkedMessage } from "./chunked-message.ts";

/** Number of keys to encode between clock checks; takes about 100 µs. */
const KEYS_PER_SLICE = 64;

/** Maximum time spent encoding before yielding to the event loop, so that heartbeats are not delayed. */
const TURN_MS = 2;

/** Maximum size of a varint and of a field tag. */
const VARINT_BYTES = 10;
const TAG_BYTES = 1;

/** Maximum encoding overhead per key-value pair. */
const PAIR_OVERHEAD_BYTES = 7 * (TAG_BYTES + VARINT_BYTES);

/** Field tags of mvccpb.KeyValue, and of `kvs` in RangeResponse. */
const TAG = { kvs: 0x12, key: 0x0a, create: 0x10, mod: 0x18, version: 0x20, value: 0x2a, lease: 0x30 } as const;

/** Reads a range and encodes it as a RangeResponse, yielding to the event loop every {@link TURN_MS}. */
export async function encodeRange(store: MvccStore, op: RangeOp, header: ResponseHeader): Promise<ChunkedMessage> {
  const slices = RangeStream.supports(op) ? new RangeStream(store, op) : new MaterializedRange(store.range(op));
  const chunks = [encodeFields({ header })];
  try {
    let until = performance.now() + TURN_MS;
    for (let kvs = slices.next(KEYS_PER_SLICE); kvs !== undefined; kvs = slices.next(KEYS_PER_SLICE)) {
      if (kvs.length > 0) chunks.push(encodePairs(kvs));
      if (performance.now() < until) continue;
      await setImmediate();
      until = performance.now() + TURN_MS;
    }
    // Protobuf fields can be concatenated in any order.
    chunks.push(encodeFields({ more: slices.more, count: BigInt(slices.count) }));
    return new ChunkedMessage(chunks);
  } finally {
    slices.release();
  }
}

/** Adapts a fully loaded range result to the RangeStream interface. Used for sorted and filtered ranges. */
class MaterializedRange {
  readonly count: number;
  readonly more: boolean;
  private readonly kvs: readonly KeyValue[];
  private at = 0;

  constructor(result: { readonly kvs: readonly KeyValue[]; readonly count: number; readonly more: boolean }) {
    this.kvs = result.kvs;
    this.count = result.count;
    this.more = result.more;
  }

  next(keys: number): readonly KeyValue[] | undefined {
    if (this.at >= this.kvs.length) return undefined;
    const slice = this.kvs.slice(this.at, this.at + keys);
    this.at += keys;
    return slice;
  }

  release(): void {
    this.at = this.kvs.length;
  }
}

function encodeFields(fields: Partial<RangeResponse>): Uint8Array {
  return RangeResponse.encode({ header: undefined, kvs: [], more: false, count: 0n, ...fields }).finish();
}

/** Encodes pairs as the field `kvs` of a RangeResponse. Same output as the generated encoder, but four times faster. */
export function encodePairs(kvs: readonly KeyValue[]): Buffer {
  let most = 0;
  for (const { key, value } of kvs) most += key.length + value.length + PAIR_OVERHEAD_BYTES;
  const out = Buffer.allocUnsafeSlow(most);
  let end = 0;
  for (const pair of kvs) end = encodePair(out, end, pair);
  return out.subarray(0, end);
}

function encodePair(
  out: Buffer,
  at: number,
  { key, value, createRevision, modRevision, version, lease }: KeyValue,
): number {
  const leaseBits = BigInt.asUintN(64, lease);
  const length =
    bytesField(key.length) +
    numberField(createRevision) +
    numberField(modRevision) +
    numberField(version) +
    bytesField(value.length) +
    (lease === 0n ? 0 : TAG_BYTES + varintBytes64(leaseBits));
  out[at++] = TAG.kvs;
  at = varint(out, at, length);
  if (key.length > 0) {
    out[at++] = TAG.key;
    at = varint(out, at, key.length);
    at += out.write(key, at, key.length, "latin1");
  }
  at = number(out, at, TAG.create, createRevision);
  at = number(out, at, TAG.mod, modRevision);
  at = number(out, at, TAG.version, version);
  if (value.length > 0) {
    out[at++] = TAG.value;
    at = varint(out, at, value.length);
    out.set(value, at);
    at += value.length;
  }
  if (lease === 0n) return at;
  out[at++] = TAG.lease;
  let rest = leaseBits;
  for (; rest > 127n; rest >>= 7n) out[at++] = Number(rest & 127n) | 128;
  out[at++] = Number(rest);
  return at;
}

function bytesField(length: number): number {
  return length === 0 ? 0 : TAG_BYTES + varintBytes(length) + length;
}

function numberField(value: number): number {
  return value === 0 ? 0 : TAG_BYTES + varintBytes(value);
}

function number(out: Buffer, at: number, tag: number, value: number): number {
  if (value === 0) return at;
  out[at] = tag;
  return varint(out, at + TAG_BYTES, value);
}

/** Encodes a non-negative safe integer. */
function varint(out: Buffer, at: number, value: number): number {
  let rest = value;
  while (rest > 127) {
    out[at++] = (rest % 128) | 128;
    rest = Math.floor(rest / 128);
  }
  out[at++] = rest;
  return at;
}

function varintBytes(value: number): number {
  let bytes = 1;
  for (let rest = value; rest > 127; rest = Math.floor(rest / 128)) bytes += 1;
  return bytes;
}

function varintBytes64(value: bigint): number {
  let bytes = 1;
  for (let rest = value; rest > 127n; rest >>= 7n) bytes += 1;
  return bytes;
}
