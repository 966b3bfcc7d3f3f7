/** `tri stop` and `tri start`, for every client. Admission refuses a start that would give a volume a second writer. */
import { type CronJob, type KubeObject, type Pod, controllerOf, podTemplateOf } from "@trireme/api";
import { isConverted } from "@trireme/compose";
import { DEPENDS_ON, NAME_LABEL, RESTARTS_WITH, isStopped, parseDependencies } from "@trireme/extensions";
import { hasEnded, isFinished, startPatch, stopPatch } from "./overrides.ts";

/** A workload, with what its client needs to address it. */
interface Held {
  readonly object: KubeObject;
}

/** The requests of a stop or a start. */
export interface WorkloadClient<T extends Held> {
  /** Sends a merge patch, and returns the workload. */
  patch(target: T, body: object): Promise<KubeObject>;
  listPods(namespace: string, labelSelector: string): Promise<readonly Pod[]>;
  /** Deletes an object and, in the background, its dependents. A missing one is no error. */
  delete(kind: "Job" | "Pod", namespace: string, name: string): Promise<unknown>;
  /** Resolves once no pod of the workload {@link delaysStop}. Rejects after a timeout. */
  waitUntilStopped(target: T): Promise<void>;
  report(line: string): void;
}

/** Whether a pod of a stopped workload has yet to end. */
export function delaysStop(pod: Pod): boolean {
  return controllerOf(pod) !== undefined && !["Succeeded", "Failed"].includes(pod.status?.phase ?? "");
}

const keyOf = ({ object: { kind, metadata } }: Held): string => `${metadata.namespace}/${kind}/${metadata.name}`;

function dependsOn({ object }: Held, other: Held): boolean {
  const text = podTemplateOf(object)?.metadata?.annotations?.[DEPENDS_ON] ?? "";
  const { name, namespace } = other.object.metadata;
  return namespace === object.metadata.namespace && (parseDependencies(text) ?? []).some((it) => it.service === name);
}

/** Groups workloads so that each stops before its dependencies. */
export function stopOrder<T extends Held>(targets: readonly T[]): T[][] {
  if (targets.length === 0) return [];
  const unused = targets.filter((one) => !targets.some((other) => dependsOn(other, one)));
  // Manifests can form a cycle.
  if (unused.length === 0) return [[...targets]];
  return [unused, ...stopOrder(targets.filter((one) => !unused.includes(one)))];
}

/** Adds the workloads that the targets depend on, directly or not. */
export function withDependencies<T extends Held>(targets: readonly T[], all: readonly T[]): T[] {
  const found = new Map(targets.map((one) => [keyOf(one), one]));
  for (const one of found.values()) {
    for (const other of all) if (dependsOn(one, other)) found.set(keyOf(other), other);
  }
  return [...found.values()];
}

/** Adds the workloads that depend on the targets with `restart: true`. Dependencies come first. */
export function withRestartedDependents<T extends Held>(targets: readonly T[], all: readonly T[]): T[] {
  const found = new Map(targets.map((one) => [keyOf(one), one]));
  for (const one of found.values()) {
    for (const other of all.filter((it) => dependsOn(it, one))) {
      const { annotations } = other.object.metadata;
      if (annotations?.[RESTARTS_WITH]?.split(",").includes(one.object.metadata.name)) found.set(keyOf(other), other);
    }
  }
  return stopOrder([...found.values()])
    .toReversed()
    .flat();
}

/** Stops workloads, each after the pods of its dependents have ended. */
export async function stopWorkloads<T extends Held>(client: WorkloadClient<T>, targets: readonly T[]): Promise<void> {
  for (const group of stopOrder(targets)) {
    const stopping = group.map(async (target) => {
      const body = stopPatch(target.object);
      const { kind, metadata, status } = (body ? await client.patch(target, body) : target.object) as CronJob;
      // A suspended CronJob lets its current run continue.
      for (const { name = "" } of (kind === "CronJob" && status?.active) || [])
        await client.delete("Job", metadata.namespace ?? "", name);
      await client.waitUntilStopped(target);
      client.report(`${metadata.name}: ${isFinished(target.object) ? "has already ended" : "stopped"}`);
    });
    await Promise.all(stopping);
  }
}

/** Starts the stopped workloads among `targets`. Returns all targets, dependencies first. */
export async function startStopped<T extends Held>(client: WorkloadClient<T>, targets: readonly T[]): Promise<T[]> {
  const started = [];
  for (const target of stopOrder(targets).flat().toReversed()) {
    const body = startPatch(target.object);
    const object = body ? await client.patch(target, body) : target.object;
    if (isStopped(target.object)) client.report(`${object.metadata.name}: started`);
    started.push({ ...target, object });
  }
  return started;
}

/** Starts `named` and their dependencies if stopped or ended. Returns `named` and the stopped dependencies. */
export async function startWorkloads<T extends Held>(
  client: WorkloadClient<T>,
  named: readonly T[],
  all: readonly T[],
): Promise<T[]> {
  const needed = withDependencies(named, all);
  for (const { metadata } of needed.filter(isConverted).map(({ object }) => object))
    await restartEnded(client, metadata.namespace ?? "", [metadata.name]);
  return startStopped(
    client,
    needed.filter(({ object }, i) => i < named.length || isStopped(object)),
  );
}

/** Replaces the pods of services that have ended, as `docker compose up` and `start` start them again. */
export async function restartEnded<T extends Held>(
  client: WorkloadClient<T>,
  project: string,
  services: readonly string[],
): Promise<void> {
  if (services.length === 0) return;
  for (const pod of await client.listPods(project, `${NAME_LABEL} in (${services.join(",")})`)) {
    if (!hasEnded(pod)) continue;
    await client.delete("Pod", project, pod.metadata.name);
    client.report(`pod/${pod.metadata.name} had ended, and is replaced (${project})`);
  }
}
