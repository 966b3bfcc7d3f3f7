import {
  type Resource,
  type ValidatingAdmissionPolicy,
  type ValidatingAdmissionPolicyBinding,
  servedForm,
} from "@trireme/api";
import {
  type PolicyResult,
  type PolicyViolation,
  RuleBudget,
  compilePolicy,
  evaluatePolicy,
} from "@trireme/api-machinery";
import { type ErrorCode, TriremeError } from "@trireme/base";
import { forbidden } from "../../registry/errors.ts";
import type { Versioned } from "../../registry/external-calls.ts";
import { oncePerObject } from "../once-per-object.ts";
import type { AdmissionPlugin } from "../plugin.ts";
import {
  type ReviewedRequest,
  reviewBody,
  reviewedDeletion,
  reviewedSubresource,
  reviewedWrite,
} from "../reviewed-request.ts";
import { ruleValues } from "../rule-values.ts";
import {
  type Application,
  type PolicyParts,
  REQUEST_BUDGET,
  VALIDATING,
  applicationsOf,
  auditRecordOf,
} from "./applications.ts";
import { paramsOf } from "./params.ts";

type Validating = Application<ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding>;

/** Evaluates each ValidatingAdmissionPolicy that has a binding matching the request. */
export function validatingPolicies(parts: PolicyParts): AdmissionPlugin {
  return {
    name: "ValidatingAdmissionPolicy",
    appliesTo: () => true,
    validate: (request) => review(parts, reviewedWrite(request)),
    // An eviction has already been admitted as a CREATE of an Eviction.
    validateDeletion: (request) => (request.isEviction ? [] : review(parts, reviewedDeletion(request))),
    validateSubresource: (request) => review(parts, reviewedSubresource(request)),
  };
}

/** Returns the objects that the policies of a request read, in the versions that they need. */
export function policyInputs(request: ReviewedRequest, catalog: PolicyParts["catalog"]): Versioned[] {
  return applicationsOf(VALIDATING, request).flatMap(({ policy, binding, version }) => {
    const params = paramsOf(policy.spec, binding.spec, request, catalog());
    const reviewed = { version, objects: [request.object, request.old] };
    if (params === undefined) return [reviewed];
    return "problem" in params ? [] : [reviewed, params];
  });
}

/** Returns warnings. Throws if a policy denies the request. */
function review(parts: PolicyParts, request: ReviewedRequest): string[] {
  const budget = new RuleBudget(REQUEST_BUDGET);
  return applicationsOf(VALIDATING, request).flatMap((one) =>
    enforce(parts, request, one, evaluate(parts, request, one, budget)),
  );
}

const compiled = oncePerObject(compilePolicy);

/** Evaluates the policy once for each parameter of the binding. */
function evaluate(
  { authorizer, catalog }: PolicyParts,
  request: ReviewedRequest,
  { policy: { spec }, binding, version }: Validating,
  budget: RuleBudget,
): readonly PolicyResult[] {
  const params = paramsOf(spec, binding.spec, request, catalog());
  if (params !== undefined && "problem" in params) {
    const message = `failed to configure binding: ${params.problem}`;
    return [{ violations: spec.failurePolicy === "Ignore" ? [] : [{ message }], annotations: {} }];
  }
  const values = ruleValues(request, reviewBody(version, request), authorizer);
  const served = params?.objects.map((object) => servedForm(params.version, object)) ?? [null];
  return served.map((one) => evaluatePolicy(spec, compiled(spec), new Map([...values, ["params", one]]), budget));
}

/** Applies a binding's `validationActions` to the results. Returns warnings; throws on Deny. */
function enforce(
  { audit }: PolicyParts,
  request: ReviewedRequest,
  application: Validating,
  results: readonly PolicyResult[],
): string[] {
  const violations = results.flatMap((result) => result.violations);
  const { validationActions } = application.binding.spec;
  const record = auditRecordOf(application, request);
  for (const { annotations } of results) if (Object.keys(annotations).length > 0) audit({ ...record, annotations });
  if (validationActions.includes("Audit"))
    for (const { message } of violations) audit({ ...record, violation: message });
  const by = `ValidatingAdmissionPolicy '${record.policy}' with binding '${record.binding}'`;
  const [first] = violations;
  if (first !== undefined && validationActions.includes("Deny")) throw denial(request.resource, record.name, by, first);
  if (!validationActions.includes("Warn")) return [];
  return violations.map(({ message }) => `Validation failed for ${by}: ${message}`);
}

/** Returns the error for a denied request. As in Kubernetes, the text says "forbidden" whatever the status reason. */
function denial(resource: Resource, name: string, by: string, { message, reason }: PolicyViolation): TriremeError {
  const text = `${by} denied request: ${message}`;
  const details = { name, group: resource.group, kind: resource.resource, causes: [{ reason: "", message: text }] };
  return new TriremeError((reason ?? "Invalid") as ErrorCode, forbidden(resource, name, text).message, { details });
}
