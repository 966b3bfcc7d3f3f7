import { type KubeObject, type Resource, decodeStrict } from "@trireme/api";
import { TriremeError, errorFrom } from "@trireme/base";
import { toJson } from "@trireme/cel";
import { mergeConfiguration } from "../apply/apply.ts";
import { jsonPatch } from "../patch/json-patch.ts";
import type { CompiledInputs, CompiledMutation } from "./admission-rules.ts";
import type { RuleBudget } from "./budget.ts";
import { type RuleValues, evaluateExpression, withVariables } from "./evaluate-policy.ts";

/**
 * Returns `object` of `values` after one mutation of a policy, decoded but without defaults. `version` is the resource
 * in which the policy reads the object. Throws Invalid if the expression fails or its result does not fit the object.
 */
export function evaluateMutation(
  policy: CompiledInputs,
  mutation: CompiledMutation,
  version: Resource,
  values: RuleValues,
  budget: RuleBudget,
): KubeObject {
  const result = evaluateExpression(mutation, withVariables(policy, values), budget);
  if ("error" in result) throw new TriremeError("Invalid", result.error);
  const object = values.get("object") as KubeObject;
  try {
    const patch = toJson(result.value);
    const patched = mutation.isJsonPatch
      ? jsonPatch(object, patch, { skipsIfTestFails: true })
      : mergeConfiguration(version, object, patch);
    // As in Kubernetes, unknown fields of a custom resource are pruned.
    return decodeStrict(version, patched, version.custom === undefined ? "Strict" : "Ignore").object;
  } catch (thrown) {
    throw new TriremeError("Invalid", `error applying patch: ${errorFrom(thrown).message}`, { cause: thrown });
  }
}
