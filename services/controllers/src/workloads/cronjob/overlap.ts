/** What happens at the time of a compose service while its previous run is active. Pure. */
import { type CronJob, type Job, templatesEqual } from "@trireme/api";
import { MAX_START_DELAY_MS, isSuperseded } from "@trireme/contracts";

/** Whether a run must give way to the current version of its service. A hung run and a long run look the same. */
export function givesWay({ spec }: CronJob, job: Job): boolean {
  const current = spec.jobTemplate.spec.template;
  const { metadata, spec: pod } = job.spec.template;
  // The apiserver adds labels to the template of a Job.
  const own = { metadata: { ...metadata, labels: current.metadata?.labels ?? {} }, spec: pod };
  return isSuperseded(job) || !templatesEqual(own, current);
}

/** Returns how long after its time a run may start. It also waits for the grace period of a run that it has stopped. */
export function startDeadlineMs({ status }: CronJob, jobs: readonly Job[]): number {
  const stopped = jobs.filter(
    (job) => isSuperseded(job) && status?.active?.some(({ uid }) => uid === job.metadata.uid),
  );
  const seconds = stopped.map(({ spec }) => Number(spec.template.spec.terminationGracePeriodSeconds ?? 0));
  return MAX_START_DELAY_MS + Math.max(0, ...seconds) * 1000;
}
