/** Encodes objects, lists and watch events as JSON, YAML or protobuf. */
import { stringifyObject } from "@trireme/api";
import { encodeProtobuf, protobufListHead, protobufListItem, protobufWatchEvent } from "@trireme/api-machinery";
import type { WatchItem } from "../registry/watch-session.ts";
import { formatYaml } from "../yaml/format-yaml.ts";
import type { Encoding } from "./negotiation.ts";
import { PAUSE, SLICE_BYTES } from "./chunks/slices.ts";

/**
 * Encodes an object, Status or Table. Throws NotAcceptable if protobuf is requested and the kind does not support it.
 */
export function encode(value: object, encoding: Encoding): Buffer {
  switch (encoding) {
    case "json":
      return Buffer.from(stringifyObject(value));
    case "yaml":
      return Buffer.from(formatYaml(value));
    case "protobuf":
      return bufferOf(encodeProtobuf(value));
  }
}

/** A list split up for streaming. `head` holds all fields except the items. */
export interface ListParts<T> {
  readonly head: { readonly kind: string; readonly apiVersion: string; readonly metadata: object };
  /** Name of the field that holds the items. */
  readonly field: "items" | "rows";
  readonly items: readonly T[];
  /** Returns the parts of an item, as {@link encodeItem} encodes it. */
  readonly render: (item: T) => readonly Buffer[];
}

/** Encodes an object as an item of a list. */
export function encodeItem(value: object, encoding: Encoding): Buffer {
  if (encoding === "yaml") return Buffer.from(`- ${formatYaml(value, "  ")}`);
  return encoding === "json" ? encode(value, encoding) : bufferOf(protobufListItem(value));
}

const bufferOf = ({ buffer, byteOffset, length }: Uint8Array): Buffer => Buffer.from(buffer, byteOffset, length);

/** Returns a list body as chunks that are rendered as the client reads. `pause` yields to other requests. */
export async function encodeList<T>(
  parts: ListParts<T>,
  encoding: Encoding,
  pause: () => Promise<void>,
): Promise<Iterable<Buffer>> {
  const list = { ...parts, render: withPauses(parts.render) };
  if (encoding === "json") return jsonPieces(list);
  if (encoding === "yaml") return yamlPieces(list);
  // Protobuf needs the total length before the items. Render them twice, so that a slow client holds no list.
  let bytes = 0;
  let pausedAt = 0;
  for (const item of list.items) {
    const pieces = list.render(item);
    for (const { length } of pieces) bytes += length;
    if (bytes - pausedAt < SLICE_BYTES && pieces.at(-1) !== PAUSE) continue;
    pausedAt = bytes;
    await pause();
  }
  return protobufPieces(list, bytes);
}

/** The rendering time that counts as one step of a user, like a slice. */
const STEP_MS = 5;

/** Adds pauses by time. The row of a large object can take 30 ms to render, and a thousand rows fit into one slice. */
function withPauses<T>(render: ListParts<T>["render"]): ListParts<T>["render"] {
  let usedMs = 0;
  return (item) => {
    const started = performance.now();
    const pieces = render(item);
    usedMs += performance.now() - started;
    if (usedMs < STEP_MS) return pieces;
    usedMs = 0;
    return [...pieces, PAUSE];
  };
}

function* jsonPieces<T>({ head, field, items, render }: ListParts<T>): Generator<Buffer> {
  yield Buffer.from(`${JSON.stringify(head).slice(0, -1)},"${field}":[`);
  for (const [i, item] of items.entries()) {
    if (i > 0) yield COMMA;
    yield* render(item);
  }
  yield END;
}

const COMMA = Buffer.from(",");
const END = Buffer.from("]}\n");

function* yamlPieces<T>({ head, field, items, render }: ListParts<T>): Generator<Buffer> {
  yield Buffer.from(`${formatYaml(head)}${field}:${items.length === 0 ? " []" : ""}\n`);
  for (const item of items) yield* render(item);
}

function* protobufPieces<T>({ head, items, render }: ListParts<T>, bytes: number): Generator<Buffer> {
  yield Buffer.from(protobufListHead(head, bytes));
  for (const item of items) yield* render(item);
}

/** Frames an encoded object as a watch event: newline-delimited JSON or length-prefixed protobuf. */
export function frameEvent(type: WatchItem["type"], object: readonly Buffer[], encoding: Encoding): readonly Buffer[] {
  if (encoding === "protobuf") return [bufferOf(protobufWatchEvent(type, Buffer.concat(object)))];
  return [(eventHeads[type] ??= Buffer.from(`{"type":"${type}","object":`)), ...object, EVENT_END];
}

const eventHeads: Partial<Record<WatchItem["type"], Buffer>> = {};
const EVENT_END = Buffer.from("}\n");
