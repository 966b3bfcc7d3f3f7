/** Tasks that other services wait for with `service_completed_successfully`, such as migrations. Pure. */
import { type KubeObject, claimsOf, isFailedJob, podSpecOf, podTemplateOf } from "@trireme/api";
import { DEPENDS_ON, VOLUME_ANNOTATIONS, parseDependencies } from "@trireme/extensions";
import { isFinished } from "./overrides.ts";

/** Whether `object` is a Job whose completion one of `all` waits for. */
export function isAwaited({ kind, metadata }: KubeObject, all: readonly KubeObject[]): boolean {
  const waits = (other: KubeObject): boolean => {
    const text = podTemplateOf(other)?.metadata?.annotations?.[DEPENDS_ON] ?? "";
    return (parseDependencies(text) ?? []).some((it) => it.condition === "completed" && it.service === metadata.name);
  };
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
