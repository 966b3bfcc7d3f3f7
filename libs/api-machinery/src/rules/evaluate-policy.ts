import type { ValidatingAdmissionPolicySpec } from "@trireme/api";
import { Lazy, type Value, evaluate } from "@trireme/cel";
import type { CompiledExpression, CompiledInputs, CompiledPolicy } from "./admission-rules.ts";
import { RuleBudget } from "./budget.ts";

/** CEL variable bindings, by name. */
export type RuleValues = ReadonlyMap<string, unknown>;

/** Maximum cost of one policy for one request, about 25 ms. */
export const POLICY_BUDGET = 500_000;
const MAX_MESSAGE_LENGTH = 5 * 1024;

/** A validation that evaluated to false or resulted in an error. */
export interface PolicyViolation {
  readonly message: string;
  /** The `Status.reason` to return. Defaults to Invalid. */
  readonly reason?: string;
}

export interface PolicyResult {
  readonly violations: readonly PolicyViolation[];
  /** Audit annotations produced by the policy. */
  readonly annotations: Readonly<Record<string, string>>;
}

/**
 * Returns whether all match conditions are true, or the first evaluation error. As in Kubernetes, a false condition
 * takes precedence over errors.
 */
export function conditionsHold(
  conditions: readonly CompiledExpression[],
  values: RuleValues,
  budget: RuleBudget,
): boolean | { readonly error: string } {
  let error: string | undefined;
  for (const condition of conditions) {
    const result = evaluateExpression(condition, values, budget);
    if ("error" in result) error ??= result.error;
    else if (result.value !== true) return false;
  }
  return error === undefined ? true : { error };
}

/** Evaluates a policy against one request and one param object. `whole` is the request's overall cost budget. */
export function evaluatePolicy(
  spec: ValidatingAdmissionPolicySpec,
  compiled: CompiledPolicy,
  values: RuleValues,
  whole: RuleBudget,
): PolicyResult {
  const budget = new RuleBudget(POLICY_BUDGET, whole);
  const failed = (message: string): PolicyViolation[] => (spec.failurePolicy === "Ignore" ? [] : [{ message }]);
  const holds = conditionsHold(compiled.conditions, values, budget);
  if (holds !== true) return { violations: holds === false ? [] : failed(holds.error), annotations: {} };
  const all = withVariables(compiled, values);
  const violations = compiled.validations.flatMap((validation, i) => {
    const result = evaluateExpression(validation, all, budget);
    if ("error" in result) return failed(result.error);
    if (result.value === true) return [];
    const { expression, message, reason } = spec.validations![i]!;
    const text = messageOf(validation.message, all, budget) ?? message?.trim();
    return [
      { message: text || `failed expression: ${expression.trim()}`, ...(reason === undefined ? {} : { reason }) },
    ];
  });
  const annotations: Record<string, string> = {};
  for (const [i, annotation] of compiled.annotations.entries()) {
    const result = evaluateExpression(annotation, all, budget);
    if ("error" in result) violations.push(...failed(result.error));
    else if (typeof result.value === "string") annotations[spec.auditAnnotations![i]!.key] = result.value;
  }
  return { violations, annotations };
}

export function evaluateExpression(
  { program, source }: CompiledExpression,
  values: RuleValues,
  budget: RuleBudget,
): { readonly value: Value } | { readonly error: string } {
  // Objects stored by older releases may contain expressions that do not compile.
  if (typeof program === "string") return { error: `expression '${source}': ${program}` };
  const result = budget.evaluate(program, values);
  return "value" in result ? result : { error: `expression '${source}' resulted in error: ${result.error}` };
}

/** Binds a policy's variables. Each is evaluated lazily and charged to the expression that reads it. */
export function withVariables({ variables }: CompiledInputs, values: RuleValues): RuleValues {
  const fields: Record<string, Lazy> = {};
  const all = new Map([...values, ["variables", fields]]);
  for (const { name, program } of variables) {
    fields[name] = new Lazy((budget) => {
      const result = typeof program === "string" ? { error: program, cost: 0 } : evaluate(program, all, budget);
      if (!("error" in result)) return result;
      return { ...result, error: `composited variable "${name}" fails to evaluate: ${result.error}` };
    });
  }
  return all;
}

/** Evaluates a `messageExpression`. Returns undefined on an error or invalid result, to fall back to `message`. */
function messageOf(
  expression: CompiledExpression | undefined,
  values: RuleValues,
  budget: RuleBudget,
): string | undefined {
  if (expression === undefined) return undefined;
  const result = evaluateExpression(expression, values, budget);
  const text = "value" in result && typeof result.value === "string" ? result.value.trim() : "";
  return text === "" || text.length > MAX_MESSAGE_LENGTH || text.includes("\n") ? undefined : text;
}
