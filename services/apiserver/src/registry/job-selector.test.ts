import { JOBS, type Job, type Resource } from "@trireme/api";
import { expect, it } from "vitest";
import { withOwnSelector } from "./job-selector.ts";

const selectorOf = (spec: object): unknown => {
  const job = { metadata: { name: "j", uid: "u" }, spec: { template: {}, ...spec } } as Job;
  return (withOwnSelector(JOBS as Resource, job) as Job).spec.selector;
};

it("generates the selector of a Job that has none, or an empty one", () => {
  const generated = { matchLabels: { "batch.kubernetes.io/controller-uid": "u" } };
  expect([selectorOf({}), selectorOf({ selector: {} })]).toEqual([generated, generated]);
  expect(selectorOf({ manualSelector: true, selector: {} })).toEqual({});
});
