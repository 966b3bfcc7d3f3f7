import { type Problems, isObject } from "@trireme/api";
import { isNumeric } from "@trireme/base";
import { compilePattern } from "@trireme/cel";

/** A rule in the Common Expression Language (`x-kubernetes-validations`). */
export interface ValidationRule {
  readonly rule: string;
  readonly message?: string;
  readonly messageExpression?: string;
  readonly reason?: string;
  readonly fieldPath?: string;
  readonly optionalOldSelf?: boolean;
}

/** A CRD's `JSONSchemaProps`. Use {@link checkTypes} to verify that untrusted input has this type. */
export interface JsonSchema {
  readonly type?: string;
  readonly format?: string;
  readonly title?: string;
  readonly description?: string;
  readonly default?: unknown;
  readonly example?: unknown;
  readonly nullable?: boolean;
  readonly maximum?: number | bigint;
  readonly exclusiveMaximum?: boolean;
  readonly minimum?: number | bigint;
  readonly exclusiveMinimum?: boolean;
  readonly multipleOf?: number | bigint;
  readonly maxLength?: number | bigint;
  readonly minLength?: number | bigint;
  readonly pattern?: string;
  readonly maxItems?: number | bigint;
  readonly minItems?: number | bigint;
  readonly uniqueItems?: boolean;
  readonly maxProperties?: number | bigint;
  readonly minProperties?: number | bigint;
  readonly required?: readonly string[];
  readonly enum?: readonly unknown[];
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly additionalProperties?: JsonSchema | boolean;
  readonly items?: JsonSchema;
  readonly allOf?: readonly JsonSchema[];
  readonly anyOf?: readonly JsonSchema[];
  readonly oneOf?: readonly JsonSchema[];
  readonly not?: JsonSchema;
  readonly "x-kubernetes-preserve-unknown-fields"?: boolean;
  readonly "x-kubernetes-embedded-resource"?: boolean;
  readonly "x-kubernetes-int-or-string"?: boolean;
  readonly "x-kubernetes-list-type"?: string;
  readonly "x-kubernetes-list-map-keys"?: readonly string[];
  readonly "x-kubernetes-map-type"?: string;
  readonly "x-kubernetes-validations"?: readonly ValidationRule[];
}

type Shape =
  | "string"
  | "boolean"
  | "number"
  | "integer"
  | "any"
  | "strings"
  | "values"
  | "schema"
  | "schemas"
  | "schemaMap"
  | "schemaOrBoolean"
  | "rules";

const SHAPES: ReadonlyMap<string, Shape> = new Map(
  Object.entries({
    type: "string",
    format: "string",
    title: "string",
    description: "string",
    default: "any",
    example: "any",
    externalDocs: "any",
    nullable: "boolean",
    maximum: "number",
    exclusiveMaximum: "boolean",
    minimum: "number",
    exclusiveMinimum: "boolean",
    multipleOf: "number",
    maxLength: "integer",
    minLength: "integer",
    pattern: "string",
    maxItems: "integer",
    minItems: "integer",
    uniqueItems: "boolean",
    maxProperties: "integer",
    minProperties: "integer",
    required: "strings",
    enum: "values",
    properties: "schemaMap",
    additionalProperties: "schemaOrBoolean",
    items: "schema",
    allOf: "schemas",
    anyOf: "schemas",
    oneOf: "schemas",
    not: "schema",
    "x-kubernetes-preserve-unknown-fields": "boolean",
    "x-kubernetes-embedded-resource": "boolean",
    "x-kubernetes-int-or-string": "boolean",
    "x-kubernetes-list-type": "string",
    "x-kubernetes-list-map-keys": "strings",
    "x-kubernetes-map-type": "string",
    "x-kubernetes-validations": "rules",
  } satisfies Record<string, Shape>),
);

/** JSON Schema keywords that Kubernetes rejects, mapped to the error message. */
const UNSUPPORTED: ReadonlyMap<string, string> = new Map(
  ["id", "$schema", "$ref", "patternProperties", "dependencies", "additionalItems", "definitions"].map((name) => [
    name,
    `${name} is not supported`,
  ]),
);

const RULE_SHAPES: ReadonlyMap<string, Shape> = new Map([
  ["rule", "string"],
  ["message", "string"],
  ["messageExpression", "string"],
  ["reason", "string"],
  ["fieldPath", "string"],
  ["optionalOldSelf", "boolean"],
]);

/** Maximum nesting depth of schemas, which bounds recursion. */
const MAX_DEPTH = 100;

/** Reports schema keywords whose values have the wrong type. Unknown keywords are ignored, as in Kubernetes. */
export function checkTypes(schema: unknown, path: string, problems: Problems, depth = 0): void {
  if (!isObject(schema)) {
    problems.invalid(path, schema, "must be an object");
  } else if (depth > MAX_DEPTH) {
    problems.invalid(path, "", `must not be nested deeper than ${MAX_DEPTH} levels`);
  } else {
    for (const [key, value] of Object.entries(schema)) {
      const shape = SHAPES.get(key);
      const reason = UNSUPPORTED.get(key);
      if (reason !== undefined) problems.forbidden(`${path}.${key}`, reason);
      if (shape !== undefined && value !== null) checkShape(shape, value, `${path}.${key}`, problems, depth + 1);
    }
  }
}

/** A nested schema. `name` is its key or index if the parent field holds several. */
interface Part {
  readonly schema: JsonSchema;
  readonly field: string;
  readonly name?: string | number;
}

function partsOf(schema: JsonSchema): Part[] {
  return Object.entries(schema).flatMap(([field, value]: [string, unknown]): Part[] => {
    switch (SHAPES.get(field)) {
      case "schema":
      case "schemaOrBoolean":
        return isObject(value) ? [{ schema: value, field }] : [];
      case "schemas":
        return ((value ?? []) as JsonSchema[]).map((part, name) => ({ schema: part, field, name }));
      case "schemaMap":
        return Object.entries(value ?? {}).map(([name, part]) => ({ schema: part as JsonSchema, field, name }));
      default:
        return [];
    }
  });
}

/**
 * Returns the paths of unknown keywords in a schema, such as typos, for strict field validation. The schema must
 * otherwise be valid.
 */
export function unknownSchemaFields(schema: unknown, path: string): string[] {
  const unknown = Object.keys(schema as JsonSchema).filter((field) => !SHAPES.has(field));
  const below = partsOf(schema as JsonSchema).flatMap(({ schema: part, field, name }) => {
    const suffix = name === undefined ? "" : typeof name === "number" ? `[${name}]` : `.${name}`;
    return unknownSchemaFields(part, `${path}.${field}${suffix}`);
  });
  return [...unknown.map((field) => `${path}.${field}`), ...below];
}

/**
 * Limit on the combined complexity (`Pattern.weight`) of a schema's distinct regular expressions. At this limit,
 * compilation takes up to 100 ms. Popular operators' schemas stay below 50.
 */
const MAX_PATTERN_WEIGHT = 500;

/** Validates the schema's regular expressions and enforces {@link MAX_PATTERN_WEIGHT}. Yields after each pattern. */
export function* checkPatterns(root: JsonSchema, path: string, problems: Problems): Generator<void> {
  let weight = 0;
  const valid = new Set<string>();
  function* check(schema: JsonSchema, at: string): Generator<void> {
    const { pattern } = schema;
    if (pattern && weight <= MAX_PATTERN_WEIGHT && !valid.has(pattern)) {
      const compiled = compilePattern(pattern);
      if (typeof compiled !== "string") {
        weight += compiled.weight;
        valid.add(pattern);
      } else {
        problems.invalid(`${at}.pattern`, pattern, `must be a valid regular expression, but isn't: ${compiled}`);
      }
      yield;
    }
    for (const { schema: part, field, name } of partsOf(schema)) {
      yield* check(part, `${at}.${field}${name === undefined ? "" : `[${name}]`}`);
    }
  }
  yield* check(root, path);
  if (weight > MAX_PATTERN_WEIGHT) problems.invalid(path, "", "the regular expressions of the schema are too large");
}

function checkShape(shape: Shape, value: unknown, path: string, problems: Problems, depth: number): void {
  const isList = Array.isArray(value);
  switch (shape) {
    case "any":
      return;
    case "string":
    case "boolean":
      if (typeof value !== shape) problems.invalid(path, value, `must be a ${shape}`);
      return;
    case "number":
      if (!isNumeric(value)) problems.invalid(path, value, "must be a number");
      return;
    case "integer":
      if (!Number.isSafeInteger(value) && typeof value !== "bigint")
        problems.invalid(path, value, "must be an integer");
      return;
    case "strings":
      if (!isList || value.some((item) => typeof item !== "string")) {
        problems.invalid(path, value, "must be a list of strings");
      }
      return;
    case "values":
      if (!isList) problems.invalid(path, value, "must be a list");
      return;
    case "schemaOrBoolean":
      if (typeof value !== "boolean") checkTypes(value, path, problems, depth);
      return;
    case "schema":
      if (isList) problems.forbidden(path, "items must be a schema object and not an array");
      else checkTypes(value, path, problems, depth);
      return;
    case "schemas":
      if (!isList) problems.invalid(path, value, "must be a list of schemas");
      else value.forEach((item, index) => checkTypes(item, `${path}[${index}]`, problems, depth));
      return;
    case "schemaMap":
      if (!isObject(value)) problems.invalid(path, value, "must be an object");
      else for (const [key, item] of Object.entries(value)) checkTypes(item, `${path}[${key}]`, problems, depth);
      return;
    case "rules":
      checkRuleTypes(value, path, problems);
  }
}

function checkRuleTypes(rules: unknown, path: string, problems: Problems): void {
  if (!Array.isArray(rules) || !rules.every(isObject)) {
    problems.invalid(path, rules, "must be a list of rules");
    return;
  }
  for (const [index, rule] of rules.entries()) {
    for (const [key, shape] of RULE_SHAPES) {
      const value = rule[key];
      if (value !== undefined && value !== null) checkShape(shape, value, `${path}[${index}].${key}`, problems, 0);
    }
  }
}
