/**
 * `/openapi/v2`, which has the definitions of the v3 documents. Go clients such as helm and Argo CD request it in
 * protobuf. Its only operation is the PATCH of each kind, where clients look up whether dry runs are supported.
 */
import type { Resource, ResourceCatalog } from "@trireme/api";
import { FieldWriter } from "../protobuf/writer.ts";
import { allSchemas } from "./openapi.ts";
import { WRITE_OPTIONS, collectionPath } from "./paths.ts";
import { NAMED } from "./schema.ts";

/** The keywords that determine the structure of a value. Others are passed through in JSON. */
export interface Schema {
  readonly $ref?: string;
  readonly type?: string;
  readonly format?: string;
  readonly description?: string;
  readonly required?: readonly string[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly allOf?: readonly Schema[];
  readonly [keyword: string]: unknown;
}

const INFO = { title: "Trireme", version: "v1" };
const KINDS = "x-kubernetes-group-version-kind";
const PRESERVES_UNKNOWN = "x-kubernetes-preserve-unknown-fields";

/** Streams the document as JSON. */
export function* openApiV2(catalog: ResourceCatalog): Generator<string> {
  const paths = Object.fromEntries(patchPaths(catalog).map(([path, resource]) => [path, pathItemOf(resource)]));
  let before = `{"swagger":"2.0","info":${JSON.stringify(INFO)},"paths":${JSON.stringify(paths)},"definitions":{`;
  for (const some of definitionsOf(catalog)) {
    yield before + JSON.stringify(Object.fromEntries(some)).slice(1, -1);
    before = ",";
  }
  yield "}}";
}

/** Streams the document as gnostic's `openapi.v2.Document`. Decoders merge the repetitions of the field `definitions`. */
export function* openApiV2Protobuf(catalog: ResourceCatalog): Generator<Uint8Array> {
  const head = new FieldWriter();
  head.bytesField(1, "2.0");
  head.nested(2, () => {
    head.bytesField(1, INFO.title);
    head.bytesField(2, INFO.version);
  });
  head.nested(8, () => writeNamed(head, 2, patchPaths(catalog), writePathItem));
  yield head.finish();
  for (const some of definitionsOf(catalog)) {
    const writer = new FieldWriter();
    writer.nested(9, () => writeNamed(writer, 1, some, writeSchema));
    yield writer.finish();
  }
}

function patchPaths(catalog: ResourceCatalog): [string, Resource][] {
  const served = [...catalog.groups.values()].flat().flatMap(({ resources }) => resources);
  return served.filter(({ verbs }) => verbs.includes("patch")).map((one) => [`${collectionPath(one)}/{name}`, one]);
}

function pathItemOf({ group, version, kind, namespaced }: Resource): object {
  const placeholders = namespaced ? ["name", "namespace"] : ["name"];
  return {
    parameters: placeholders.map((name) => ({ name, in: "path", required: true, type: "string" })),
    patch: {
      parameters: WRITE_OPTIONS.map((name) => ({ name, in: "query", type: "string" })),
      responses: { 200: { description: "OK" } },
      [KINDS]: { group, version, kind },
    },
  };
}

/** Writes the parts of a `PathItem` that Kubernetes' clients read. */
function writePathItem(writer: FieldWriter, { group, version, kind }: Resource): void {
  writer.nested(8, () => {
    for (const name of WRITE_OPTIONS) writer.nested(8, () => writeQueryParameter(writer, name));
    writeNamed(writer, 13, [[KINDS, { group, version, kind }]], writeAny);
  });
}

/** Writes a `ParametersItem`, which wraps a query parameter in three messages. */
function writeQueryParameter(writer: FieldWriter, name: string): void {
  writer.nested(1, () => writer.nested(2, () => writer.nested(3, () => writer.bytesField(4, name))));
}

function* definitionsOf(catalog: ResourceCatalog): Generator<[string, Schema][]> {
  for (const some of allSchemas(catalog))
    yield some.map(([name, schema]) => [name, definitionOf(name, schema as Schema)]);
}

function definitionOf(name: string, schema: Schema): Schema {
  // Quantity and IntOrString are strings in Kubernetes' v2. OpenTofu's provider crashes if they have no type.
  if (Object.values(NAMED).some(([scalar]) => scalar === name)) return { ...converted(schema), type: "string" };
  return schema[PRESERVES_UNKNOWN] === true ? { type: "object", [KINDS]: schema[KINDS] } : converted(schema);
}

/**
 * Converts a schema of v3. Since v2 cannot express alternatives, null or unknown fields, such values lose their
 * constraints, as in Kubernetes. A client that validates against the result rejects no valid object.
 */
function converted(schema: Schema): Schema {
  const { allOf, anyOf: _any, oneOf: _one, not: _not, nullable, ...plain } = schema;
  const { $ref = allOf?.[0]?.$ref, type: _type, items, properties, ...untyped } = plain;
  if ($ref !== undefined) {
    return { ...untyped, default: undefined, $ref: $ref.replace("#/components/schemas/", "#/definitions/") };
  }
  if (nullable === true || schema[PRESERVES_UNKNOWN] === true) return untyped;
  const { additionalProperties: values, required } = plain;
  const fields = Object.entries(properties ?? {}).map(([name, field]) => [name, converted(field)]);
  return {
    ...plain,
    ...(items && { items: converted(items) }),
    ...(properties && { properties: Object.fromEntries(fields) }),
    ...(typeof values === "object" && values !== null && { additionalProperties: converted(values) }),
    ...(required && { required: required.filter((name) => properties?.[name]?.["nullable"] !== true) }),
  };
}

/** Writes a `Schema` without the constraints on scalars, which Kubernetes' parser ignores. */
function writeSchema(writer: FieldWriter, schema: Schema): void {
  const { $ref, additionalProperties: values, description, format, items, properties, required = [], type } = schema;
  if ($ref) writer.bytesField(1, $ref);
  if (format) writer.bytesField(2, format);
  if (description) writer.bytesField(4, description);
  if (schema["default"] !== undefined) writer.nested(5, () => writeAny(writer, schema["default"]));
  for (const name of required) writer.bytesField(19, name);
  if (values && values !== true) writer.nested(21, () => writer.nested(1, () => writeSchema(writer, values)));
  if (type) writer.nested(22, () => writer.bytesField(1, type));
  if (items) writer.nested(23, () => writer.nested(1, () => writeSchema(writer, items)));
  const fields = Object.entries(properties ?? {});
  if (fields.length > 0) writer.nested(25, () => writeNamed(writer, 1, fields, writeSchema));
  const extensions = Object.entries(schema).filter(([keyword]) => keyword.startsWith("x-"));
  writeNamed(writer, 31, extensions, writeAny);
}

/** Writes an `Any`, whose value is YAML. Unlike JSON, YAML allows no control character in a string. */
function writeAny(writer: FieldWriter, value: unknown): void {
  const escape = (char: string): string => `\\u00${char.charCodeAt(0).toString(16)}`;
  writer.bytesField(2, JSON.stringify(value).replaceAll(/\p{Cc}/gu, escape));
}

/** Writes a repeated field of messages with a name and a value. */
function writeNamed<T>(
  writer: FieldWriter,
  number: number,
  entries: readonly (readonly [string, T])[],
  write: (writer: FieldWriter, value: T) => void,
): void {
  for (const [name, value] of entries) {
    writer.nested(number, () => {
      writer.bytesField(1, name);
      writer.nested(2, () => write(writer, value));
    });
  }
}
