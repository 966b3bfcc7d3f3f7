/** The permission to create pods amounts to root on the nodes, unless the namespace enforces a Pod Security level. */
import {
  CLUSTERROLEBINDINGS,
  CONFIGMAPS,
  type ConfigMap,
  type KubeObject,
  NAMESPACES,
  PODS,
  type Pod,
  type PodLike,
  type RoleBinding,
  podSecurityPolicy,
  podSecurityViolations,
} from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { ENFORCE_LABEL, SETTINGS_CONFIGMAP, clusterSettings, defaultPodSecurity } from "@trireme/contracts";
import { nestedFolders, readFolders } from "@trireme/release";
import { ignoreNotFound } from "../../shared/access/access.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { printNote } from "../../kubectl/objects/output.ts";
import { listBindings } from "./accounts.ts";

/** Returns the ways in which a pod reaches into its node, such as "privileged" or "hostPath volumes". */
export function hostAccessOf(pod: PodLike): string[] {
  return podSecurityViolations({ level: "baseline", version: "latest" }, pod).map(({ reason }) => reason);
}

/**
 * Makes a namespace enforce at least the level `baseline`. Without `force`, throws if a user could still reach the
 * nodes or other namespaces, or if running pods could not be replaced.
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
  const global = await client.resource<RoleBinding>(CLUSTERROLEBINDINGS).list();
  risks.push(...outsideGrants(project, [...global.items, ...(await listBindings(client))]));
  const folders = await readFolders(client, project);
  risks.push(...nestedFolders(folders.map(({ path }) => path)));
  if (risks.length > 0 && !force) {
    throw cliError("conflict", risks.join("\n"), {
      place: `project ${project}`,
      fix: "remove this access first, or use --role view; --force adds the user anyway",
    });
  }
  for (const { path, readOnly } of folders)
    risks.push(`the project mounts ${path} of a node, which the user can ${readOnly ? "read" : "change"} as root`);
  for (const risk of risks) printNote(`warning: ${risk}`);
  const { level: current } = podSecurityPolicy(metadata.labels, defaultPodSecurity(settings)).policy.enforce;
  const level = current === "privileged" ? "baseline" : current;
  // The label keeps the level if the cluster's default changes.
  if (metadata.labels?.[ENFORCE_LABEL] === level) return;
  await namespaces.patch(project, { type: "merge", body: { metadata: { labels: { [ENFORCE_LABEL]: level } } } });
  printNote(`Project ${project} now enforces Pod Security "${level}": no privileged pods, host paths or host network.`);
}

/** Describes the permissions of a project's ServiceAccounts outside of it. Its users can request their tokens. Pure. */
export function outsideGrants(project: string, bindings: readonly RoleBinding[]): string[] {
  return bindings.flatMap(({ metadata: { name, namespace }, subjects = [] }) => {
    const subject = subjects.find((one) =>
      one.kind === "ServiceAccount"
        ? one.namespace === project
        : `${one.name}:`.startsWith(`system:serviceaccount${one.kind === "Group" ? "s" : ""}:${project}:`),
    );
    if (subject === undefined || namespace === project) return [];
    const binding = namespace === undefined ? `ClusterRoleBinding ${name}` : `RoleBinding ${namespace}/${name}`;
    return `the user can act as ${subject.name}, which has access outside of ${project} (${binding})`;
  });
}
