import { constants, gunzipSync, gzipSync } from "node:zlib";
import { TriremeError, assert, exactNumber } from "@trireme/base";
import { pack, unpack } from "@trireme/bus";
import { type KubeObject, ObjectMeta, SECRETS, type Secret, repairTimes, resourceForKind } from "@trireme/api";

/** Format marker in byte 0 of a stored value. It identifies the payload encoding. */
export const FORMAT_MSGPACK = 1;

/**
 * msgpack in gzip, for CRDs only. They are large, repetitive and rarely read, and every server keeps each of them in
 * its Raft log, its store and its watch cache.
 */
export const FORMAT_GZIP = 2;

/**
 * Integers beyond 2^53, in either encoding. Never a marker: older releases read such a value, but round the integers.
 */
export const FORMAT_INT64 = 3;

/** msgpack in which the long values of a Secret are bytes instead of base64. Never a marker: encryption drops it. */
export const FORMAT_BYTES = 4;

/** Shorter values would save little. */
const MIN_BYTES_CHARACTERS = 1024;

/** Type bytes of msgpack. */
const [FLOAT64, INT64] = [0xcb, 0xd3];

/** Byte 1 of a stored value marks the payload as plaintext or encrypted (see `trust/sealing/envelope.ts`). */
const OPEN = 0;
export const SEALED = 1;

/** Maximum size of a stored object. The store's limit for a request is 1.5 MiB, as in etcd. */
export const MAX_OBJECT_BYTES = 1_400_000;

/** Encodes an object for the store. The resourceVersion is omitted, since it is derived from the key's mod revision. */
export function encodeObject(object: KubeObject, format = FORMAT_MSGPACK): Uint8Array {
  const { resourceVersion: _, ...metadata } = object.metadata;
  const body = pack({ ...(format === FORMAT_BYTES ? withData(object, toBytes) : object), metadata });
  if (body.length > MAX_OBJECT_BYTES) {
    throw new TriremeError(
      "RequestEntityTooLarge",
      `the object is too large: ${body.length} bytes, limit is ${MAX_OBJECT_BYTES}`,
    );
  }
  const payload = format === FORMAT_GZIP ? gzipSync(body, { level: constants.Z_BEST_SPEED }) : body;
  const value = Buffer.allocUnsafe(payload.length + 2);
  value[0] = format === FORMAT_GZIP ? FORMAT_GZIP : FORMAT_MSGPACK;
  value[1] = OPEN;
  value.set(payload, 2);
  return value;
}

/** Returns a Secret with its values converted. */
function withData(secret: KubeObject, convert: (value: string | Buffer) => string | Buffer): KubeObject {
  const { data } = secret as Secret;
  if (data === undefined) return secret;
  const converted = Object.fromEntries(Object.entries(data).map(([key, value]) => [key, convert(value)]));
  return { ...secret, data: converted } as KubeObject;
}

function toBytes(value: string | Buffer): string | Buffer {
  if (typeof value !== "string" || value.length < MIN_BYTES_CHARACTERS) return value;
  const bytes = Buffer.from(value, "base64");
  // Several texts decode to the same bytes, and all servers must return the one that was written.
  return toText(bytes) === value ? bytes : value;
}

function toText(value: string | Buffer): string {
  return typeof value === "string" ? value : value.toString("base64");
}

export function isSealed(value: Uint8Array): boolean {
  return value[0] === FORMAT_MSGPACK && value[1] === SEALED;
}

/** Returns the size of a stored value without compression. gzip records it in its last four bytes (RFC 1952). */
export function uncompressedBytes(value: Uint8Array): number {
  if (value[0] !== FORMAT_GZIP) return value.length;
  return new DataView(value.buffer, value.byteOffset).getUint32(value.length - 4, true);
}

/** Returns the size of a value for the store budget, with 1 KiB for its key and its entries in indexes. */
export function sizeOf(value: Uint8Array): number {
  return value.length + 1024;
}

/** Decodes a stored value, makes its times canonical, and sets its resourceVersion. */
export function decodeObject(value: Uint8Array, modRevision: number): KubeObject {
  assert(value[0] === FORMAT_MSGPACK || value[0] === FORMAT_GZIP, `stored object has unknown format ${value[0]}`);
  assert(value[1] === OPEN, "an encrypted value was read without the sealed store");
  const payload = value.subarray(2);
  const body = value[0] === FORMAT_GZIP ? gunzipSync(payload) : payload;
  let object = unpack(body) as KubeObject;
  const builtIn = resourceForKind(object.apiVersion ?? "", object.kind ?? "");
  if (builtIn === SECRETS) object = withData(object, toText);
  // Earlier releases stored large integers as floats. They must equal the integers that clients read and send back.
  else if (mayHaveLargeFloat(body)) object = withExactNumbers(object) as KubeObject;
  if (builtIn === undefined) repairTimes(ObjectMeta, object.metadata);
  else repairTimes(builtIn.schema, object);
  object.metadata.resourceVersion = String(modRevision);
  return object;
}

/** Searches for the first two bytes of a float whose magnitude is between 2^49 and 2^65. */
function mayHaveLargeFloat(body: Uint8Array): boolean {
  // Half of the bytes of a text can be this one, so a native call for each would be slow.
  for (let at = indexOf(body, FLOAT64); at !== -1 && at < body.length; at++) {
    if (body[at] === FLOAT64 && (body[at + 1]! & 0x7f) === 0x43) return true;
  }
  return false;
}

function withExactNumbers(value: unknown): unknown {
  if (typeof value === "number") return exactNumber(value);
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map(withExactNumbers);
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, withExactNumbers(item)]));
}

/** Whether an object needs {@link FORMAT_INT64}. A search of its msgpack `value` rules out nearly all objects. */
export function needsInt64(object: KubeObject, value: Uint8Array): boolean {
  return indexOf(value, INT64) !== -1 && hasBigInt(object);
}

export function hasBigInt(value: unknown): boolean {
  return typeof value === "object" && value !== null ? Object.values(value).some(hasBigInt) : typeof value === "bigint";
}

/** Unlike the method of Uint8Array, that of Buffer uses `memchr`. */
function indexOf(bytes: Uint8Array, byte: number, from = 0): number {
  return Buffer.prototype.indexOf.call(bytes, byte, from) as number;
}
