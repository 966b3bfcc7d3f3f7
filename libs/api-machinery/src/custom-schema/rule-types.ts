import { ownValue } from "@trireme/base";
import { BOOL, BYTES, DOUBLE, DURATION, DYN, INT, STRING, TIMESTAMP, type Type, listOf, mapOf } from "@trireme/cel";
import { objectType } from "../rules/object-type.ts";
import type { JsonSchema } from "./json-schema.ts";
import { valueSchemaOf } from "./schema-node.ts";

/** Kubernetes' maximum request size, which bounds lists and strings that declare no maximum. */
export const MAX_REQUEST_BYTES = 3 * 1024 * 1024;

/** Size bound for types that Kubernetes' cost estimator treats as free to compare: scalars, objects and map keys. */
const FREE = { maxSize: 0 };
const NAME: Type = { ...STRING, maxSize: MAX_REQUEST_BYTES - 2 };
const metadata = objectType((name) => (name === "name" || name === "generateName" ? NAME : undefined));
const META_TYPES = new Map([
  ["apiVersion", NAME],
  ["kind", NAME],
  ["metadata", metadata],
]);

/**
 * Returns the CEL type for a schema, or undefined if it is not accessible from CEL. Resources implicitly expose
 * apiVersion, kind, metadata.name and metadata.generateName.
 */
export function ruleType(schema: JsonSchema, isResource: boolean): Type | undefined {
  if (schema["x-kubernetes-int-or-string"]) return { ...DYN, maxSize: textSize(schema) };
  switch (schema.type) {
    case "boolean":
      return { ...BOOL, ...FREE };
    case "integer":
      return { ...INT, ...FREE };
    case "number":
      return { ...DOUBLE, ...FREE };
    case "string":
      return textType(schema);
    case "array": {
      const item = schema.items && partType(schema.items);
      if (!item) return undefined;
      const list = listOf(item, limitOf(schema.maxItems) ?? fitting(minSize(schema.items!) + 1));
      const listType = schema["x-kubernetes-list-type"] ?? "atomic";
      return listType === "atomic" ? list : { ...list, identity: schema["x-kubernetes-list-map-keys"] ?? [] };
    }
    case "object": {
      const values = valueSchemaOf(schema);
      if (values === undefined) return resourceType(schema, isResource);
      const value = partType(values);
      if (!value) return undefined;
      return mapOf({ ...STRING, ...FREE }, value, limitOf(schema.maxProperties) ?? fitting(minSize(values) + 6));
    }
    default:
      return undefined;
  }
}

const partType = (schema: JsonSchema): Type | undefined =>
  ruleType(schema, schema["x-kubernetes-embedded-resource"] ?? false);

/** Returns how many elements of `size` bytes fit in a maximum-size request. */
const fitting = (size: number): number => Math.floor((MAX_REQUEST_BYTES - 2) / size);

const limitOf = (limit: number | bigint | undefined): number | undefined =>
  typeof limit === "number" ? Math.max(0, limit) : undefined;

function resourceType(schema: JsonSchema, isResource: boolean): Type {
  return objectType((key) => {
    const field = ownValue(schema.properties, key);
    // A declared metadata schema is used only if it has both name and generateName.
    const hasNames = field?.properties?.["name"] !== undefined && field.properties["generateName"] !== undefined;
    if (isResource && META_TYPES.has(key) && !(key === "metadata" && hasNames)) return META_TYPES.get(key);
    return field === undefined ? undefined : partType(field);
  });
}

function textType(schema: JsonSchema): Type {
  const maxSize = textSize(schema);
  switch (schema.format) {
    case "byte":
      return { ...BYTES, maxSize };
    case "duration":
      return { ...DURATION, maxSize: 32 };
    case "date":
      return { ...TIMESTAMP, maxSize: 12 };
    case "date-time":
      return { ...TIMESTAMP, maxSize: 32 };
    default:
      return { ...STRING, maxSize };
  }
}

function textSize(schema: JsonSchema): number {
  const { maxLength, enum: values } = schema;
  // A character takes up to 4 bytes in UTF-8.
  if (typeof maxLength === "number") return Math.max(0, maxLength) * (schema.format === "byte" ? 1 : 4);
  if (values?.length) return Math.max(...values.map((value) => (typeof value === "string" ? value.length : 0)));
  return MAX_REQUEST_BYTES - 2;
}

const minSizes = new WeakMap<JsonSchema, number>();

/** Returns the minimum serialized JSON size of a valid value. */
export function minSize(schema: JsonSchema): number {
  if (schema["x-kubernetes-int-or-string"]) return 1;
  switch (schema.type) {
    case "boolean":
      return 4;
    case "integer":
    case "number":
      return 1;
    case "string":
      return { duration: 3, date: 12, "date-time": 21 }[schema.format ?? ""] ?? 2;
    case "object":
      break;
    default:
      return 2;
  }
  const known = minSizes.get(schema);
  if (known !== undefined) return known;
  let size = 2;
  for (const name of new Set(schema.required)) {
    const field = ownValue(schema.properties, name);
    // A required field with a default can be omitted from the request, so it does not count.
    if (field !== undefined && (field.default ?? undefined) === undefined) size += name.length + minSize(field) + 4;
  }
  minSizes.set(schema, size);
  return size;
}
