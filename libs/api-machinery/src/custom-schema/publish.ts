import { ObjectMeta } from "@trireme/api";
import { schemaRef } from "../openapi/schema.ts";
import type { JsonSchema } from "./json-schema.ts";
import type { SchemaNode } from "./schema-node.ts";

// Kubernetes' conformance tests match the first words of these descriptions.
const RESOURCE_FIELDS = {
  apiVersion: { type: "string", description: "APIVersion defines the group and version of the object's schema." },
  kind: { type: "string", description: "Kind is the name of the object's type, in CamelCase." },
  metadata: { description: "Standard object's metadata.", allOf: [schemaRef(ObjectMeta)], default: {} },
};

/**
 * Returns the schema to publish in OpenAPI v3, with apiVersion, kind and metadata added. The result aliases the source
 * schema and must not be mutated.
 */
export function publishedSchema(schema: SchemaNode): object {
  return publish(schema.source, true);
}

function publish(schema: JsonSchema, isRoot: boolean): JsonSchema {
  const { items, properties, additionalProperties } = schema;
  const isEmbedded = schema["x-kubernetes-embedded-resource"] ?? false;
  const fields = Object.entries(properties ?? {}).map(([name, field]) => [name, publish(field, false)] as const);
  const publishedFields = isRoot || isEmbedded ? { ...Object.fromEntries(fields), ...RESOURCE_FIELDS } : undefined;
  const isChanged = fields.some(([name, field]) => field !== properties![name]);
  const newItems = items && publish(items, false);
  const isMap = typeof additionalProperties === "object" && additionalProperties !== null;
  const newValues = isMap ? publish(additionalProperties, false) : additionalProperties;
  if (!publishedFields && !isChanged && newItems === items && newValues === additionalProperties) return schema;
  return {
    ...schema,
    ...(publishedFields || isChanged ? { properties: publishedFields ?? Object.fromEntries(fields) } : {}),
    ...(newItems ? { items: newItems } : {}),
    ...(newValues ? { additionalProperties: newValues } : {}),
    ...(isEmbedded ? { required: [...new Set([...(schema.required ?? []), "kind", "apiVersion"])] } : {}),
  } as JsonSchema;
}
