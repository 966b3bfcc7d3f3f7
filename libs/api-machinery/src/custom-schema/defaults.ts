import { type JsonObject, isObject } from "@trireme/api";
import { TriremeError, ownValue } from "@trireme/base";
import type { JsonSchema } from "./json-schema.ts";
import { type SchemaNode, fieldSchemaOf } from "./schema-node.ts";

/** Maximum total size of the defaults added to one object, as JSON. The store would reject anything larger. */
const MAX_DEFAULTED = 1_500_000;

/**
 * Applies schema defaults to a custom object and drops nulls in non-nullable fields, as in Kubernetes. Idempotent. The
 * result is not a deep copy: it may alias the input and the schema's default values.
 */
export function applySchemaDefaults(schema: SchemaNode, object: unknown): unknown {
  return new Defaulter().apply(schema.source, object);
}

class Defaulter {
  private inserted = 0;

  apply(schema: JsonSchema | undefined, value: unknown): unknown {
    if (schema === undefined || typeof value !== "object" || value === null) return value;
    return Array.isArray(value) ? this.list(schema, value) : this.object(schema, value as JsonObject);
  }

  private list({ items }: JsonSchema, list: readonly unknown[]): readonly unknown[] {
    if (!items) return list;
    let changed = false;
    const result = list.map((item) => {
      // Keep a null item that has no default, so that the list length does not change.
      const next = item === null && !items.nullable ? this.defaultOf(items, null) : this.apply(items, item);
      changed ||= next !== item;
      return next;
    });
    return changed ? result : list;
  }

  private object(schema: JsonSchema, object: JsonObject): JsonObject {
    let result = object;
    const change = (): JsonObject => (result === object ? (result = { ...object }) : result);
    for (const key of Object.keys(object)) {
      const field = fieldSchemaOf(schema, key);
      const value = object[key];
      if (field === undefined) continue;
      const next = value === null && !field.nullable ? this.defaultOf(field, undefined) : this.apply(field, value);
      if (next === undefined) delete change()[key];
      else if (next !== value) change()[key] = next;
    }
    for (const [key, field] of Object.entries(schema.properties ?? {})) {
      if (isSet(field.default) && ownValue(object, key) === undefined) change()[key] = this.defaultOf(field, undefined);
    }
    return result;
  }

  /** Returns the field's default with nested defaults applied, or `otherwise` if there is no default. */
  private defaultOf(schema: JsonSchema, otherwise: unknown): unknown {
    if (!isSet(schema.default)) return otherwise;
    this.inserted += sizeOf(schema.default);
    if (this.inserted > MAX_DEFAULTED) {
      throw new TriremeError("RequestEntityTooLarge", `the object has more than ${MAX_DEFAULTED} bytes of defaults`);
    }
    return this.apply(schema, schema.default);
  }
}

function isSet(value: unknown): boolean {
  return value !== undefined && value !== null;
}

/** Caches the JSON size of object and list defaults. */
const sizes = new WeakMap<object, number>();

function sizeOf(value: unknown): number {
  if (typeof value === "string") return value.length;
  if (!isObject(value) && !Array.isArray(value)) return 8;
  const size = sizes.get(value) ?? JSON.stringify(value).length;
  sizes.set(value, size);
  return size;
}
