/**
 * The marker of a compose service is the annotation {@link WARM_UP_SECONDS} of its pods. The converter writes it into the
 * template of each service that keeps running. The template of a task lacks it, because a changed template runs the task
 * again. The pods of a task get it from their creator, with {@link TASK_MARKER}.
 */
import { JOB_DEFINITION, type KubeObject, WARM_UP_SECONDS, podTemplateOf } from "@trireme/api";

export const TASK_MARKER: Readonly<Record<string, string>> = { [WARM_UP_SECONDS]: "0" };

/**
 * Whether a pod or a workload is a compose service. Each user who may write the object can set the marker, so the marker
 * alone must grant no privilege.
 */
export function isComposeService(object: KubeObject): boolean {
  const template = podTemplateOf(object);
  if (template !== undefined && object.metadata.annotations?.[JOB_DEFINITION] !== undefined) return true;
  return (template ?? object).metadata?.annotations?.[WARM_UP_SECONDS] !== undefined;
}
