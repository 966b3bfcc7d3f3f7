import { type FieldError, Problems } from "@trireme/api";
import { Correlation } from "./correlation.ts";
import { checkListTypes } from "./list-types.ts";
import { RuleValidator } from "./rule-validator.ts";
import { rulesOf } from "./rules.ts";
import type { SchemaNode } from "./schema-node.ts";
import { ValueValidator } from "./value-validator.ts";

/**
 * Validates a custom object. On update, errors in values unchanged from `old` are ignored (validation ratcheting, as in
 * Kubernetes). `path` is the prefix for field paths in errors.
 */
export function validateCustom(schema: SchemaNode, object: unknown, old?: unknown, path = ""): FieldError[] {
  const problems = new Problems();
  const correlation = new Correlation();
  const validator = new ValueValidator(correlation);
  validator.check(schema.source, object, old, path, problems);
  if (validator.isExhausted) {
    problems.invalid(path, "", "the object is too expensive to validate; reduce its lists, or simplify its schema");
  }
  const lists = new Problems();
  checkListTypes(schema.source, object, path, lists);
  const oldLists = new Problems();
  if (lists.list.length > 0 && old !== undefined) checkListTypes(schema.source, old, path, oldLists);
  if (oldLists.list.length === 0) problems.merge(lists.list);
  checkRules(schema, object, old, path, correlation, problems);
  return problems.list;
}

/** Error reasons that cause CEL rules to be skipped, since their results would be meaningless. */
const BLOCKING: ReadonlySet<FieldError["reason"]> = new Set([
  "FieldValueNotSupported",
  "FieldValueRequired",
  "FieldValueTooLong",
  "FieldValueTooMany",
  "FieldValueTypeInvalid",
]);

function checkRules(
  { source }: SchemaNode,
  object: unknown,
  old: unknown,
  path: string,
  correlation: Correlation,
  problems: Problems,
): void {
  const rules = rulesOf(source);
  if (rules === undefined) return;
  if (problems.list.some(({ reason }) => BLOCKING.has(reason))) {
    const remedy = "correct the existing errors to complete validation";
    problems.invalid("<nil>", null, `some validation rules were not checked because the object was invalid; ${remedy}`);
  } else {
    new RuleValidator(correlation, problems).check(rules, object, old, path);
  }
}
