import type { Container, Pod } from "@trireme/api";
import { ownValue } from "@trireme/base";
import { probeFact } from "./probe-state.ts";
import { reportedCompletion, staysEnded } from "./completion.ts";
import { isOutdated, isReplaced, restartOf } from "./crash-delay.ts";
import { type NeededImage, neededImages } from "../containers.ts";
import type { ContainerFact, EndFact, PodFacts } from "../facts.ts";
import { PULL_FAILURE_SHOWN_MS, hasHadInstance, newestOf } from "../facts.ts";
import { hookOf } from "./hooks.ts";
import {
  DEFAULT_GRACE_SECONDS,
  graceOf,
  isSidecar,
  isContainerRunning,
  killAll,
  killOne,
  ownGraceOf,
} from "./killing.ts";
import { resizeStep } from "./resize.ts";
import type { Step } from "../step.ts";

/** Grace period of pods that were deleted from the API while the agent was down. */
const ORPHAN_GRACE_SECONDS = 1;
/** Number of instances kept per container, for `lastState` and `logs --previous`. */
const KEPT_INSTANCES = 2;
/** How long the remains of a power cut stay, while the other pods of the node need the runtime to start. */
const BOOT_MS = 120_000;
const NEVER = Number.POSITIVE_INFINITY;

/** Decides what to do next for a pod. Pure. */
export function nextStep(facts: PodFacts, now: number): Step {
  const { pod } = facts;
  if (facts.gone || pod === undefined) return teardown(facts, ORPHAN_GRACE_SECONDS, now);
  if (facts.drain === "due") return { type: "drain" };
  if (facts.drain === "waiting") return { type: "wait", until: NEVER };
  if (pod.metadata.deletionTimestamp !== undefined) return teardown(facts, graceOf(pod), now);
  if (facts.ended !== undefined) return release(pod, facts, now);
  const end = outcome(pod, facts, now);
  if (end !== undefined) return { type: "end", end };
  const deadline = deadlineOf(pod, facts);
  const step = advance(pod, facts, now);
  return step.type === "wait" && deadline < step.until ? { type: "wait", until: deadline } : step;
}

function advance(pod: Pod, facts: PodFacts, now: number): Step {
  if (!facts.prepared) return retry(facts, "", now) ?? { type: "prepare" };
  const resize = resizeStep(facts, now);
  if (resize.type !== "wait") return resize;
  const step = facts.runtime.sandboxes[0]?.ready ? runContainers(pod, facts, now) : renewSandbox(facts, now);
  return step.type === "wait" && resize.until < step.until ? resize : step;
}

/** Returns when `activeDeadlineSeconds` expires, or `Infinity` if it is unset. */
function deadlineOf(pod: Pod, facts: PodFacts): number {
  const seconds = pod.spec.activeDeadlineSeconds;
  return seconds === undefined ? NEVER : facts.acceptedAt + seconds * 1000;
}

type FactsOfPod = Pick<PodFacts, "killing" | "resize" | "runtime"> & { readonly pod: Pod };

/** A container's role in its pod. */
export type Role = "init" | "main" | "sidecar" | "ephemeral";

/** Whether an exited container should restart, either under the restart policy or because it is outdated. */
export function restarts(facts: FactsOfPod, ended: ContainerFact, role: Role): boolean {
  const { killing, pod } = facts;
  if (role === "sidecar") return true;
  if (role === "ephemeral") return false;
  const policy = pod.spec.restartPolicy ?? "Always";
  if (role === "init") return ended.exitCode !== 0 && policy !== "Never";
  if (killing[ended.id] !== undefined && isReplaced(facts, ended)) return true;
  return policy === "Always" ? !staysEnded(facts, ended) : policy === "OnFailure" && ended.exitCode !== 0;
}

function retry(facts: PodFacts, name: string, now: number): Step | undefined {
  const failure = ownValue(facts.failures, name);
  return failure !== undefined && failure.retryAt > now ? { type: "wait", until: failure.retryAt } : undefined;
}

function teardown(facts: PodFacts, grace: number, now: number): Step {
  const { runtime } = facts;
  const kill = killAll(facts, grace, now);
  if (kill !== undefined) return kill;
  if (runtime.containers.some(isContainerRunning)) return { type: "wait", until: NEVER };
  const waiting = retry(facts, "", now);
  if (waiting !== undefined) return waiting;
  const live = runtime.sandboxes.find((sandbox) => sandbox.ready);
  if (live !== undefined) return { type: "stopSandbox", id: live.id };
  if (!facts.finalized) return unmount(facts) ?? { type: "finalize" };
  const dead = runtime.sandboxes[0];
  if (dead !== undefined) return { type: "removeSandbox", id: dead.id };
  return { type: "cleanUp" };
}

/**
 * Returns the next step for a terminal pod: stop any remaining containers, then release its address, mounts and
 * cgroup. Exited containers are kept for their logs unless the pod was evicted.
 */
function release(pod: Pod, facts: PodFacts, now: number): Step {
  const kill = killAll(facts, facts.ended?.graceSeconds ?? ownGraceOf(pod), now);
  if (kill !== undefined) return kill;
  if (facts.runtime.containers.some(isContainerRunning)) return { type: "wait", until: NEVER };
  const waiting = retry(facts, "", now);
  if (waiting !== undefined) return waiting;
  const live = facts.runtime.sandboxes.find((sandbox) => sandbox.ready);
  if (live !== undefined) return { type: "stopSandbox", id: live.id };
  // Remove an evicted pod's sandbox and files, since the node may be under disk pressure.
  const dead = facts.ended?.reason === "Evicted" ? facts.runtime.sandboxes[0] : undefined;
  if (dead !== undefined) return { type: "removeSandbox", id: dead.id };
  const isLeft = facts.ended?.reason === "Evicted" && facts.prepared;
  if (isLeft) return { type: "discard" };
  return unmount(facts) ?? (facts.released ? { type: "wait", until: NEVER } : { type: "release" });
}

function unmount({ pod, unmounted }: PodFacts): Step | undefined {
  const mayHaveMounts = pod?.spec.volumes?.some(
    (one) => one.persistentVolumeClaim ?? one.ephemeral ?? one.csi ?? one.nfs,
  );
  return mayHaveMounts && !unmounted ? { type: "unmount" } : undefined;
}

/** Returns a terminal phase if the pod's deadline expired, an init container failed or all containers completed. */
function outcome(pod: Pod, facts: PodFacts, now: number): EndFact | undefined {
  if (now >= deadlineOf(pod, facts)) {
    const message = "Pod was active on the node longer than the specified deadline";
    return { phase: "Failed", reason: "DeadlineExceeded", message };
  }
  for (const init of pod.spec.initContainers ?? []) {
    const last = newestOf(facts.runtime, init.name);
    if (isSidecar(init) || last === undefined || last.state !== "exited") continue;
    if (last.exitCode !== 0 && !restarts({ ...facts, pod }, last, "init")) return { phase: "Failed" };
  }
  if ((pod.spec.restartPolicy ?? "Always") === "Always") return undefined;
  let failed = false;
  for (const container of pod.spec.containers) {
    const last = newestOf(facts.runtime, container.name);
    if (last === undefined || last.state !== "exited" || restarts({ ...facts, pod }, last, "main")) return undefined;
    failed ||= last.exitCode !== 0;
  }
  return { phase: failed ? "Failed" : "Succeeded" };
}

function renewSandbox(facts: PodFacts, now: number): Step {
  const { runtime } = facts;
  const old = runtime.sandboxes[0];
  // Containers of a dead sandbox have no network: stop them before creating a new sandbox.
  const kill = killAll(facts, DEFAULT_GRACE_SECONDS, now);
  if (kill !== undefined) return kill;
  if (runtime.containers.some(isContainerRunning)) return { type: "wait", until: NEVER };
  const waiting = retry(facts, "", now);
  if (waiting !== undefined) return waiting;
  const older = runtime.sandboxes[1];
  if (older !== undefined) return { type: "removeSandbox", id: older.id };
  return { type: "createSandbox", attempt: old === undefined ? 0 : old.attempt + 1 };
}

function runContainers(pod: Pod, facts: PodFacts, now: number): Step {
  let until = NEVER;
  const ephemeral = (pod.spec.ephemeralContainers ?? []).map((container) => ({
    container,
    role: "ephemeral" as const,
  }));
  for (const { container, role } of [...ephemeral, ...due(pod, facts)]) {
    const step = stepOf(pod, facts, container, role, now);
    if (step !== undefined && step.type !== "wait") return step;
    if (step !== undefined) until = Math.min(until, step.until);
    // Containers start in order, each after the postStart hook of the previous one.
    if (hookRuns(pod, facts, container)) break;
  }
  const removalAt = removalTime(facts);
  if (now < removalAt) return { type: "wait", until: Math.min(until, removalAt) };
  return removeOld(facts) ?? { type: "wait", until };
}

function hookRuns(pod: Pod, facts: PodFacts, container: Container): boolean {
  const last = newestOf(facts.runtime, container.name);
  return last?.state === "running" && hookOf(pod, container, last, facts.hooks) === "running";
}

type Due = { readonly container: Container; readonly role: Role };

/**
 * Returns the containers that should be running now. Init containers run one at a time, sidecars keep running once
 * started, and regular containers start last.
 */
function due(pod: Pod, facts: PodFacts): Due[] {
  const out: Due[] = [];
  const sandboxId = facts.runtime.sandboxes[0]!.id;
  // If the sandbox has a regular container, the init containers have completed, even if they were removed.
  const inited = pod.spec.containers.some((c) => newestOf(facts.runtime, c.name)?.sandboxId === sandboxId);
  for (const container of pod.spec.initContainers ?? []) {
    const last = newestOf(facts.runtime, container.name);
    const current = last?.sandboxId === sandboxId ? last : undefined;
    if (isSidecar(container)) {
      out.push({ container, role: "sidecar" });
      const probed = current === undefined ? undefined : (facts.probes[current.id] ?? probeFact(container, []));
      const isHookDone = current !== undefined && hookOf(pod, container, current, facts.hooks) === "done";
      const started = current?.state === "running" && isHookDone && (probed?.started ?? false);
      if (!inited && !started) return out;
    } else if (!inited && !(current?.state === "exited" && current.exitCode === 0)) {
      out.push({ container, role: "init" });
      return out;
    }
  }
  for (const container of pod.spec.containers) out.push({ container, role: "main" });
  return out;
}

function stepOf(pod: Pod, facts: PodFacts, container: Container, role: Role, now: number): Step | undefined {
  const sandbox = facts.runtime.sandboxes[0]!;
  const last = newestOf(facts.runtime, container.name);
  if (last?.state === "running" && last.sandboxId === sandbox.id) {
    const isReplaced = (role === "main" || role === "sidecar") && isOutdated(facts, container, last);
    if (!isReplaced) return runningStep(pod, facts, container, last, now);
    const why = `Container ${container.name} definition changed, will be restarted`;
    return killOne(facts, last, ownGraceOf(pod), why, now);
  }
  if (role === "main" && reportedCompletion(pod, container.name) !== undefined) return undefined;
  if (role === "ephemeral" && last !== undefined && last.state !== "created") return undefined;
  if (last?.state === "unknown") return { type: "removeContainer", id: last.id };
  // In a new sandbox, containers restart without backoff, but their restart count still increases.
  let next = { attempt: last === undefined ? firstAttempt(pod, container) : last.attempt + 1, crashStep: 0 };
  if (last?.state === "exited" && last.sandboxId === sandbox.id) {
    if (!restarts({ ...facts, pod }, last, role)) return undefined;
    const again = restartOf(facts, container, last, now);
    if (again.at > now) return { type: "wait", until: again.at };
    next = { ...next, crashStep: again.step };
  }
  const waiting = retry(facts, container.name, now);
  if (waiting !== undefined) return waiting;
  let imageRef = "";
  const volumeImages = new Map<string, string>();
  for (const needed of neededImages(pod, container)) {
    const image = imageOrStep(facts, needed, now);
    if (typeof image !== "string") return image;
    if (needed.volume === undefined) imageRef = image;
    else volumeImages.set(needed.volume, image);
  }
  const created = last?.state === "created" && last.sandboxId === sandbox.id ? last : undefined;
  return {
    type: "startContainer",
    name: container.name,
    attempt: created?.attempt ?? next.attempt,
    crashStep: created?.crashStep ?? next.crashStep,
    imageRef,
    ...(volumeImages.size > 0 && { volumeImages }),
    sandboxId: sandbox.id,
    sandboxAttempt: sandbox.attempt,
    ...(created === undefined ? {} : { createdId: created.id }),
  };
}

/** Continues the reported restart count if the runtime has lost a container, for example in a power cut. */
function firstAttempt({ status }: Pod, { name }: Container): number {
  const all = [...(status?.containerStatuses ?? []), ...(status?.initContainerStatuses ?? [])];
  const reported = all.find((one) => one.name === name);
  return hasHadInstance(reported) ? (reported.restartCount ?? 0) + 1 : 0;
}

/** Returns the ID of an image that is present, or else the step that pulls it or waits for it. */
function imageOrStep(facts: PodFacts, { image: name, policy }: NeededImage, now: number): string | Step {
  const image = ownValue(facts.images, name);
  if (image === undefined || (image.state === "failed" && image.retryAt <= now))
    return { type: "pullImage", image: name, policy, failures: image?.failures ?? 0 };
  if (image.state === "present") return image.ref;
  if (image.state === "pulling") return { type: "wait", until: NEVER };
  const shown = image.failedAt + PULL_FAILURE_SHOWN_MS;
  return { type: "wait", until: now < shown ? Math.min(shown, image.retryAt) : image.retryAt };
}

/** Returns the step for a running container: its postStart hook, or a kill if the hook or a probe has failed. */
function runningStep(
  pod: Pod,
  facts: PodFacts,
  container: Container,
  running: ContainerFact,
  now: number,
): Step | undefined {
  const hook = hookOf(pod, container, running, facts.hooks);
  if (hook === undefined) return { type: "postStart", container: running };
  if (hook === "failed") return killOne(facts, running, ownGraceOf(pod), "FailedPostStartHook", now);
  const failed = facts.probes[running.id]?.failed;
  if (failed === undefined) return undefined;
  const probe = failed === "startup" ? container.startupProbe : container.livenessProbe;
  const grace = ownGraceOf(pod, probe);
  return killOne(facts, running, grace, `Container ${container.name} failed ${failed} probe, will be restarted`, now);
}

/** Returns when old instances and sandboxes may be removed without delaying a start. */
function removalTime({ images, runtime }: PodFacts): number {
  // A pull may never end, while another container keeps restarting.
  const instances = Map.groupBy(runtime.containers, ({ name }) => name);
  if ([...instances.values()].some(({ length }) => length > KEPT_INSTANCES + 1)) return 0;
  // A removal is exclusive, so the container that waits for the image would also wait for the removal.
  if (Object.values(images).some(({ state }) => state === "pulling")) return NEVER;
  const hasLostPower = runtime.containers.some(({ reason }) => reason === "Unknown");
  return hasLostPower ? runtime.sandboxes[0]!.createdAt + BOOT_MS : 0;
}

/** Returns a step that removes an old container instance or a replaced sandbox, if there is one. */
function removeOld(facts: PodFacts): Step | undefined {
  const older = facts.runtime.sandboxes[1];
  const seen = new Map<string, number>();
  for (const container of facts.runtime.containers) {
    const count = (seen.get(container.name) ?? 0) + 1;
    seen.set(container.name, count);
    if (count > KEPT_INSTANCES && container.state !== "running") return { type: "removeContainer", id: container.id };
  }
  return older !== undefined && !older.ready ? { type: "removeSandbox", id: older.id } : undefined;
}
