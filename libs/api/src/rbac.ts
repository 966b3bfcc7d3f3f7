import type { ClusterRole, PolicyRule } from "./kinds.ts";
import { labelSelectorMatches } from "./selectors.ts";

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

/** Controller ServiceAccounts in kube-system. Controllers that also exist in Kubernetes use the upstream name. */
export const CONTROLLER_ACCOUNTS = [
  "acme-controller",
  "cluster-dns-controller",
  "clusterrole-aggregation-controller",
  "cronjob-controller",
  "daemon-set-controller",
  "dependency-controller",
  "deployment-controller",
  "disruption-controller",
  "endpoint-controller",
  "endpointslice-controller",
  "ephemeral-volume-controller",
  "generic-garbage-collector",
  "horizontal-pod-autoscaler",
  "ingress-controller",
  "job-controller",
  "monitoring-controller",
  "namespace-controller",
  "node-controller",
  "persistent-volume-binder",
  "replicaset-controller",
  "replication-controller",
  "resourcequota-controller",
  "root-ca-cert-publisher",
  "service-account-controller",
  "service-controller",
  "statefulset-controller",
  "tokens-controller",
] as const;

export type ControllerAccount = (typeof CONTROLLER_ACCOUNTS)[number];

/** Returns the user name of a controller's ServiceAccount. */
export function controllerUser(account: ControllerAccount): string {
  return `system:serviceaccount:kube-system:${account}`;
}
