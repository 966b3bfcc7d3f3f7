import { constants, gunzipSync, gzipSync } from "node:zlib";
import { TriremeError, assert } from "@trireme/base";
import { pack, unpack } from "@trireme/bus";
import { type KubeObject, SECRETS, type Secret, resourceForKind } from "@trireme/api";

/** Format marker in byte 0 of a stored value. It identifies the payload encoding. */
export const FORMAT_MSGPACK = 1;

/**
 * msgpack in gzip, for CRDs only. They are large, repetitive and rarely read, and every server keeps each of them in
 * its Raft log, its store and its watch cache.
 */
export const FORMAT_GZIP = 2;

/** msgpack in which the long values of a Secret are bytes instead of base64. Never a marker: encryption drops it. */
export const FORMAT_BYTES = 4;

/** Shorter values would save little. */
const MIN_BYTES_CHARACTERS = 1024;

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

/** Decodes a stored value and sets its resourceVersion. */
export function decodeObject(value: Uint8Array, modRevision: number): KubeObject {
  assert(value[0] === FORMAT_MSGPACK || value[0] === FORMAT_GZIP, `stored object has unknown format ${value[0]}`);
  assert(value[1] === OPEN, "an encrypted value was read without the sealed store");
  const payload = value.subarray(2);
  const body = value[0] === FORMAT_GZIP ? gunzipSync(payload) : payload;
  let object = unpack(body) as KubeObject;
  if (resourceForKind(object.apiVersion ?? "", object.kind ?? "") === SECRETS) object = withData(object, toText);
  object.metadata.resourceVersion = String(modRevision);
  return object;
}
