import type { Problems } from "@trireme/api";
import { resolveFieldPath } from "./field-path.ts";
import type { JsonSchema, ValidationRule } from "./json-schema.ts";
import { MAX_REQUEST_BYTES, minSize } from "./rule-types.ts";
import { type CompiledRule, compileRules } from "./rules.ts";
import { valueSchemaOf } from "./schema-node.ts";

/** Per-rule and per-schema limits on estimated CEL cost, as in Kubernetes. */
const RULE_COST_LIMIT = 10_000_000;
const SCHEMA_COST_LIMIT = 100_000_000;
/**
 * Limits on the number and total length of a schema's rules. Compiling them blocks the event loop for up to 30 ms. The
 * Gateway API's schemas use a tenth of these limits.
 */
const MAX_RULES = 2000;
const MAX_RULES_LENGTH = 200_000;
/** Number of rules listed in the error for a schema that exceeds the cost limit. */
const NAMED_RULES = 4;
const REASONS = ["FieldValueDuplicate", "FieldValueForbidden", "FieldValueInvalid", "FieldValueRequired"];

interface Position {
  /** Maximum cardinality of this schema node; Infinity if unbounded. */
  readonly count: number;
  readonly isResource: boolean;
  /** Path of the enclosing list, if its items cannot be correlated with their old values. */
  readonly uncorrelated?: string;
}

/** Reports rules that are invalid or too expensive, with Kubernetes' wording. */
export function checkRuleSources(root: JsonSchema, path: string, problems: Problems): void {
  const checker = new RuleChecker(problems);
  checker.check(root, path, { count: 1, isResource: true });
  checker.checkTotal(path);
}

class RuleChecker {
  private readonly problems: Problems;
  private rules = 0;
  private length = 0;
  private readonly costs: { readonly path: string; readonly cost: number }[] = [];

  constructor(problems: Problems) {
    this.problems = problems;
  }

  check(schema: JsonSchema, path: string, position: Position): void {
    const rules = schema["x-kubernetes-validations"] ?? [];
    for (const { rule, messageExpression } of rules) this.length += `${rule}${messageExpression ?? ""}`.length;
    this.rules += rules.length;
    if (this.isTooLarge) return;
    const compiled = rules.length > 0 ? compileRules(schema, position.isResource) : [];
    for (const [index, rule] of compiled.entries()) {
      const at = `${path}.x-kubernetes-validations[${index}]`;
      if (checkTexts(schema, rule.rule, at, this.problems)) this.checkRule(schema, rule, at, position);
    }
    const { items, properties } = schema;
    const values = valueSchemaOf(schema);
    const next = (part: JsonSchema, limit: number | bigint | undefined): Position => ({
      ...position,
      count: position.count * Math.max(0, Number(limit ?? Infinity)) || 0,
      isResource: part["x-kubernetes-embedded-resource"] ?? false,
    });
    if (items) {
      const isMap = schema["x-kubernetes-list-type"] === "map";
      const uncorrelated = position.uncorrelated ?? (isMap ? undefined : path);
      const below = next(items, schema.maxItems);
      this.check(items, `${path}.items`, uncorrelated === undefined ? below : { ...below, uncorrelated });
    }
    if (values) this.check(values, `${path}.additionalProperties`, next(values, schema.maxProperties));
    for (const [name, field] of Object.entries(properties ?? {})) {
      this.check(field, `${path}.properties[${name}]`, next(field, 1));
    }
  }

  /** Enforces the schema-wide size and cost limits. If the cost is too high, reports the most expensive rules. */
  checkTotal(path: string): void {
    if (this.isTooLarge) {
      const limits = `at most ${MAX_RULES} rules with ${MAX_RULES_LENGTH} characters`;
      this.problems.invalid(path, "", `the validation rules of the schema are too large: it may have ${limits}`);
    }
    const total = this.costs.reduce((sum, { cost }) => sum + cost, 0);
    if (total <= SCHEMA_COST_LIMIT) return;
    const expensive = this.costs.filter(({ cost }) => cost >= SCHEMA_COST_LIMIT / 100);
    for (const rule of expensive.toSorted((a, b) => b.cost - a.cost).slice(0, NAMED_RULES)) {
      const reason = "contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 schema";
      this.problems.forbidden(rule.path, reason);
    }
    const name = "x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema";
    this.problems.forbidden(path, describeExcess(name, total, SCHEMA_COST_LIMIT));
  }

  private get isTooLarge(): boolean {
    return this.rules > MAX_RULES || this.length > MAX_RULES_LENGTH;
  }

  private checkRule(schema: JsonSchema, compiled: CompiledRule, path: string, position: Position): void {
    const { rule, program, message, usesOldSelf } = compiled;
    this.checkCost(schema, compiled, path, position);
    if (typeof program === "string") {
      this.problems.invalid(`${path}.rule`, rule, program);
      return;
    }
    if (typeof message === "string") this.problems.invalid(`${path}.messageExpression`, rule, message);
    if (usesOldSelf && position.uncorrelated !== undefined) {
      const reason = "oldSelf cannot be used on the uncorrelatable portion of the schema within";
      this.problems.invalid(`${path}.rule`, rule.rule, `${reason} ${position.uncorrelated}`);
    } else if (!usesOldSelf && typeof rule.optionalOldSelf === "boolean") {
      const reason = "may not be set if oldSelf is not used in rule";
      this.problems.invalid(`${path}.optionalOldSelf`, rule.optionalOldSelf, reason);
    }
  }

  private checkCost(schema: JsonSchema, { program, message }: CompiledRule, path: string, { count }: Position): void {
    // Inside an unbounded list or map, estimate the cardinality from the maximum request size.
    const times = Number.isFinite(count) ? count : Math.floor(MAX_REQUEST_BYTES / (minSize(schema) + 1));
    const expressions = [
      { expression: program, name: "rule", cost: typeof program === "string" ? 0 : program.maxCost * times || 0 },
      { expression: message, name: "messageExpression", cost: typeof message === "object" ? message.maxCost : 0 },
    ];
    for (const { name, cost } of expressions) {
      const at = `${path}.${name}`;
      this.costs.push({ path: at, cost });
      const what = name === "rule" ? "estimated rule cost" : "estimated messageExpression cost";
      if (cost > RULE_COST_LIMIT) this.problems.forbidden(at, describeExcess(what, cost, RULE_COST_LIMIT));
    }
  }
}

function describeExcess(name: string, cost: number, limit: number): string {
  const excess = cost / limit;
  const factor = excess > 100 ? "more than 100" : excess.toFixed(excess < 1.5 ? 6 : 1);
  const remedy = "adding maxItems, maxProperties, and maxLength where arrays, maps, and strings are declared";
  return `${name} exceeds budget by factor of ${factor}x (try simplifying the rule, or ${remedy})`;
}

/** Validates a rule's string fields. Returns whether the rule should be compiled. */
function checkTexts(schema: JsonSchema, rule: ValidationRule, path: string, problems: Problems): boolean {
  const hasLines = (text: string | undefined): boolean => /[\n\r]/.test(text?.trim() ?? "");
  const isBlank = (text: string | undefined): boolean => Boolean(text) && text!.trim() === "";
  const { message, fieldPath, reason } = rule;
  const before = problems.list.length;
  if (!rule.rule?.trim()) problems.required(`${path}.rule`, "rule is not specified");
  else if (isBlank(message)) problems.invalid(`${path}.message`, message, "must be non-empty if specified");
  else if (hasLines(message)) problems.invalid(`${path}.message`, message, "must not contain line breaks");
  else if (hasLines(rule.rule) && !message) {
    problems.required(`${path}.message`, "message must be specified if rule contains line breaks");
  }
  if (isBlank(rule.messageExpression)) {
    problems.required(`${path}.messageExpression`, "messageExpression must be non-empty if specified");
  }
  if (typeof reason === "string" && !REASONS.includes(reason)) problems.notSupported(`${path}.reason`, reason, REASONS);
  if (fieldPath && resolveFieldPath(schema, fieldPath) === undefined) {
    problems.invalid(`${path}.fieldPath`, fieldPath, "must be a valid path");
  }
  return problems.list.length === before;
}
