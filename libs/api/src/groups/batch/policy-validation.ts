import { notNegative } from "../../behavior/numbers.ts";
import type { Problems } from "../../values/field-error.ts";
import { indexRanges } from "../../values/index-ranges.ts";
import { qualifiedNameProblems } from "../../values/names.ts";
import type { JobSpec, PodFailurePolicyRule, SuccessPolicyRule } from "./schema.ts";

/** Limits on Job policies, as in Kubernetes. */
const MAX_RULES = 20;
const MAX_EXIT_CODES = 255;
const MAX_CONDITIONS = 20;
const MAX_INDEXES_BYTES = 64 * 1024;

const ACTIONS = ["Count", "FailIndex", "FailJob", "Ignore"];
const OPERATORS = ["In", "NotIn"];
const STATUSES = ["False", "True", "Unknown"];

/** Validates the fields that decide when a Job succeeds or fails early. */
export function validateJobPolicies(spec: JobSpec, path: string, problems: Problems): void {
  const { backoffLimitPerIndex, completions = 0, maxFailedIndexes, podFailurePolicy, successPolicy } = spec;
  const isIndexed = spec.completionMode === "Indexed";
  notNegative(backoffLimitPerIndex, `${path}.backoffLimitPerIndex`, problems);
  notNegative(maxFailedIndexes, `${path}.maxFailedIndexes`, problems);
  if (backoffLimitPerIndex !== undefined && !isIndexed) {
    problems.invalid(`${path}.backoffLimitPerIndex`, backoffLimitPerIndex, "requires indexed completion mode");
  }
  if (maxFailedIndexes !== undefined) {
    if (backoffLimitPerIndex === undefined) {
      problems.required(`${path}.backoffLimitPerIndex`, "when maxFailedIndexes is specified");
    }
    if (maxFailedIndexes > completions) {
      problems.invalid(`${path}.maxFailedIndexes`, maxFailedIndexes, "must be less than or equal to completions");
    }
  }
  const replacements = podFailurePolicy === undefined ? ["Failed", "TerminatingOrFailed"] : ["Failed"];
  if (spec.podReplacementPolicy && !replacements.includes(spec.podReplacementPolicy)) {
    problems.notSupported(`${path}.podReplacementPolicy`, spec.podReplacementPolicy, replacements);
  }
  if (podFailurePolicy !== undefined) validateFailurePolicy(spec, podFailurePolicy.rules, path, problems);
  if (successPolicy === undefined) return;
  if (!isIndexed) problems.invalid(`${path}.successPolicy`, successPolicy, "requires indexed completion mode");
  const at = `${path}.successPolicy.rules`;
  const rules = successPolicy.rules ?? [];
  if (rules.length === 0)
    problems.required(at, "at least one rules must be specified when the successPolicy is specified");
  if (rules.length > MAX_RULES) problems.tooMany(at, rules.length, MAX_RULES);
  for (const [index, rule] of rules.slice(0, MAX_RULES).entries()) {
    validateSuccessRule(rule, completions, `${at}[${index}]`, problems);
  }
}

function validateFailurePolicy(
  spec: JobSpec,
  rules: readonly PodFailurePolicyRule[] = [],
  path: string,
  problems: Problems,
): void {
  const restartPolicy = spec.template?.spec?.restartPolicy;
  if (restartPolicy !== "Never") {
    const message = 'only "Never" is supported when podFailurePolicy is specified';
    problems.invalid(`${path}.template.spec.restartPolicy`, restartPolicy, message);
  }
  const at = `${path}.podFailurePolicy.rules`;
  if (rules.length > MAX_RULES) problems.tooMany(at, rules.length, MAX_RULES);
  for (const [index, rule] of rules.slice(0, MAX_RULES).entries()) {
    validateFailureRule(spec, rule, `${at}[${index}]`, problems);
  }
}

function validateFailureRule(
  { backoffLimitPerIndex, template }: JobSpec,
  { action, onExitCodes, onPodConditions = [] }: PodFailurePolicyRule,
  path: string,
  problems: Problems,
): void {
  if (action && !ACTIONS.includes(action)) problems.notSupported(`${path}.action`, action, ACTIONS);
  if (action === "FailIndex" && backoffLimitPerIndex === undefined) {
    problems.invalid(`${path}.action`, action, "requires the backoffLimitPerIndex to be set");
  }
  if ((onExitCodes === undefined) === (onPodConditions.length === 0)) {
    const both = "specifying both OnExitCodes and OnPodConditions is not supported";
    const none = "specifying one of OnExitCodes and OnPodConditions is required";
    problems.invalid(path, { onExitCodes, onPodConditions }, onExitCodes === undefined ? none : both);
  }
  if (onPodConditions.length > MAX_CONDITIONS) {
    problems.tooMany(`${path}.onPodConditions`, onPodConditions.length, MAX_CONDITIONS);
  }
  for (const [index, { status, type }] of onPodConditions.slice(0, MAX_CONDITIONS).entries()) {
    if (type) problems.each(`${path}.onPodConditions[${index}].type`, type, qualifiedNameProblems(type));
    if (status && !STATUSES.includes(status)) {
      problems.notSupported(`${path}.onPodConditions[${index}].status`, status, STATUSES);
    }
  }
  if (onExitCodes === undefined) return;
  const { containerName, operator } = onExitCodes;
  const values = onExitCodes.values ?? [];
  const at = `${path}.onExitCodes`;
  const containers = [...(template?.spec?.initContainers ?? []), ...(template?.spec?.containers ?? [])];
  if (containerName !== undefined && !containers.some(({ name }) => name === containerName)) {
    const message = "must be one of the container or initContainer names in the pod template";
    problems.invalid(`${at}.containerName`, containerName, message);
  }
  if (operator && !OPERATORS.includes(operator)) problems.notSupported(`${at}.operator`, operator, OPERATORS);
  if (values.length === 0) problems.invalid(`${at}.values`, values, "at least one value is required");
  if (values.length > MAX_EXIT_CODES) problems.tooMany(`${at}.values`, values.length, MAX_EXIT_CODES);
  if (operator === "In" && values.includes(0)) problems.invalid(`${at}.values`, 0, "must not be 0 for the In operator");
  if (values.some((value, index) => index > 0 && value <= values[index - 1]!)) {
    problems.invalid(`${at}.values`, values, "must be ordered and without duplicates");
  }
}

function validateSuccessRule(
  { succeededIndexes, succeededCount }: SuccessPolicyRule,
  completions: number,
  path: string,
  problems: Problems,
): void {
  let selected = completions;
  if (succeededIndexes === undefined && succeededCount === undefined) {
    problems.required(path, "at least one of succeededCount or succeededIndexes must be specified");
  }
  if (succeededIndexes !== undefined) {
    const isTooLong = succeededIndexes.length > MAX_INDEXES_BYTES;
    if (isTooLong) problems.tooLong(`${path}.succeededIndexes`, MAX_INDEXES_BYTES);
    const ranges = isTooLong ? [] : indexRanges(succeededIndexes);
    if (ranges === undefined || (ranges.at(-1)?.[1] ?? 0) >= Math.max(completions, 1)) {
      const message = "must be ascending indexes or ranges below completions, such as 0-2,5";
      problems.invalid(`${path}.succeededIndexes`, succeededIndexes, message);
    } else selected = ranges.reduce((sum, [first, last]) => sum + last - first + 1, 0);
  }
  if (succeededCount === undefined) return;
  if (succeededCount < 1) problems.invalid(`${path}.succeededCount`, succeededCount, "must be greater than 0");
  else if (succeededCount > selected) {
    const message = `must be less than or equal to ${selected}, the number of specified indexes`;
    problems.invalid(`${path}.succeededCount`, succeededCount, message);
  }
}
