import { expect, it } from "vitest";
import { applicationsOf } from "./grouping.ts";

it.each([
  ["a name", "queue", "queue"],
  ["any other text, which would reach the administrators' alerts", "call 555-0100\n", "worker-0"],
  ["an endless name", "a".repeat(254), "worker-0"],
])("names the application of a pod whose reference to an unknown controller has %s", (_, name, expected) => {
  const ownerReferences = [{ apiVersion: "example.com/v1", kind: "Queue", name, uid: "1", controller: true }];
  const pod = { kind: "Pod", metadata: { name: "worker-0", namespace: "shop", ownerReferences } };
  expect(applicationsOf([pod])).toMatchObject([{ name: expected }]);
});
