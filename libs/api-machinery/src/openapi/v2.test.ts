import { BUILT_IN, type CustomResourceDefinition, ResourceCatalog } from "@trireme/api";
import { expect, it } from "vitest";
import { customResourcesOf } from "../custom-resources/resources.ts";
import { withDefinitionStatus } from "../custom-resources/status.ts";
import { openApiV2, openApiV2Protobuf } from "../index.ts";
import { readFields } from "../protobuf/reader.ts";
import type { Schema } from "./v2.ts";

const OPEN = { "x-kubernetes-preserve-unknown-fields": true };
const KINDS = { "x-kubernetes-group-version-kind": [{ group: "example.com", version: "v1", kind: "A" }] };

type Definitions = Record<string, { properties: Record<string, unknown> }>;
const definitionsOf = (catalog: ResourceCatalog): Definitions =>
  (JSON.parse([...openApiV2(catalog)].join("")) as { definitions: Definitions }).definitions;

const all = (bytes: Uint8Array, number: number): Uint8Array[] =>
  [...readFields(bytes)].filter((field) => field.number === number).map(({ value }) => value as Uint8Array);
const text = (bytes: Uint8Array, number: number): string => new TextDecoder().decode(all(bytes, number)[0]);

function customDefinition(schema: object): Definitions[string] {
  const names = { plural: "as", singular: "a", kind: "A", listKind: "AList" };
  const versions = [{ name: "v1", served: true, storage: true }];
  const spec = { group: "example.com", scope: "Cluster", names, versions };
  const given = { metadata: { name: "as.example.com" }, spec } as CustomResourceDefinition;
  const definition = withDefinitionStatus(given, [], "2026-01-01T00:00:00Z");
  const resources = customResourcesOf(
    definition,
    () => ({ type: "object", ...schema }),
    () => expect.unreachable(),
  );
  return definitionsOf(new ResourceCatalog(resources))["com.example.v1.A"]!;
}

it("publishes no fields for a custom resource that allows unknown ones", () => {
  expect(customDefinition(OPEN)).toEqual({ type: "object", ...KINDS });
});

it("removes the constraints that v2 cannot express", () => {
  const name = { type: "string", anyOf: [{ minLength: 2 }] };
  const spec = {
    type: "object",
    required: ["names", "note"],
    properties: {
      names: { type: "array", items: name },
      note: { type: "string", nullable: true },
      free: { type: "object", properties: { name }, ...OPEN },
    },
  };
  const { properties } = customDefinition({ properties: { spec } });
  expect(properties["metadata"]).toMatchObject({ $ref: expect.stringMatching(/^#\/definitions\/.*\.ObjectMeta$/) });
  expect(properties["spec"]).toEqual({
    type: "object",
    required: ["names"],
    properties: { names: { type: "array", items: { type: "string" } }, note: {}, free: OPEN },
  });
});

it("has the same definitions, fields and references in protobuf", () => {
  const named = (parts: Uint8Array[]): Map<string, Uint8Array> =>
    new Map(parts.flatMap((part) => all(part, 1)).map((one) => [text(one, 1), all(one, 2)[0]!]));

  const definitions = named([...openApiV2Protobuf(BUILT_IN)].flatMap((piece) => all(piece, 9)));
  const expected = definitionsOf(BUILT_IN);
  expect([...definitions.keys()]).toEqual(Object.keys(expected));
  const fields = named(all(definitions.get("io.k8s.api.core.v1.Pod")!, 25));
  expect([...fields.keys()]).toEqual(Object.keys(expected["io.k8s.api.core.v1.Pod"]!.properties));
  expect(text(fields.get("spec")!, 1)).toBe("#/definitions/io.k8s.api.core.v1.PodSpec");
});

it("gives each built-in value a type, or a reference to a definition", () => {
  const definitions = definitionsOf(BUILT_IN);
  const untyped = ([path, schema]: [string, unknown]): string[] => {
    const { $ref = "", type, items, additionalProperties, properties } = schema as Schema;
    if (type === undefined) return $ref.replace("#/definitions/", "") in definitions ? [] : [path];
    const children = Object.entries({ "[]": items ?? additionalProperties, ...properties });
    return children.flatMap(([name, child]) => (child ? untyped([`${path}.${name}`, child]) : []));
  };
  expect(Object.entries(definitions).flatMap(untyped)).toEqual([]);
  for (const name of ["api.resource.Quantity", "util.intstr.IntOrString"])
    expect(definitions[`io.k8s.apimachinery.pkg.${name}`]).toHaveProperty("type", "string");
});

it("shows in both encodings that a kind supports dry runs and field validation", () => {
  const path = "/apis/apps/v1/namespaces/{namespace}/deployments/{name}";
  const names = ["dryRun", "fieldManager", "fieldValidation"];
  const { paths } = JSON.parse([...openApiV2(BUILT_IN)].join("")) as { paths: Record<string, { patch: object }> };
  expect(paths[path]?.patch).toMatchObject({
    parameters: names.map((name) => ({ name, in: "query" })),
    "x-kubernetes-group-version-kind": { group: "apps", version: "v1", kind: "Deployment" },
  });

  const below = (parts: Uint8Array[], ...numbers: number[]): Uint8Array[] =>
    numbers.reduce((found, number) => found.flatMap((part) => all(part, number)), parts);
  const items = below([...openApiV2Protobuf(BUILT_IN)], 8, 2).filter((item) => text(item, 1) === path);
  const patch = below(items, 2, 8);
  expect(below(patch, 8, 1, 2, 3).map((parameter) => text(parameter, 4))).toEqual(names);
  expect(text(below(patch, 13, 2)[0]!, 2)).toContain('"kind":"Deployment"');
});
