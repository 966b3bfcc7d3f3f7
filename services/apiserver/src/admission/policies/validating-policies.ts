import {
  type MatchResources,
  type Resource,
  type ResourceCatalog,
  VALIDATINGADMISSIONPOLICIES,
  VALIDATINGADMISSIONPOLICYBINDINGS,
  type ValidatingAdmissionPolicy,
  type ValidatingAdmissionPolicyBinding,
  groupResource,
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
import type { Authorizer } from "../../auth/authorizer.ts";
import { forbidden } from "../../registry/errors.ts";
import type { Versioned } from "../../registry/external-calls.ts";
import { matchedVersion, selectorsMatch } from "../matching.ts";
import { oncePerObject } from "../once-per-object.ts";
import type { AdmissionPlugin } from "../plugin.ts";
import {
  type ReviewedRequest,
  isExempt,
  namespaceOf,
  reviewBody,
  reviewedDeletion,
  reviewedSubresource,
  reviewedWrite,
} from "../reviewed-request.ts";
import { ruleValues } from "../rule-values.ts";
import { paramsOf } from "./params.ts";

/** CEL cost budget per request, shared by all policies. Equivalent to about 100 ms. */
const REQUEST_BUDGET = 2_000_000;

/** An audit record produced by an admission policy. */
export interface PolicyAudit {
  readonly policy: string;
  readonly binding: string;
  readonly user: string;
  readonly resource: string;
  readonly namespace: string;
  readonly name: string;
  readonly violation?: string;
  readonly annotations?: Readonly<Record<string, string>>;
}

export interface PolicyParts {
  readonly authorizer: Authorizer;
  /** Returns the catalog used to resolve `paramKind`. */
  readonly catalog: () => ResourceCatalog;
  /** Writes an audit record. Called again if the write is retried after a conflict. */
  readonly audit: (record: PolicyAudit) => void;
}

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
  return applicationsOf(request).flatMap(({ policy, binding, version }) => {
    const params = paramsOf(policy.spec, binding.spec, request, catalog());
    const reviewed = { version, objects: [request.object, request.old] };
    if (params === undefined) return [reviewed];
    return "problem" in params ? [] : [reviewed, params];
  });
}

/** Returns warnings. Throws if a policy denies the request. */
function review(parts: PolicyParts, request: ReviewedRequest): string[] {
  const budget = new RuleBudget(REQUEST_BUDGET);
  return applicationsOf(request).flatMap((one) => enforce(parts, request, one, evaluate(parts, request, one, budget)));
}

/** A policy with the binding that applies it, and the version in which it evaluates the object. */
interface Application {
  readonly policy: ValidatingAdmissionPolicy;
  readonly binding: ValidatingAdmissionPolicyBinding;
  readonly version: Resource;
}

function applicationsOf(request: ReviewedRequest): Application[] {
  if (isExempt(request)) return [];
  const bindings = request.cluster.list(VALIDATINGADMISSIONPOLICYBINDINGS as Resource);
  return [...bindings].flatMap((one) => {
    const binding = one as ValidatingAdmissionPolicyBinding;
    const { matchResources = {}, policyName } = binding.spec;
    const found = request.cluster.peek(VALIDATINGADMISSIONPOLICIES as Resource, undefined, policyName);
    if (found === undefined) return [];
    const policy = found as ValidatingAdmissionPolicy;
    const version = matchedBy(policy.spec.matchConstraints ?? {}, request);
    if (version === undefined || matchedBy(matchResources, request) === undefined) return [];
    return [{ policy, binding, version }];
  });
}

/** Returns the version in which the object is evaluated, or undefined if the request does not match. */
function matchedBy(match: MatchResources, request: ReviewedRequest): Resource | undefined {
  const { resourceRules = [], excludeResourceRules = [], ...selection } = match;
  const version =
    resourceRules.length === 0 ? request.resource : matchedVersion({ ...selection, rules: resourceRules }, request);
  if (version === undefined) return undefined;
  if (matchedVersion({ ...selection, rules: excludeResourceRules }, request) !== undefined) return undefined;
  return selectorsMatch(selection, request, namespaceOf(request)) ? version : undefined;
}

const compiled = oncePerObject(compilePolicy);

/** Evaluates the policy once for each parameter of the binding. */
function evaluate(
  { authorizer, catalog }: PolicyParts,
  request: ReviewedRequest,
  { policy: { spec }, binding, version }: Application,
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
  { policy, binding }: Application,
  results: readonly PolicyResult[],
): string[] {
  const violations = results.flatMap((result) => result.violations);
  const { validationActions } = binding.spec;
  const { name, namespace = "" } = (request.object ?? request.old)!.metadata;
  const record = {
    policy: policy.metadata.name,
    binding: binding.metadata.name,
    user: request.user.name,
    resource: groupResource(request.resource),
    namespace,
    name,
  };
  for (const { annotations } of results) if (Object.keys(annotations).length > 0) audit({ ...record, annotations });
  if (validationActions.includes("Audit"))
    for (const { message } of violations) audit({ ...record, violation: message });
  const by = `ValidatingAdmissionPolicy '${record.policy}' with binding '${record.binding}'`;
  const [first] = violations;
  if (first !== undefined && validationActions.includes("Deny")) throw denial(request.resource, name, by, first);
  if (!validationActions.includes("Warn")) return [];
  return violations.map(({ message }) => `Validation failed for ${by}: ${message}`);
}

/** Returns the error for a denied request. As in Kubernetes, the text says "forbidden" whatever the status reason. */
function denial(resource: Resource, name: string, by: string, { message, reason }: PolicyViolation): TriremeError {
  const text = `${by} denied request: ${message}`;
  const details = { name, group: resource.group, kind: resource.resource, causes: [{ reason: "", message: text }] };
  return new TriremeError((reason ?? "Invalid") as ErrorCode, forbidden(resource, name, text).message, { details });
}
