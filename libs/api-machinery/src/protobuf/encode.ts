import { WireType } from "@bufbuild/protobuf/wire";
import {
  ListMeta,
  type Message,
  ObjectMeta,
  type Scalar,
  fromBase64,
  packageOf,
  parseTime,
  ref,
  withGoEscapes,
} from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { messageForKind } from "./messages.ts";
import { slotsOf } from "./slots.ts";
import { FieldWriter } from "./writer.ts";

/** An object or a list. Its kind selects the protobuf message. */
interface Typed {
  readonly apiVersion?: string | undefined;
  readonly kind?: string | undefined;
}

const MAGIC = Uint8Array.of(0x6b, 0x38, 0x73, 0);

const PartialObjectMetadata = packageOf("", "meta.k8s.io", "v1").kind("PartialObjectMetadata", {
  metadata: ref(1, ObjectMeta),
});

/**
 * Encodes an object as `application/vnd.kubernetes.protobuf`, the inverse of `decodeProtobuf`. Throws NotAcceptable for
 * kinds without declared protobuf numbers.
 */
export function encodeProtobuf(object: Typed): Uint8Array {
  const writer = new FieldWriter();
  writeHead(writer, object);
  writer.nested(2, () => writeMessage(writer, messageOf(object), object as Record<string, unknown>));
  return writer.finish();
}

/** Encodes an object as a list item. An encoded list is {@link protobufListHead} followed by its items. */
export function protobufListItem(object: Typed): Uint8Array {
  const writer = new FieldWriter();
  writer.nested(listNumbersOf(object).items, () =>
    writeMessage(writer, messageOf(object), object as Record<string, unknown>),
  );
  return writer.finish();
}

/** Encodes the envelope and metadata of a list. `itemBytes` is the total size of the encoded items that follow. */
export function protobufListHead(list: Typed & { readonly metadata: object }, itemBytes: number): Uint8Array {
  // Throws if the items have no protobuf encoding, also for an empty list.
  messageOf({ apiVersion: list.apiVersion, kind: list.kind?.replace(/List$/, "") });
  const writer = new FieldWriter();
  writer.nested(listNumbersOf(list).metadata, () =>
    writeMessage(writer, ListMeta, list.metadata as Record<string, unknown>),
  );
  const metadata = writer.finish();
  writeHead(writer, list);
  writer.tag(2, WireType.LengthDelimited).uint64(metadata.length + itemBytes);
  return writer.raw(metadata).finish();
}

/** Returns the field numbers of a list. They are swapped in the PartialObjectMetadataList of v1beta1. */
function listNumbersOf({ apiVersion }: Typed): { readonly metadata: number; readonly items: number } {
  return apiVersion === "meta.k8s.io/v1beta1" ? { metadata: 2, items: 1 } : { metadata: 1, items: 2 };
}

/** Encodes a watch event frame: a 4-byte length prefix followed by a `WatchEvent` that wraps `object`. */
export function protobufWatchEvent(type: string, object: Uint8Array): Uint8Array {
  const writer = new FieldWriter();
  writer.raw(new Uint8Array(4));
  writer.bytesField(1, type);
  writer.nested(2, () => writer.bytesField(1, object));
  const frame = writer.finish();
  new DataView(frame.buffer, frame.byteOffset).setUint32(0, frame.length - 4);
  return frame;
}

/** Writes the magic bytes and the TypeMeta of the `runtime.Unknown` envelope. */
function writeHead(writer: FieldWriter, { apiVersion = "", kind = "" }: Typed): void {
  writer.raw(MAGIC);
  writer.nested(1, () => {
    writer.bytesField(1, apiVersion);
    writer.bytesField(2, kind);
  });
}

function messageOf({ apiVersion = "", kind = "" }: Typed): Message {
  if (kind === PartialObjectMetadata.name) return PartialObjectMetadata;
  const message = messageForKind(apiVersion, kind);
  if (message !== undefined) return message;
  throw new TriremeError(
    "NotAcceptable",
    `${kind} in version "${apiVersion}" has no protobuf encoding; accept application/json`,
  );
}

function writeMessage(writer: FieldWriter, message: Message, value: Record<string, unknown>): void {
  for (const [number, slot] of slotsOf(message)) {
    if ("embedded" in slot) {
      writer.nested(number, () => writeMessage(writer, slot.embedded, value));
      continue;
    }
    const { shape, of: declared, wire: of = declared } = slot.field.definition;
    const given = value[slot.name];
    if (given === undefined || given === null) continue;
    if (shape === "one") writeValue(writer, number, of, given);
    else if (shape === "list") for (const item of given as unknown[]) writeValue(writer, number, of, item);
    else writeMap(writer, number, of, given as Record<string, unknown>);
  }
}

function writeMap(writer: FieldWriter, number: number, of: Scalar | Message, map: Record<string, unknown>): void {
  for (const key of Object.keys(map).toSorted()) {
    writer.nested(number, () => {
      writer.bytesField(1, key);
      writeValue(writer, 2, of, map[key]);
    });
  }
}

function writeValue(writer: FieldWriter, number: number, of: Scalar | Message, value: unknown): void {
  if (typeof of !== "string") {
    writer.nested(number, () =>
      writeMessage(writer, of, of.json?.unmarshal(value) ?? (value as Record<string, unknown>)),
    );
    return;
  }
  switch (of) {
    case "string":
      return writer.bytesField(number, value as string);
    case "bool":
      return writer.integerField(number, value === true ? 1 : 0);
    case "int32":
    case "int64":
      return writer.integerField(number, value as number | bigint);
    case "double":
      return writer.doubleField(number, Number(value));
    case "quantity":
      return writer.nested(number, () => writer.bytesField(1, value as string));
    case "bytes":
      return writer.bytesField(number, fromBase64(value as string));
    case "intOrString":
      return writer.nested(number, () => {
        writer.integerField(1, typeof value === "string" ? 1 : 0);
        writer.integerField(2, typeof value === "string" ? 0 : (value as number));
        writer.bytesField(3, typeof value === "string" ? value : "");
      });
    case "time":
    case "microTime":
      return writer.nested(number, () => writeTime(writer, value as string));
    case "strings":
      return writer.nested(number, () => {
        for (const item of value as string[]) writer.bytesField(1, item);
      });
    case "any":
      return writer.nested(number, () => writer.bytesField(1, withGoEscapes(JSON.stringify(value))));
  }
}

function writeTime(writer: FieldWriter, text: string): void {
  // Parse the fraction separately: `parseTime` has millisecond precision, but MicroTime needs microseconds.
  const fraction = /\.(\d{1,9})/.exec(text)?.[1] ?? "";
  writer.integerField(1, Math.floor((parseTime(text) ?? 0) / 1000));
  writer.integerField(2, Number(fraction.padEnd(9, "0")));
}
