import * as fc from "fast-check";
import { expect, it } from "vitest";
import { compileSchema } from "./compile.ts";
import { applySchemaDefaults } from "./defaults.ts";
import type { JsonSchema } from "./json-schema.ts";
import { pruneUnknown } from "./prune.ts";
import { validateCustom } from "./validate.ts";

const NAMES = ["a", "b", "c", "d"];
const name = fc.constantFrom(...NAMES);

const scalarSchema = fc.oneof(
  fc.record(
    { type: fc.constant("string"), nullable: fc.boolean(), default: fc.string({ maxLength: 3 }) },
    { requiredKeys: ["type"] },
  ),
  fc.record({ type: fc.constant("integer"), default: fc.integer(), maximum: fc.integer() }, { requiredKeys: ["type"] }),
  fc.record({ type: fc.constant("boolean"), nullable: fc.boolean() }),
);

/** Generates structural schemas. Field names come from a small pool, so generated objects often match the schema. */
const { node: schemas } = fc.letrec<{ node: JsonSchema }>((tie) => ({
  node: fc.oneof(
    { maxDepth: 4, withCrossShrink: true },
    scalarSchema,
    fc.record(
      {
        type: fc.constant("object"),
        properties: fc.dictionary(name, tie("node"), { maxKeys: 4 }),
        default: fc.constant({}),
        "x-kubernetes-preserve-unknown-fields": fc.constant(true),
      },
      { requiredKeys: ["type", "properties"] },
    ),
    fc.record({ type: fc.constant("object"), additionalProperties: tie("node") }),
    fc.record({ type: fc.constant("array"), items: tie("node") }),
  ),
}));

const { node: values } = fc.letrec((tie) => ({
  node: fc.oneof(
    { maxDepth: 4, withCrossShrink: true },
    fc.constantFrom(null, true, 0, 5, "", "text"),
    fc.dictionary(name, tie("node"), { maxKeys: 4 }),
    fc.array(tie("node"), { maxLength: 3 }),
  ),
}));

it("pruning and defaults are idempotent, keep their input, and unchanged objects are valid", async () => {
  await fc.assert(
    fc.property(schemas, values, (spec, value) => {
      const { schema } = compileSchema({ type: "object", properties: { spec } }, "schema");
      const object = { apiVersion: "example.com/v1", kind: "X", metadata: { name: "x" }, spec: value };
      const before = structuredClone(object);
      const pruned = pruneUnknown(schema, object).value;
      expect(pruneUnknown(schema, pruned)).toEqual({ value: pruned, unknown: [] });
      const prunedBefore = structuredClone(pruned);
      const defaulted = applySchemaDefaults(schema, pruned);
      expect(applySchemaDefaults(schema, defaulted)).toEqual(defaulted);
      expect(pruneUnknown(schema, defaulted).value).toEqual(defaulted);
      expect([object, pruned]).toEqual([before, prunedBefore]);
      expect(validateCustom(schema, defaulted, structuredClone(defaulted))).toEqual([]);
    }),
  );
});
