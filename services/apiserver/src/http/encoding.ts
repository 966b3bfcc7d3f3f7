/** Encodes objects, lists and watch events as JSON, YAML or protobuf. */
import { stringifyObject } from "@trireme/api";
import { encodeProtobuf, protobufListHead, protobufListItem, protobufWatchEvent } from "@trireme/api-machinery";
import { formatYaml } from "../yaml/format-yaml.ts";
import type { Encoding } from "./negotiation.ts";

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
      return Buffer.from(encodeProtobuf(value));
  }
}

/** A list split up for streaming. `head` holds all fields except the items. */
export interface ListParts<T> {
  readonly head: { readonly kind: string; readonly apiVersion: string; readonly metadata: object };
  /** Name of the field that holds the items. */
  readonly field: "items" | "rows";
  readonly items: readonly T[];
  /** Renders an item. For the `json` encoding it may return a Buffer of already serialized JSON. */
  readonly render: (item: T) => object;
}

/** Number of items encoded between yields to the event loop. */
const ITEMS_PER_TURN = 100;

/** Returns a list body as chunks that are rendered as the client reads. `pause` yields to other requests. */
export async function encodeList<T>(
  list: ListParts<T>,
  encoding: Encoding,
  pause: () => Promise<void>,
): Promise<Iterable<Buffer>> {
  if (encoding === "json") return jsonPieces(list);
  if (encoding === "yaml") return yamlPieces(list);
  // Protobuf needs the total length before the items. Encode them twice to avoid buffering the whole list.
  let bytes = 0;
  for (const [i, item] of list.items.entries()) {
    bytes += protobufListItem(list.render(item)).length;
    if (i % ITEMS_PER_TURN === ITEMS_PER_TURN - 1) await pause();
  }
  return protobufPieces(list, bytes);
}

function* jsonPieces<T>({ head, field, items, render }: ListParts<T>): Generator<Buffer> {
  yield Buffer.from(`${JSON.stringify(head).slice(0, -1)},"${field}":[`);
  for (const [i, item] of items.entries()) {
    if (i > 0) yield COMMA;
    const rendered = render(item);
    yield Buffer.isBuffer(rendered) ? rendered : encode(rendered, "json");
  }
  yield END;
}

const COMMA = Buffer.from(",");
const END = Buffer.from("]}\n");

function* yamlPieces<T>({ head, field, items, render }: ListParts<T>): Generator<Buffer> {
  yield Buffer.from(`${formatYaml(head)}${field}:${items.length === 0 ? " []" : ""}\n`);
  for (const item of items) yield Buffer.from(`- ${formatYaml(render(item), "  ")}`);
}

function* protobufPieces<T>({ head, items, render }: ListParts<T>, bytes: number): Generator<Buffer> {
  yield Buffer.from(protobufListHead(head, bytes));
  for (const item of items) yield Buffer.from(protobufListItem(render(item)));
}

/** Encodes and frames a watch event: newline-delimited JSON or length-prefixed protobuf. */
export function encodeEvent(type: string, object: object, encoding: Encoding): Buffer {
  if (encoding === "protobuf") return Buffer.from(protobufWatchEvent(type, encodeProtobuf(object)));
  return Buffer.from(`${JSON.stringify({ type, object })}\n`);
}
