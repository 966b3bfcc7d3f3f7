import { expect, it } from "vitest";
import { verificationFix } from "./verify.ts";

it.each([
  ["Failed", "False", "tri backup enable REPOSITORY"],
  ["Failed", "True", "tri clone shop shop-test"],
  ["Inconclusive", "False", "tri backup status"],
] as const)("a verification that is %s with Restored=%s advises `%s`", (phase, status, command) => {
  const conditions = [{ type: "Restored", status, lastTransitionTime: "", reason: "", message: "" }];
  expect(verificationFix("shop", { phase, conditions })).toContain(command);
});
