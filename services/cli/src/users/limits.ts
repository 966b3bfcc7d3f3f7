import {
  type KubeObject,
  NAMESPACES,
  RESOURCEQUOTAS,
  RESOURCES,
  type ResourceQuota,
  groupResource,
  quotaUsage,
} from "@trireme/api";
import { ignoring } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { GRANTS, grantsOf, neededGrants } from "@trireme/extensions";
import { printNote } from "../objects/output.ts";

const QUOTA_NAME = "tri.limits";

/** Only counts: a quota of CPU or memory rejects containers without requests, which most compose services are. */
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
 * Gives a project a quota, and limits it to the grants that its objects need now. No-op for a project with
 * {@link GRANTS}, so that an administrator's changes to either stay.
 */
export async function limitProject(client: ApiClient, project: string): Promise<void> {
  const namespaces = client.resource<KubeObject>(NAMESPACES);
  if (grantsOf(await namespaces.get(project)) !== undefined) return;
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
  const annotations = { [GRANTS]: [...grants].join() };
  await namespaces.patch(project, { type: "merge", body: { metadata: { annotations } } });
  printNote(`Project ${project} now has the quota ${QUOTA_NAME}, with ${hard["pods"]} pods.`);
  const kept = grants.size === 0 ? "" : `, except those that it has: ${[...grants].join(", ")}`;
  printNote(`It may use no fixed ports of the nodes, external addresses or system priorities${kept}.`);
}
