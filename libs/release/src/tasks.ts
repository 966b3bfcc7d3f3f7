/** Tasks that other services wait for with `service_completed_successfully`, such as migrations. Pure. */
import { type KubeObject, claimsOf, isFailedJob, podSpecOf, podTemplateOf } from "@trireme/api";
import { isFromManifest } from "@trireme/compose";
import { DEPENDS_ON, type Dependency, VOLUME_ANNOTATIONS, parseDependencies } from "@trireme/contracts";
import { isFinished } from "./overrides.ts";

export const dependenciesOf = (workload: KubeObject): Dependency[] =>
  parseDependencies(podTemplateOf(workload)?.metadata?.annotations?.[DEPENDS_ON] ?? "") ?? [];

/** Returns the names of the workloads among `all` that depend on one of the services `names`, directly or not. */
export function dependentsOf(names: readonly string[], all: readonly KubeObject[]): string[] {
  const edges = all.flatMap((one) => dependenciesOf(one).map(({ service }) => ({ service, name: one.metadata.name })));
  const direct = Map.groupBy(edges, ({ service }) => service);
  const found = new Set(names.flatMap((one) => direct.get(one) ?? []).map(({ name }) => name));
  for (const one of found) for (const { name } of direct.get(one) ?? []) found.add(name);
  return [...found];
}

/** Whether `object` is a Job whose completion one of `all` waits for. Each Job of a manifest must complete. */
export function isAwaited({ kind, metadata }: KubeObject, all: readonly KubeObject[]): boolean {
  if (kind === "Job" && isFromManifest({ metadata })) return true;
  const waits = (other: KubeObject): boolean =>
    dependenciesOf(other).some((it) => it.condition === "completed" && it.service === metadata.name);
  return kind === "Job" && all.some((other) => other.metadata.namespace === metadata.namespace && waits(other));
}

/**
 * Whether a release of the objects `all` runs an unchanged Job again: one that has failed, or an awaited one that mounts
 * a folder of the machine. Its definition does not show whether the folder has new migrations.
 */
export function runsAgain(live: KubeObject, all: readonly KubeObject[]): boolean {
  const isMountedFolder = ({ metadata }: KubeObject): boolean =>
    metadata.annotations?.[VOLUME_ANNOTATIONS.folder] !== undefined &&
    claimsOf(podSpecOf(live)).includes(metadata.name);
  return isFailedJob(live) || (isFinished(live) && isAwaited(live, all) && all.some(isMountedFolder));
}
