import { JOBS, type Job, type JobCondition, type Pod } from "@trireme/api";
import { hasCode } from "@trireme/base";
import type { Informer } from "@trireme/controller";
import type { ControllerContext } from "../context.ts";
import { controllerReference, withKind } from "../ownership.ts";
import { PodController, type SyncResult } from "../pod-controller.ts";
import { podFromTemplate } from "../replicaset/pod-from-template.ts";
import { INDEX_KEY, decideJob } from "./decide.ts";

/** Runs each Job's pods until enough have succeeded or too many have failed. */
export class JobController extends PodController<Job> {
  readonly name = "job";
  readonly workers = 8;

  constructor(context: ControllerContext, jobs: Informer<Job>) {
    super(context, JOBS, jobs);
  }

  protected async sync(job: Job, pods: readonly Pod[]): Promise<SyncResult> {
    const decision = decideJob({ job, pods, isLost: this.isNodeLost }, this.context.clock.now());
    const { actions, status, requeueAfterMs } = decision;
    await this.updateOwnerReferences(job, actions);
    if (actions.some(({ type }) => type === "expire")) await this.expire(job);
    const indexes = actions.flatMap((action) => (action.type === "create" ? action.indexes : []));
    const createError = await this.createPods(job, indexes, (index) => this.podOf(job, index));
    const deleteError = await this.deletePods(job, actions);
    return { status, failure: createError ?? deleteError, requeueAfterMs };
  }

  private podOf(job: Job, index: number | undefined): Pod {
    const { name, namespace = "" } = job.metadata;
    const reference = controllerReference(JOBS, job);
    if (index === undefined)
      return podFromTemplate({ name, namespace, reference }, job.spec.template, this.context.prng);
    const pod = podFromTemplate(
      { name: `${name}-${index}`, namespace, reference },
      job.spec.template,
      this.context.prng,
    );
    const indexLabel = { [INDEX_KEY]: String(index) };
    const env = { name: "JOB_COMPLETION_INDEX", value: String(index) };
    const withIndex = <C extends { env?: { name: string }[] }>(container: C): C => ({
      ...container,
      env: [...(container.env ?? []).filter((one) => one.name !== env.name), env],
    });
    const { initContainers, containers } = pod.spec;
    return {
      ...pod,
      metadata: {
        ...pod.metadata,
        labels: { ...pod.metadata.labels, ...indexLabel },
        annotations: { ...pod.metadata.annotations, ...indexLabel },
      },
      spec: {
        ...pod.spec,
        hostname: `${name}-${index}`,
        containers: containers.map(withIndex),
        ...(initContainers === undefined ? {} : { initContainers: initContainers.map(withIndex) }),
      },
    };
  }

  private async expire({ metadata: { name, namespace, uid } }: Job): Promise<void> {
    try {
      const preconditions = uid === undefined ? {} : { uid };
      await this.context.client
        .resource<Job>(JOBS, namespace)
        .delete(name, { preconditions, propagationPolicy: "Background" });
    } catch (thrown) {
      if (!hasCode(thrown, "NotFound") && !hasCode(thrown, "Conflict")) throw thrown;
    }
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

function conditionKey(condition: JobCondition): string {
  return `${condition.type}=${condition.status}`;
}
