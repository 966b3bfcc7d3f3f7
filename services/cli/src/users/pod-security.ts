/** The permission to create pods amounts to root on the nodes, unless the namespace enforces a Pod Security level. */
import {
  CONFIGMAPS,
  type ConfigMap,
  type KubeObject,
  NAMESPACES,
  PODS,
  type Pod,
  type PodLike,
  SETTINGS_CONFIGMAP,
  clusterSettings,
  defaultPodSecurity,
  podSecurityPolicy,
  podSecurityViolations,
} from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { ignoreNotFound } from "../access/access.ts";
import { cliError } from "../errors/problem.ts";
import { printNote } from "../objects/output.ts";

const ENFORCE_LABEL = "pod-security.kubernetes.io/enforce";

/** Returns the ways in which a pod reaches into its node, such as "privileged" or "hostPath volumes". */
export function hostAccessOf(pod: PodLike): string[] {
  return podSecurityViolations({ level: "baseline", version: "latest" }, pod).map(({ reason }) => reason);
}

/**
 * Makes a namespace enforce at least the level `baseline`. Without `force`, throws if a user could still reach the
 * nodes, or if running pods could not be replaced.
 */
export async function enforceBaseline(client: ApiClient, project: string, force: boolean): Promise<void> {
  const namespaces = client.resource<KubeObject>(NAMESPACES);
  const [{ metadata }, pods, stored] = await Promise.all([
    namespaces.get(project),
    client.resource<Pod>(PODS, project).list(),
    ignoreNotFound(client.resource<ConfigMap>(CONFIGMAPS, SETTINGS_CONFIGMAP.namespace).get(SETTINGS_CONFIGMAP.name)),
  ]);
  const settings = clusterSettings(stored?.data);
  const risks = pods.items.flatMap(({ metadata: { name, annotations = {} }, spec, status }) => {
    const reasons = ["Succeeded", "Failed"].includes(status?.phase ?? "") ? [] : hostAccessOf({ annotations, spec });
    return reasons.length === 0 ? [] : `pod ${name} violates Pod Security "baseline" (${reasons.join(", ")})`;
  });
  if (risks.length > 0)
    risks.push("the user can reach the node through such a pod, and its replacement will be rejected");
  if (settings["pod-security.exempt-namespaces"].includes(project)) {
    risks.push(`${project} is exempt from Pod Security, so the user can become root on the nodes`);
  }
  if (risks.length > 0 && !force) {
    throw cliError("conflict", risks.join("\n"), {
      place: `project ${project}`,
      fix: "apply the project without host access first, or use --role view; --force adds the user anyway",
    });
  }
  for (const risk of risks) printNote(`warning: ${risk}`);
  const { level: current } = podSecurityPolicy(metadata.labels, defaultPodSecurity(settings)).policy.enforce;
  const level = current === "privileged" ? "baseline" : current;
  // The label keeps the level if the cluster's default changes.
  if (metadata.labels?.[ENFORCE_LABEL] === level) return;
  await namespaces.patch(project, { type: "merge", body: { metadata: { labels: { [ENFORCE_LABEL]: level } } } });
  printNote(`Project ${project} now enforces Pod Security "${level}": no privileged pods, host paths or host network.`);
}
