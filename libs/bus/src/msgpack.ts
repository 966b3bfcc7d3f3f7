/** MessagePack, for messages on the bus and for stored objects. */
// Unlike "msgpackr", this entry point never loads the optional native decoder, which a release lacks.
import { Packr, Unpackr } from "msgpackr/pack";
import { scan } from "./msgpack-scan.ts";

// Records require shared structures, without which a peer or another release silently decodes wrong values.
// `toJSON` can be a key of a user's map. Only a bigint is written as an integer of 64 bits, and it is read as one.
const OPTIONS = { useRecords: false, useToJSON: false } as const;
const packr = new Packr(OPTIONS);

const BYTE_ORDER_MARK = Buffer.from("\ufeff");
/** V8 keeps the numeric keys of an object in a hash table once it has had this one. */
const SPARSE_INDEX = 2 ** 32 - 2;

export function pack(value: unknown): Buffer {
  return packr.pack(value);
}

/** Decodes a value. A string keeps a leading byte order mark, such as that of a file from Windows in a ConfigMap. */
export function unpack(bytes: Uint8Array): unknown {
  const source = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const { hasNumericKey } = scan(source);
  const hasMark = source.includes(BYTE_ORDER_MARK);
  // msgpackr passes the `subarray` of a long string to a TextDecoder, which drops one mark. No option prevents that.
  const subarray = (start: number, end: number): Uint8Array => {
    const part = bytes.subarray(start, end);
    return BYTE_ORDER_MARK.equals(part.subarray(0, 3)) ? Buffer.concat([BYTE_ORDER_MARK, part]) : part;
  };
  // With `copyBuffers`, it reads binary values without `subarray`.
  const unpackr = new Unpackr({ ...OPTIONS, copyBuffers: hasMark, mapsAsObjects: !hasNumericKey });
  const value: unknown = unpackr.unpack(hasMark ? Object.assign(source, { subarray }) : source);
  return hasNumericKey ? withSparseObjects(value) : value;
}

/** Turns Maps into objects. An ordinary object with the key `1023` would take 12 KiB, for five bytes of input. */
function withSparseObjects(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withSparseObjects);
  if (!(value instanceof Map)) return value;
  const object: Record<string, unknown> = { [SPARSE_INDEX]: undefined };
  delete object[SPARSE_INDEX];
  // msgpackr renames this key in its own objects too.
  for (const [key, item] of value as Map<string, unknown>)
    object[key === "__proto__" ? "__proto_" : key] = withSparseObjects(item);
  return object;
}
