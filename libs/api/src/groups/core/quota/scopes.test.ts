import { expect, it } from "vitest";
import { PERSISTENTVOLUMECLAIMS } from "../resources.ts";
import { quotaSelects } from "./scopes.ts";

it.each([
  ["VolumeAttributesClass", "fast", true],
  ["VolumeAttributesClass", "slow", false],
  ["PriorityClass", "fast", false],
])("the scope %s %s selects a claim of the class fast: %s", (scopeName, name, expected) => {
  const scopeSelector = { matchExpressions: [{ scopeName, operator: "In", values: [name] }] };
  const claim = { metadata: { name: "a" }, spec: { volumeAttributesClassName: "fast" } };
  expect(quotaSelects({ scopeSelector }, PERSISTENTVOLUMECLAIMS, claim)).toBe(expected);
});
