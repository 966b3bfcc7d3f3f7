import {
  type AdmissionPolicy,
  type AdmissionPolicyBinding,
  type MatchResources,
  type MutatingAdmissionPolicy,
  type MutatingAdmissionPolicyBinding,
  type Problems,
  type ValidatingAdmissionPolicy,
  type ValidatingAdmissionPolicyBinding,
  type ValidatingAdmissionPolicySpec,
  dns1035LabelProblems,
  dnsSubdomainProblems,
  pathSegmentProblems,
  qualifiedNameProblems,
  validateSelector,
} from "@trireme/api";
import { ownValue } from "@trireme/base";
import { compileMutatingPolicy, compilePolicy, expressionsOf } from "./admission-rules.ts";
import { isIdentifier } from "./object-type.ts";
import { validateConditions, validateExpressions, validateRule } from "./webhook-validation.ts";

const ACTIONS = ["Audit", "Deny", "Warn"];
const REASONS = ["Forbidden", "Invalid", "RequestEntityTooLarge", "Unauthorized"];
const MAX_ANNOTATIONS = 20;
/** The field of a mutation that each patch type requires, and the field that it forbids. */
const PATCH_FIELDS = {
  ApplyConfiguration: ["applyConfiguration", "jsonPatch"],
  JSONPatch: ["jsonPatch", "applyConfiguration"],
} as const;

export function validateAdmissionPolicy({ metadata, spec }: ValidatingAdmissionPolicy, problems: Problems): void {
  if (spec === undefined) return;
  const { auditAnnotations = [], validations = [] } = spec;
  if (validations.length === 0 && auditAnnotations.length === 0) {
    const message = "validations or auditAnnotations must contain at least one item";
    problems.required("spec.validations", message);
    problems.required("spec.auditAnnotations", message);
  }
  validateInputs(spec, problems);
  for (const [index, { expression = "", message = "", reason }] of validations.entries()) {
    const at = `spec.validations[${index}]`;
    if (message.trim().includes("\n"))
      problems.invalid(`${at}.message`, message, "message must not contain line breaks");
    if (message === "" && expression.trim().includes("\n")) {
      problems.required(`${at}.message`, "message must be specified if expression contains line breaks");
    }
    if (reason !== undefined && !REASONS.includes(reason)) problems.notSupported(`${at}.reason`, reason, REASONS);
  }
  validateAnnotations(metadata.name, auditAnnotations, problems);
  validateExpressions(expressionsOf(compilePolicy(spec)), problems);
}

export function validateMutatingPolicy({ spec }: MutatingAdmissionPolicy, problems: Problems): void {
  const { matchConstraints, mutations = [], reinvocationPolicy } = spec;
  validateInputs(spec, problems);
  validateMutableOperations(matchConstraints, "spec.matchConstraints", problems);
  if (mutations.length === 0) problems.required("spec.mutations", "mutations must contain at least one item");
  for (const [index, mutation] of mutations.entries()) {
    const { patchType } = mutation;
    const [own, other] = ownValue(PATCH_FIELDS, patchType) ?? [];
    if (own === undefined || other === undefined) continue;
    const at = `spec.mutations[${index}]`;
    const when = `specified when patchType is ${patchType}`;
    if (mutation[own] === undefined) problems.required(`${at}.${own}`, `must be ${when}`);
    else if (!mutation[own].expression) problems.required(`${at}.${own}.expression`);
    if (mutation[other] !== undefined) problems.invalid(`${at}.${other}`, `{${other}}`, `must not be ${when}`);
  }
  if (!reinvocationPolicy) problems.required("spec.reinvocationPolicy");
  const compiled = compileMutatingPolicy(spec);
  validateExpressions([...compiled.variables, ...compiled.conditions, ...compiled.mutations], problems);
}

/** A deletion has no object to mutate. */
function validateMutableOperations(match: MatchResources | undefined, at: string, problems: Problems): void {
  if (!match?.resourceRules?.some(({ operations }) => operations?.includes("DELETE"))) return;
  problems.notSupported(`${at}.resourceRules.operations`, "DELETE", ["*", "CONNECT", "CREATE", "UPDATE"]);
}

/** Validates the fields that both kinds of policies have, except for their expressions. */
function validateInputs(spec: AdmissionPolicy["spec"], problems: Problems): void {
  const { matchConstraints, paramKind } = spec;
  if (matchConstraints === undefined) problems.required("spec.matchConstraints");
  else {
    if ((matchConstraints.resourceRules ?? []).length === 0) problems.required("spec.matchConstraints.resourceRules");
    validateMatch(matchConstraints, "spec.matchConstraints", problems);
  }
  if (paramKind !== undefined) {
    if (!paramKind.apiVersion) problems.required("spec.paramKind.apiVersion");
    else if (!/^(?:[a-z0-9.-]+\/)?[a-z][a-z0-9-]*$/.test(paramKind.apiVersion)) {
      problems.invalid(
        "spec.paramKind.apiVersion",
        paramKind.apiVersion,
        "must be a version, or a group and a version",
      );
    }
    if (!paramKind.kind) problems.required("spec.paramKind.kind");
    else problems.each("spec.paramKind.kind", paramKind.kind, dns1035LabelProblems(paramKind.kind.toLowerCase()));
  }
  validateConditions(spec.matchConditions, "spec.matchConditions", problems);
  validateVariables(spec, problems);
}

function validateVariables({ variables = [] }: AdmissionPolicy["spec"], problems: Problems): void {
  const names = new Set<string>();
  for (const [index, { name }] of variables.entries()) {
    const at = `spec.variables[${index}].name`;
    if (name && !isIdentifier(name)) problems.invalid(at, name, "name is not a valid CEL identifier");
    if (names.has(name)) problems.duplicate(at, name);
    names.add(name);
  }
}

function validateAnnotations(
  policy: string,
  annotations: ValidatingAdmissionPolicySpec["auditAnnotations"] & object,
  problems: Problems,
): void {
  if (annotations.length > MAX_ANNOTATIONS) {
    problems.tooMany("spec.auditAnnotations", annotations.length, MAX_ANNOTATIONS);
  }
  const keys = new Set<string>();
  for (const [index, { key }] of annotations.entries()) {
    const at = `spec.auditAnnotations[${index}].key`;
    if (key) problems.each(at, key, qualifiedNameProblems(`${policy}/${key}`));
    if (keys.has(key)) problems.duplicate(at, key);
    keys.add(key);
  }
}

export function validateAdmissionPolicyBinding({ spec }: ValidatingAdmissionPolicyBinding, problems: Problems): void {
  if (spec === undefined) return;
  const validationActions = spec.validationActions ?? [];
  validateBinding(spec, problems);
  if (validationActions.length === 0) problems.required("spec.validationActions");
  const seen = new Set<string>();
  for (const [index, action] of validationActions.entries()) {
    if (!ACTIONS.includes(action)) problems.notSupported(`spec.validationActions[${index}]`, action, ACTIONS);
    else if (seen.has(action)) problems.duplicate(`spec.validationActions[${index}]`, action);
    seen.add(action);
  }
  if (validationActions.includes("Deny") && validationActions.includes("Warn")) {
    const message =
      "must not contain both Deny and Warn (repeating the same validation failure information in the API response " +
      "and headers serves no purpose)";
    problems.invalid("spec.validationActions", validationActions, message);
  }
}

export function validateMutatingPolicyBinding({ spec }: MutatingAdmissionPolicyBinding, problems: Problems): void {
  if (!spec.policyName) problems.required("spec.policyName");
  validateBinding(spec, problems);
  validateMutableOperations(spec.matchResources, "spec.matchResources", problems);
}

function validateBinding(
  { matchResources, paramRef, policyName }: AdmissionPolicyBinding["spec"],
  problems: Problems,
): void {
  if (policyName) problems.each("spec.policyName", policyName, dnsSubdomainProblems(policyName));
  if (matchResources !== undefined) validateMatch(matchResources, "spec.matchResources", problems);
  if (paramRef === undefined) return;
  if ((paramRef.name === undefined) === (paramRef.selector === undefined)) {
    problems.required("spec.paramRef", "one of name or selector must be specified");
  }
  if (paramRef.name) problems.each("spec.paramRef.name", paramRef.name, pathSegmentProblems(paramRef.name));
  if (paramRef.selector) validateSelector(paramRef.selector, "spec.paramRef.selector", problems);
  if (paramRef.parameterNotFoundAction === undefined) problems.required("spec.paramRef.parameterNotFoundAction");
}

function validateMatch(match: MatchResources, at: string, problems: Problems): void {
  for (const key of ["namespaceSelector", "objectSelector"] as const) {
    if (match[key] !== undefined) validateSelector(match[key], `${at}.${key}`, problems);
  }
  for (const key of ["resourceRules", "excludeResourceRules"] as const) {
    for (const [index, rule] of (match[key] ?? []).entries()) {
      validateRule(rule, `${at}.${key}[${index}]`, problems);
      for (const [i, name] of (rule.resourceNames ?? []).entries()) {
        problems.each(`${at}.${key}[${index}].resourceNames[${i}]`, name, pathSegmentProblems(name));
      }
    }
  }
}
