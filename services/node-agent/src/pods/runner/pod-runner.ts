import type { Pod } from "@trireme/api";
import { type Clock, errorFrom, hasCode } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";
import type { Drainer } from "../../traffic/drain/drainer.ts";
import type { ImagePuller } from "../images/image-puller.ts";
import type { AgentMetrics } from "../../metrics.ts";
import type { PodFacts } from "../../model/facts.ts";
import type { PodAdmission } from "../admission.ts";
import type { PodActor, PodEvents, StepResult } from "../../model/lifecycle/messages.ts";
import type { PodCgroups } from "../../runtime/pod-cgroups.ts";
import type { Step } from "../../model/step.ts";
import type { StatusSink } from "../status/status-writer.ts";
import type { ContainerRunner } from "./containers.ts";
import type { LifecycleHooks } from "./hooks.ts";
import type { PodVolumes } from "./pod-volumes.ts";
import type { Resizer } from "./resizer.ts";
import type { SandboxRunner } from "./sandboxes.ts";
import type { StartQueue } from "./start-queue.ts";

export interface PodRunnerOptions {
  readonly sandboxes: SandboxRunner;
  readonly containers: ContainerRunner;
  readonly images: ImagePuller;
  readonly hooks: LifecycleHooks;
  readonly volumes: PodVolumes;
  readonly cgroups: PodCgroups;
  readonly resizer: Resizer;
  readonly admission: PodAdmission;
  readonly starts: StartQueue;
  readonly drainer: Pick<Drainer, "drain">;
  readonly statuses: StatusSink;
  readonly events: PodEvents;
  readonly metrics: AgentMetrics;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Steps after which a pod keeps its slot in the {@link StartQueue}. */
const BEFORE_FIRST_CONTAINER: ReadonlySet<Step["type"]> = new Set([
  "prepare",
  "removeSandbox",
  "createSandbox",
  "pullImage",
]);
/** Steps during which a slot lasts longer. */
const IN_RUNTIME: ReadonlySet<Step["type"]> = new Set(["removeSandbox", "createSandbox", "startContainer"]);

/** Executes pod steps and reports each result to the pod's actor. */
export class PodRunner {
  private readonly options: PodRunnerOptions;
  /** Cancels the pulls and postStart hooks of a pod, by its UID. */
  private readonly lifetimes = new Map<string, AbortController>();

  constructor(options: PodRunnerOptions) {
    this.options = options;
  }

  /** Executes a step. Never rejects: the actor receives the result or the failure. */
  async run(step: Step, facts: PodFacts, actor: PodActor): Promise<void> {
    const { clock, metrics, starts } = this.options;
    const started = clock.monotonic();
    if (facts.endingSince !== 0 || facts.ended !== undefined) {
      this.lifetimes.get(facts.runtime.uid)?.abort();
      this.lifetimes.delete(facts.runtime.uid);
    }
    starts.renew(facts.runtime.uid, IN_RUNTIME.has(step.type) ? "inRuntime" : "waiting");
    try {
      const result = await this.execute(step, facts, actor);
      if (!BEFORE_FIRST_CONTAINER.has(step.type)) starts.release(facts.runtime.uid);
      if (result !== undefined) actor.send({ type: "done", step, result, at: clock.now() });
    } catch (thrown) {
      starts.release(facts.runtime.uid);
      this.reportFailure(step, facts, actor, thrown);
    } finally {
      metrics.podStep(step.type, (clock.monotonic() - started) / 1000);
    }
  }

  /** Returns the step's result, or undefined if the step notifies the actor itself. */
  private async execute(step: Step, facts: PodFacts, actor: PodActor): Promise<StepResult | undefined> {
    const { clock, containers, sandboxes } = this.options;
    const pod = facts.pod!;
    switch (step.type) {
      case "prepare":
        return this.prepare(facts);
      case "createSandbox":
        if (step.attempt > 0) {
          this.options.events.normal(pod, "SandboxChanged", "Pod sandbox changed, it will be killed and re-created.");
        }
        return { sandbox: await sandboxes.create(pod, step.attempt) };
      case "startContainer":
        return { container: await containers.start(pod, facts, step) };
      case "pullImage": {
        const fact = await this.options.images.ensure(pod, step, facts.runtime.containers, this.lifetime(facts));
        if (fact !== undefined) actor.send({ type: "image", image: step.image, fact, at: clock.now() });
        return undefined;
      }
      case "postStart": {
        const { id } = step.container;
        const ip = facts.runtime.sandboxes[0]?.ip ?? "";
        const ok = await this.options.hooks.postStart(pod, step.container, ip, this.lifetime(facts));
        actor.send({ type: "hook", containerId: id, ok, at: clock.now() });
        return undefined;
      }
      case "allocate":
        return this.allocate(step.desired, pod);
      case "resize":
        await this.options.resizer.apply(pod, facts, step);
        return {};
      case "drain":
        await this.options.drainer.drain(pod);
        await sandboxes.finishRequests(facts);
        actor.send({ type: "drained", at: clock.now() });
        return undefined;
      case "kill":
        await containers.kill(facts, step, actor);
        return {};
      case "removeContainer":
        await containers.remove(step.id);
        return {};
      case "stopSandbox":
        await sandboxes.stop(step.id, facts.runtime.namespace);
        return {};
      case "removeSandbox":
        await sandboxes.remove(step.id, facts.runtime.namespace);
        return {};
      case "finalize":
        await this.options.statuses.remove(pod);
        return {};
      case "unmount":
        await this.options.volumes.unmount(facts.runtime);
        return {};
      case "release":
        await this.release(facts);
        return {};
      case "discard":
        await this.options.volumes.remove(facts.runtime);
        return {};
      case "cleanUp":
        await this.cleanUp(facts);
        return {};
      case "end":
      case "wait":
        return undefined;
    }
  }

  private lifetime({ runtime: { uid } }: PodFacts): AbortSignal {
    if (!this.lifetimes.has(uid)) this.lifetimes.set(uid, new AbortController());
    return this.lifetimes.get(uid)!.signal;
  }

  private async prepare({ pod, runtime }: PodFacts): Promise<StepResult> {
    const { admission, starts, volumes } = this.options;
    const isNew = runtime.sandboxes.length === 0;
    const ended = await admission.admit(pod!, !isNew);
    if (ended !== undefined) return { ended };
    // A power cut leaves a dead sandbox.
    if (!runtime.sandboxes[0]?.ready) await starts.acquire(runtime.uid, runtime.namespace);
    await volumes.prepare(pod!);
    return {};
  }

  private allocate(desired: Pod, allocated: Pod): StepResult {
    const refusal = this.options.admission.resize(desired, allocated);
    if (refusal !== undefined) return { refusal };
    // Containers may start with the new resources before the `resize` step.
    this.options.cgroups.raiseMemory(desired);
    return {};
  }

  private async release({ runtime }: PodFacts): Promise<void> {
    const { cgroups, sandboxes, volumes } = this.options;
    // A sandbox that has died keeps its address until it is stopped.
    for (const { id } of runtime.sandboxes) await sandboxes.stop(id, runtime.namespace);
    await volumes.release(runtime);
    cgroups.remove(runtime.uid);
  }

  private async cleanUp({ runtime }: PodFacts): Promise<void> {
    const { admission, cgroups, volumes } = this.options;
    await volumes.remove(runtime);
    cgroups.remove(runtime.uid);
    admission.release(runtime.uid);
  }

  private reportFailure(step: Step, facts: PodFacts, actor: PodActor, thrown: unknown): void {
    const { clock, events, log } = this.options;
    const error = errorFrom(thrown);
    const reason = waitingReason(step, hasCode(error, "NotFound") || hasCode(error, "Invalid"));
    const { namespace, name } = facts.runtime;
    log.warn("pod step failed", { pod: `${namespace}/${name}`, step: step.type, reason, err: error });
    if (facts.pod !== undefined && (facts.endingSince === 0 || step.type === "unmount")) {
      const message = step.type === "startContainer" ? `Error: ${error.message}` : error.message;
      events.warning(facts.pod, eventReason(step), message);
    }
    actor.send({ type: "failed", step, reason, message: error.message, at: clock.now() });
  }
}

/** Kubelet's event reason for a failed step. */
function eventReason(step: Step): string {
  if (step.type === "createSandbox") return "FailedCreatePodSandBox";
  if (step.type === "unmount") return "FailedUnmount";
  if (step.type === "resize") return "ResizeError";
  return step.type === "prepare" ? "FailedMount" : "Failed";
}

/** Returns the container waiting reason that kubelet reports for a failed step. */
function waitingReason(step: Step, isConfigError: boolean): string {
  if (step.type === "prepare" || step.type === "createSandbox") return "ContainerCreating";
  if (step.type !== "startContainer") return "Error";
  return isConfigError ? "CreateContainerConfigError" : "CreateContainerError";
}
