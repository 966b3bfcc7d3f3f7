import { TriremeError, isRecord } from "@trireme/base";
import { pack, unpack } from "./msgpack.ts";

/** Payload format version used by this release. */
export const PAYLOAD_VERSION = 1;

/** Returns why a decoded message is invalid, or undefined if it is valid. */
export type Check = (message: Readonly<Record<string, unknown>>) => string | undefined;

/** Encodes and validates one message type. */
export interface Codec<T> {
  readonly name: string;
  encode(message: T): Uint8Array;
  /** Throws `BadRequest` unless the bytes are a valid message of this version. */
  decode(bytes: Uint8Array): T;
}

/** Creates a codec for version 1 messages that validates them with `check`. */
export function createCodec<T extends { readonly v: 1 }>(name: string, check: Check): Codec<T> {
  return {
    name,
    encode: pack,
    decode(bytes) {
      let value: unknown;
      try {
        value = unpack(bytes);
      } catch (cause) {
        throw new TriremeError("BadRequest", `${name}: invalid msgpack`, { cause });
      }
      if (!isRecord(value)) throw new TriremeError("BadRequest", `${name}: not a map`);
      if (value["v"] !== PAYLOAD_VERSION) {
        const version = typeof value["v"] === "number" ? value["v"] : `of type ${typeof value["v"]}`;
        throw new TriremeError("BadRequest", `${name}: unsupported version ${version}, expected ${PAYLOAD_VERSION}`);
      }
      const problem = check(value);
      if (problem !== undefined) throw new TriremeError("BadRequest", `${name}: ${problem}`);
      return value as unknown as T;
    },
  };
}

export function isText(value: unknown, max = 1024): value is string {
  return typeof value === "string" && value.length <= max;
}

export function isCount(value: unknown, min = 0): value is number {
  return Number.isSafeInteger(value) && (value as number) >= min;
}
