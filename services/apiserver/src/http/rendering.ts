import {
  type KubeObject,
  type Table,
  apiVersionOf,
  cellsAt,
  printerFor,
  servedForm,
  stringifyObject,
  tableFor,
} from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { ListResult, Target } from "../request/request.ts";
import type { StoredObject } from "../request/stored-object.ts";
import { type ListParts, encode, encodeItem, encodeList } from "./encoding.ts";
import { type Exchange, nextTurn, sendBytes, sendPieces, warningHeaders } from "./exchange.ts";
import { type Format, MEDIA_TYPES, PLAIN } from "./negotiation.ts";

type Include = "None" | "Metadata" | "Object";

/** Parses the `includeObject` query parameter of a Table request. */
export function includeOf(query: URLSearchParams): Include {
  const requested = query.get("includeObject") || "Metadata";
  if (requested === "None" || requested === "Metadata" || requested === "Object") return requested;
  throw new TriremeError("BadRequest", `unrecognized includeObject value: ${JSON.stringify(requested)}`);
}

const SCALE = { group: "autoscaling", kind: "Scale" };

/** The storage and served versions of a target's resource. */
export type Versions = Pick<Target, "resource" | "served">;

export function tableOf(
  { resource, served = resource }: Versions,
  objects: readonly KubeObject[],
  query: URLSearchParams,
  nowMs: number,
): Table {
  const shown = (object: KubeObject): KubeObject => servedForm(served, object);
  const options = { now: nowMs, includeObject: includeOf(query), shown };
  // A custom resource's printer columns refer to fields of the served version.
  return served.custom === undefined
    ? tableFor(resource, objects, options)
    : tableFor(served, objects.map(shown), options);
}

/** Sends a stored object, reusing its cached JSON where possible. */
export function sendStored(
  exchange: Exchange,
  code: number,
  of: Versions,
  stored: StoredObject,
  format: Format,
  nowMs: number,
  warnings: readonly string[] = [],
): void {
  if (format.as !== undefined) return sendObject(exchange, code, of, stored.object, format, nowMs, warnings);
  const [body] = renderStored(of, stored, { ...format, dropsManagedFields: false });
  const headers = warningHeaders(withDeprecation(of, warnings));
  sendBytes(exchange.response, code, body!, MEDIA_TYPES[format.encoding], headers);
}

/** Sends an object in the requested format. */
export function sendObject(
  exchange: Exchange,
  code: number,
  of: Versions,
  object: KubeObject,
  format: Format,
  nowMs: number,
  warnings: readonly string[] = [],
): void {
  sendEncoded(exchange, code, converted(exchange, of, object, format, nowMs), format, withDeprecation(of, warnings));
}

function withDeprecation({ resource, served = resource }: Versions, warnings: readonly string[]): readonly string[] {
  const { warning } = served.custom ?? {};
  return warning === undefined ? warnings : [warning, ...warnings];
}

/** Sends an object without conversion. */
export function sendEncoded(
  { response }: Exchange,
  code: number,
  body: object,
  { encoding }: Format,
  warnings: readonly string[] = [],
): void {
  sendBytes(response, code, encode(body, encoding), MEDIA_TYPES[encoding], warningHeaders(warnings));
}

function converted(exchange: Exchange, of: Versions, object: KubeObject, format: Format, nowMs: number): object {
  const { resource, served = resource } = of;
  const isOfKind = object.kind === resource.kind;
  const shown = servedForm(served, object);
  // A Status is never converted.
  if (format.as === undefined || (!isOfKind && object.kind !== SCALE.kind)) return shown;
  if (format.as === "Table") {
    const table = isOfKind
      ? tableOf(of, [object], exchange.query, nowMs)
      : tableFor(SCALE, [object], { now: nowMs, includeObject: includeOf(exchange.query) });
    const metadata = { resourceVersion: object.metadata.resourceVersion ?? "" };
    return { ...table, apiVersion: format.apiVersion, metadata };
  }
  if (format.as === "PartialObjectMetadata") return partialOf(shown, format);
  throw notConvertible(format, `the requested object is not a list (${object.kind})`);
}

/** Streams a list in the requested format. Items are rendered as the client reads. */
export async function sendList(
  exchange: Exchange,
  of: Versions,
  result: ListResult,
  format: Format,
  nowMs: number,
): Promise<void> {
  const metadata = {
    resourceVersion: String(result.revision),
    ...(result.continueToken === undefined ? {} : { continue: result.continueToken }),
    ...(result.remaining === undefined ? {} : { remainingItemCount: result.remaining }),
  };
  await sendListParts(exchange, format, listParts(exchange, of, result.items, metadata, format, nowMs));
}

export async function sendListParts<T>({ response }: Exchange, format: Format, list: ListParts<T>): Promise<void> {
  const pieces = await encodeList(list, format.encoding, () => nextTurn(response));
  return sendPieces(response, pieces, MEDIA_TYPES[format.encoding]);
}

function listParts(
  { query }: Exchange,
  of: Versions,
  items: readonly StoredObject[],
  metadata: object,
  format: Format,
  nowMs: number,
): ListParts<StoredObject> {
  const { resource, served = resource } = of;
  const { apiVersion } = format;
  const renderItem = (item: StoredObject): readonly Buffer[] => renderStored(of, item, format, true);
  switch (format.as) {
    case "Table": {
      const { kind, columnDefinitions } = tableOf(of, [], query, nowMs);
      const render = rowRenderer(of, format, query, nowMs);
      const head = { kind, apiVersion, metadata, columnDefinitions };
      return { head, field: "rows", items, render };
    }
    case "PartialObjectMetadataList":
      return { head: { kind: format.as, apiVersion, metadata }, field: "items", items, render: renderItem };
    case "PartialObjectMetadata":
      throw notConvertible(format, `the requested object is a list (${served.kind}List)`);
    case undefined: {
      const head = {
        kind: served.custom?.listKind ?? `${served.kind}List`,
        apiVersion: apiVersionOf(served),
        metadata,
      };
      return { head, field: "items", items, render: renderItem };
    }
  }
}

/** Encodes a stored object or its metadata, alone or as an item of a list. Requests share the bytes where possible. */
export function renderStored(of: Versions, state: StoredObject, format: Format, isItem = false): readonly Buffer[] {
  const { encoding, as, apiVersion, dropsManagedFields = false } = format;
  const isShared = isStoredForm(of, state);
  if (isShared && encoding === "json" && as === undefined)
    return dropsManagedFields ? state.jsonWithoutManagedFields() : [state.json];
  const render = (object: KubeObject): Buffer => {
    const shown = trimmed(servedForm(of.served ?? of.resource, object), format);
    return (isItem ? encodeItem : encode)(as === undefined ? shown : partialOf(shown, format), encoding);
  };
  if (!isShared) return [render(state.object)];
  return [state.derived(`${encoding} ${as && apiVersion} ${dropsManagedFields} ${isItem}`, render)];
}

/** The usual row, with metadata and in JSON, is shared but for the cells that depend on the time. */
function rowRenderer(of: Versions, format: Format, query: URLSearchParams, nowMs: number) {
  const printer = printerFor(of.served?.custom === undefined ? of.resource : of.served);
  const isUsual = format.encoding === "json" && !format.dropsManagedFields && includeOf(query) === "Metadata";
  const rowOf = (object: KubeObject) => ({
    cells: printer.cells(object),
    end: Buffer.from(`,"object":${stringifyObject(partialOf(object, PLAIN))}}`),
  });
  return (state: StoredObject): readonly Buffer[] => {
    if (!isUsual || !isStoredForm(of, state))
      return [encodeItem(tableOf(of, [trimmed(state.readOnce(), format)], query, nowMs).rows[0]!, format.encoding)];
    const { cells, end } = state.derived(printer, rowOf);
    return [Buffer.from(`{"cells":${JSON.stringify(cellsAt(cells, nowMs))}`), end];
  };
}

/** Returns an object without the fields that the client has requested to drop. */
export function trimmed(object: KubeObject, { dropsManagedFields = false }: Format): KubeObject {
  if (!dropsManagedFields) return object;
  const { managedFields: _, ...metadata } = object.metadata;
  return { ...object, metadata };
}

/** Whether the served version of an object is the stored one. Decodes the object only if the kind has conversions. */
function isStoredForm({ resource, served = resource }: Versions, stored: StoredObject): boolean {
  return served.conversion === undefined || servedForm(served, stored.object) === stored.object;
}

export function partialOf({ metadata }: KubeObject, { apiVersion }: Pick<Format, "apiVersion">): KubeObject {
  return { kind: "PartialObjectMetadata", apiVersion, metadata };
}

function notConvertible({ as }: Format, reason: string): TriremeError {
  return new TriremeError("NotAcceptable", `you requested ${as}, but ${reason}`);
}
