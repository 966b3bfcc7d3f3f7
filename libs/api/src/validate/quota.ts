import type { ResourceQuota, ResourceQuotaSpec } from "../kinds.ts";
import { isQuantity, parseQuantity } from "../quantity.ts";
import { QUOTA_SCOPES } from "../quota/scopes.ts";
import type { Problems } from "./field-error.ts";
import { immutable } from "./metadata.ts";
import { qualifiedNameProblems } from "./names.ts";

const COMPUTE = new Set(["cpu", "limits.cpu", "limits.memory", "memory", "requests.cpu", "requests.memory"]);
const COUNTS = new Set([
  ...["configmaps", "persistentvolumeclaims", "pods", "replicationcontrollers", "resourcequotas", "secrets"],
  ...["services", "services.loadbalancers", "services.nodeports"],
]);
const STORAGE = new Set([
  ...["ephemeral-storage", "limits.ephemeral-storage", "requests.ephemeral-storage", "requests.storage"],
]);

/** Mutually exclusive scopes. */
const CONFLICTS = [
  ["BestEffort", "NotBestEffort"],
  ["Terminating", "NotTerminating"],
] as const;

export function validateResourceQuota({ spec }: ResourceQuota, problems: Problems): void {
  for (const [name, amount] of Object.entries(spec?.hard ?? {})) {
    const at = `spec.hard[${name}]`;
    const errors = qualifiedNameProblems(name);
    problems.each(at, name, errors);
    if (errors.length === 0 && !isQuotaResource(name)) {
      problems.invalid(at, name, "must be a standard resource for quotas");
    }
    if (!isQuantity(amount)) continue;
    const { nanos } = parseQuantity(amount);
    if (nanos < 0n) problems.invalid(at, amount, "must be greater than or equal to 0");
    if ((COUNTS.has(name) || name.startsWith("count/")) && nanos % 1_000_000_000n !== 0n) {
      problems.invalid(at, amount, "must be an integer");
    }
  }
  const scopes = spec?.scopes ?? [];
  validateScopes(scopes, "spec.scopes", spec, problems);
  const selected = spec?.scopeSelector?.matchExpressions ?? [];
  const path = "spec.scopeSelector.matchExpressions";
  const names = selected.map(({ scopeName }) => scopeName);
  validateScopes(names.filter(isScope), path, spec, problems);
  for (const { scopeName, operator, values = [] } of selected) {
    // As in Kubernetes, the paths of these errors have no index.
    if (!isScope(scopeName)) problems.invalid(`${path}.scopeName`, scopeName, "unsupported scope");
    else if (scopeName !== "PriorityClass" && scopeName !== "VolumeAttributesClass" && operator !== "Exists") {
      problems.invalid(
        `${path}.operator`,
        operator,
        "must be 'Exists' unless the scope is PriorityClass or VolumeAttributesClass",
      );
    } else if (operator === "In" || operator === "NotIn") {
      const detail = "must be at least one value when `operator` is 'In' or 'NotIn' for scope selector";
      if (values.length === 0) problems.required(`${path}.values`, detail);
    } else if (operator === "Exists" || operator === "DoesNotExist") {
      const detail = "must be no value when `operator` is 'Exists' or 'DoesNotExist' for scope selector";
      if (values.length > 0) problems.invalid(`${path}.values`, values, detail);
    } else problems.invalid(`${path}.operator`, operator, "not a valid selector operator");
  }
}

export function validateResourceQuotaUpdate(
  { spec }: ResourceQuota,
  { spec: old }: ResourceQuota,
  problems: Problems,
): void {
  immutable("spec.scopes", (spec?.scopes ?? []).toSorted(), (old?.scopes ?? []).toSorted(), problems);
}

const isScope = (name: string): boolean => (QUOTA_SCOPES as readonly string[]).includes(name);

function isQuotaResource(name: string): boolean {
  if (name.includes("/")) return true;
  return COMPUTE.has(name) || COUNTS.has(name) || STORAGE.has(name) || /^(requests\.)?hugepages-/.test(name);
}

/** Returns whether a quota with this scope may track the resource. Only standard resources are restricted. */
function isInScope(name: string, scope: string): boolean {
  if (name.includes("/")) return true;
  if (scope === "VolumeAttributesClass") return name === "persistentvolumeclaims" || name === "requests.storage";
  return name === "pods" || (scope !== "BestEffort" && COMPUTE.has(name));
}

function validateScopes(
  scopes: readonly string[],
  at: string,
  spec: ResourceQuotaSpec | undefined,
  problems: Problems,
): void {
  const resources = Object.keys(spec?.hard ?? {});
  for (const scope of new Set(scopes)) {
    if (!isScope(scope)) problems.invalid(at, scopes, "unsupported scope");
    else if (resources.some((name) => !isInScope(name, scope))) {
      problems.invalid(at, scopes, "unsupported scope applied to resource");
    }
  }
  for (const pair of CONFLICTS) {
    if (pair.every((scope) => scopes.includes(scope))) problems.invalid(at, scopes, "conflicting scopes");
  }
}
