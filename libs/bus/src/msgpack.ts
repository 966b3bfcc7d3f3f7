/** MessagePack, for messages on the bus and for stored objects. */
// Unlike "msgpackr", this entry point never loads the optional native decoder, which a release lacks.
import { Packr, Unpackr, addExtension } from "msgpackr/pack";

// Records require shared structures, without which a peer or another release silently decodes wrong values.
// `toJSON` can be a key of a user's map. Only a bigint is written as an integer of 64 bits, and it is read as one.
const OPTIONS = { useRecords: false, useToJSON: false } as const;
const packr = new Packr(OPTIONS);
const unpackr = createUnpackr(false);
/** Reads binary values without `subarray`. */
const copying = createUnpackr(true);

/** The extension types that `pack` writes: `undefined`, and MessagePack's timestamp. */
const USED_EXTENSIONS = [0x00, 0xff];

// Any node can send a message. With msgpackr's other extensions, such as references, 300 bytes describe a graph whose
// traversal takes many seconds. Without them, a value is a tree that has at most one element for each byte.
for (let type = 0; type <= 0xff; type++) {
  if (USED_EXTENSIONS.includes(type)) continue;
  addExtension({
    type,
    unpack() {
      throw new Error(`unsupported extension type ${type}`);
    },
  });
}

function createUnpackr(copyBuffers: boolean): Unpackr {
  // The extension for records cannot be replaced. It fails if it cannot add its definition to `structures`.
  return Object.assign(new Unpackr({ ...OPTIONS, copyBuffers }), { structures: Object.freeze([]) });
}

const BYTE_ORDER_MARK = Buffer.from("\ufeff");

export function pack(value: unknown): Buffer {
  return packr.pack(value);
}

/** Decodes a value. A string keeps a leading byte order mark, such as that of a file from Windows in a ConfigMap. */
export function unpack(bytes: Uint8Array): unknown {
  const source = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  if (!source.includes(BYTE_ORDER_MARK)) return unpackr.unpack(source);
  // msgpackr passes the `subarray` of a long string to a TextDecoder, which drops one mark. No option prevents that.
  const subarray = (start: number, end: number): Uint8Array => {
    const part = bytes.subarray(start, end);
    return BYTE_ORDER_MARK.equals(part.subarray(0, 3)) ? Buffer.concat([BYTE_ORDER_MARK, part]) : part;
  };
  return copying.unpack(Object.assign(source, { subarray }));
}
