import { type KubeObject, PODS, type Pod, podTemplateOf } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { DEPENDS_ON, NAME_LABEL, RESTARTS_WITH, isStopped, parseDependencies } from "@trireme/extensions";
import { hasEnded } from "@trireme/release";
import { cliError } from "../errors/problem.ts";
import { follow } from "../objects/follow.ts";
import { type Target, clientFor, selects } from "../objects/resolve.ts";
import { ignoreNotFound } from "../access/access.ts";
import { printLine } from "../objects/output.ts";

export { isStopped };

function dependsOn({ object }: Target, other: Target): boolean {
  const text = podTemplateOf(object)?.metadata?.annotations?.[DEPENDS_ON] ?? "";
  const { name, namespace } = other.object.metadata;
  return namespace === object.metadata.namespace && (parseDependencies(text) ?? []).some((it) => it.service === name);
}

/** Groups workloads so that each stops before its dependencies. */
export function stopOrder(targets: readonly Target[]): Target[][] {
  if (targets.length === 0) return [];
  const unused = targets.filter((one) => !targets.some((other) => dependsOn(other, one)));
  // Manifests can form a cycle.
  if (unused.length === 0) return [[...targets]];
  return [unused, ...stopOrder(targets.filter((one) => !unused.includes(one)))];
}

/** Adds the workloads that the targets depend on, directly or not. */
export function withDependencies(targets: readonly Target[], all: readonly Target[]): Target[] {
  const found = new Map(targets.map((one) => [one.object.metadata.uid, one]));
  for (const one of found.values()) {
    for (const other of all) if (dependsOn(one, other)) found.set(other.object.metadata.uid, other);
  }
  return [...found.values()];
}

/** Adds the workloads that depend on the targets with `restart: true`. Dependencies come first. */
export function withRestartedDependents(targets: readonly Target[], all: readonly Target[]): Target[] {
  const found = new Map(targets.map((one) => [one.object.metadata.uid, one]));
  for (const one of found.values()) {
    for (const other of all.filter((it) => dependsOn(it, one))) {
      const { annotations, uid } = other.object.metadata;
      if (annotations?.[RESTARTS_WITH]?.split(",").includes(one.object.metadata.name)) found.set(uid, other);
    }
  }
  return stopOrder([...found.values()])
    .toReversed()
    .flat();
}

/** Sends a merge patch, if there is one, and returns the workload. */
export async function patchWorkload(client: ApiClient, target: Target, body: object | undefined): Promise<KubeObject> {
  if (body === undefined) return target.object;
  return clientFor(client, target).patch(target.object.metadata.name, { type: "merge", body });
}

/** Waits until the pods of a workload have ended. */
export async function waitUntilStopped(client: ApiClient, target: Target, timeoutMs: number): Promise<void> {
  const { name, namespace } = target.object.metadata;
  const done = new AbortController();
  const signal = AbortSignal.any([done.signal, AbortSignal.timeout(timeoutMs)]);
  const left = new Set<string>();
  await follow(client.resource<Pod>(PODS, namespace), { signal }, (changed, deleted) => {
    for (const pod of changed) {
      const isOwned = selects(target, pod) && pod.metadata.ownerReferences?.some(({ controller }) => controller);
      if (isOwned && !["Succeeded", "Failed"].includes(pod.status?.phase ?? "")) left.add(pod.metadata.name);
      else left.delete(pod.metadata.name);
    }
    for (const pod of deleted) left.delete(pod.metadata.name);
    if (left.size === 0) done.abort();
  });
  if (done.signal.aborted) return;
  throw cliError("not-ready", `${name} has not stopped yet: ${[...left].join(", ")} still running`, {
    fix: `see \`tri why ${name} -n ${namespace}\``,
  });
}

/** Replaces the pods of services that have ended, as `docker compose up` and `start` start them again. */
export async function restartEnded(client: ApiClient, name: string, services: readonly string[]): Promise<void> {
  if (services.length === 0) return;
  const pods = client.resource<Pod>(PODS, name);
  for (const pod of (await pods.list({ labelSelector: `${NAME_LABEL} in (${services.join(",")})` })).items) {
    if (!hasEnded(pod)) continue;
    await ignoreNotFound(pods.delete(pod.metadata.name));
    printLine(`pod/${pod.metadata.name} had ended, and is replaced (${name})`);
  }
}
