/** Evaluates single RBAC rules (Kubernetes' `pkg/apis/rbac/v1/evaluation_helpers.go`). */
import type { PolicyRule } from "@trireme/api";
import type { Attributes } from "../../request/policy.ts";

/** Matches all verbs, groups, resources or paths. */
export const ALL = "*";

export const READ_VERBS = "get list watch";

/** Returns a rule for resources of one group. `verbs` are separated by spaces. */
export function ruleFor(verbs: string, group: string, ...resources: string[]): PolicyRule {
  return { verbs: verbs.split(" "), apiGroups: [group], resources };
}

export function ruleAllows(rule: PolicyRule, attributes: Attributes): boolean {
  return (
    holds(rule.verbs, attributes.verb) &&
    holds(rule.apiGroups ?? [], attributes.group) &&
    resourceMatches(rule.resources ?? [], attributes.resource, attributes.subresource ?? "") &&
    nameMatches(rule.resourceNames ?? [], attributes.name ?? "")
  );
}

export function ruleAllowsPath(rule: PolicyRule, verb: string, path: string): boolean {
  return holds(rule.verbs, verb) && (rule.nonResourceURLs ?? []).some((pattern) => pathMatches(pattern, path));
}

/** `create` does not count, since every user may create reviews. */
export function ruleAllowsChanges({ resources = [], verbs }: PolicyRule): boolean {
  return resources.length > 0 && (holds(verbs, "patch") || holds(verbs, "update"));
}

function holds(values: readonly string[], wanted: string): boolean {
  return values.includes(ALL) || values.includes(wanted);
}

// `pods` matches only the resource, `pods/log` one subresource, `*/scale` this subresource of all resources.
function resourceMatches(resources: readonly string[], resource: string, subresource: string): boolean {
  const path = subresource === "" ? resource : `${resource}/${subresource}`;
  return resources.some((one) => one === ALL || one === path || (subresource !== "" && one === `*/${subresource}`));
}

/** Invariant: a rule with `resourceNames` never allows a request without a name, which could access all objects. */
function nameMatches(names: readonly string[], name: string): boolean {
  return names.length === 0 || names.includes(name);
}

/** Matches a path against a pattern that may end in `*`. */
export function pathMatches(pattern: string, path: string): boolean {
  if (pattern === ALL || pattern === path) return true;
  let end = pattern.length;
  while (end > 0 && pattern[end - 1] === ALL) end -= 1;
  return end < pattern.length && path.startsWith(pattern.slice(0, end));
}
