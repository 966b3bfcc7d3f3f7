import { labelSelectorMatches } from "../../objects/selectors.ts";
import type { ClusterRole, PolicyRule } from "./schema.ts";

/**
 * Returns the rules of an aggregated ClusterRole: the deduplicated rules of all roles that match its selectors, ordered
 * by role name. Undefined if the role has no aggregation rule.
 */
export function aggregatedRules(role: ClusterRole, roles: readonly ClusterRole[]): PolicyRule[] | undefined {
  const selectors = role.aggregationRule?.clusterRoleSelectors;
  if (selectors === undefined) return undefined;
  const matching = roles
    .filter((other) => other.metadata.name !== role.metadata.name)
    .filter((other) => selectors.some((selector) => labelSelectorMatches(selector, other.metadata.labels)))
    .toSorted((a, b) => (a.metadata.name < b.metadata.name ? -1 : 1));
  const gathered = new Map<string, PolicyRule>();
  for (const rule of matching.flatMap((other) => other.rules ?? [])) {
    const { verbs, apiGroups, resources, resourceNames, nonResourceURLs } = rule;
    const key = JSON.stringify([verbs, apiGroups, resources, resourceNames, nonResourceURLs]);
    if (!gathered.has(key)) gathered.set(key, rule);
  }
  return [...gathered.values()];
}
