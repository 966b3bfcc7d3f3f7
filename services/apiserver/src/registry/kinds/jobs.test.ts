import type { Job } from "@trireme/api";
import { expect, it } from "vitest";
import { jobs } from "./jobs.ts";

const selectorOf = (spec: object): unknown => {
  const job = { metadata: { name: "j", uid: "u" }, spec: { template: {}, ...spec } } as Job;
  return jobs.prepareForCreate!(job, 0).spec.selector;
};

it("generates the selector of a Job that has none, or an empty one", () => {
  const generated = { matchLabels: { "batch.kubernetes.io/controller-uid": "u" } };
  expect([selectorOf({}), selectorOf({ selector: {} })]).toEqual([generated, generated]);
  expect(selectorOf({ manualSelector: true, selector: {} })).toEqual({});
});
