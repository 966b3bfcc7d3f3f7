import type { CronJob, Deployment, Job, JobCondition, Pod, PodSpec } from "./kinds.ts";
import { isConditionTrue } from "./objects/conditions.ts";
import type { KubeObject } from "./schema/resource.ts";

/** Returns the spec of a pod, or that of a workload's pods. */
export function podSpecOf(object: KubeObject): PodSpec | undefined {
  if (object.kind === "Pod") return (object as Pod).spec;
  return podTemplateOf(object)?.spec;
}

/** Returns the pod template of a workload of any kind. */
export function podTemplateOf(object: KubeObject): Deployment["spec"]["template"] | undefined {
  return (((object as CronJob).spec?.jobTemplate ?? object) as Partial<Deployment>).spec?.template;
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

/** Returns the schedule of a CronJob with its time zone, or undefined for other kinds. */
export function scheduleOf(object: KubeObject): string | undefined {
  const { schedule, timeZone } = (object as Partial<CronJob>).spec ?? {};
  return timeZone === undefined ? schedule : `${schedule} ${timeZone}`;
}
