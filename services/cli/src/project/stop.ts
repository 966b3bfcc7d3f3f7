import {
  type Deployment,
  type Job,
  type KubeObject,
  PODS,
  type Pod,
  finishedCondition,
  podTemplateOf,
} from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { DEPENDS_ON, RESTARTS_WITH, STOPPED, isStopped, parseDependencies } from "@trireme/extensions";
import { cliError } from "../errors/problem.ts";
import { follow } from "../objects/follow.ts";
import { type Target, clientFor, selects } from "../objects/resolve.ts";

const SCALABLE = new Set(["Deployment", "StatefulSet"]);

export { isStopped };

export function isFinished(workload: KubeObject): boolean {
  return workload.kind === "Job" && finishedCondition((workload as Job).status) !== undefined;
}

/** Returns the merge patch that stops a workload, if one is needed. An autoscaler is inactive at zero replicas. */
export function stopPatch(workload: KubeObject): object | undefined {
  if (isStopped(workload) || isFinished(workload)) return undefined;
  const { replicas = 1 } = (workload as Deployment).spec;
  return patchOf(workload, String(replicas), 0);
}

/** Returns the merge patch that undoes {@link stopPatch}, if one is needed. */
export function startPatch(workload: KubeObject): object | undefined {
  const saved = workload.metadata.annotations?.[STOPPED];
  if (saved === undefined) return undefined;
  return patchOf(workload, null, isStopped(workload) ? Number(/^\d{1,6}$/.test(saved) ? saved : 1) : undefined);
}

function patchOf({ kind = "" }: KubeObject, saved: string | null, replicas: number | undefined): object {
  const metadata = { annotations: { [STOPPED]: saved } };
  if (SCALABLE.has(kind)) return { metadata, spec: { replicas } };
  if (kind !== "DaemonSet") return { metadata, spec: { suspend: saved !== null } };
  return { metadata, spec: { template: { spec: { nodeSelector: { [STOPPED]: saved && "true" } } } } };
}

/** Returns the patch that starts a workload after an apply. A number of replicas in the file takes precedence. */
export function resumePatch(live: KubeObject, applied: KubeObject): object | undefined {
  const patch = startPatch(live);
  return patch && (applied as Deployment).spec.replicas !== undefined ? patchOf(live, null, undefined) : patch;
}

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

/** Adds the stopped workloads that the targets depend on, directly or not. */
export function withStoppedDependencies(targets: readonly Target[], all: readonly Target[]): Target[] {
  const found = new Map(targets.map((one) => [one.object.metadata.uid, one]));
  for (const one of found.values()) {
    for (const other of all) if (dependsOn(one, other)) found.set(other.object.metadata.uid, other);
  }
  return [...found.values()].filter((one, i) => i < targets.length || isStopped(one.object));
}

/** Adds the running workloads that depend on the targets with `restart: true`. Dependencies come first. */
export function withRestartedDependents(targets: readonly Target[], all: readonly Target[]): Target[] {
  const found = new Map(targets.map((one) => [one.object.metadata.uid, one]));
  for (const one of found.values()) {
    for (const other of all.filter((it) => dependsOn(it, one) && !isStopped(it.object))) {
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
