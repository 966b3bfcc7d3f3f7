import { type Problems, jsonEqual } from "@trireme/api";
import { ownValue } from "@trireme/base";
import type { JsonSchema } from "./json-schema.ts";
import { checkListType, checkMapType } from "./merge-types.ts";
import { META_FIELDS } from "./schema-node.ts";

type Level = "root" | "item" | "field";

interface Position {
  readonly level: Level;
  /** Whether the node is under apiVersion, kind or metadata of the root or of an embedded resource. */
  readonly inMetadata: boolean;
  /** If set, defaults are forbidden at this position, and this is the reason. */
  readonly noDefaults?: string;
}

const TYPES = ["array", "boolean", "integer", "number", "object", "string"];
const INT_OR_STRING: readonly JsonSchema[] = [{ type: "integer" }, { type: "string" }];

/** Reports violations of the structural schema rules. Error messages match Kubernetes. */
export function checkStructural(schema: JsonSchema, path: string, problems: Problems): void {
  if (schema.nullable) problems.forbidden(`${path}.nullable`, "nullable cannot be true at the root");
  checkNode(schema, path, { level: "root", inMetadata: false }, problems);
}

function checkNode(schema: JsonSchema, path: string, position: Position, problems: Problems): void {
  checkGeneral(schema, path, position, problems);
  checkPresenceOfType(schema, path, position, problems);
  checkResourceFields(schema, path, position, problems);
  checkMapType(schema, path, problems);
  checkListType(schema, path, problems);
  // Fields used in `allOf`, `anyOf`, `oneOf` or `not` must also be declared outside them. Kubernetes enforces this only
  // at the root.
  checkJunctors(schema, position.level === "root" ? schema : "any", path, path, problems);
  const { items, properties, additionalProperties } = schema;
  const next: Position = { ...position, level: "field" };
  if (items) checkNode(items, `${path}.items`, { ...next, level: "item" }, problems);
  else if (schema.type === "array") problems.required(`${path}.items`, "must be specified");
  if (typeof additionalProperties === "object" && additionalProperties !== null) {
    const noDefaults = "inside additionalProperties applying to object metadata";
    const inside = position.inMetadata ? { ...next, noDefaults } : next;
    checkNode(additionalProperties, `${path}.additionalProperties`, inside, problems);
  }
  const isResource = position.level === "root" || schema["x-kubernetes-embedded-resource"];
  for (const [name, property] of Object.entries(properties ?? {})) {
    const isMeta = isResource && META_FIELDS.has(name);
    const inside = !isMeta ? next : { ...next, inMetadata: true };
    const noDefaults = `in top-level ${name}`;
    const at = isMeta && position.level === "root" ? { ...inside, noDefaults } : inside;
    checkNode(property, `${path}.properties[${name}]`, at, problems);
  }
}

function checkGeneral(schema: JsonSchema, path: string, { level, noDefaults }: Position, problems: Problems): void {
  const { type, additionalProperties: additional } = schema;
  if (type === "null") {
    problems.forbidden(`${path}.type`, "type cannot be set to null, use nullable as an alternative");
  } else if (type && !TYPES.includes(type)) problems.notSupported(`${path}.type`, type, TYPES);
  if (noDefaults !== undefined && schema.default !== undefined && schema.default !== null) {
    problems.forbidden(`${path}.default`, `must not be set ${noDefaults}`);
  }
  if (schema.uniqueItems) {
    const reason = "uniqueItems cannot be set to true since the runtime complexity becomes quadratic";
    problems.forbidden(`${path}.uniqueItems`, reason);
  }
  if (additional !== undefined && additional !== null) {
    const hasProperties = Object.keys(schema.properties ?? {}).length > 0;
    const at = `${path}.additionalProperties`;
    if (hasProperties && additional !== true) {
      problems.forbidden(at, "additionalProperties and properties are mutual exclusive");
    }
    if (level === "root") problems.forbidden(at, "must not be used at the root");
    if (schema["x-kubernetes-embedded-resource"]) {
      problems.forbidden(at, "must not be used if x-kubernetes-embedded-resource is set");
    }
  }
  if (schema["x-kubernetes-preserve-unknown-fields"] === false) {
    problems.invalid(`${path}.x-kubernetes-preserve-unknown-fields`, false, "must be true or undefined");
  }
  if (schema["x-kubernetes-int-or-string"]) {
    for (const name of ["x-kubernetes-preserve-unknown-fields", "x-kubernetes-embedded-resource"] as const) {
      const reason = "must be false if x-kubernetes-int-or-string is true";
      if (schema[name]) problems.invalid(`${path}.${name}`, true, reason);
    }
  }
}

function checkPresenceOfType(schema: JsonSchema, path: string, { level }: Position, problems: Problems): void {
  const { type } = schema;
  const isEmbedded = schema["x-kubernetes-embedded-resource"];
  if (isEmbedded && type !== "object") {
    const reason = "must be object if x-kubernetes-embedded-resource is true";
    if (type) problems.invalid(`${path}.type`, type, reason);
    else problems.required(`${path}.type`, reason);
  } else if (!type && !schema["x-kubernetes-int-or-string"] && !schema["x-kubernetes-preserve-unknown-fields"]) {
    const places = { root: "at the root", item: "for specified array items", field: "for specified object fields" };
    problems.required(`${path}.type`, `must not be empty ${places[level]}`);
  }
  if (level === "root" && type && type !== "object") {
    problems.invalid(`${path}.type`, type, "must be object at the root");
  }
}

function checkResourceFields(schema: JsonSchema, path: string, position: Position, problems: Problems): void {
  const isRoot = position.level === "root";
  const isEmbedded = schema["x-kubernetes-embedded-resource"];
  if (isEmbedded && position.inMetadata) {
    problems.forbidden(`${path}.x-kubernetes-embedded-resource`, "must not be used inside of resource meta");
  }
  if (!isRoot && !isEmbedded) return;
  const properties = schema.properties ?? {};
  for (const [name, type] of Object.entries({ kind: "string", apiVersion: "string", metadata: "object" })) {
    const given = ownValue(properties, name);
    if (given !== undefined && given.type !== type) {
      problems.invalid(`${path}.properties[${name}].type`, given.type ?? "", `must be ${type}`);
    }
  }
  const metadata = ownValue(properties, "metadata");
  if (isRoot && metadata !== undefined) {
    const { type: _type, default: _default, properties: fields, ...others } = metadata;
    const names = Object.keys(fields ?? {});
    const isRestricted = names.every((name) => name === "name" || name === "generateName");
    if (!isRestricted || Object.values(others).some(isNonZero)) {
      const reason = "must not specify anything other than name and generateName, but metadata is implicitly specified";
      problems.forbidden(`${path}.properties[metadata]`, reason);
    }
  }
  if (isEmbedded && !schema["x-kubernetes-preserve-unknown-fields"] && Object.keys(properties).length === 0) {
    const extension = "x-kubernetes-embedded-resource is true without x-kubernetes-preserve-unknown-fields";
    problems.required(`${path}.properties`, `must not be empty if ${extension}`);
  }
}

/** Validates `allOf`, `anyOf`, `oneOf` and `not`. Any fields they use must be declared in the outer schema, `spine`. */
function checkJunctors(
  schema: JsonSchema,
  spine: JsonSchema | "any",
  path: string,
  spinePath: string,
  problems: Problems,
): void {
  for (const name of ["anyOf", "allOf", "oneOf"] as const) {
    // `anyOf: [{type: integer}, {type: string}]` is allowed, either directly or in the first `allOf` entry.
    if (name === "anyOf" && jsonEqual(schema.anyOf, INT_OR_STRING)) continue;
    for (const [index, alternative] of (schema[name] ?? []).entries()) {
      checkRestriction(alternative, spine, `${path}.${name}[${index}]`, spinePath, problems);
    }
  }
  if (schema.not) checkRestriction(schema.not, spine, `${path}.not`, spinePath, problems);
}

const FORBIDDEN = new Map<keyof JsonSchema, string>([
  ["type", "empty"],
  ["additionalProperties", "undefined"],
  ["default", "undefined"],
  ["title", "empty"],
  ["description", "empty"],
  ["nullable", "false"],
  ["x-kubernetes-preserve-unknown-fields", "false"],
  ["x-kubernetes-embedded-resource", "false"],
  ["x-kubernetes-int-or-string", "false"],
  ["x-kubernetes-list-map-keys", "empty"],
  ["x-kubernetes-list-type", "undefined"],
  ["x-kubernetes-map-type", "undefined"],
  ["x-kubernetes-validations", "empty"],
]);

/** Validates a subschema of `allOf`, `anyOf`, `oneOf` or `not`. It may only constrain fields declared in `spine`. */
function checkRestriction(
  schema: JsonSchema,
  spine: JsonSchema | "any" | undefined,
  path: string,
  spinePath: string,
  problems: Problems,
): void {
  if (!spine) {
    problems.required(spinePath, `because it is defined in ${path}`);
    return;
  }
  for (const [name, expected] of FORBIDDEN) {
    if (isNonZero(schema[name])) problems.forbidden(`${path}.${name}`, `must be ${expected} to be structural`);
  }
  checkJunctors(schema, spine, path, spinePath, problems);
  const items = spine === "any" ? spine : spine.items;
  if (schema.items) checkRestriction(schema.items, items, `${path}.items`, `${spinePath}.items`, problems);
  for (const [name, property] of Object.entries(schema.properties ?? {})) {
    const at = `properties[${name}]`;
    if (name === "metadata") problems.forbidden(`${path}.${at}`, "must not be specified in a nested context");
    const declared = spine === "any" ? spine : ownValue(spine.properties, name);
    checkRestriction(property, declared, `${path}.${at}`, `${spinePath}.${at}`, problems);
  }
}

/** Whether a value differs from Go's zero value. Zero values are treated as unset. */
function isNonZero(value: unknown): boolean {
  return Boolean(value) && !(Array.isArray(value) && value.length === 0);
}
