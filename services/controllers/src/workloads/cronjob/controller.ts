import { CRONJOBS, type CronJob, type CronJobStatus, JOBS, type Job, splitKey } from "@trireme/api";
import { errorFrom, hasCode, ignoring } from "@trireme/base";
import { SUPERSEDED } from "@trireme/contracts";
import { canonical } from "../../shared/canonical.ts";
import {
  controlledBy,
  type ControllerContext,
  type Outcome,
  type ReconcilerSpec,
  controllerKey,
  recordEvent,
  indexByController,
  combineSubscriptions,
} from "../../shared/context.ts";
import { Expectations, STALE_CACHE_REQUEUE_MS } from "../../shared/expectations.ts";
import { controllerOf, controllerReference, withKind } from "../../shared/ownership.ts";
import { type CronJobDecision, decideCronJob, withStarted } from "./decide.ts";

// Timers are limited to 2^31 - 1 ms, so split long waits into several requeues.
const MAX_REQUEUE_MS = 24 * 3_600_000;

/** Creates Jobs according to each CronJob's schedule. */
export class CronJobController implements ReconcilerSpec {
  readonly name = "cronjob";
  readonly workers = 4;
  private readonly context: ControllerContext;
  private readonly expectations = new Expectations();

  constructor(context: ControllerContext) {
    this.context = context;
    indexByController(context.caches.jobs);
  }

  async reconcile(key: string): Promise<Outcome | void> {
    const { namespace, name } = splitKey(key);
    const cronJob = this.context.caches.cronJobs.get(namespace, name);
    if (cronJob === undefined) {
      this.expectations.forget(key);
      return;
    }
    const children = controlledBy(this.context.caches.jobs, cronJob);
    const isGone = (uid: string): boolean =>
      children.every(({ metadata }) => metadata.uid !== uid || isTerminating(metadata));
    if (!this.expectations.met(key, isGone)) return { requeueAfterMs: STALE_CACHE_REQUEUE_MS };
    const decision = decideCronJob({ cronJob, jobs: children }, this.context.clock.now());
    for (const event of decision.events) recordEvent(this.context.events, withKind(CRONJOBS, cronJob), event);
    for (const job of decision.replaced) await this.remove(key, cronJob, job);
    for (const job of decision.superseded) await this.supersede(key, cronJob, job);
    await this.writeStatus(key, cronJob, await this.start(key, cronJob, decision));
    for (const job of decision.outdated) await this.remove(key, cronJob, job);
    const { requeueAfterMs } = decision;
    return requeueAfterMs === undefined ? undefined : { requeueAfterMs: Math.min(requeueAfterMs, MAX_REQUEUE_MS) };
  }

  /** Creates the due Job, if any. Returns the resulting status. */
  private async start(key: string, cronJob: CronJob, { start: due, status }: CronJobDecision): Promise<CronJobStatus> {
    if (due === undefined) return status;
    const self = withKind(CRONJOBS, cronJob);
    const { name, namespace } = due.job.metadata;
    const api = this.context.client.resource<Job>(JOBS, namespace);
    const ownerReferences = [controllerReference(CRONJOBS, cronJob)];
    let job: Job;
    try {
      job = await api.create({ ...due.job, metadata: { ...due.job.metadata, ownerReferences } });
      this.context.events.normal(self, "SuccessfulCreate", `Created job ${name}`);
    } catch (thrown) {
      const error = errorFrom(thrown);
      if (error.code !== "AlreadyExists" && error.code !== "Unknown") {
        const isNamespaceTerminating =
          this.context.caches.namespaces.get("", namespace ?? "")?.metadata.deletionTimestamp !== undefined;
        if (error.code !== "Fenced" && !isNamespaceTerminating) {
          this.context.events.warning(self, "FailedCreate", `Error creating job: ${error.message}`);
        }
        throw thrown;
      }
      // The Job may already exist if a response or status update was lost. Ignore it if it has a different owner.
      job = await api.get(name);
      if (controllerOf(job)?.uid !== cronJob.metadata.uid) return status;
    }
    this.expectations.wrote(key, this.context.caches.jobs, job);
    return withStarted(status, job, due.scheduled);
  }

  /** Stops a run, but keeps its Job as the record of a failure. */
  private async supersede(key: string, cronJob: CronJob, job: Job): Promise<void> {
    const { name, namespace, resourceVersion } = job.metadata;
    const body = { metadata: { resourceVersion }, spec: SUPERSEDED };
    const written = await this.context.client.resource<Job>(JOBS, namespace).patch(name, { type: "merge", body });
    this.expectations.wrote(key, this.context.caches.jobs, written);
    const message = `Stopped the run ${name} of an older version, because the next run is due`;
    this.context.events.warning(withKind(CRONJOBS, cronJob), "RunStopped", message);
  }

  private async remove(key: string, cronJob: CronJob, job: Job): Promise<void> {
    const { name, namespace, uid = "" } = job.metadata;
    const self = withKind(CRONJOBS, cronJob);
    this.expectations.deleting(key, uid);
    try {
      const options = { preconditions: { uid }, propagationPolicy: "Background" } as const;
      await this.context.client.resource<Job>(JOBS, namespace).delete(name, options);
      this.context.events.normal(self, "SuccessfulDelete", `Deleted job ${name}`);
    } catch (thrown) {
      // NotFound or a UID conflict means the Job is gone. If the outcome is unknown, wait for the informer.
      if (hasCode(thrown, "NotFound") || hasCode(thrown, "Conflict")) return;
      if (!hasCode(thrown, "Unknown")) this.expectations.deletionFailed(key, uid);
      if (!hasCode(thrown, "Fenced")) {
        this.context.events.warning(self, "FailedDelete", `Deleted job: ${errorFrom(thrown).message}`);
      }
      throw thrown;
    }
  }

  private async writeStatus(key: string, cronJob: CronJob, status: CronJobStatus): Promise<void> {
    if (canonical(status) === canonical(cronJob.status ?? {})) return;
    const api = this.context.client.resource<CronJob>(CRONJOBS, cronJob.metadata.namespace);
    const written = await ignoring("NotFound", api.updateStatus({ ...withKind(CRONJOBS, cronJob), status }));
    if (written !== undefined) this.expectations.wrote(key, this.context.caches.cronJobs, written);
  }

  watch(enqueue: (key: string) => void): () => void {
    return combineSubscriptions(
      this.context.caches.cronJobs.onChange(({ key }) => enqueue(key)),
      this.context.caches.jobs.onChange(({ object }) => {
        const key = controllerKey(object, CRONJOBS);
        if (key !== undefined) enqueue(key);
      }),
    );
  }
}

function isTerminating({ deletionTimestamp }: Job["metadata"]): boolean {
  return deletionTimestamp !== undefined;
}
