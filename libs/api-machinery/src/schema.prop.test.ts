/**
 * Goal: decoding, protobuf, apply and patches agree on all objects that the declarations allow. Method: generate random
 * objects from the declarations and check invariants: decoding an encoded object returns the same object, decoding is
 * idempotent, and the result of an apply contains the applied configuration. A failure prints its seed.
 */
import {
  DEPLOYMENTS,
  ENDPOINTSLICES,
  type Field,
  type KubeObject,
  type Message,
  NODES,
  PODS,
  type Presence,
  RESOURCES,
  type Resource,
  SERVICES,
  type Scalar,
  apiVersionOf,
  decodeStrict,
  jsonEqual,
} from "@trireme/api";
import { type Prng, createPrng } from "@trireme/base";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { fieldsWithin, objectShape } from "./apply/field-set.ts";
import { type FieldTree, childOf, elementsOf } from "./apply/field-tree.ts";
import { decodeProtobuf, encodeProtobuf, serverSideApply, strategicMergePatch, trackUpdate } from "./index.ts";

type Json = Record<string, unknown>;
const now = "2026-01-01T00:00:00Z";

/** Generates an object with all required fields and some optional ones, fewer at deeper levels. No value is empty. */
function generate(message: Message, prng: Prng, depth = 0): Json {
  const result: Json = {};
  for (const [name, field] of Object.entries(message.fields)) {
    if (field.definition.number === 0 || name === "managedFields") continue;
    const chance = field.presence === "optional" ? 0.5 / (depth + 1) : 1;
    if (prng.next() < chance) result[name] = generateField(field, prng, depth);
  }
  return result;
}

function generateField({ definition }: Field<unknown, Presence>, prng: Prng, depth: number): unknown {
  const { shape, rule, wire } = definition;
  // protobuf/kubernetes.test.ts covers the content of these fields.
  if (wire !== undefined) return wire.json?.marshal({}) ?? { type: "object" };
  const { of } = definition;
  if (shape === "one") return generateValue(of, prng, depth);
  const values = Array.from({ length: prng.int(1, 3) }, () => generateValue(of, prng, depth));
  if (shape === "map") return Object.fromEntries(values.map((value, index) => [`k${index}`, value]));
  if (rule.type === "set" || rule.patchKey === "") return [...new Set(values)];
  const keys = rule.keys.length > 0 ? rule.keys : rule.patchKey ? [rule.patchKey] : [];
  // Make every key field unique, since strategic merge patch uses only the first key.
  for (const [index, item] of values.entries()) {
    for (const key of keys) (item as Json)[key] = key.endsWith("ort") ? index + 1 : `key${index}`;
  }
  return values;
}

function generateValue(of: Scalar | Message, prng: Prng, depth: number): unknown {
  if (typeof of !== "string") return generate(of, prng, depth + 1);
  const letters = (): string => Array.from({ length: prng.int(1, 4) }, () => "abcß"[prng.int(0, 3)]).join("");
  switch (of) {
    case "string":
      return letters();
    case "bool":
      return true;
    case "int32":
      return prng.int(1, 2 ** 31 - 1) * (prng.int(0, 1) === 0 ? 1 : -1);
    case "int64":
      return prng.int(1, 2 ** 50) * (prng.int(0, 1) === 0 ? 1 : -1);
    case "double":
      return prng.next() + 1;
    case "quantity":
      return ["100m", "2", "64Mi", "1500m"][prng.int(0, 3)];
    case "intOrString":
      return prng.int(0, 1) === 0 ? prng.int(1, 65_535) : "25%";
    case "time":
      return "2026-11-22T10:00:00Z";
    case "microTime":
      return "2026-11-22T10:00:00.123457Z";
    case "bytes":
      return ["eA==", "/+8=", "AAEC"][prng.int(0, 2)];
    case "strings":
      return [letters(), letters()];
    case "any":
      return { [letters()]: prng.int(0, 9) };
  }
}

function objectOf<T extends KubeObject>(resource: Resource<T>, prng: Prng): T {
  const { apiVersion, kind } = { apiVersion: apiVersionOf(resource), kind: resource.kind };
  return { apiVersion, kind, ...generate(resource.schema, prng) } as unknown as T;
}

/** Like toEqual, but fast for equal large objects. */
function expectSame(actual: unknown, expected: unknown, invariant: string): void {
  if (!jsonEqual(actual, expected)) expect(actual, invariant).toEqual(expected);
}

const seeds = fc.integer({ min: 0, max: 2 ** 31 });

describe("random objects", () => {
  it.each(RESOURCES.map((resource) => [resource.kind, resource] as const))("%s", async (_, resource) => {
    await fc.assert(
      fc.property(seeds, (seed) => {
        const object = objectOf(resource, createPrng(seed));
        expectSame(decodeStrict(resource, structuredClone(object)).object, object, "decoding is idempotent");
        expectSame(decodeProtobuf(encodeProtobuf(object)), object, "protobuf is lossless");
      }),
      { numRuns: 8 },
    );
  });
});

/** Asserts that `part` is a subset of `whole`. */
function isWithin(part: FieldTree, whole: FieldTree): void {
  for (const element of elementsOf(part)) {
    const child = childOf(whole, element);
    expect(child, element).toBeDefined();
    isWithin(childOf(part, element)!, child!);
  }
}

describe("random applies", () => {
  it.each([PODS, DEPLOYMENTS, SERVICES, NODES, ENDPOINTSLICES].map((r) => [r.kind, r as Resource] as const))(
    "of %s are merged, idempotent and reversible",
    async (_, resource) => {
      const shape = objectShape(resource.schema);
      const apply = (live: KubeObject | undefined, applied: KubeObject, manager: string): KubeObject =>
        serverSideApply({ resource, live, applied, manager, force: true, now });
      const bare = ({ status: _s, ...object }: KubeObject & { status?: unknown }): KubeObject => {
        const { name, namespace = "ns", labels } = object.metadata;
        return { ...object, metadata: { name, namespace, ...(labels ? { labels } : {}) } };
      };
      await fc.assert(
        fc.property(seeds, (seed) => {
          const prng = createPrng(seed);
          const one = bare(objectOf(resource, prng));
          const two = bare(objectOf(resource, prng));
          const first = apply(undefined, one, "one");
          expectSame(apply(first, one, "one"), first, "applied twice");
          const both = apply(first, two, "two");
          // An object that was applied empty may end up containing the other manager's fields.
          isWithin(fieldsWithin(shape, two), fieldsWithin(shape, both));
          expectSame(
            trackUpdate({ resource, live: both, updated: structuredClone(both), manager: "x", now }),
            both,
            "no-op",
          );
          // After the second manager applies an empty object, only the first manager's fields remain.
          const without = apply(both, { apiVersion: two.apiVersion!, kind: two.kind!, metadata: { name: "n" } }, "two");
          const restored = apply(without, one, "one");
          expect(fieldsWithin(shape, restored)).toEqual(fieldsWithin(shape, first));
        }),
        { numRuns: 5 },
      );
    },
  );
});

describe("random strategic merges", () => {
  it("are idempotent, and an object merged into nothing is unchanged", async () => {
    await fc.assert(
      fc.property(seeds, (seed) => {
        const prng = createPrng(seed);
        const one = objectOf(PODS, prng);
        const two = objectOf(PODS, prng);
        expectSame(strategicMergePatch(PODS.schema, one, one), one, "merged into itself");
        expectSame(strategicMergePatch(PODS.schema, {}, one), one, "merged into nothing");
        const merged = strategicMergePatch(PODS.schema, one, two);
        expectSame(strategicMergePatch(PODS.schema, merged, two), merged, "merged twice");
      }),
      { numRuns: 8 },
    );
  });
});
