import { ObjectMeta } from "@trireme/api";
import { expect, it } from "vitest";
import { describeField } from "../openapi/descriptions.ts";
import { compileSchema } from "./compile.ts";
import { publishedSchema } from "./publish.ts";

const published = (schema: object): object => publishedSchema(compileSchema({ type: "object", ...schema }, "").schema);

it("begins the descriptions of the common fields with the words that Kubernetes' conformance tests match", () => {
  const beginning = (words: string) => ({ description: expect.stringMatching(`^${words}`) });
  expect(published({})).toMatchObject({
    properties: { apiVersion: beginning("APIVersion defines"), metadata: beginning("Standard object's metadata") },
  });
  expect(describeField(ObjectMeta, "creationTimestamp")).toMatch(/^CreationTimestamp is a timestamp/);
});
