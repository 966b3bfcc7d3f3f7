import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";
import { type Int64, TriremeError, toInt64 } from "@trireme/base";

/** A field on the wire. Integers are signed 64-bit; bytes are a view of the input. */
export interface WireField {
  readonly number: number;
  readonly value: bigint | number | Uint8Array;
}

/** Returns the fields of a message in order. Throws BadRequest if it is malformed. */
export function* readFields(bytes: Uint8Array): Generator<WireField> {
  const reader = new BinaryReader(bytes);
  try {
    while (reader.pos < reader.len) {
      const [number, type] = reader.tag();
      if (type === WireType.Varint) yield { number, value: BigInt(reader.int64()) };
      else if (type === WireType.Bit64) yield { number, value: reader.double() };
      else if (type === WireType.LengthDelimited) yield { number, value: readBytes(reader, bytes) };
      else if (type === WireType.Bit32) reader.skip(type);
      else throw new Error("Kubernetes does not use groups");
    }
  } catch (cause) {
    throw malformed(cause);
  }
}

/** Replaces `reader.bytes()`, which ignores the upper 32 bits of a length. */
function readBytes(reader: BinaryReader, bytes: Uint8Array): Uint8Array {
  const length = Number(reader.uint64());
  if (length > reader.len - reader.pos) throw new RangeError("length exceeds the message");
  reader.pos += length;
  return bytes.subarray(reader.pos - length, reader.pos);
}

/** Decodes a packed repeated integer field. Throws BadRequest if it is malformed. */
export function readPacked(bytes: Uint8Array): Int64[] {
  const reader = new BinaryReader(bytes);
  const values: Int64[] = [];
  try {
    while (reader.pos < reader.len) {
      // Avoid a BigInt for values of one byte, since a field can hold millions.
      values.push(bytes[reader.pos]! < 0x80 ? reader.uint32() : toInt64(BigInt(reader.int64())));
    }
  } catch (cause) {
    throw malformed(cause);
  }
  return values;
}

function malformed(cause: unknown): TriremeError {
  return new TriremeError("BadRequest", "the protobuf body is malformed", { cause });
}
