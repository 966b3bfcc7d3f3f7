import {
  CONFIGMAPS,
  type ConfigMap,
  type PodLike,
  describeViolations,
  formatLevel,
  podSecurityViolations,
  podTemplateOf,
} from "@trireme/api";
import { errorFrom, reasonOf } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { type ClusterSettings, SETTINGS_CONFIGMAP, clusterSettings, defaultPodSecurity } from "@trireme/extensions";
import { ignoreNotFound } from "../access/access.ts";
import { printable } from "../colour.ts";
import { CliError, type Problem } from "../errors/problem.ts";
import { parseResponse } from "../local/api.ts";
import type { Change } from "../manifests/apply.ts";
import { ignoreForbidden } from "../objects/scope.ts";

/** Returns the cluster's settings, or undefined if there are none or the caller may not read them. */
export async function readSettings(client: ApiClient): Promise<ClusterSettings | undefined> {
  const { name, namespace } = SETTINGS_CONFIGMAP;
  const found = await ignoreForbidden(ignoreNotFound(client.resource<ConfigMap>(CONFIGMAPS, namespace).get(name)));
  return found && clusterSettings(found.data);
}

/** Rejects workloads whose pods Pod Security would reject. The API accepts the workload, which then has no pods. */
export async function checkPodSecurity(client: ApiClient, changes: readonly Change[], project: string): Promise<void> {
  const isNew = changes.some(({ manifest, result }) => manifest.resource.kind === "Namespace" && result === "created");
  const settings = isNew ? await readSettings(client) : undefined;
  const problems: Problem[] = [];
  for (const { manifest, result } of changes) {
    const { metadata, spec } = podTemplateOf(manifest.object) ?? {};
    if (spec === undefined || result === "unchanged" || result === "deleted") continue;
    const pod = { annotations: metadata?.annotations ?? {}, spec };
    const violation = isNew ? defaultViolation(settings, project, pod) : await rejection(client, project, pod);
    if (violation === undefined) continue;
    problems.push({
      id: "policy-denied",
      message: printable(`the project ${project} may not run ${manifest.object.metadata.name}: it ${violation}`),
      place: manifest.locate?.("spec") ?? manifest.place,
      fix: isNew
        ? `remove these keys, or add ${project} to the setting pod-security.exempt-namespaces`
        : "remove these keys, or have an administrator give the project's users root on the nodes: " +
          `\`kubectl label --overwrite namespace ${project} pod-security.kubernetes.io/enforce=privileged\``,
    });
  }
  if (problems.length > 0) throw new CliError(problems, { outcome: "nothing was applied" });
}

function defaultViolation(settings: ClusterSettings | undefined, namespace: string, pod: PodLike): string | undefined {
  if (settings === undefined || settings["pod-security.exempt-namespaces"].includes(namespace)) return undefined;
  if (settings["pod-security.exempt-runtime-classes"].includes(pod.spec.runtimeClassName ?? "")) return undefined;
  const { enforce } = defaultPodSecurity(settings);
  const found = podSecurityViolations(enforce, pod);
  return found.length === 0
    ? undefined
    : `violates PodSecurity "${formatLevel(enforce)}": ${describeViolations(found)}`;
}

async function rejection(
  client: ApiClient,
  namespace: string,
  { annotations, spec }: PodLike,
): Promise<string | undefined> {
  const pod = { apiVersion: "v1", kind: "Pod", metadata: { name: "tri-dry-run", annotations }, spec };
  try {
    parseResponse(await client.raw("POST", `/api/v1/namespaces/${namespace}/pods?dryRun=All`, { body: pod }));
    return undefined;
  } catch (thrown) {
    const { code, details } = errorFrom(thrown);
    // Report only Pod Security. Other rejections, such as a full quota, may end once the old pods are gone.
    if (!["Forbidden", "Invalid", "AlreadyExists", "NotFound"].includes(code)) throw thrown;
    return reasonOf(thrown) === "ViolatesPodSecurity" ? details.causes![0]!.message : undefined;
  }
}
