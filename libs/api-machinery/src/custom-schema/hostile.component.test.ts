/**
 * Goal: no schema or custom object can block the server for long. Method: pathological schemas and objects at the
 * request size limit must be processed or rejected quickly. The time limit is generous to allow for busy machines;
 * without the server's limits, these cases take minutes.
 */
import { inLinearTime } from "@trireme/fixtures";
import { describe, expect, it } from "vitest";
import { compileSchema } from "./compile.ts";
import { applySchemaDefaults } from "./defaults.ts";
import { pruneUnknown } from "./prune.ts";
import { validateCustom } from "./validate.ts";

const many = <T>(count: number, make: (index: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));
const string = { type: "string" };
const object = (properties: object, more: object = {}): object => ({ type: "object", properties, ...more });
const listOf = (items: object): object => object({ list: { type: "array", items } });

describe("hostile schemas", () => {
  const nested = (depth: number): object => (depth === 0 ? string : object({ a: nested(depth - 1) }));

  it.each([
    ["deep", nested(5000), "must not be nested deeper than 100 levels"],
    ["wide", object(Object.fromEntries(many(40_000, (i) => [`f${i}`, string]))), undefined],
    ["of many alternatives", object({ a: string }, { anyOf: many(20_000, () => ({ required: ["a"] })) }), undefined],
    ["with many invalid fields", object(Object.fromEntries(many(40_000, (i) => [`f${i}`, {}]))), "must not be empty"],
    [
      "with many rules",
      object({}, { "x-kubernetes-validations": many(10_000, (i) => ({ rule: `${i} > 0 || true` })) }),
      "the validation rules of the schema are too large",
    ],
    [
      "with many large patterns",
      object(Object.fromEntries(many(8000, (i) => [`f${i}`, { ...string, pattern: `${i}${"a{900}".repeat(20)}` }]))),
      "the regular expressions of the schema are too large",
    ],
    [
      "that repeat a large pattern",
      object(Object.fromEntries(many(8000, (i) => [`f${i}`, { ...string, pattern: "a{900}".repeat(20) }]))),
      undefined,
    ],
    [
      "with one large rule",
      object({}, { "x-kubernetes-validations": [{ rule: many(15_000, () => "true").join("&&") }] }),
      undefined,
    ],
  ])("that are %s are checked quickly", (_, schema, problem) => {
    const { problems } = inLinearTime(() => {
      const compiled = compileSchema(schema, "schema");
      return { problems: compiled.problems };
    });
    expect(problems.length).toBeLessThanOrEqual(100);
    expect(problems[0]?.message).toEqual(problem === undefined ? undefined : expect.stringContaining(problem));
  });
});

describe("hostile objects", () => {
  it("are validated within limits", () => {
    const { schema } = compileSchema(
      listOf(object({}, { anyOf: many(10_000, (i) => ({ required: [`f${i}`] })) })),
      "schema",
    );
    const errors = inLinearTime(() => validateCustom(schema, { list: many(90_000, () => ({})) }));
    expect(errors.map(({ message }) => message)).toContainEqual(expect.stringContaining("too expensive to validate"));
  });

  it("cannot repeat a pattern with many states", () => {
    const pattern = { type: "string", pattern: "(a?){900}a{900}" };
    const { schema } = compileSchema(object({ a: pattern }), "schema");
    expect(validateCustom(schema, { a: "a".repeat(100) })).toMatchObject([
      { message: expect.stringContaining("match") },
    ]);
    const errors = inLinearTime(() => validateCustom(schema, { a: "a".repeat(1000) }));
    expect(errors.map(({ message }) => message)).toContainEqual(expect.stringContaining("too expensive to validate"));
  });

  it("are compared with their previous state in linear time", () => {
    const nested = (depth: number, leaf: string): object =>
      depth === 0 ? { a: leaf } : { n: nested(depth - 1, leaf), t: text };
    const text = many(900, (i) => `${i}`);
    const schema = (depth: number): object =>
      object({ t: { type: "array", items: string }, ...(depth === 0 ? {} : { n: schema(depth - 1) }) });
    const compiled = compileSchema(schema(90), "schema").schema;
    expect(inLinearTime(() => validateCustom(compiled, nested(90, "x"), nested(90, "y")))).toEqual([]);
  });

  it("cannot grow by defaults without a limit", () => {
    const large = { type: "string", default: "x".repeat(100_000) };
    const { schema } = compileSchema(listOf(object({ large })), "schema");
    expect(() => inLinearTime(() => applySchemaDefaults(schema, { list: many(90_000, () => ({})) }))).toThrow(
      "bytes of defaults",
    );
  });

  it("with deep nesting or too many elements are rejected", () => {
    const { schema } = compileSchema(object({}, { "x-kubernetes-preserve-unknown-fields": true }), "schema");
    const deep = JSON.parse(`${'{"a":'.repeat(10_000)}1${"}".repeat(10_000)}`) as object;
    expect(() => pruneUnknown(schema, deep)).toThrow("nested deeper than 100 levels");
    expect(() => inLinearTime(() => pruneUnknown(schema, { a: many(500_000, () => ({})) }))).toThrow(
      "more than 100000 elements",
    );
    const polluting = JSON.parse('{"__proto__":{"x":1},"constructor":2}') as object;
    expect(pruneUnknown(schema, polluting)).toEqual({ value: { constructor: 2 }, unknown: ["__proto__"] });
  });
});
