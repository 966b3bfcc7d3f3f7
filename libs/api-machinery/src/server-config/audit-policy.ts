/** The Policy of `audit.k8s.io/v1`. */
import type { Problems } from "@trireme/api";
import {
  AUDIT_LEVELS,
  AUDIT_PATH,
  AUDIT_STAGES,
  type AuditLevel,
  type AuditObjectRef,
  type AuditStage,
  MEMBERS_GROUP,
} from "@trireme/contracts";
import { type Shape, checkChoice, checkShape } from "./shape.ts";

interface GroupResources {
  readonly group?: string;
  readonly resources?: readonly string[];
  readonly resourceNames?: readonly string[];
}

interface Omissions {
  readonly omitStages?: readonly AuditStage[];
  readonly omitManagedFields?: boolean;
}

interface Rule extends Omissions {
  readonly level: AuditLevel;
  readonly users?: readonly string[];
  readonly userGroups?: readonly string[];
  readonly verbs?: readonly string[];
  readonly resources?: readonly GroupResources[];
  readonly namespaces?: readonly string[];
  readonly nonResourceURLs?: readonly string[];
}

export interface AuditPolicy extends Omissions {
  readonly rules: readonly Rule[];
}

const STRINGS: Shape = ["string"];
const OMISSIONS = { omitStages: STRINGS, omitManagedFields: "boolean" } as const;
const SHAPE: Shape = {
  apiVersion: "string",
  kind: "string",
  metadata: { name: "string" },
  ...OMISSIONS,
  rules: [
    {
      level: "string",
      users: STRINGS,
      userGroups: STRINGS,
      verbs: STRINGS,
      resources: [{ group: "string", resources: STRINGS, resourceNames: STRINGS }],
      namespaces: STRINGS,
      nonResourceURLs: STRINGS,
      ...OMISSIONS,
    },
  ],
};

const WRITES = ["create", "update", "patch", "delete", "deletecollection"];

/** Objects that the cluster's components write all the time. */
const ROUTINE: readonly GroupResources[] = [
  { group: "*", resources: ["*/status"] },
  { group: "", resources: ["events", "endpoints"] },
  { group: "events.k8s.io" },
  { group: "discovery.k8s.io" },
  { group: "coordination.k8s.io" },
];

const CONNECTIONS = ["pods/exec", "pods/attach", "pods/portforward", "*/proxy"];

/** Logs writes, reads of Secrets and connections to pods, without the routine writes of the cluster's components. */
export const DEFAULT_AUDIT_POLICY: AuditPolicy = {
  omitStages: ["RequestReceived"],
  rules: [
    { level: "None", userGroups: ["system:nodes"], resources: ROUTINE },
    { level: "None", users: ["system:kube-controller-manager", "system:kube-scheduler"], resources: ROUTINE },
    // The heartbeats of Patroni. A change of the primary is logged under any policy.
    { level: "None", userGroups: [MEMBERS_GROUP], resources: [{ group: "", resources: ["pods", "endpoints"] }] },
    // Reviews are sent as creates, but store nothing.
    { level: "None", resources: [{ group: "authorization.k8s.io" }, { group: "authentication.k8s.io" }] },
    { level: "Metadata", resources: [{ group: "", resources: ["secrets", ...CONNECTIONS] }] },
    { level: "Metadata", verbs: [...WRITES, "post"] },
    { level: "Metadata", nonResourceURLs: [AUDIT_PATH] },
  ],
};

/** Validates a parsed Policy file. Returns undefined if it has added to `problems`. */
export function readAuditPolicy(document: unknown, problems: Problems): AuditPolicy | undefined {
  if (!checkShape(document, SHAPE, "", problems)) return undefined;
  const policy = document as Partial<AuditPolicy> & { readonly apiVersion?: string; readonly kind?: string };
  const checkStages = ({ omitStages = [] }: Omissions, prefix: string): void =>
    omitStages.forEach((stage, i) => checkChoice(stage, AUDIT_STAGES, `${prefix}omitStages[${i}]`, problems));
  checkChoice(policy.apiVersion, ["audit.k8s.io/v1"], "apiVersion", problems);
  checkChoice(policy.kind, ["Policy"], "kind", problems);
  checkStages(policy, "");
  if (isEmpty(policy.rules)) problems.required("rules", "a policy needs at least one rule");
  for (const [i, rule] of (policy.rules ?? []).entries()) {
    const at = `rules[${i}]`;
    checkChoice(rule.level, AUDIT_LEVELS, `${at}.level`, problems);
    checkStages(rule, `${at}.`);
    if (!isEmpty(rule.nonResourceURLs) && isResourceRule(rule)) {
      problems.forbidden(`${at}.nonResourceURLs`, "rules cannot apply to both regular resources and non-resource URLs");
    }
    for (const url of (rule.nonResourceURLs ?? []).filter((one) => !/^(?:\*|\/[^*]*\*?)$/.test(one))) {
      problems.invalid(`${at}.nonResourceURLs`, url, "must begin with '/', and may contain '*' only at the end");
    }
    if (rule.resources?.some((one) => isEmpty(one.resources) && !isEmpty(one.resourceNames)) === true) {
      problems.forbidden(`${at}.resources`, "using resourceNames requires at least one resource");
    }
  }
  return problems.list.length === 0 ? (policy as AuditPolicy) : undefined;
}

/** The attributes of a request that rules select. `user` is the authenticated user, as in Kubernetes. */
export interface AuditedRequest {
  readonly user: { readonly name: string; readonly groups: readonly string[] };
  readonly verb: string;
  readonly path: string;
  readonly objectRef: AuditObjectRef | undefined;
}

/** Resources whose bodies contain Secrets or tokens. */
const CONFIDENTIAL: readonly GroupResources[] = [
  { group: "", resources: ["secrets/*", "serviceaccounts/token"] },
  { group: "authentication.k8s.io", resources: ["tokenreviews/*"] },
];

/** Applies the first matching rule. Requests with Secrets or tokens never get a level above Metadata. */
export function evaluateAuditPolicy(
  policy: AuditPolicy,
  request: AuditedRequest,
): Required<Omissions> & { readonly level: AuditLevel } {
  const rule = policy.rules.find((one) => ruleMatches(one, request)) ?? { level: "None" };
  const isCapped = rule.level !== "None" && ruleMatches({ level: "Metadata", resources: CONFIDENTIAL }, request);
  return {
    level: isCapped ? "Metadata" : rule.level,
    omitStages: [...(policy.omitStages ?? []), ...(rule.omitStages ?? [])],
    omitManagedFields: rule.omitManagedFields ?? policy.omitManagedFields ?? false,
  };
}

function ruleMatches(rule: Rule, { user, verb, path, objectRef }: AuditedRequest): boolean {
  if (!selects(rule.users, (name) => name === user.name)) return false;
  if (!selects(rule.userGroups, (group) => user.groups.includes(group))) return false;
  if (!selects(rule.verbs, (one) => one === verb)) return false;
  if (objectRef === undefined) {
    const isPath = (url: string): boolean => (url.endsWith("*") ? path.startsWith(url.slice(0, -1)) : url === path);
    return !isResourceRule(rule) && selects(rule.nonResourceURLs, isPath);
  }
  return (
    isEmpty(rule.nonResourceURLs) &&
    selects(rule.namespaces, (namespace) => namespace === (objectRef.namespace ?? "")) &&
    selects(rule.resources, (resources) => resourceMatches(resources, objectRef))
  );
}

function resourceMatches(
  { group = "", resources, resourceNames }: GroupResources,
  { apiGroup = "", resource, subresource, name }: AuditObjectRef,
): boolean {
  const own = subresource === undefined ? [resource] : [`${resource}/${subresource}`, `*/${subresource}`];
  return (
    (group === "*" || group === apiGroup) &&
    selects(resources, (one) => one === "*" || one === `${resource}/*` || own.includes(one)) &&
    selects(resourceNames, (one) => one === name)
  );
}

/** An empty list selects everything. */
function selects<T>(list: readonly T[] | undefined, matches: (item: T) => boolean): boolean {
  return list === undefined || list.length === 0 || list.some(matches);
}

function isEmpty(list: readonly unknown[] | undefined): boolean {
  return (list ?? []).length === 0;
}

function isResourceRule({ resources, namespaces }: Rule): boolean {
  return !isEmpty(resources) || !isEmpty(namespaces);
}
