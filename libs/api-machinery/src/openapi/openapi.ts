import {
  BUILT_IN,
  Binding,
  DeleteOptions,
  Eviction,
  type GroupVersion,
  ListMeta,
  type Message,
  NodeProxyOptions,
  ObjectMeta,
  PodAttachOptions,
  PodExecOptions,
  PodPortForwardOptions,
  PodProxyOptions,
  type Resource,
  type ResourceCatalog,
  Scale,
  type ServedGroups,
  ServiceProxyOptions,
  Status,
  TokenRequest,
  apiVersionOf,
  list,
  packageOf,
  ref,
} from "@trireme/api";
import { assert } from "@trireme/base";
import { pathsOf, rootPath } from "./paths.ts";
import { type OpenApiObject, schemaName, schemasOf } from "./schema.ts";

/** Kinds that subresources use. */
const SUBRESOURCE_KINDS: readonly Message[] = [
  Binding,
  Eviction,
  NodeProxyOptions,
  PodAttachOptions,
  PodExecOptions,
  PodPortForwardOptions,
  PodProxyOptions,
  Scale,
  ServiceProxyOptions,
  TokenRequest,
];

interface Document {
  /** All top-level fields except `components`. */
  readonly head: OpenApiObject;
  /** The schemas by name. */
  readonly schemas: OpenApiObject;
  readonly hash: string;
}

// Cache of built-in OpenAPI documents. Filled lazily, since each is hundreds of kilobytes and rarely needed.
const builtIn = new Map<string, Document>();

/**
 * Returns the `/openapi/v3` index: the URL of each group version's document, with a cache-busting hash. `served` may
 * include aggregated APIs.
 */
export function openApiV3Index(catalog: ResourceCatalog, served: ServedGroups = catalog): OpenApiObject {
  const own = new Set([...catalog.groups.values()].flat());
  const paths = [...served.groups.values()].flat().map((gv) => {
    const path = rootPath(gv).slice(1);
    // Omit the hash for aggregated APIs, whose documents may change at any time.
    const hash = own.has(gv as GroupVersion) ? `?hash=${hashOf(gv as GroupVersion)}` : "";
    return [path, { serverRelativeURL: `/openapi/v3/${path}${hash}` }];
  });
  return { paths: Object.fromEntries(paths) };
}

/**
 * Streams the OpenAPI v3 document for `api/v1` or `apis/<group>/<version>`, one chunk per custom resource, since a
 * schema can be several megabytes. Returns undefined if the group version is not served.
 */
export function openApiV3(catalog: ResourceCatalog, path: string): Iterable<string> | undefined {
  const [root, ...names] = path.split("/");
  const [group, version] = root === "api" ? ["", ...names] : names;
  const gv = catalog.groups.get(group ?? "")?.find((other) => other.version === version);
  return gv === undefined || rootPath(gv) !== `/${path}` ? undefined : encode(gv, catalog);
}

function* encode(gv: GroupVersion, catalog: ResourceCatalog): Generator<string> {
  const custom = gv.resources.filter((resource) => resource.custom !== undefined);
  const { head, schemas } = custom.length === 0 ? builtInDocument(gv) : build(gv, catalog);
  yield JSON.stringify(head).slice(0, -1);
  yield `,"components":{"schemas":${JSON.stringify(schemas).slice(0, -1)}`;
  for (const resource of custom) {
    yield `,${JSON.stringify(schemaName(resource.schema))}:${JSON.stringify(customSchema(resource))}`;
  }
  yield "}}}";
}

/** Yields every named schema once: those of a built-in group version, or of one custom resource, at a time. */
export function* allSchemas(catalog: ResourceCatalog): Generator<readonly (readonly [string, unknown])[]> {
  const known = new Set<string>();
  for (const gv of [...catalog.groups.values()].flat()) {
    if (gv.resources.some(({ custom }) => custom !== undefined)) continue;
    const added = Object.entries(builtInDocument(gv).schemas).filter(([name]) => !known.has(name));
    for (const [name] of added) known.add(name);
    if (added.length > 0) yield added;
  }
  for (const resource of catalog.custom) yield [[schemaName(resource.schema), customSchema(resource)]];
}

function customSchema({ custom, group, version, kind }: Resource): OpenApiObject {
  return { ...custom!.published(), "x-kubernetes-group-version-kind": [{ group, version, kind }] };
}

function hashOf(gv: GroupVersion): string {
  const custom = gv.resources.flatMap((resource) => resource.custom?.hash ?? []);
  return custom.length === 0 ? builtInDocument(gv).hash : fnv1a(custom.join());
}

function builtInDocument(gv: GroupVersion): Document {
  const key = apiVersionOf(gv);
  const known = builtIn.get(key);
  if (known !== undefined) return known;
  const document = build(gv, BUILT_IN);
  builtIn.set(key, document);
  return document;
}

/** Builds a document without the schemas of custom resources. */
function build(gv: GroupVersion, catalog: ResourceCatalog): Document {
  const messages = new Set<Message>([Status, DeleteOptions, ObjectMeta]);
  const messageOf = (kind: { group: string; version: string; kind: string }): Message => {
    const resource = catalog.resourceForKind(apiVersionOf(kind), kind.kind);
    const message = resource?.schema ?? SUBRESOURCE_KINDS.find((m) => m.name === kind.kind);
    assert(message !== undefined, `subresource kind ${kind.kind} is not declared`);
    if (resource?.custom === undefined) messages.add(message);
    return message;
  };
  const listOf = ({ schema, custom, group, version, kind, verbs }: Resource): Message => {
    if (custom !== undefined || !verbs.includes("list")) return schema;
    const fields = { metadata: ref(1, ListMeta), items: list(2, schema).required() };
    const message = packageOf(schema.package, group, version).kind(`${kind}List`, fields);
    messages.add(message);
    return message;
  };
  const context = { status: Status, deleteOptions: DeleteOptions, messageOf, listOf };
  const paths = Object.assign({}, ...gv.resources.map((resource) => pathsOf(resource, context))) as OpenApiObject;
  for (const { schema, custom } of gv.resources) if (custom === undefined) messages.add(schema);
  const head = { openapi: "3.0.0", info: { title: "Trireme", version: gv.version }, paths };
  const schemas = schemasOf([...messages]);
  return { head, schemas, hash: fnv1a(JSON.stringify([head, schemas])) };
}

/** FNV-1a over UTF-16 code units. Not cryptographic: it only versions documents for caches. */
function fnv1a(text: string): string {
  let low = 0x811c9dc5;
  let high = 0xcbf29ce4;
  for (let i = 0; i < text.length; i++) {
    low = Math.imul(low ^ text.charCodeAt(i), 0x01000193) >>> 0;
    high = Math.imul(high ^ low, 0x01000193) >>> 0;
  }
  return (high.toString(16).padStart(8, "0") + low.toString(16).padStart(8, "0")).toUpperCase();
}
