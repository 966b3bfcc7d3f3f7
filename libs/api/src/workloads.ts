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

/** As in `kubectl create job --from`. */
const INSTANTIATE = "cronjob.kubernetes.io/instantiate";

export const isManualRun = ({ metadata }: Job): boolean => metadata.annotations?.[INSTANTIATE] === "manual";

/** Returns a Job that runs a CronJob once, outside its schedule. */
export function manualRun({ metadata: { name, namespace = "", uid = "" }, spec: { jobTemplate } }: CronJob): Job {
  const { labels = {}, annotations } = jobTemplate.metadata ?? {};
  const metadata = {
    name: "",
    generateName: `${name}-now-`,
    namespace,
    labels,
    annotations: { ...annotations, [INSTANTIATE]: "manual" },
    ownerReferences: [{ apiVersion: "batch/v1", kind: "CronJob", name, uid, controller: true }],
  };
  return { apiVersion: "batch/v1", kind: "Job", metadata, spec: jobTemplate.spec };
}

/**
 * Returns the name of the CronJob that a Job's name derives from, if any. The name of a run ends with its scheduled time
 * in minutes, or with the suffix of {@link manualRun}.
 */
export function cronJobOfRun(jobName: string): string | undefined {
  return /^(.+)-(?:\d{8,}|now-[bcdfghj-np-tv-z\d]{5})$/.exec(jobName)?.[1];
}

/** Returns the schedule of a CronJob with its time zone, or undefined for other kinds. */
export function scheduleOf(object: KubeObject): string | undefined {
  const { schedule, timeZone } = (object as Partial<CronJob>).spec ?? {};
  return timeZone === undefined ? schedule : `${schedule} ${timeZone}`;
}
