import type { Container, CronJob, Deployment, Job, JobCondition, Pod, PodSpec } from "./kinds.ts";
import { type KubeObject, isConditionTrue } from "./resource.ts";

/** Returns the spec of a pod, or that of a workload's pods. */
export function podSpecOf(object: KubeObject): PodSpec | undefined {
  if (object.kind === "Pod") return (object as Pod).spec;
  return (((object as CronJob).spec?.jobTemplate ?? object) as Partial<Deployment>).spec?.template?.spec;
}

/** Returns the init, regular and ephemeral containers of a pod or template, in this order. */
export function containersOf({ spec }: { readonly spec?: PodSpec | undefined }): Container[] {
  return [...(spec?.initContainers ?? []), ...(spec?.containers ?? []), ...(spec?.ephemeralContainers ?? [])];
}

export function claimsOf(spec: PodSpec | undefined): string[] {
  return (spec?.volumes ?? []).flatMap((volume) => volume.persistentVolumeClaim?.claimName ?? []);
}

/** Returns the Complete or Failed condition of a Job that has finished. */
export function finishedCondition(status: Job["status"]): JobCondition | undefined {
  return status?.conditions?.find((one) => (one.type === "Complete" || one.type === "Failed") && one.status === "True");
}

export function isFailedJob(object: KubeObject): boolean {
  return object.kind === "Job" && isConditionTrue((object as Job).status, "Failed");
}

/**
 * Annotation of a stopped workload, with its previous number of replicas. Also the key of a node selector that no node
 * matches, which stops a DaemonSet.
 */
export const STOPPED = "trireme.dev/stopped";

/** Whether `tri stop` has stopped a workload. Scaling it up starts it as well. */
export function isStopped(workload: KubeObject): boolean {
  if (workload.metadata.annotations?.[STOPPED] === undefined) return false;
  return !["Deployment", "StatefulSet"].includes(workload.kind ?? "") || (workload as Deployment).spec.replicas === 0;
}
