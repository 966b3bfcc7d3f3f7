import { type Problems, isObject } from "@trireme/api";
import { Optional, type Program } from "@trireme/cel";
import { RuleBudget } from "../rules/budget.ts";
import { type Correlation, itemCorrelation } from "./correlation.ts";
import { type CompiledRule, type RuleTree, compileRules, errorField } from "./rules.ts";

const MAX_MESSAGE_BYTES = 5 * 1024;
const OUT_OF_BUDGET = "running out of cost budget, no further validation rules will be run";

/** Evaluates a schema's CEL rules against an object. Error messages match Kubernetes. */
export class RuleValidator {
  private readonly budget = new RuleBudget();
  private readonly correlation: Correlation;
  private readonly problems: Problems;

  constructor(correlation: Correlation, problems: Problems) {
    this.correlation = correlation;
    this.problems = problems;
  }

  /** Evaluates rules recursively. `old` is the correlated old value. Only transition rules run on unchanged values. */
  check(tree: RuleTree, value: unknown, old: unknown, path: string, isInUnchanged = false): void {
    if (value === null || value === undefined) return;
    const isUnchanged = isInUnchanged || (old !== undefined && this.correlation.isUnchanged(value, old));
    for (const rule of tree.hasRules ? compileRules(tree.schema, tree.isResource) : []) {
      if (this.budget.isSpent) return;
      this.checkRule(tree, rule, value, old ?? undefined, path, isUnchanged);
    }
    if (Array.isArray(value)) {
      if (tree.items === undefined) return;
      const oldItem = itemCorrelation(tree.schema, old);
      for (const [index, item] of value.entries()) {
        this.check(tree.items, item, oldItem(item), `${path}[${index}]`, isUnchanged);
      }
    } else if (isObject(value)) {
      const before = isObject(old) ? old : {};
      for (const key of Object.keys(value)) {
        const field = tree.fields.get(key);
        const part = field ?? tree.values;
        if (part === undefined) continue;
        const fieldPath = field === undefined ? `${path}[${key}]` : path === "" ? key : `${path}.${key}`;
        this.check(part, value[key], Object.hasOwn(before, key) ? before[key] : undefined, fieldPath, isUnchanged);
      }
    }
  }

  private checkRule(
    tree: RuleTree,
    compiled: CompiledRule,
    self: unknown,
    old: unknown,
    path: string,
    isUnchanged: boolean,
  ): void {
    const { rule, program, usesOldSelf } = compiled;
    const type = tree.schema.type ?? "";
    if (typeof program === "string") {
      this.problems.invalid(path, type, `rule compile error: ${program}`);
      return;
    }
    const isOptional = rule.optionalOldSelf ?? false;
    if (usesOldSelf ? old === undefined && !isOptional : isUnchanged) return;
    const oldSelf = isOptional
      ? old === undefined
        ? Optional.none
        : new Optional(old as Record<string, unknown>)
      : old;
    const variables = new Map([
      ["self", self],
      ["oldSelf", oldSelf],
    ]);
    const result = this.budget.evaluate(program, variables);
    if ("value" in result) {
      if (result.value !== true) this.report(tree, compiled, self, variables, path);
      return;
    }
    const source = (rule.message || rule.rule).trim();
    if (!result.isExhausted) {
      const isOverload = result.error.startsWith("no such overload");
      const reason = "call arguments did not match a supported operator, function or macro signature for rule";
      const detail = isOverload
        ? `'${result.error}': ${reason}: ${source}`
        : `${result.error} evaluating rule: ${source}`;
      this.problems.invalid(path, type, detail);
    } else if (this.budget.isSpent) {
      this.problems.invalid(path, type, `validation failed due to ${OUT_OF_BUDGET}`);
    } else {
      const reason = "no further validation rules will be run due to call cost exceeds limit for rule";
      this.problems.invalid(path, type, `'${result.error}': ${reason}: ${source}`);
      this.budget.end();
    }
  }

  private report(
    { schema }: RuleTree,
    { rule, message }: CompiledRule,
    self: unknown,
    variables: ReadonlyMap<string, unknown>,
    path: string,
  ): void {
    const dynamic =
      message === undefined || typeof message === "string" ? undefined : this.messageOf(message, variables);
    const detail = dynamic ?? (rule.message?.trim() || `failed rule: ${rule.rule.trim()}`);
    const quoted = schema.type === "object" || schema.type === "array" ? [] : [self];
    this.problems.violation(errorField(schema, rule, path), rule.reason, detail, ...quoted);
  }

  /** Evaluates a `messageExpression`. Returns undefined on an error or invalid result, to fall back to `message`. */
  private messageOf(program: Program, variables: ReadonlyMap<string, unknown>): string | undefined {
    const result = this.budget.evaluate(program, variables);
    const text = "value" in result && typeof result.value === "string" ? result.value.trim() : "";
    return text === "" || text.length > MAX_MESSAGE_BYTES || text.includes("\n") ? undefined : text;
  }
}
