/** The parts of admission that validating and mutating policies share. */
import {
  type AdmissionPolicy,
  type AdmissionPolicyBinding,
  MUTATINGADMISSIONPOLICIES,
  MUTATINGADMISSIONPOLICYBINDINGS,
  type MatchResources,
  type Resource,
  type ResourceCatalog,
  VALIDATINGADMISSIONPOLICIES,
  VALIDATINGADMISSIONPOLICYBINDINGS,
  groupResource,
} from "@trireme/api";
import type { Authorizer } from "../../auth/authorizer.ts";
import { matchedVersion, selectorsMatch } from "../matching.ts";
import { type ReviewedRequest, isExempt, namespaceOf } from "../reviewed-request.ts";

/** CEL cost budget per request, shared by all policies of one kind. Equivalent to about 100 ms. */
export const REQUEST_BUDGET = 2_000_000;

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

interface PolicyKind<P extends AdmissionPolicy, B extends AdmissionPolicyBinding> {
  readonly policies: Resource<P>;
  readonly bindings: Resource<B>;
}

export const VALIDATING = { policies: VALIDATINGADMISSIONPOLICIES, bindings: VALIDATINGADMISSIONPOLICYBINDINGS };
export const MUTATING = { policies: MUTATINGADMISSIONPOLICIES, bindings: MUTATINGADMISSIONPOLICYBINDINGS };

/** A policy with the binding that applies it, and the version in which it evaluates the object. */
export interface Application<P = AdmissionPolicy, B = AdmissionPolicyBinding> {
  readonly policy: P;
  readonly binding: B;
  readonly version: Resource;
}

/** Returns the policies and bindings of one kind that match a request, ordered by the name of the binding. */
export function applicationsOf<P extends AdmissionPolicy, B extends AdmissionPolicyBinding>(
  { policies, bindings }: PolicyKind<P, B>,
  request: ReviewedRequest,
): Application<P, B>[] {
  if (isExempt(request)) return [];
  return ([...request.cluster.list(bindings as Resource)] as B[]).flatMap((binding) => {
    const { matchResources = {}, policyName = "" } = binding.spec;
    const policy = request.cluster.peek(policies as Resource, undefined, policyName) as P | undefined;
    if (policy === undefined) return [];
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

/** Returns the fields of an audit record that identify the policy and the request. */
export function auditRecordOf({ policy, binding }: Application, request: ReviewedRequest): PolicyAudit {
  const { name, namespace = "" } = (request.object ?? request.old)!.metadata;
  return {
    policy: policy.metadata.name,
    binding: binding.metadata.name,
    user: request.user.name,
    resource: groupResource(request.resource),
    namespace,
    name,
  };
}
