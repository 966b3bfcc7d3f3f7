import { FENCING, JOBS, type Job, type JobCondition, MANIFEST_SERVICE, type Pod, findCondition } from "@trireme/api";
import { ignoring } from "@trireme/base";
import { TASK_MARKER, isComposeService, isOnLostNode } from "@trireme/contracts";
import type { ControllerContext } from "../../shared/context.ts";
import { controllerOf, withKind } from "../../shared/ownership.ts";
import { inParallel } from "../../shared/parallel.ts";
import { PodController, type SyncResult } from "../pod-controller.ts";
import { decideJob } from "./decide.ts";
import { podOf } from "./pod.ts";
import { finalizersOf, isTracked } from "./tracking.ts";

/** How often an expired Job checks for the end of its release. */
const RELEASE_RECHECK_MS = 500;

/** Runs each Job's pods until enough have succeeded or too many have failed. */
export class JobController extends PodController<Job> {
  readonly name = "job";
  readonly workers = 8;

  constructor(context: ControllerContext) {
    super(context, JOBS, context.caches.jobs);
  }

  protected async sync(job: Job, all: readonly Pod[]): Promise<SyncResult> {
    const { clock, cutoff } = this.context;
    const isTask = this.isComposeTask(job);
    // A scheduled run that waited for its lost node would block all later runs.
    const pods = isTask && controllerOf(job) !== undefined ? all.filter((pod) => !isAbandoned(pod)) : all;
    const decision = decideJob({ job, pods, isLost: this.isNodeLost, cutoff }, clock.now());
    const { actions, status, requeueAfterMs } = decision;
    await this.updateOwnerReferences(job, actions);
    const [finalizerError] = await inParallel(actions, async (action) => {
      if (action.type !== "track" && action.type !== "untrack") return;
      await this.patchMetadata(job, action.pod, { finalizers: finalizersOf(action.pod, action.type === "track") });
    });
    const isExpired = actions.some(({ type }) => type === "expire");
    if (isExpired && this.isInRelease(job))
      return { status, failure: finalizerError, requeueAfterMs: RELEASE_RECHECK_MS };
    if (isExpired && this.mayDestroy(job)) await this.expire(job);
    const missing = actions.filter((action) => action.type === "create");
    const createError = await this.createPods(job, missing, (pod) => podOf(job, pod, this.context.prng, isTask));
    const deleteError = finalizerError ?? (await this.deletePods(job, actions));
    // The controller of 0.5.0 has created pods without the marker. Other writes of a pod would conflict with this one.
    const unmarked = isTask && actions.length === 0 ? pods.filter((pod) => lacksMarker(job, pod)) : [];
    const [markError] = await inParallel(unmarked, (pod) =>
      this.patchMetadata(job, pod, { annotations: { ...pod.metadata.annotations, ...TASK_MARKER } }),
    );
    return { status, failure: createError ?? deleteError ?? markError, requeueAfterMs };
  }

  /** Whether a Job is a task of a compose file, or one run of a scheduled task. */
  private isComposeTask(job: Job): boolean {
    const owner = controllerOf(job);
    const cronJob = owner?.kind === "CronJob" && this.context.caches.cronJobs.get(job.metadata.namespace!, owner.name);
    return isComposeService(cronJob || job);
  }

  /** A release needs the Job of a manifest until its verdict. */
  private isInRelease({ metadata: { annotations = {}, namespace = "" } }: Job): boolean {
    if (!(MANIFEST_SERVICE in annotations)) return false;
    const project = this.context.caches.projects.get(namespace, namespace);
    return findCondition(project?.status, "Finished", "False") !== undefined;
  }

  private async expire({ metadata: { name, namespace, uid } }: Job): Promise<void> {
    const preconditions = uid === undefined ? {} : { uid };
    const jobs = this.context.client.resource<Job>(JOBS, namespace);
    await ignoring(["NotFound", "Conflict"], jobs.delete(name, { preconditions, propagationPolicy: "Background" }));
  }

  /** Emits events when the Job completes, fails, or is suspended or resumed. */
  protected override onStatusWritten(before: Job, { status }: Job): void {
    const reported = new Set(before.status?.conditions?.map(conditionKey));
    for (const one of status?.conditions ?? []) {
      if (reported.has(conditionKey(one))) continue;
      const object = withKind(JOBS, before);
      if (one.type === "Complete") this.context.events.normal(object, "Completed", "Job completed");
      else if (one.type === "Failed") this.context.events.warning(object, one.reason ?? "Failed", one.message ?? "");
      else if (one.type === "Suspended") {
        this.context.events.normal(object, one.status === "True" ? "Suspended" : "Resumed", one.message ?? "");
      }
    }
  }
}

/** Whether a pod on a lost node has been evicted and counted. Like a worker, it is awaited only with fencing. */
function isAbandoned(pod: Pod): boolean {
  const { annotations, deletionTimestamp } = pod.metadata;
  return deletionTimestamp !== undefined && !isTracked(pod) && isOnLostNode(pod) && annotations?.[FENCING] !== "true";
}

function lacksMarker(job: Job, pod: Pod): boolean {
  return controllerOf(pod)?.uid === job.metadata.uid && !isComposeService(pod);
}

function conditionKey(condition: JobCondition): string {
  return `${condition.type}=${condition.status}`;
}
