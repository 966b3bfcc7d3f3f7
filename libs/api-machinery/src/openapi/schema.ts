import type { Field, Message, Presence, Scalar } from "@trireme/api";
import { describeField, describeMessage } from "./descriptions.ts";

/** Any JSON object within an OpenAPI document. */
export type OpenApiObject = Record<string, unknown>;

/** Returns the schema name of a message, such as `io.k8s.api.core.v1.Pod`. */
export function schemaName(message: Message): string {
  return `${message.package}.${message.name}`;
}

export function schemaRef(message: Message): OpenApiObject {
  return { $ref: `#/components/schemas/${schemaName(message)}` };
}

/** Returns the OpenAPI schemas for `roots` and every type that they reference, keyed by name. */
export function schemasOf(roots: readonly Message[]): OpenApiObject {
  const seen = new Map<string, Message>();
  const visit = (message: Message): void => {
    if (seen.has(schemaName(message))) return;
    seen.set(schemaName(message), message);
    for (const [, { definition }] of publishedFields(message)) {
      if (typeof definition.of !== "string") visit(definition.of);
    }
  };
  for (const root of roots) visit(root);
  const schemas = [...seen].map(([name, message]): [string, OpenApiObject] => [name, schemaOf(message)]);
  return Object.fromEntries([...schemas, ...Object.values(NAMED)].toSorted(([a], [b]) => (a < b ? -1 : 1)));
}

/** Scalars with a named schema, which `kubectl explain` displays. */
export const NAMED: Readonly<Record<"quantity" | "intOrString", [name: string, schema: OpenApiObject]>> = {
  quantity: [
    "io.k8s.apimachinery.pkg.api.resource.Quantity",
    { description: "Resource quantity, such as 500m, 2 or 1.5Gi.", oneOf: [{ type: "string" }, { type: "number" }] },
  ],
  intOrString: [
    "io.k8s.apimachinery.pkg.util.intstr.IntOrString",
    {
      description: "Integer or string, such as a port name or a percentage.",
      format: "int-or-string",
      oneOf: [{ type: "integer" }, { type: "string" }],
    },
  ],
};

function schemaOf(message: Message): OpenApiObject {
  const fields = publishedFields(message);
  const required = fields.filter(([, { presence }]) => presence === "required").map(([name]) => name);
  const description = describeMessage(message);
  const properties = Object.fromEntries(fields.map(([name, field]) => [name, propertyOf(message, name, field)]));
  return {
    ...(description === undefined ? {} : { description }),
    type: "object",
    ...(required.length > 0 ? { required } : {}),
    ...(fields.length > 0 ? { properties } : {}),
    ...(message.kind === undefined ? {} : { "x-kubernetes-group-version-kind": [message.kind] }),
    ...(message.atomic ? { "x-kubernetes-map-type": "atomic" } : {}),
  };
}

function propertyOf(message: Message, name: string, field: Field<unknown, Presence>): OpenApiObject {
  const { shape, of, rule, retainKeys, replace, values } = field.definition;
  const description = describeField(message, name);
  const about = description === undefined ? {} : { description };
  const item = typeof of === "string" ? scalarSchema(of) : schemaRef(of);
  if (shape === "map") {
    return { ...about, type: "object", additionalProperties: item, ...mapType(field) };
  }
  if (shape === "one") {
    const strategy = retainKeys || replace ? { "x-kubernetes-patch-strategy": replace ? "replace" : "retainKeys" } : {};
    // OpenAPI 3.0 ignores siblings of `$ref`, so wrap the reference in `allOf`.
    if (typeof of !== "string") return { ...about, allOf: [item], default: {}, ...mapType(field), ...strategy };
    if (Object.hasOwn(NAMED, of)) return { ...about, allOf: [item] };
    // Clients that merge a list of ports need the default of its key.
    const key = name === "protocol" && /^(?:Container|Service)Port$/.test(message.name) ? { default: "TCP" } : {};
    return { ...about, ...item, ...key, ...(values === undefined ? {} : { enum: values }) };
  }
  const strategies = [...(rule.patchKey === undefined ? [] : ["merge"]), ...(retainKeys ? ["retainKeys"] : [])];
  return {
    ...about,
    type: "array",
    items: item,
    // As in Kubernetes, the items of a list kind have no list type.
    ...(message.kind !== undefined && name === "items" ? {} : { "x-kubernetes-list-type": rule.type }),
    ...(rule.type === "map" ? { "x-kubernetes-list-map-keys": rule.keys } : {}),
    ...(rule.patchKey ? { "x-kubernetes-patch-merge-key": rule.patchKey } : {}),
    ...(strategies.length > 0 ? { "x-kubernetes-patch-strategy": strategies.join(",") } : {}),
  };
}

function mapType({ definition: { atomic, granular } }: Field<unknown, Presence>): OpenApiObject {
  if (granular) return { "x-kubernetes-map-type": "granular" };
  return atomic ? { "x-kubernetes-map-type": "atomic" } : {};
}

function scalarSchema(of: Scalar): OpenApiObject {
  switch (of) {
    case "quantity":
    case "intOrString":
      return { $ref: `#/components/schemas/${NAMED[of][0]}` };
    case "string":
      return { type: "string" };
    case "bool":
      return { type: "boolean" };
    case "int32":
    case "int64":
      return { type: "integer", format: of };
    case "double":
      return { type: "number", format: "double" };
    case "time":
    case "microTime":
      return { type: "string", format: "date-time" };
    case "bytes":
      return { type: "string", format: "byte" };
    case "strings":
      return { type: "array", items: { type: "string" } };
    case "any":
      return { type: "object" };
  }
}

function publishedFields({ fields }: Message): [string, Message["fields"][string]][] {
  return Object.entries(fields).filter(([, { definition }]) => !definition.unpublished);
}
