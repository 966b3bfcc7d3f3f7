import { describe, expect, it } from "vitest";
import { compactSchema } from "./compact.ts";
import { compileSchema } from "./compile.ts";
import { applySchemaDefaults } from "./defaults.ts";
import { unknownSchemaFields } from "./json-schema.ts";
import { pruneUnknown } from "./prune.ts";
import type { SchemaNode } from "./schema-node.ts";
import { validateCustom } from "./validate.ts";

const PATH = "schema";

/** Compiles the schema of `spec`. */
function specSchema(spec: object): SchemaNode {
  const { schema, problems } = compileSchema({ type: "object", properties: { spec } }, PATH);
  expect(problems).toEqual([]);
  return schema;
}

/** Validates `value` as `spec.x` against the schema `x`. Returns the errors as `field: message`. */
function errorsOf(x: object, value: unknown, old?: unknown): string[] {
  const schema = specSchema({ type: "object", properties: { x } });
  const errors = validateCustom(schema, { spec: { x: value } }, old === undefined ? undefined : { spec: { x: old } });
  return errors.map(({ field, message }) => `${field}: ${message}`);
}

function problemsOf(schema: object): string[] {
  return compileSchema(schema, PATH).problems.map(({ field, message }) => `${field}: ${message}`);
}

const string = { type: "string" };
const integer = { type: "integer" };
const object = (properties: object, more: object = {}): object => ({ type: "object", properties, ...more });

describe("validation of custom objects", () => {
  it.each([
    [integer, "a", 'Invalid value: "string": spec.x in body must be of type integer: "string"'],
    [integer, 1.5, 'Invalid value: "number": spec.x in body must be of type integer: "number"'],
    [string, null, 'Invalid value: "null": spec.x in body must be of type string: "null"'],
    [{ type: "string", enum: ["a", "b"] }, "c", 'Unsupported value: "c": supported values: "a", "b"'],
    [{ type: "string", pattern: "^a+$" }, "b", "Invalid value: \"b\": spec.x in body should match '^a+$'"],
    [{ type: "string", maxLength: 2 }, "abc", "Too long: may not be more than 2 bytes"],
    [{ type: "string", minLength: 2 }, "😀", 'Invalid value: "😀": spec.x in body should be at least 2 chars long'],
    [{ type: "integer", minimum: 1 }, 0, "Invalid value: 0: spec.x in body should be greater than or equal to 1"],
    [
      { type: "integer", maximum: 1, exclusiveMaximum: true },
      1,
      "Invalid value: 1: spec.x in body should be less than 1",
    ],
    [{ type: "number", multipleOf: 0.1 }, 0.25, "Invalid value: 0.25: spec.x in body should be a multiple of 0.1"],
    [{ type: "array", items: string, maxItems: 1 }, ["a", "b"], "Too many: 2: must have at most 1 items"],
    [
      { type: "array", items: string, minItems: 1 },
      [],
      "Invalid value: 0: spec.x in body should have at least 1 items",
    ],
    [
      { type: "number", format: "float" },
      1e39,
      "Invalid value: 1e+39: Checked value must be of type number with format float in spec.x",
    ],
    [
      { type: "string", format: "ipv4" },
      "1.2.3",
      'Invalid value: "1.2.3": spec.x in body must be of type ipv4: "1.2.3"',
    ],
    [
      { "x-kubernetes-int-or-string": true },
      true,
      'Invalid value: "boolean": spec.x in body must be of type integer,string: "boolean"',
    ],
  ])("reports errors of %j with %j like Kubernetes", (schema, value, message) => {
    expect(errorsOf(schema, value)).toEqual([`spec.x: ${message}`]);
  });

  it.each([
    [integer, 1],
    [{ type: "number" }, 1],
    [{ type: "string", nullable: true }, null],
    [{ type: "number", multipleOf: 0.1 }, 0.3],
    [{ type: "string", maxLength: 1 }, "😀"],
    [{ "x-kubernetes-int-or-string": true, anyOf: [{ type: "integer" }, { type: "string" }] }, "50%"],
    [{ "x-kubernetes-preserve-unknown-fields": true }, { any: [1, "a"] }],
    [{ type: "string", format: "unknown" }, "a"],
  ])("accepts for %j the value %j", (schema, value) => {
    expect(errorsOf(schema, value)).toEqual([]);
  });

  it("reports absent required fields, duplicates in sets and maps, and invalid alternatives", () => {
    expect(errorsOf(object({ a: string }, { required: ["a"] }), {})).toEqual(["spec.x.a: Required value"]);
    const set = { type: "array", items: string, "x-kubernetes-list-type": "set" };
    expect(errorsOf(set, ["a", "b", "a", "a"])).toEqual(['spec.x[2]: Duplicate value: "a"']);
    const map = {
      type: "array",
      items: object({ port: integer, protocol: { type: "string", default: "TCP" } }, { required: ["port"] }),
      "x-kubernetes-list-type": "map",
      "x-kubernetes-list-map-keys": ["port", "protocol"],
    };
    const http = { port: 80, protocol: "TCP" };
    const dns = { port: 80, protocol: "UDP" };
    expect(errorsOf(map, [http, dns])).toEqual([]);
    expect(errorsOf(map, [http, http])).toEqual(['spec.x[1]: Duplicate value: {"port":80,"protocol":"TCP"}']);
    const either = object({ a: string, b: string }, { oneOf: [{ required: ["a"] }, { required: ["b"] }] });
    expect(errorsOf(either, { a: "" })).toEqual([]);
    expect(errorsOf(either, { a: "", b: "" })).toEqual([
      'spec.x: Invalid value: "": "spec.x" must validate one and only one schema (oneOf). Found 2 valid alternatives',
    ]);
  });

  it("accepts invalid values that did not change", () => {
    const limited = object({ a: { type: "string", maxLength: 1 }, b: string });
    expect(errorsOf(limited, { a: "long", b: "new" }, { a: "long" })).toEqual([]);
    expect(errorsOf(limited, { a: "longer" }, { a: "long" })).toHaveLength(1);
    const items = {
      type: "array",
      items: object({ name: string, a: { type: "string", maxLength: 1 } }, { required: ["name"] }),
    };
    const map = { ...items, "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"] };
    const old = { name: "old", a: "long" };
    expect(errorsOf(map, [{ name: "new" }, old], [old])).toEqual([]);
    // Items of an atomic list cannot be correlated with old items, so ratcheting does not apply.
    expect(errorsOf(items, [{ name: "new" }, old], [old])).toHaveLength(1);
  });
});

describe("pruning", () => {
  it("removes undeclared fields and reports their paths", () => {
    const schema = specSchema(
      object({
        a: string,
        any: object({ known: object({ a: string }) }, { "x-kubernetes-preserve-unknown-fields": true }),
        labels: { type: "object", additionalProperties: string },
        list: { type: "array", items: object({ a: string }) },
        template: {
          type: "object",
          "x-kubernetes-embedded-resource": true,
          properties: { spec: object({ a: string }) },
        },
      }),
    );
    const metadata = { name: "x", labels: { a: "b" } };
    const template = { apiVersion: "v1", kind: "Pod", metadata, spec: { a: "" } };
    const kept = {
      a: "",
      any: { known: { a: "" }, other: { deep: [1] } },
      labels: { x: "y" },
      list: [{ a: "" }],
      template,
    };
    const value = { apiVersion: "example.com/v1", kind: "X", metadata, spec: kept };
    expect(pruneUnknown(schema, value)).toEqual({ value, unknown: [] });
    const spec = {
      ...kept,
      b: 1,
      any: { ...kept.any, known: { a: "", b: 1 } },
      list: [{ a: "", b: 1 }],
      template: { ...template, status: {}, spec: { a: "", b: 1 } },
    };
    expect(pruneUnknown(schema, { ...value, spec, status: {} })).toEqual({
      value,
      unknown: [
        "spec.any.known.b",
        "spec.b",
        "spec.list[0].b",
        "spec.template.spec.b",
        "spec.template.status",
        "status",
      ],
    });
  });
});

describe("defaults", () => {
  it("are set for absent fields and for nulls that are not allowed", () => {
    const schema = specSchema(
      object({
        a: { type: "string", default: "x" },
        nested: object({ b: { type: "integer", default: 1 } }, { default: {} }),
        nullable: { type: "string", nullable: true, default: "x" },
        list: { type: "array", items: object({ c: { type: "boolean", default: false } }) },
        plain: string,
      }),
    );
    const spec = { a: null, nullable: null, list: [{}, { c: true }], plain: null };
    expect(applySchemaDefaults(schema, { spec })).toEqual({
      spec: { a: "x", nested: { b: 1 }, nullable: null, list: [{ c: false }, { c: true }] },
    });
    expect(applySchemaDefaults(schema, {})).toEqual({});
  });
});

describe("schemas", () => {
  it.each([
    [{ type: "string" }, 'schema.type: Invalid value: "string": must be object at the root'],
    [object({ a: {} }), "schema.properties[a].type: Required value: must not be empty for specified object fields"],
    [object({ a: { type: "array" } }), "schema.properties[a].items: Required value: must be specified"],
    [
      object({ a: { type: "text" } }),
      'schema.properties[a].type: Unsupported value: "text": supported values: "array", "boolean", "integer", "number", "object", "string"',
    ],
    [
      object({ a: string }, { anyOf: [{ properties: { b: { minLength: 1 } } }] }),
      "schema.properties[b]: Required value: because it is defined in schema.anyOf[0].properties[b]",
    ],
    [
      object({ a: { type: "string", allOf: [{ type: "string" }] } }),
      "schema.properties[a].allOf[0].type: Forbidden: must be empty to be structural",
    ],
    [
      object({ a: { type: "string", maxLength: "1" } }),
      'schema.properties[a].maxLength: Invalid value: "1": must be an integer',
    ],
    [
      object({ a: { type: "string", default: 1 } }),
      'schema.properties[a].default: Invalid value: "integer": schema.properties[a].default in body must be of type string: "integer"',
    ],
    [
      object({ a: object({}, { default: { b: 1 } }) }),
      'schema.properties[a].default: Invalid value: {"b":1}: must not have unknown fields',
    ],
    [
      object({ a: { type: "string", pattern: "(" } }),
      'schema.properties[a].pattern: Invalid value: "(": must be a valid regular expression, but isn\'t: error parsing regexp: missing closing ): `(`',
    ],
    [
      object({ metadata: object({ labels: { type: "object" } }) }),
      "schema.properties[metadata]: Forbidden: must not specify anything other than name and generateName, but metadata is implicitly specified",
    ],
    [object({ a: { $ref: "#/x", type: "string" } }), "schema.properties[a].$ref: Forbidden: $ref is not supported"],
  ])("with errors are reported: %j", (schema, problem) => {
    expect(problemsOf(schema)).toEqual([problem]);
  });
});

it("misspelled fields of schemas are found", () => {
  const misspelled = { ...string, maxLenght: 5 };
  const schema = object(
    { maxLenght: string, a: misspelled, b: { type: "array", items: misspelled } },
    { allOf: [{ x: 1 }] },
  );
  expect(unknownSchemaFields(schema, "schema")).toEqual([
    "schema.properties.a.maxLenght",
    "schema.properties.b.items.maxLenght",
    "schema.allOf[0].x",
  ]);
});

it("compact schemas share equal parts and have no descriptions", () => {
  const part = (description: string): object =>
    object({ description: string, b: { type: "array", items: string } }, { description, default: { description } });
  const schema = object({ x: part("same"), y: { ...part("same"), description: "other" }, title: string });
  const compact = compactSchema(schema) as { properties: Record<string, unknown> };
  const { description: _, ...expected } = part("same") as Record<string, unknown>;
  expect(compact).toEqual(object({ x: expected, y: expected, title: string }));
  expect(compact.properties["x"]).toBe(compact.properties["y"]);
});
