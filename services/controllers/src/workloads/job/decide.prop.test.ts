import { type Job, type JobSpec, type JobStatus, type Pod, isPodTerminal } from "@trireme/api";
import { createPrng } from "@trireme/base";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import {
  type Generated,
  type Model,
  type Reconciliation,
  SELECTOR,
  type World,
  checkHistories,
  templateOf,
  withOne,
} from "../../../testing/history-harness.ts";
import { isActive, isReady } from "../../shared/ownership.ts";
import type { NewPod } from "./balance.ts";
import { type JobAction, decideJob, finishTime } from "./decide.ts";
import { attemptOf, indexOf, isIndexed } from "./indexes.ts";
import { podOf } from "./pod.ts";
import { finalizersOf, isTracked, targetCondition } from "./tracking.ts";

const COMPLETIONS = 8;
const IGNORED_CODE = 7;
const IGNORE = { rules: [{ action: "Ignore", onExitCodes: { operator: "In", values: [IGNORED_CODE] } }] };
const oneOf = (...specs: Partial<JobSpec>[]) => fc.constantFrom(...specs);
const settings = fc.tuple(
  oneOf({ backoffLimit: 1 }, { backoffLimit: 100 }, { backoffLimit: 100, activeDeadlineSeconds: 40 }),
  oneOf({}, { podReplacementPolicy: "Failed" }, { podReplacementPolicy: "Failed", podFailurePolicy: IGNORE }),
  oneOf(
    {},
    { completionMode: "Indexed" },
    { completionMode: "Indexed", backoffLimitPerIndex: 1 },
    { completionMode: "Indexed", successPolicy: { rules: [{ succeededCount: 4 }] } },
  ),
);

/** Keeps its own record of how each pod ended, which the Job's final counters must match. */
class JobModel implements Model {
  readonly disturbances: Model["disturbances"];
  private readonly world: World;
  private readonly job: Job;
  private readonly prng = createPrng(1);
  private readonly results = new Map<Pod, "succeeded" | "failed" | "uncounted">();

  constructor(world: World, [limits, replacement, mode]: Generated<typeof settings>) {
    const base = { completions: COMPLETIONS, parallelism: 3, selector: SELECTOR, template: templateOf("v1") };
    const spec = { ...base, ...limits, ...replacement, ...mode };
    this.world = world;
    this.job = { metadata: { name: "work", uid: "work" }, spec };
    this.disturbances = [
      world.onActivePod((pod) => this.finish(pod, 1)),
      world.onActivePod((pod) => this.finish(pod, IGNORED_CODE)),
      (pick) => withOne(world.active, pick, (pod) => this.deleteByUser(pod)),
      () => world.pods.forEach((pod) => this.deleteByUser(pod)),
      (pick) => (spec.parallelism = 1 + (pick % 4)),
      (pick) => (spec.suspend = pick % 3 === 0),
    ];
  }

  state = (): Job => this.job;
  reconcilers = () => [() => this.reconcile()];
  heal = (): void => {
    this.job.spec.suspend = false;
  };

  advance(pod: Pod): void {
    if (isActive(pod) && isReady(pod)) this.finish(pod, 0);
    else this.world.advance(pod);
  }

  checkGoal(): void {
    const { succeeded = 0, failed = 0, ...rest } = this.job.status!;
    expect(finishTime(this.job)).toBeDefined();
    expect([succeeded, failed]).toEqual([this.ended("succeeded").length, this.ended("failed").length]);
    expect([rest.active, rest.ready, rest.terminating, rest.uncountedTerminatedPods]).toEqual([undefined, 0, 0, {}]);
    const { reason } = targetCondition(this.job)!;
    if (reason === "CompletionsReached") expect(succeeded).toBe(COMPLETIONS);
    if (reason === "BackoffLimitExceeded") expect(failed).toBeGreaterThan(this.job.spec.backoffLimit!);
  }

  private reconcile(): Reconciliation {
    const { job, world } = this;
    const { actions, status, requeueAfterMs } = decideJob(
      { job, pods: world.pods, isLost: () => false, cutoff: (ms) => world.now - ms },
      world.now,
    );
    return { writes: [...actions.map((action) => () => this.apply(action)), () => this.store(status)], requeueAfterMs };
  }

  private apply(action: JobAction): void {
    if (action.type === "create") this.create(action);
    else if (action.type === "delete") {
      this.record(action.pod, targetCondition(this.job)?.type === "FailureTarget" ? "failed" : "uncounted");
      this.world.delete(action.pod);
    } else if (action.type !== "expire")
      this.world.setFinalizers(action.pod, finalizersOf(action.pod, action.type === "track"));
  }

  private create(wanted: NewPod): void {
    const { job, world } = this;
    const pod = world.create(job, podOf(job, wanted, this.prng, false));
    const running =
      job.spec.podReplacementPolicy === "Failed" ? world.pods.filter((one) => !isPodTerminal(one)) : world.active;
    expect(running.length).toBeLessThanOrEqual(job.spec.suspend === true ? 0 : job.spec.parallelism!);
    expect(running.length + this.ended("succeeded").length, "no work is repeated").toBeLessThanOrEqual(COMPLETIONS);
    expect(this.ended("failed").filter(isPodTerminal).length).toBeLessThanOrEqual(job.spec.backoffLimit!);
    if (!isIndexed(job)) return;
    const ofIndex = (pods: Pod[]): number => pods.filter((one) => indexOf(one) === indexOf(pod)).length;
    expect(ofIndex([...running, ...this.ended("succeeded")]), "an index never runs twice").toBe(1);
    // As in Kubernetes, the failure count of an index may be lost when a surplus pod is deleted.
    if (job.spec.backoffLimitPerIndex === undefined || ofIndex(this.ended("uncounted")) > 0) return;
    expect(attemptOf(pod).failures).toBe(ofIndex(this.ended("failed")));
    expect(attemptOf(pod).failures).toBeLessThanOrEqual(job.spec.backoffLimitPerIndex);
  }

  private store(status: JobStatus): void {
    const { job, world } = this;
    for (const key of ["succeeded", "failed"] as const)
      expect(status[key] ?? 0).toBeGreaterThanOrEqual(job.status?.[key] ?? 0);
    job.status = status;
    if (finishTime(job) !== undefined)
      expect(world.pods.filter((pod) => isTracked(pod) || !isPodTerminal(pod))).toEqual([]);
    if (targetCondition(job)?.type !== "SuccessCriteriaMet") return;
    // Failures that the Job has not recorded by the time of its success do not count.
    const listed = status.uncountedTerminatedPods?.failed ?? [];
    for (const pod of this.ended("failed")) {
      if (isTracked(pod) && !listed.includes(pod.metadata.uid!)) this.results.set(pod, "uncounted");
    }
  }

  private finish(pod: Pod, exitCode: number): void {
    // A pod that has lost its finalizer is about to be deleted. As in Kubernetes, its result would not be reliable.
    if (!isTracked(pod) || targetCondition(this.job) !== undefined) return;
    const isIgnored = exitCode === IGNORED_CODE && this.job.spec.podFailurePolicy !== undefined;
    this.record(pod, exitCode === 0 ? "succeeded" : isIgnored ? "uncounted" : "failed");
    this.world.finish(pod, exitCode);
  }

  private deleteByUser(pod: Pod): void {
    this.record(pod, targetCondition(this.job)?.type === "SuccessCriteriaMet" ? "uncounted" : "failed");
    this.world.delete(pod);
  }

  private record(pod: Pod, result: "succeeded" | "failed" | "uncounted"): void {
    if (!this.results.has(pod)) this.results.set(pod, isTracked(pod) ? result : "uncounted");
  }

  private ended(result: string): Pod[] {
    return [...this.results.keys()].filter((pod) => this.results.get(pod) === result);
  }
}

it("a Job keeps its limits, finishes, and counts each pod exactly once", async () => {
  await checkHistories(settings, (world, chosen) => new JobModel(world, chosen), { isCold: true });
});
