import { expect, it } from "vitest";
import { describeField } from "../openapi/descriptions.ts";
import { ObjectMeta } from "../schema/meta.ts";
import { compileSchema } from "./compile.ts";
import { inOpenApiV2, publishedSchema } from "./publish.ts";

const published = (schema: object): object => publishedSchema(compileSchema({ type: "object", ...schema }, "").schema);
const OPEN = { "x-kubernetes-preserve-unknown-fields": true };

it("begins the descriptions of the common fields with the words that Kubernetes' conformance tests match", () => {
  const beginning = (words: string) => ({ description: expect.stringMatching(`^${words}`) });
  expect(published({})).toMatchObject({
    properties: { apiVersion: beginning("APIVersion defines"), metadata: beginning("Standard object's metadata") },
  });
  expect(describeField(ObjectMeta, "creationTimestamp")).toMatch(/^CreationTimestamp is a timestamp/);
});

it("publishes no fields in v2 for an object that allows unknown ones", () => {
  expect(inOpenApiV2(published(OPEN))).toEqual({ type: "object" });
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
  const { properties } = inOpenApiV2(published({ properties: { spec } })) as { properties: Record<string, object> };
  expect(properties["metadata"]).toHaveProperty("allOf");
  expect(properties["spec"]).toEqual({
    type: "object",
    required: ["names"],
    properties: { names: { type: "array", items: { type: "string" } }, note: {}, free: OPEN },
  });
});
