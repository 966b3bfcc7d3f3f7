import { type JsonObject, MAX_ELEMENTS, ObjectMeta, isObject, shorten, tooManyElements } from "@trireme/api";
import { TriremeError, ownValue } from "@trireme/base";
import type { JsonSchema } from "./json-schema.ts";
import { META_FIELDS, type SchemaNode } from "./schema-node.ts";

/** Maximum nesting depth, which bounds recursion. */
const MAX_DEPTH = 100;
/** Maximum number of unknown fields to report. */
const MAX_UNKNOWN = 100;

/**
 * Prunes unknown fields from a custom object. Returns the pruned copy and the removed paths. Preserves apiVersion, kind
 * and metadata. Throws BadRequest if the object is nested too deeply, and RequestEntityTooLarge if it has too many
 * elements.
 */
export function pruneUnknown(schema: SchemaNode, object: unknown): { value: unknown; unknown: string[] } {
  const pruner = new Pruner();
  const root = { ...schema.source, "x-kubernetes-embedded-resource": true };
  const value = pruner.prune(root, object, "", 0);
  return { value, unknown: pruner.unknown.toSorted() };
}

/** Returns the paths of the fields in `value` that the schema does not declare. */
export function unknownFields(schema: JsonSchema, value: unknown): readonly string[] {
  const pruner = new Pruner();
  pruner.prune(schema, value, "", 0);
  return pruner.unknown;
}

class Pruner {
  readonly unknown: string[] = [];
  private elements = 0;

  /** Returns a pruned copy. `keep` preserves unknown fields even without `x-kubernetes-preserve-unknown-fields`. */
  prune(schema: JsonSchema | undefined, value: unknown, path: string, depth: number, keep = false): unknown {
    if (typeof value !== "object" || value === null) return value;
    if (++this.elements > MAX_ELEMENTS) throw tooManyElements();
    if (depth > MAX_DEPTH) {
      throw new TriremeError("BadRequest", `${shorten(path)}: nested deeper than ${MAX_DEPTH} levels`);
    }
    const keeps = keep || (schema?.["x-kubernetes-preserve-unknown-fields"] ?? false);
    if (Array.isArray(value)) {
      return value.map((item, index) => this.prune(schema?.items, item, `${path}[${index}]`, depth + 1, keeps));
    }
    return this.object(schema, value as JsonObject, path, depth, keeps);
  }

  private object(
    schema: JsonSchema | undefined,
    object: JsonObject,
    path: string,
    depth: number,
    keeps: boolean,
  ): JsonObject {
    const result: JsonObject = {};
    const isResource = schema?.["x-kubernetes-embedded-resource"] ?? false;
    for (const key of Object.keys(object)) {
      const fieldPath = path === "" ? key : `${path}.${key}`;
      const field = ownValue(schema?.properties, key) ?? schema?.additionalProperties;
      if (key === "__proto__") {
        this.report(fieldPath);
      } else if (isResource && META_FIELDS.has(key)) {
        const kept = this.prune(undefined, object[key], fieldPath, depth + 1, true);
        result[key] = key === "metadata" ? this.knownMetadata(kept, fieldPath) : kept;
      } else if (field) {
        result[key] = this.prune(field === true ? undefined : field, object[key], fieldPath, depth + 1);
      } else if (keeps) {
        result[key] = this.prune(undefined, object[key], fieldPath, depth + 1, true);
      } else {
        this.report(fieldPath);
      }
    }
    return result;
  }

  /** Returns the metadata of an embedded resource without unknown fields. */
  private knownMetadata(metadata: unknown, path: string): unknown {
    if (!isObject(metadata)) return metadata;
    const unknown = Object.keys(metadata).filter((key) => !Object.hasOwn(ObjectMeta.fields, key));
    if (unknown.length === 0) return metadata;
    for (const key of unknown) this.report(`${path}.${key}`);
    return Object.fromEntries(Object.entries(metadata).filter(([key]) => !unknown.includes(key)));
  }

  private report(path: string): void {
    if (this.unknown.length < MAX_UNKNOWN) this.unknown.push(shorten(path));
  }
}
