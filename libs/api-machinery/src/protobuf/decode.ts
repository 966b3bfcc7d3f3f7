import {
  type KubeObject,
  MAX_ELEMENTS,
  type Message,
  NumericMaps,
  type Scalar,
  formatTime,
  list,
  packageOf,
  toBase64,
  tooManyElements,
} from "@trireme/api";
import { type Int64, TriremeError, parseJson, toInt64 } from "@trireme/base";
import { messageForKind } from "./messages.ts";
import { type WireField, readFields, readPacked } from "./reader.ts";
import { slotsOf } from "./slots.ts";

/** Maximum nesting depth, to bound recursion. A level of JSON can be two messages, so this is twice the limit for JSON. */
const MAX_DEPTH = 200;

const EXTRA_VALUE = packageOf("", "", "")("ExtraValue", { items: list(1, "string") });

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
  const seen = { messages: 0, numericMaps: new NumericMaps() };
  const object = decodeMessage(message, bytesOf(raw), { depth: 0, seen });
  return { ...object, apiVersion, kind } as unknown as KubeObject;
}

/** State for enforcing decoder limits: the current nesting depth and the number of messages decoded so far. */
interface Nesting {
  readonly depth: number;
  readonly seen: { messages: number; readonly numericMaps: NumericMaps };
}

function decodeMessage(message: Message, bytes: Uint8Array, above: Nesting): Record<string, unknown> {
  const { depth, seen } = above;
  if (depth > MAX_DEPTH) throw new TriremeError("BadRequest", "the protobuf body is nested too deeply");
  seen.messages += 1;
  if (seen.messages > MAX_ELEMENTS) throw tooManyElements();
  const within = { depth: depth + 1, seen };
  const slots = slotsOf(message);
  const result: Record<string, unknown> = {};
  for (const read of readFields(bytes)) {
    const slot = slots.get(read.number);
    // Skip unknown fields: clients may be newer.
    if (slot === undefined) continue;
    if ("embedded" in slot) {
      Object.assign(result, decodeMessage(slot.embedded, bytesOf(read.value), within));
      continue;
    }
    const { name, field } = slot;
    const { shape, of: declared, wire: of = declared } = field.definition;
    if (shape === "list") {
      const elements = (result[name] ??= []) as unknown[];
      // Avoid `push(...elements)`: the engine limits the number of arguments.
      for (const element of decodeElements(of, read, within)) elements.push(element);
      if (elements.length > MAX_ELEMENTS) {
        throw new TriremeError("BadRequest", `the protobuf list ${name} has more than ${MAX_ELEMENTS} elements`);
      }
    } else if (shape === "map") {
      const map = (result[name] ??= {}) as Record<string, unknown>;
      const [key, value] = decodeEntry(of, bytesOf(read.value), within);
      seen.numericMaps.add(map, key);
      Object.defineProperty(map, key, { value, enumerable: true, configurable: true, writable: true });
    } else {
      const value = decodeValue(of, read.value, within);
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
  return [decodeValue(of, value, within) ?? null];
}

function decodeEntry(of: Scalar | Message, bytes: Uint8Array, within: Nesting): [string, unknown] {
  const entry = new Map([...readFields(bytes)].map(({ number, value }) => [number, value]));
  const value = entry.get(2);
  return [textOf(entry.get(1)), value === undefined ? zeroOf(of) : (decodeValue(of, value, within) ?? null)];
}

function zeroOf(of: Scalar | Message): unknown {
  if (typeof of !== "string") return {};
  if (of === "strings") return [];
  return of === "bool" ? false : of === "int32" || of === "int64" || of === "double" ? 0 : "";
}

function decodeValue(of: Scalar | Message, value: WireField["value"], within: Nesting): unknown {
  if (typeof of !== "string") {
    const fields = decodeMessage(of, bytesOf(value), within);
    return of.json === undefined ? fields : of.json.marshal(fields);
  }
  switch (of) {
    case "string":
      return textOf(value);
    case "bool":
      return value !== 0n;
    case "int32":
    case "int64":
      return integerOf(value);
    case "double":
      // JSON has no NaN or infinity.
      return Number.isFinite(value) ? value : wrongType();
    case "quantity":
      return textOf(childOf(value, 1) ?? new Uint8Array());
    case "bytes":
      return toBase64(bytesOf(value));
    case "intOrString":
      return integerOf(childOf(value, 1) ?? 0n) === 0
        ? integerOf(childOf(value, 2) ?? 0n)
        : textOf(childOf(value, 3) ?? new Uint8Array());
    case "time":
    case "microTime":
      return decodeTime(of, value);
    case "strings":
      return decodeMessage(EXTRA_VALUE, bytesOf(value), within)["items"] ?? [];
    case "any":
      return decodeRaw(value);
  }
}

function decodeTime(of: "time" | "microTime", value: WireField["value"]): string | undefined {
  // Go encodes its zero time as an empty message, and the epoch as two zeros.
  if (bytesOf(value).length === 0) return undefined;
  const whole = formatTime(Number(integerOf(childOf(value, 1) ?? 0n)) * 1000);
  if (of === "time") return whole;
  // Format the fraction separately: milliseconds in a double cannot hold every microsecond.
  const micros = Math.floor(Number(integerOf(childOf(value, 2) ?? 0n)) / 1000);
  return whole.replace("Z", `.${String(micros).padStart(6, "0")}Z`);
}

function decodeRaw(value: WireField["value"]): unknown {
  const raw = textOf(childOf(value, 1));
  if (raw === "") return undefined;
  try {
    return parseJson(raw);
  } catch (cause) {
    throw new TriremeError("BadRequest", "a raw field of the protobuf body contains invalid JSON", { cause });
  }
}

function childOf(value: WireField["value"], number: number): WireField["value"] | undefined {
  let found: WireField["value"] | undefined;
  for (const field of readFields(bytesOf(value))) if (field.number === number) found = field.value;
  return found;
}

function integerOf(value: WireField["value"]): Int64 {
  if (typeof value !== "bigint") return wrongType();
  return toInt64(value);
}

function bytesOf(value: WireField["value"] | undefined): Uint8Array {
  if (value === undefined) return new Uint8Array();
  return value instanceof Uint8Array ? value : wrongType();
}

/** Keeps a leading byte order mark, which is part of the value. */
const TEXT = new TextDecoder("utf-8", { ignoreBOM: true });

function textOf(value: WireField["value"] | undefined): string {
  return TEXT.decode(bytesOf(value));
}

function wrongType(): never {
  throw new TriremeError("BadRequest", "the protobuf body has a field of the wrong type");
}
