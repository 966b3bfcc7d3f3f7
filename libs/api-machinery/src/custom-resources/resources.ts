import {
  type ConversionWebhook,
  type CustomKind,
  type CustomResourceDefinition,
  type CustomResourceDefinitionVersion,
  type KubeObject,
  type Message,
  ObjectMeta,
  type Resource,
  type Shape,
  type Subresource,
  apiVersionOf,
  fieldsOfPath,
  firstAt,
  isConditionTrue,
  jsonEqual,
  packageOf,
  parseJsonPath,
  ref,
} from "@trireme/api";
import { hasCode } from "@trireme/base";
import { objectShape } from "../apply/field-set.ts";
import { compactSchema } from "../custom-schema/compact.ts";
import { compileSchema } from "../custom-schema/compile.ts";
import { applySchemaDefaults } from "../custom-schema/defaults.ts";
import { pruneUnknown } from "../custom-schema/prune.ts";
import { publishedSchema } from "../custom-schema/publish.ts";
import { ruleType } from "../custom-schema/rule-types.ts";
import type { SchemaNode } from "../custom-schema/schema-node.ts";
import { validateCustom } from "../custom-schema/validate.ts";
import { printerOf } from "./printer.ts";

const VERBS = ["delete", "deletecollection", "get", "list", "patch", "create", "update", "watch"];
const SUBRESOURCE_VERBS = ["get", "patch", "update"];

/** The part of a CRD that is always kept in memory. Schemas are loaded on demand. */
type Definition = Pick<CustomResourceDefinition, "metadata" | "spec" | "status">;
type Version = CustomResourceDefinitionVersion;

/** Returns the conversion webhook's result for an object and target apiVersion. */
type Convert = (webhook: ConversionWebhook, object: KubeObject, apiVersion: string) => KubeObject;

/**
 * Returns one resource per served version of an established CRD. `schemaOf` returns a version's raw schema and is
 * called lazily.
 */
export function customResourcesOf(
  definition: Definition,
  schemaOf: (version: string) => unknown,
  convert: Convert,
): readonly Resource[] {
  if (!isConditionTrue(definition.status, "Established")) return [];
  const { versions } = definition.spec;
  const stored = versions.find(({ storage }) => storage);
  if (stored === undefined) return [];
  const resources: Resource[] = [];
  const context = { schemaOf, convert, resources };
  const storedResource = resourceOf(definition, stored, context);
  for (const version of versions.filter(({ served }) => served)) {
    resources.push(
      version === stored ? storedResource : resourceOf(definition, version, { ...context, storedResource }),
    );
  }
  return resources;
}

function resourceOf(
  definition: Definition,
  version: Version,
  context: {
    readonly schemaOf: (version: string) => unknown;
    readonly convert: Convert;
    /** All served versions of the resource. Still being populated during this call. */
    readonly resources: readonly Resource[];
    /** The resource in the storage version, if that differs from this version. */
    readonly storedResource?: Resource;
  },
): Resource {
  const { schemaOf, convert, resources, storedResource: stored } = context;
  const { group, scope } = definition.spec;
  const names = definition.status?.acceptedNames ?? definition.spec.names;
  const { kind, plural } = names;
  const { name } = version;
  const custom = { ...customKindOf(definition, version, () => schemaOf(name)), versions: resources };
  const isTerminating = custom.isTerminating;
  const resource: Resource = {
    group,
    version: name,
    resource: plural,
    kind,
    namespaced: scope === "Namespaced",
    singular: names.singular ?? kind.toLowerCase(),
    shortNames: names.shortNames ?? [],
    categories: names.categories ?? [],
    verbs: isTerminating ? VERBS.filter((verb) => verb !== "create") : VERBS,
    subresources: subresourcesOf(group, kind, version),
    schema: messageOf(group, name, kind),
    custom,
    conversion: {
      get stored() {
        return stored ?? resource;
      },
      toStored(served) {
        if (stored === undefined) return served;
        const apiVersion = apiVersionOf(stored);
        const { webhook } = custom;
        return webhook === undefined ? { ...served, apiVersion } : convert(webhook, served, apiVersion);
      },
      fromStored: currentForm(custom, apiVersionOf({ group, version: name }), convert),
    },
  };
  return resource;
}

function messageOf(group: string, version: string, kind: string): Message {
  return packageOf(`${group.split(".").toReversed().join(".")}.${version}`, group, version).kind(kind, {
    metadata: ref(1, ObjectMeta).always(),
  });
}

function subresourcesOf(group: string, kind: string, { name, subresources }: Version): Subresource[] {
  const status = { name: "status", group, version: name, kind, verbs: SUBRESOURCE_VERBS };
  const scale = { name: "scale", group: "autoscaling", version: "v1", kind: "Scale", verbs: SUBRESOURCE_VERBS };
  return [
    ...(subresources?.status === undefined ? [] : [status]),
    ...(subresources?.scale === undefined ? [] : [scale]),
  ];
}

/**
 * Returns a function that converts, prunes and defaults stored objects, which may have been written with an older
 * version or schema. It returns the same instance if nothing changes.
 */
function currentForm(custom: CustomKind, apiVersion: string, convert: Convert): (stored: KubeObject) => KubeObject {
  const known = new WeakMap<KubeObject, KubeObject>();
  const { webhook } = custom;
  return (stored) => {
    const before = known.get(stored);
    if (before !== undefined) return before;
    const converted = webhook === undefined ? stored : convert(webhook, stored, apiVersion);
    const current = { ...complete(custom, converted), apiVersion };
    const result = jsonEqual(current, stored) ? stored : current;
    known.set(stored, result);
    return result;
  };
}

/**
 * Prunes and defaults a stored object. Returns it unchanged if the result would exceed a limit, so that it stays
 * readable.
 */
function complete(custom: CustomKind, stored: KubeObject): KubeObject {
  try {
    return custom.withDefaults(custom.prune(stored).object);
  } catch (thrown) {
    if (!hasCode(thrown, "RequestEntityTooLarge")) throw thrown;
    return stored;
  }
}

function customKindOf(definition: Definition, version: Version, schemaOf: () => unknown): Omit<CustomKind, "versions"> {
  const { uid = "", generation = 0, deletionTimestamp, name } = definition.metadata;
  let compiled: SchemaNode | undefined;
  const schema = (): SchemaNode => (compiled ??= compileSchema(compactSchema(schemaOf()), "").schema);
  const { scale } = version.subresources ?? {};
  const { strategy, webhook } = definition.spec.conversion ?? {};
  const pathOf = (path: string): readonly string[] => fieldsOfPath(parseJsonPath(path)) ?? [];
  return {
    definition: name,
    listKind: definition.status?.acceptedNames?.listKind,
    isTerminating: deletionTimestamp !== undefined,
    warning: version.deprecated === true ? deprecationOf(definition, version) : undefined,
    prune(object) {
      const { value, unknown } = pruneUnknown(schema(), object);
      return { object: value as KubeObject, unknown };
    },
    withDefaults: (object) => applySchemaDefaults(schema(), object) as KubeObject,
    validate: (object, old) => validateCustom(schema(), object, old),
    type: () => ruleType(schema().source, true),
    shape: () => rootShape(schema()),
    printer: printerOf(version.additionalPrinterColumns),
    selectable: new Map(
      (version.selectableFields ?? []).map(({ jsonPath }) => {
        const path = parseJsonPath(jsonPath) ?? [];
        return [
          jsonPath.slice(1),
          (object: KubeObject) => {
            const value = firstAt(path, object);
            return value === undefined ? undefined : String(value);
          },
        ];
      }),
    ),
    scale: scale && {
      specReplicas: pathOf(scale.specReplicasPath),
      statusReplicas: pathOf(scale.statusReplicasPath),
      selector: scale.labelSelectorPath ? pathOf(scale.labelSelectorPath) : undefined,
    },
    webhook:
      strategy === "Webhook" && webhook?.clientConfig !== undefined
        ? { id: `${uid}-${generation}`, config: webhook.clientConfig }
        : undefined,
    // Not cached, unlike the compact schema: clients fetch the schemas of all CRDs, most of which are unused.
    published: () => publishedSchema(compileSchema(schemaOf(), "").schema) as Record<string, unknown>,
    hash: `${uid}-${generation}`,
  };
}

function deprecationOf({ spec }: Definition, { name, deprecationWarning }: Version): string {
  return deprecationWarning ?? `${spec.group}/${name} ${spec.names.kind} is deprecated`;
}

const METADATA_SHAPE = objectShape(ObjectMeta);

function rootShape(schema: SchemaNode): Shape {
  const root = shapeOf(schema);
  const child = (key: string): Shape =>
    key === "metadata" ? METADATA_SHAPE : root.type === "object" ? root.child(key) : { type: "leaf" };
  return { type: "object", child, isMap: false };
}

/** Merge strategy for schemaless values: objects merge by field, lists are atomic. */
const UNTYPED: Shape = { type: "object", child: () => UNTYPED, isMap: true };

function shapeOf(node: SchemaNode): Shape {
  const { items, additionalProperties, properties, listType, listMapKeys, preserveUnknownFields } = node;
  if (items !== undefined) {
    if (listType === "set") return { type: "set" };
    return listType === "map" ? { type: "keyed", keys: listMapKeys, item: shapeOf(items) } : { type: "leaf" };
  }
  if (node.mapType === "atomic") return { type: "leaf" };
  if (properties.size === 0 && additionalProperties === undefined) {
    return preserveUnknownFields ? UNTYPED : { type: "leaf" };
  }
  const others = additionalProperties === undefined ? UNTYPED : undefined;
  const child = (key: string): Shape => {
    const property = properties.get(key) ?? additionalProperties;
    return property === undefined ? others! : shapeOf(property);
  };
  return { type: "object", child, isMap: additionalProperties !== undefined };
}
