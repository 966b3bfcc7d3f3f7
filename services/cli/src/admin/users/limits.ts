import {
  type KubeObject,
  NAMESPACES,
  PODS,
  type Pod,
  RESOURCEQUOTAS,
  RESOURCES,
  type ResourceQuota,
  USER_NAMESPACES,
  groupResource,
  quotaUsage,
} from "@trireme/api";
import { ignoring } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { BUDGET_KEYS, GRANTS, grantsOf, hasBudget, neededGrants, unmappedIdOf } from "@trireme/contracts";
import { printNote } from "../../kubectl/objects/output.ts";
import { type BudgetChange, budgetAnnotations, defaultBudget, noBudgetWarning, readUsage } from "./budget.ts";

const QUOTA_NAME = "tri.limits";

/** Only counts: a quota of CPU or memory rejects containers without requests, which the budget does not. */
const DEFAULT_QUOTA = {
  // Less than half of the pods of a node. `count/pods` includes finished ones.
  pods: 50,
  "services.nodeports": 100,
  "count/pods": 500,
  "count/services": 150,
  "count/persistentvolumeclaims": 100,
  "count/configmaps": 500,
  "count/secrets": 500,
  "count/serviceaccounts": 100,
  "count/replicationcontrollers": 100,
  "count/deployments.apps": 100,
  "count/statefulsets.apps": 100,
  "count/daemonsets.apps": 100,
  "count/replicasets.apps": 1200,
  "count/cronjobs.batch": 100,
  "count/jobs.batch": 500,
  "count/ingresses.networking.k8s.io": 100,
  "count/networkpolicies.networking.k8s.io": 100,
};

/**
 * Gives a project a quota, a budget and user namespaces, and limits it to the grants that its objects need now. A
 * project with {@link GRANTS} gets only `change`, so that an administrator's other changes stay.
 */
export async function limitProject(client: ApiClient, project: string, change: BudgetChange): Promise<void> {
  const namespace = await client.resource<KubeObject>(NAMESPACES).get(project);
  const requested = budgetAnnotations(change);
  if (grantsOf(namespace) !== undefined) {
    if (Object.keys(requested).length > 0) await annotate(client, project, requested);
    else if (!hasBudget(namespace)) printNote(noBudgetWarning([project]));
    return;
  }
  const grants = new Set<string>();
  const used = new Map<string, number>();
  for (const resource of RESOURCES.filter((one) => `count/${groupResource(one)}` in DEFAULT_QUOTA)) {
    for (const object of (await client.resource<KubeObject>(resource, project).list()).items) {
      for (const grant of neededGrants(resource.kind, object)) grants.add(grant);
      for (const [name, { value }] of quotaUsage(resource, object)) used.set(name, (used.get(name) ?? 0) + value);
    }
  }
  // A rollout can double what a project has.
  const hard = Object.fromEntries(
    Object.entries(DEFAULT_QUOTA).map(([name, count]) => [name, String(Math.max(count, 2 * (used.get(name) ?? 0)))]),
  );
  const quota = { metadata: { name: QUOTA_NAME }, spec: { hard } };
  await ignoring("AlreadyExists", client.resource<ResourceQuota>(RESOURCEQUOTAS, project).create(quota));
  const { items: pods } = await client.resource<Pod>(PODS, project).list();
  const unmapped = pods.find(unmappedIdOf);
  const defaults = {
    ...budgetAnnotations(defaultBudget((await readUsage(client, project)).values())),
    ...(unmapped === undefined && { [USER_NAMESPACES]: "true" }),
  };
  const missing = Object.entries(defaults).filter(([key]) => namespace.metadata.annotations?.[key] === undefined);
  const limited = await annotate(client, project, {
    ...Object.fromEntries(missing),
    ...requested,
    [GRANTS]: [...grants].join(),
  });
  const [memory, cpus, disk] = Object.values(BUDGET_KEYS).map((key) => limited.metadata.annotations?.[key]);
  printNote(`Project ${project} now has the quota ${QUOTA_NAME}, with ${hard["pods"]} pods.`);
  printNote(`Its budget on each node: memory ${memory}, CPUs ${cpus}, disk ${disk}. \`tri user budget\` changes it.`);
  if (pods.length > 0) printNote(olderPodsNote(project));
  if (unmapped !== undefined)
    printNote(
      `warning: it gets no user namespaces, since pod ${unmapped.metadata.name} has the id ${unmappedIdOf(unmapped)}`,
    );
  const kept = grants.size === 0 ? "" : `, except those that it has: ${[...grants].join(", ")}`;
  printNote(`It may use no fixed ports of the nodes, external addresses or system priorities${kept}.`);
}

/** A container cannot move to another cgroup. */
export function olderPodsNote(project: string): string {
  return `Pods that already run may stay outside the budget of memory and CPU until \`tri restart -p ${project}\`.`;
}

export function annotate(client: ApiClient, project: string, annotations: Record<string, string>): Promise<KubeObject> {
  return client.resource<KubeObject>(NAMESPACES).patch(project, { type: "merge", body: { metadata: { annotations } } });
}
