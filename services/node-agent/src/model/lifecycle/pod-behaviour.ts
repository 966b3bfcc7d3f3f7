import type { Behaviour, Transition } from "@trireme/actor";
import { type Pod, type PodStatus, findCondition } from "@trireme/api";
import { assert, backoffDelay, ownValue } from "@trireme/base";
import { isOnLostNode, onSuccessOf } from "@trireme/contracts";
import { podStatus } from "./pod-status.ts";
import { statusEvents } from "./status-events.ts";
import { abnormalEnds } from "../abnormal-ends.ts";
import { findContainer, neededImages, pullPolicyOf } from "../containers.ts";
import { isReplaced } from "./crash-delay.ts";
import type { ContainerFact, EndFact, NodeIdentity, PodFacts, RuntimePod } from "../facts.ts";
import { emptyRuntimePod } from "../facts.ts";
import { hookOf } from "./hooks.ts";
import { graceOf, isContainerRunning } from "./killing.ts";
import type { PodEffect, PodMessage, StepResult } from "./messages.ts";
import { nextStep } from "./next-step.ts";
import { ALLOCATE_FAILURE, RESIZE_FAILURE, withAllocation, withApplied, withDesired } from "./resize.ts";
import type { Step } from "../step.ts";

/** State of a pod's actor. */
export interface PodState {
  readonly facts: PodFacts;
  /** Whether the runtime state has been read since the actor started. No step runs until then. */
  readonly synced: boolean;
  /** The exclusive step in progress. Pulls, hooks and kills run concurrently with it. */
  readonly busy: Step | undefined;
  /** When `busy` last changed. Runtime listings requested before this time are stale. */
  readonly changedAt: number;
  readonly status: PodStatus | undefined;
  readonly probed: string;
  readonly wakeAt: number;
  /** The pod resourceVersion for which the status was resent to clear Ready=False (reason `NodeNotReady`). */
  readonly corrected: string | undefined;
}

/** Backoff of a failed step. */
const RETRY_BACKOFF = { baseMs: 200, maxMs: 10_000 };
const PHASES: readonly (string | undefined)[] = ["Pending", "Running", "Succeeded", "Failed"];

/** The behaviour of one pod's actor. */
export function podBehaviour(seed: {
  readonly uid: string;
  readonly namespace: string;
  readonly name: string;
  readonly node: NodeIdentity;
}): Behaviour<PodState, PodMessage, PodEffect> {
  const runtime = emptyRuntimePod(seed.uid, seed.namespace, seed.name);
  const facts: PodFacts = {
    pod: undefined,
    gone: false,
    runtime,
    prepared: false,
    images: {},
    failures: {},
    probes: {},
    hooks: {},
    killing: {},
    drain: undefined,
    acceptedAt: 0,
    endingSince: 0,
    finalized: false,
    ended: undefined,
    endedAt: 0,
  };
  return {
    name: "pod",
    initial: () => ({
      facts,
      synced: false,
      busy: undefined,
      changedAt: 0,
      status: undefined,
      probed: "",
      wakeAt: 0,
      corrected: undefined,
    }),
    receive: (state, message) => {
      if (message.type === "done" && message.step.type === "cleanUp") return { state, effects: [{ type: "stop" }] };
      const unread = message.type === "boot" && message.runtime === undefined;
      const applied = apply(state, message);
      const next = advance(applied, message.at, seed.node, unread || message.type === "failed");
      // Post-mortems come first, since the other effects stop the container's probes and move its log.
      const ends = abnormalEnds(state, applied.facts);
      const postMortems = ends.map((end): PodEffect => ({ type: "postMortem", pod: applied.facts.pod!, end }));
      return { ...next, effects: [...postMortems, ...next.effects] };
    },
  };
}

function apply(state: PodState, message: PodMessage): PodState {
  const { facts } = state;
  const set = (change: Partial<PodFacts>): PodState => ({ ...state, facts: { ...facts, ...change } });
  switch (message.type) {
    case "boot": {
      const { pod, runtime } = message;
      const booted = { ...set({ runtime: runtime ?? facts.runtime }), synced: runtime !== undefined };
      return pod === undefined ? gone(booted, message.at) : desired(booted, pod, message.at);
    }
    case "desired":
      return desired(state, message.pod, message.at);
    case "gone":
      return gone(state, message.at);
    case "runtime":
      if (state.busy !== undefined || (state.synced && message.seenAt < state.changedAt)) return state;
      return { ...set({ runtime: message.runtime, ...pruned(facts, message.runtime) }), synced: true };
    case "container": {
      // A short-lived container's exit event may arrive before its start step completes.
      const { container } = message;
      const known = facts.runtime.containers.find((c) => c.id === container.id);
      const ours = facts.runtime.sandboxes.some((s) => s.id === container.sandboxId);
      if (known?.state === "exited" || (known === undefined && !ours)) return state;
      return { ...set({ runtime: withContainer(facts.runtime, message.container) }), changedAt: message.at };
    }
    case "sandboxDied": {
      const sandboxes = facts.runtime.sandboxes.map((s) => (s.id === message.id ? { ...s, ready: false } : s));
      return set({ runtime: { ...facts.runtime, sandboxes } });
    }
    case "image":
      return set({ images: { ...facts.images, [message.image]: message.fact } });
    case "probe":
      return set({ probes: { ...facts.probes, [message.containerId]: message.fact } });
    case "hook":
      return set({ hooks: { ...facts.hooks, [message.containerId]: message.ok ? "done" : "failed" } });
    case "drained":
      return drained(state, message.at);
    case "end": {
      const isOver = facts.gone || facts.ended !== undefined || facts.pod?.metadata.deletionTimestamp !== undefined;
      if (isOver) return state;
      const drain = message.end.isDrained && facts.runtime.containers.some(isContainerRunning) ? "due" : facts.drain;
      return set({ ended: message.end, endedAt: message.at, drain });
    }
    case "tick":
      return { ...state, wakeAt: 0 };
    case "done":
      return finished(state, message.step, message.result, message.at);
    case "failed":
      return failed(state, message.step, message.reason, message.message, message.at);
  }
}

function gone(state: PodState, at: number): PodState {
  const { facts } = state;
  return { ...state, facts: { ...facts, gone: true, finalized: true, endingSince: facts.endingSince || at } };
}

function desired(state: PodState, pod: Pod, at: number): PodState {
  const ended = state.facts.ended ?? endedOf(pod);
  const endedAt = state.facts.endedAt || (ended === undefined ? 0 : at);
  const acceptedAt = state.facts.acceptedAt || Date.parse(pod.status?.startTime ?? "") || at;
  const facts: PodFacts = { ...state.facts, ...withDesired(state.facts, pod), ended, endedAt, acceptedAt };
  const ending = pod.metadata.deletionTimestamp !== undefined;
  if (!ending || facts.endingSince !== 0) return { ...state, facts };
  const drain = mayDrain(state, pod) ? (facts.drain ?? "due") : "over";
  return { ...state, facts: { ...facts, drain, endingSince: drain === "over" ? at : 0 } };
}

/** Whether the pod needs draining. Force-deleted pods and pods with no running containers do not. */
function mayDrain({ facts, synced }: PodState, pod: Pod): boolean {
  if (facts.gone || facts.ended !== undefined || graceOf(pod) === 0) return false;
  return !synced || facts.runtime.containers.some(isContainerRunning);
}

function drained(state: PodState, at: number): PodState {
  const { facts } = state;
  if (facts.drain !== "waiting") return state;
  return { ...state, facts: { ...facts, drain: "over", endingSince: facts.endingSince || at } };
}

/** Returns the terminal phase recorded in the API, if any. It is final regardless of the runtime state. */
function endedOf({ status }: Pod): EndFact | undefined {
  const phase = status?.phase;
  if (phase !== "Succeeded" && phase !== "Failed") return undefined;
  const { reason, message } = status ?? {};
  return { phase, ...(reason === undefined ? {} : { reason }), ...(message === undefined ? {} : { message }) };
}

function withContainer(runtime: RuntimePod, container: ContainerFact): RuntimePod {
  const others = runtime.containers.filter((c) => c.id !== container.id);
  return { ...runtime, containers: [container, ...others].toSorted((a, b) => b.attempt - a.attempt) };
}

/** Drops the state of stopped containers. Keeps `killing` for those that restart only because they were killed. */
function pruned(facts: PodFacts, runtime: RuntimePod): Pick<PodFacts, "probes" | "hooks" | "killing"> {
  const running = new Set(runtime.containers.filter(isContainerRunning).map((c) => c.id));
  const keep = <T>(map: Readonly<Record<string, T>>, ids = running): Record<string, T> =>
    Object.fromEntries(Object.entries(map).filter(([id]) => ids.has(id)));
  const { pod } = facts;
  const killed = runtime.containers.filter((c) => pod && (isReplaced(facts, c) || onSuccessOf(pod, c.name)));
  const killing = keep(facts.killing, new Set([...running, ...killed.map((c) => c.id)]));
  return { probes: keep(facts.probes), hooks: keep(facts.hooks), killing };
}

function subjectOf(step: Step): string {
  if (step.type === "allocate") return ALLOCATE_FAILURE;
  if (step.type === "resize") return RESIZE_FAILURE;
  return step.type === "startContainer" ? step.name : "";
}

function finished(state: PodState, step: Step, result: StepResult, at: number): PodState {
  const { facts } = state;
  if (step.type === "kill") return state;
  const failures = { ...facts.failures };
  delete failures[subjectOf(step)];
  // A new allocation is applied without the backoff of the previous one.
  if (step.type === "allocate" && result.refusal === undefined) delete failures[RESIZE_FAILURE];
  let runtime = facts.runtime;
  if (result.sandbox !== undefined) {
    const others = runtime.sandboxes.filter((s) => s.id !== result.sandbox?.id);
    runtime = { ...runtime, sandboxes: [result.sandbox, ...others] };
  }
  const started = result.container;
  const over = runtime.containers.some((c) => c.id === started?.id && c.state === "exited");
  if (started !== undefined && !over) runtime = withContainer(runtime, started);
  if (step.type === "stopSandbox") {
    const sandboxes = runtime.sandboxes.map((s) => (s.id === step.id ? { ...s, ready: false } : s));
    runtime = { ...runtime, sandboxes };
  }
  if (step.type === "removeSandbox") {
    const sandboxes = runtime.sandboxes.filter((s) => s.id !== step.id);
    runtime = { ...runtime, sandboxes, containers: runtime.containers.filter((c) => c.sandboxId !== step.id) };
  }
  if (step.type === "removeContainer") {
    runtime = { ...runtime, containers: runtime.containers.filter((c) => c.id !== step.id) };
  }
  return {
    ...state,
    // The step may have been started before the actor restarted.
    busy: state.busy === step ? undefined : state.busy,
    changedAt: at,
    facts: {
      ...facts,
      runtime,
      failures,
      images: imagesAfter(step, facts),
      prepared: step.type === "prepare" || (facts.prepared && step.type !== "discard"),
      finalized: facts.finalized || step.type === "finalize",
      ...(step.type === "unmount" && { unmounted: true }),
      ...(step.type === "release" && { released: true }),
      ...(step.type === "allocate" && withAllocation(facts, step.desired, result.refusal, at)),
      ...(step.type === "resize" && withApplied(facts, step.containers)),
      ...(result.ended === undefined ? {} : { ended: result.ended, endedAt: at }),
    },
  };
}

function failed(state: PodState, step: Step, reason: string, message: string, at: number): PodState {
  const { facts } = state;
  if (step.type === "drain") return drained(state, at);
  if (step.type === "postStart") {
    return { ...state, facts: { ...facts, hooks: { ...facts.hooks, [step.container.id]: "failed" } } };
  }
  if (step.type === "kill") {
    const killing = { ...facts.killing };
    for (const container of step.containers) delete killing[container.id];
    return { ...state, facts: { ...facts, killing } };
  }
  const subject = subjectOf(step);
  const failures = (ownValue(facts.failures, subject)?.failures ?? 0) + 1;
  const retryAt = at + backoffDelay(RETRY_BACKOFF, failures - 1);
  const failure = { reason, message, failures, retryAt };
  const images = { ...facts.images };
  // The images may have been removed: check them again.
  const container = step.type === "startContainer" && facts.pod && findContainer(facts.pod, step.name);
  if (container) for (const { image } of neededImages(facts.pod!, container)) delete images[image];
  return {
    ...state,
    busy: state.busy === step ? undefined : state.busy,
    changedAt: at,
    facts: { ...facts, images, failures: { ...facts.failures, [subject]: failure } },
  };
}

/** Returns the image state after a step. Pull policy `Always` requires a new pull before every container start. */
function imagesAfter(step: Step, { images, pod }: PodFacts): PodFacts["images"] {
  const container = step.type === "startContainer" && pod ? findContainer(pod, step.name) : undefined;
  if (container === undefined || pullPolicyOf(container) !== "Always") return images;
  const { [container.image ?? ""]: _, ...others } = images;
  return others;
}

/** Computes the effects of a state change: steps to run (at most one exclusive), probe changes and a status update. */
function advance(before: PodState, now: number, node: NodeIdentity, refresh: boolean): Transition<PodState, PodEffect> {
  const effects: PodEffect[] = [];
  let state = before;
  // Each iteration may set the terminal phase or start a concurrent step. Neither repeats, so the loop ends.
  for (let turn = 0; state.synced && state.busy === undefined; turn++) {
    assert(turn < 100, "nextStep must return an exclusive step or a wait");
    const step = nextStep(state.facts, now);
    const { facts } = state;
    if (step.type === "end") {
      state = { ...state, facts: { ...facts, ended: step.end, endedAt: now } };
      continue;
    }
    if (step.type === "wait") {
      if (Number.isFinite(step.until) && (state.wakeAt === 0 || step.until < state.wakeAt || state.wakeAt <= now)) {
        effects.push({ type: "wake", at: step.until });
        state = { ...state, wakeAt: step.until };
      }
      break;
    }
    // Write the final status before deleting the pod, since finalizers may keep the object visible.
    if (step.type === "finalize") state = report(state, now, node, effects);
    effects.push({ type: "step", step, facts });
    if (step.type === "pullImage") {
      const images = { ...facts.images, [step.image]: { state: "pulling" } as const };
      state = { ...state, facts: { ...facts, images } };
    } else if (step.type === "drain") {
      state = { ...state, facts: { ...facts, drain: "waiting" } };
    } else if (step.type === "postStart") {
      state = { ...state, facts: { ...facts, hooks: { ...facts.hooks, [step.container.id]: "running" } } };
    } else if (step.type === "kill") {
      const killing = { ...facts.killing };
      for (const container of step.containers) killing[container.id] = step.deadline;
      state = { ...state, facts: { ...facts, killing } };
    } else {
      state = { ...state, busy: step, changedAt: now };
    }
  }
  if (refresh) effects.push({ type: "refresh" });
  state = probe(state, effects);
  return { state: report(state, now, node, effects), effects };
}

function probe(state: PodState, effects: PodEffect[]): PodState {
  const { pod, runtime, gone, ended } = state.facts;
  if (pod === undefined || !state.synced) return state;
  const over = gone || ended !== undefined;
  const running = over ? [] : runtime.containers.filter((container) => isStarted(pod, container, state.facts));
  const ip = runtime.sandboxes[0]?.ip ?? "";
  // A deletion changes which probes run.
  const probed = running.map(({ id }) => `${id} ${pod.metadata.deletionTimestamp !== undefined}`).join();
  if (probed === state.probed) return state;
  effects.push({ type: "probe", pod, containers: running, ip });
  return { ...state, probed };
}

/**
 * Returns the pod's resourceVersion if the node controller marked it not ready and the agent has yet to correct that.
 */
function outdatedVersion(state: PodState, pod: Pod): string | undefined {
  const { resourceVersion } = pod.metadata;
  return isOnLostNode(pod) && resourceVersion !== state.corrected ? resourceVersion : undefined;
}

/** Whether the container is running and its postStart hook has finished. */
function isStarted(pod: Pod, instance: ContainerFact, facts: PodFacts): boolean {
  const container = findContainer(pod, instance.name);
  return (
    isContainerRunning(instance) && container !== undefined && hookOf(pod, container, instance, facts.hooks) === "done"
  );
}

function report(state: PodState, now: number, node: NodeIdentity, effects: PodEffect[]): PodState {
  const { pod, gone, finalized } = state.facts;
  if (pod === undefined || gone || finalized || !state.synced) return state;
  const last = state.status ?? pod.status;
  const outdated = outdatedVersion(state, pod);
  const status = podStatus({ ...state.facts, pod }, node, last, now);
  assert(
    PHASES.indexOf(status.phase) >= PHASES.indexOf(last?.phase ?? "Pending"),
    `the phase of pod ${pod.metadata.name} must not change from ${last?.phase} to ${status.phase}`,
  );
  if (state.status !== undefined && JSON.stringify(status) === JSON.stringify(state.status)) {
    if (outdated === undefined || findCondition(status, "Ready")?.status !== "True") return state;
    effects.push({ type: "report", pod, status });
    return { ...state, corrected: outdated };
  }
  if (state.status === undefined && JSON.stringify(status) === JSON.stringify(pod.status)) return { ...state, status };
  effects.push({ type: "report", pod, status });
  for (const event of statusEvents(pod, last, status)) effects.push({ type: "event", pod, event });
  return { ...state, status };
}
