import { ownValue } from "@trireme/base";
import type { JsonSchema } from "./json-schema.ts";

const NO_NODES: ReadonlyMap<string, SchemaNode> = new Map();

/**
 * An immutable node in a CRD's structural schema. It wraps the CRD's JSON, which is already in the watch cache. Child
 * nodes are created lazily, so unused schemas cost no extra memory.
 */
export class SchemaNode {
  /** The underlying JSON schema. Intended for use only within `custom-schema/`. */
  readonly source: JsonSchema;
  private fields: ReadonlyMap<string, SchemaNode> | undefined;
  private values: SchemaNode | undefined;
  private elements: SchemaNode | undefined;

  constructor(source: JsonSchema) {
    this.source = source;
  }

  get type(): "object" | "array" | "string" | "integer" | "number" | "boolean" | undefined {
    return (this.source.type || undefined) as SchemaNode["type"];
  }

  get intOrString(): boolean {
    return this.source["x-kubernetes-int-or-string"] ?? false;
  }

  get nullable(): boolean {
    return this.source.nullable ?? false;
  }

  get preserveUnknownFields(): boolean {
    return this.source["x-kubernetes-preserve-unknown-fields"] ?? false;
  }

  get properties(): ReadonlyMap<string, SchemaNode> {
    const { properties } = this.source;
    if (!properties) return NO_NODES;
    this.fields ??= new Map(Object.entries(properties).map(([name, schema]) => [name, new SchemaNode(schema)]));
    return this.fields;
  }

  get additionalProperties(): SchemaNode | undefined {
    const schema = valueSchemaOf(this.source);
    if (schema !== undefined) this.values ??= new SchemaNode(schema);
    return this.values;
  }

  get items(): SchemaNode | undefined {
    if (this.source.items) this.elements ??= new SchemaNode(this.source.items);
    return this.elements;
  }

  get listType(): "atomic" | "set" | "map" {
    return (this.source["x-kubernetes-list-type"] ?? "atomic") as SchemaNode["listType"];
  }

  get listMapKeys(): readonly string[] {
    return this.source["x-kubernetes-list-map-keys"] ?? [];
  }

  get mapType(): "granular" | "atomic" {
    return (this.source["x-kubernetes-map-type"] ?? "granular") as SchemaNode["mapType"];
  }

  get default(): unknown {
    return this.source.default;
  }
}

/** Returns `additionalProperties` if it is a schema rather than a boolean. */
export function valueSchemaOf(schema: JsonSchema): JsonSchema | undefined {
  const values = schema.additionalProperties;
  return typeof values === "object" && values !== null ? values : undefined;
}

/** Returns a field's schema from `properties`, falling back to `additionalProperties`. */
export function fieldSchemaOf(schema: JsonSchema, key: string): JsonSchema | undefined {
  return ownValue(schema.properties, key) ?? valueSchemaOf(schema);
}

/** Fields common to all Kubernetes objects, which a CRD schema does not need to declare. */
export const META_FIELDS: ReadonlySet<string> = new Set(["apiVersion", "kind", "metadata"]);
