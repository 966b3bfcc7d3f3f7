import { TriremeError } from "@trireme/base";
import { toBase64 } from "../base64.ts";
import { MAX_ELEMENTS, tooManyElements } from "../decode.ts";
import { messageForKind } from "../messages.ts";
import type { KubeObject } from "../resource.ts";
import type { Message, Scalar } from "../schema/message.ts";
import { formatMicroTime, formatTime } from "../time.ts";
import { type WireField, readFields, readPacked, toNumber } from "./reader.ts";
import { slotsOf } from "./slots.ts";

/** Maximum nesting depth, to bound recursion. Far deeper than any built-in kind. */
const MAX_DEPTH = 60;

/** Returns whether the body starts with the Kubernetes protobuf magic bytes. */
export function isProtobuf(body: Uint8Array): boolean {
  return body.length >= 4 && body[0] === 0x6b && body[1] === 0x38 && body[2] === 0x73 && body[3] === 0;
}

/**
 * Decodes an `application/vnd.kubernetes.protobuf` body into its JSON representation. Like Go's JSON encoder, omits
 * zero values in non-pointer fields. Callers must pass the result to `decodeStrict`.
 */
export function decodeProtobuf(body: Uint8Array): KubeObject {
  if (!isProtobuf(body)) {
    throw new TriremeError("BadRequest", "the body does not start with the Kubernetes protobuf magic bytes");
  }
  // runtime.Unknown: {1: TypeMeta{1: apiVersion, 2: kind}, 2: raw, 3: contentEncoding, 4: contentType}
  const unknown = new Map([...readFields(body.subarray(4))].map(({ number, value }) => [number, value]));
  const typeMeta = new Map([...readFields(bytesOf(unknown.get(1)))].map(({ number, value }) => [number, value]));
  const apiVersion = textOf(typeMeta.get(1));
  const kind = textOf(typeMeta.get(2));
  const message = messageForKind(apiVersion, kind);
  if (message === undefined) {
    throw new TriremeError("BadRequest", `no kind "${kind}" is registered for version "${apiVersion}"`);
  }
  const raw = unknown.get(2);
  if (raw === undefined) throw new TriremeError("BadRequest", "the protobuf body contains no object");
  const object = decodeMessage(message, bytesOf(raw), { depth: 0, seen: { messages: 0 } });
  return { ...object, apiVersion, kind } as unknown as KubeObject;
}

/** State for enforcing decoder limits: the current nesting depth and the number of messages decoded so far. */
interface Nesting {
  readonly depth: number;
  readonly seen: { messages: number };
}

function decodeMessage(message: Message, bytes: Uint8Array, above: Nesting): Record<string, unknown> {
  const { depth, seen } = above;
  if (depth > MAX_DEPTH) throw new TriremeError("BadRequest", "the protobuf body is nested too deeply");
  seen.messages += 1;
  if (seen.messages > MAX_ELEMENTS) throw tooManyElements();
  const within = { depth: depth + 1, seen };
  const slots = slotsOf(message);
  const result: Record<string, unknown> = {};
  for (const wire of readFields(bytes)) {
    const slot = slots.get(wire.number);
    // Skip unknown fields: clients may be newer.
    if (slot === undefined) continue;
    if ("embedded" in slot) {
      Object.assign(result, decodeMessage(slot.embedded, bytesOf(wire.value), within));
      continue;
    }
    const { name, field } = slot;
    const { shape, of } = field.definition;
    if (shape === "list") {
      const list = (result[name] ??= []) as unknown[];
      // Avoid `push(...elements)`: the engine limits the number of arguments.
      for (const element of decodeElements(of, wire, within)) list.push(element);
      if (list.length > MAX_ELEMENTS) {
        throw new TriremeError("BadRequest", `the protobuf list ${name} has more than ${MAX_ELEMENTS} elements`);
      }
    } else if (shape === "map") {
      const map = (result[name] ??= {}) as Record<string, unknown>;
      const [key, value] = decodeEntry(of, bytesOf(wire.value), within);
      Object.defineProperty(map, key, { value, enumerable: true, configurable: true, writable: true });
    } else {
      const value = decodeValue(of, wire.value, within);
      if (value === undefined || field.omits(value)) {
        delete result[name];
      } else {
        result[name] = value;
      }
    }
  }
  return result;
}

function decodeElements(of: Scalar | Message, { value }: WireField, within: Nesting): unknown[] {
  if (value instanceof Uint8Array && (of === "int32" || of === "int64")) return readPacked(value);
  if (value instanceof Uint8Array && of === "bool") return readPacked(value).map((item) => item !== 0);
  return [decodeValue(of, value, within)];
}

function decodeEntry(of: Scalar | Message, bytes: Uint8Array, within: Nesting): [string, unknown] {
  const entry = new Map([...readFields(bytes)].map(({ number, value }) => [number, value]));
  const value = entry.get(2);
  return [textOf(entry.get(1)), value === undefined ? zeroOf(of) : decodeValue(of, value, within)];
}

function zeroOf(of: Scalar | Message): unknown {
  if (typeof of !== "string") return {};
  return of === "bool" ? false : of === "int32" || of === "int64" || of === "double" ? 0 : "";
}

function decodeValue(of: Scalar | Message, value: WireField["value"], within: Nesting): unknown {
  if (typeof of !== "string") return decodeMessage(of, bytesOf(value), within);
  switch (of) {
    case "string":
      return textOf(value);
    case "bool":
      return value !== 0n;
    case "int32":
    case "int64":
      return integerOf(value);
    case "double":
      return typeof value === "number" ? value : wrongType();
    case "quantity":
      return textOf(childOf(value, 1) ?? new Uint8Array());
    case "bytes":
      return toBase64(bytesOf(value));
    case "intOrString":
      return integerOf(childOf(value, 1) ?? 0n) === 0
        ? integerOf(childOf(value, 2) ?? 0n)
        : textOf(childOf(value, 3) ?? new Uint8Array());
    case "time":
      return decodeTime(value, formatTime);
    case "microTime":
      return decodeTime(value, formatMicroTime);
    case "any":
      return decodeRaw(value);
  }
}

function decodeTime(value: WireField["value"], format: (ms: number) => string): string | undefined {
  const seconds = integerOf(childOf(value, 1) ?? 0n);
  const nanos = integerOf(childOf(value, 2) ?? 0n);
  // Go encodes its zero time as an empty message.
  return seconds === 0 && nanos === 0 ? undefined : format(seconds * 1000 + nanos / 1e6);
}

function decodeRaw(value: WireField["value"]): unknown {
  const raw = childOf(value, 1);
  if (raw === undefined) return undefined;
  try {
    return JSON.parse(textOf(raw)) as unknown;
  } catch (cause) {
    throw new TriremeError("BadRequest", "a raw field of the protobuf body contains invalid JSON", { cause });
  }
}

function childOf(value: WireField["value"], number: number): WireField["value"] | undefined {
  let found: WireField["value"] | undefined;
  for (const field of readFields(bytesOf(value))) if (field.number === number) found = field.value;
  return found;
}

function integerOf(value: WireField["value"]): number {
  if (typeof value !== "bigint") return wrongType();
  return toNumber(value);
}

function bytesOf(value: WireField["value"] | undefined): Uint8Array {
  if (value === undefined) return new Uint8Array();
  return value instanceof Uint8Array ? value : wrongType();
}

const TEXT = new TextDecoder();

function textOf(value: WireField["value"] | undefined): string {
  return TEXT.decode(bytesOf(value));
}

function wrongType(): never {
  throw new TriremeError("BadRequest", "the protobuf body has a field of the wrong type");
}
