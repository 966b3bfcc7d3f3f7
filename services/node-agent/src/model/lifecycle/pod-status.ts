import {
  type Container,
  type ContainerState,
  type ContainerStatus,
  type Pod,
  type PodCondition,
  type PodStatus,
  RESIZE_IN_PROGRESS,
  RESIZE_PENDING,
  findCondition,
  formatTime,
  qosClassOf,
} from "@trireme/api";
import { ownValue } from "@trireme/base";
import { PORTS_CLOSED, onSuccessOf } from "@trireme/contracts";
import {
  type ContainerFact,
  type NodeIdentity,
  PULL_FAILURE_SHOWN_MS,
  type PodFacts,
  hasHadInstance,
  newestOf,
  previousOf,
} from "../facts.ts";
import { neededImages } from "../containers.ts";
import { reportedCompletion, staysEnded } from "./completion.ts";
import { restartOf } from "./crash-delay.ts";
import { hookOf } from "./hooks.ts";
import { isContainerRunning, isSidecar } from "./killing.ts";
import { hasClosedPorts } from "./listening.ts";
import { type Role, restarts } from "./next-step.ts";
import { probeFact } from "./probe-state.ts";
import { RESIZE_FAILURE, actualResources } from "./resize.ts";

/**
 * Computes a pod's status. `last` is the previously reported status, from which the phase, transition times and
 * conditions owned by other components are carried over.
 */
export function podStatus(
  facts: PodFacts & { readonly pod: Pod },
  node: NodeIdentity,
  last: PodStatus | undefined,
  now: number,
): PodStatus {
  const { pod, runtime } = facts;
  const inits = (pod.spec.initContainers ?? []).map((container) => {
    const role: Role = isSidecar(container) ? "sidecar" : "init";
    return statusOf(facts, container, role, last, now);
  });
  const containers = pod.spec.containers.map((container) => statusOf(facts, container, "main", last, now));
  const ephemeral = (pod.spec.ephemeralContainers ?? []).map((c) => statusOf(facts, c, "ephemeral", last, now));
  const phase = phaseOf(facts, last);
  // Keep reporting the last pod IP after the pod has terminated.
  const ip = pod.spec.hostNetwork ? node.address : runtime.sandboxes[0]?.ip || (last?.podIP ?? "");
  return {
    phase,
    conditions: conditionsOf(facts, inits, containers, phase, last, now),
    hostIP: node.address,
    hostIPs: [{ ip: node.address }],
    ...(ip === "" ? {} : { podIP: ip, podIPs: [{ ip }] }),
    startTime: last?.startTime ?? formatTime(facts.acceptedAt || now),
    qosClass: last?.qosClass ?? qosClassOf(pod),
    ...(inits.length === 0 ? {} : { initContainerStatuses: inits }),
    containerStatuses: containers,
    ...(ephemeral.length === 0 ? {} : { ephemeralContainerStatuses: ephemeral }),
    ...reasonOf(facts, phase, last),
    ...(pod.metadata.generation === undefined ? {} : { observedGeneration: pod.metadata.generation }),
  };
}

function phaseOf(facts: PodFacts & { readonly pod: Pod }, last: PodStatus | undefined): string {
  if (isTerminalPhase(last?.phase)) return facts.ended?.phase ?? last!.phase!;
  // The phase becomes terminal only after all containers, including sidecars, have exited.
  const over = !facts.runtime.containers.some(isContainerRunning);
  if (over && facts.ended !== undefined) return facts.ended.phase;
  // Finalizers keep a deleted pod visible in the API, so it needs a terminal phase.
  if (over && facts.endingSince !== 0 && (facts.pod.metadata.finalizers ?? []).length > 0) return exitPhase(facts);
  if (last?.phase === "Running") return "Running";
  const started = facts.pod.spec.containers.every((container) => {
    const newest = newestOf(facts.runtime, container.name);
    return newest !== undefined && newest.state !== "created" && !isHooked(facts, container, newest);
  });
  return started ? "Running" : "Pending";
}

/** Derives a deleted pod's terminal phase from its containers' exit codes, ignoring the restart policy. */
function exitPhase({ pod, runtime }: PodFacts & { readonly pod: Pod }): string {
  const succeeded = pod.spec.containers.every(({ name }) => {
    const newest = newestOf(runtime, name);
    return newest?.state === "exited" && newest.exitCode === 0;
  });
  return succeeded ? "Succeeded" : "Failed";
}

function isTerminalPhase(phase: string | undefined): boolean {
  return phase === "Succeeded" || phase === "Failed";
}

/** Returns the pod's `status.reason` and `status.message`. */
function reasonOf(facts: PodFacts, phase: string, last: PodStatus | undefined): Pick<PodStatus, "reason" | "message"> {
  const { reason, message } = isTerminalPhase(phase) && facts.ended?.reason !== undefined ? facts.ended : (last ?? {});
  return { ...(reason === undefined ? {} : { reason }), ...(message === undefined ? {} : { message }) };
}

/** Whether the container is running but its postStart hook has not succeeded. It is then reported as waiting. */
function isHooked(facts: PodFacts & { readonly pod: Pod }, container: Container, newest: ContainerFact): boolean {
  return isContainerRunning(newest) && hookOf(facts.pod, container, newest, facts.hooks) !== "done";
}

function statusOf(
  facts: PodFacts & { readonly pod: Pod },
  container: Container,
  role: Role,
  last: PodStatus | undefined,
  now: number,
): ContainerStatus {
  const newest = newestOf(facts.runtime, container.name);
  const completion = role === "main" && newest?.state !== "running" && reportedCompletion(facts.pod, container.name);
  if (completion) return { ...completion, ...resourcesOf(facts, container, undefined) };
  const known = statusesOf(last);
  const removed = newest === undefined ? known.find(({ name }) => name === container.name) : undefined;
  if (facts.ended !== undefined && removed?.state?.terminated !== undefined) return removed;
  const older = previousOf(facts.runtime, container.name);
  const probe = newest === undefined ? undefined : (facts.probes[newest.id] ?? probeFact(container, []));
  const running = newest !== undefined && isContainerRunning(newest) && !isHooked(facts, container, newest);
  const state = stateOf(facts, container, role, newest, now);
  // While a container waits to restart, its exited instance is reported as `lastState`.
  const before = state.waiting !== undefined && newest?.state === "exited" ? newest : older;
  // After an agent restart, containers keep their reported readiness until their probes produce a result.
  const reported = known.find((status) => newest !== undefined && status.containerID === `containerd://${newest.id}`);
  let ended = role === "init" && newest?.state === "exited" && newest.exitCode === 0;
  const completes = role === "main" && onSuccessOf(facts.pod, container.name) === "complete" && !isEnding(facts);
  if (completes && newest?.exitCode === 0 && staysEnded(facts, newest)) ended = true;
  // A deleted pod stays ready while its containers do, so that it serves if its Service has no other endpoint.
  const isShutDown = facts.ended?.graceSeconds !== undefined;
  const out: ContainerStatus = {
    name: container.name,
    state,
    lastState: before?.state === "exited" ? { terminated: terminated(before) } : {},
    ready:
      role === "init" || ended
        ? ended
        : // Ephemeral containers do not serve traffic.
          role !== "ephemeral" && running && !isShutDown && (probe?.ready ?? reported?.ready ?? false),
    restartCount: newest?.attempt ?? 0,
    image: container.image ?? "",
    imageID: newest?.imageRef ?? "",
    started: running && (probe?.started ?? reported?.started ?? false),
    ...(role !== "ephemeral" && resourcesOf(facts, container, newest)),
    ...(newest?.user && { user: newest.user }),
  };
  if (newest !== undefined) out.containerID = `containerd://${newest.id}`;
  return hasHadInstance(removed)
    ? { ...out, restartCount: removed.restartCount ?? 0, lastState: lostState(removed) }
    : out;
}

/** Returns a container's allocated requests and its actual resources, which are the allocated ones unless it runs. */
function resourcesOf(
  facts: PodFacts,
  { resources = {} }: Container,
  newest: ContainerFact | undefined,
): Pick<ContainerStatus, "allocatedResources" | "resources"> {
  return {
    ...(resources.requests && { allocatedResources: resources.requests }),
    resources: newest !== undefined && isContainerRunning(newest) ? actualResources(facts, newest) : resources,
  };
}

/** Returns the last state of a container that the runtime has lost. The reason and exit code are the kubelet's. */
function lostState({ containerID, lastState, state }: ContainerStatus): ContainerState {
  const unknown = { exitCode: 137, reason: "ContainerStatusUnknown", message: "The container could not be located" };
  return { terminated: state?.terminated ?? (containerID ? undefined : lastState?.terminated) ?? unknown };
}

function statusesOf(status: PodStatus | undefined): readonly ContainerStatus[] {
  return [...(status?.containerStatuses ?? []), ...(status?.initContainerStatuses ?? [])];
}

/** Whether the pod is terminating, either because it was deleted or because the node is stopping it. */
function isEnding({ ended, endingSince }: PodFacts): boolean {
  return endingSince !== 0 || ended?.graceSeconds !== undefined;
}

function terminated(fact: ContainerFact): NonNullable<ContainerState["terminated"]> {
  const reason = fact.reason === "" ? (fact.exitCode === 0 ? "Completed" : "Error") : fact.reason;
  return {
    exitCode: fact.exitCode,
    reason,
    ...(fact.message === "" ? {} : { message: fact.message }),
    startedAt: formatTime(fact.startedAt || fact.createdAt),
    finishedAt: formatTime(fact.finishedAt),
    containerID: `containerd://${fact.id}`,
  };
}

function stateOf(
  facts: PodFacts & { readonly pod: Pod },
  container: Container,
  role: Role,
  newest: ContainerFact | undefined,
  now: number,
): ContainerState {
  if (newest !== undefined && isHooked(facts, container, newest)) {
    const failed = facts.hooks[newest.id] === "failed";
    return { waiting: failed ? { reason: "PostStartHookError", message: "PostStartHook failed" } : usualWait(facts) };
  }
  if (newest?.state === "running") return { running: { startedAt: formatTime(newest.startedAt) } };
  const over = facts.ended !== undefined || facts.endingSince !== 0;
  if (newest?.state === "exited") {
    if (over || !restarts(facts, newest, role)) return { terminated: terminated(newest) };
    const again = restartOf(facts, container, newest, now);
    if (again.at > now) {
      const seconds = Math.round(again.at - newest.finishedAt) / 1000;
      const message = `back-off ${seconds}s restarting failed container=${container.name} pod=${podNameOf(facts.pod)}`;
      return { waiting: { reason: "CrashLoopBackOff", message } };
    }
    if (ownValue(facts.failures, container.name) === undefined) return { terminated: terminated(newest) };
  }
  return { waiting: waitingOf(facts, container, now) };
}

function waitingOf(facts: PodFacts & { readonly pod: Pod }, container: Container, now: number) {
  const failure = ownValue(facts.failures, container.name) ?? facts.failures[""];
  if (failure !== undefined) return { reason: failure.reason, message: failure.message };
  const names = neededImages(facts.pod, container).map(({ image }) => image);
  const name = names.find((one) => ownValue(facts.images, one)?.state !== "present") ?? "";
  const image = ownValue(facts.images, name);
  if (image?.state !== "failed") return usualWait(facts);
  const { reason, message } = image;
  if (reason !== "ErrImagePull" || now < image.failedAt + PULL_FAILURE_SHOWN_MS) return { reason, message };
  return { reason: "ImagePullBackOff", message: `Back-off pulling image "${name}": ${reason}: ${message}` };
}

function usualWait(facts: PodFacts & { readonly pod: Pod }): { reason: string } {
  const initializing = (facts.pod.spec.initContainers ?? []).length > 0;
  return { reason: initializing ? "PodInitializing" : "ContainerCreating" };
}

/** Formats a pod as `name_namespace(UID)`, as in kubelet's messages. */
export function podNameOf({ metadata }: Pod): string {
  return `${metadata.name}_${metadata.namespace ?? "default"}(${metadata.uid ?? ""})`;
}

/** Condition types that only the agent sets and removes. */
export const AGENT_CONDITIONS: ReadonlySet<string> = new Set([
  "PodReadyToStartContainers",
  "Initialized",
  "Ready",
  "ContainersReady",
  PORTS_CLOSED,
  RESIZE_PENDING,
  RESIZE_IN_PROGRESS,
]);

function conditionsOf(
  facts: PodFacts & { readonly pod: Pod },
  inits: readonly ContainerStatus[],
  containers: readonly ContainerStatus[],
  phase: string,
  last: PodStatus | undefined,
  now: number,
): PodCondition[] {
  const { pod } = facts;
  const sandboxed = facts.runtime.sandboxes[0]?.ready ?? false;
  const sidecars = new Set((pod.spec.initContainers ?? []).filter(isSidecar).map((c) => c.name));
  const waiting = inits.filter((s) => (sidecars.has(s.name) ? s.started !== true : s.ready === false));
  const initialized = phase === "Succeeded" || phase === "Running" || waiting.length === 0;
  const unready = [...inits.filter((s) => sidecars.has(s.name)), ...containers].filter((s) => !s.ready);
  const gates = (pod.spec.readinessGates ?? []).flatMap(({ conditionType }) => gateProblem(pod, conditionType));
  const why: Pick<PodCondition, "reason" | "message"> | undefined =
    phase === "Succeeded"
      ? { reason: "PodCompleted" }
      : phase === "Failed"
        ? { reason: "PodFailed" }
        : unready.length > 0
          ? {
              reason: "ContainersNotReady",
              message: `containers with unready status: [${unready.map((s) => s.name).join(" ")}]`,
            }
          : undefined;
  const gated = why ?? (gates.length > 0 ? { reason: "ReadinessGatesNotReady", message: gates.join(", ") } : undefined);
  const notInitialized = {
    reason: "ContainersNotInitialized",
    message: `containers with incomplete status: [${waiting.map((s) => s.name).join(" ")}]`,
  };
  const previous = last?.conditions ?? pod.status?.conditions ?? [];
  const { generation } = pod.metadata;
  const observed = generation === undefined ? {} : { observedGeneration: generation };
  const make = (type: string, reason: Details | undefined, ok: boolean) => {
    const status = ok ? "True" : "False";
    const old = previous.find((condition) => condition.type === type);
    const since = old?.status === status ? old.lastTransitionTime : undefined;
    return { type, status, ...observed, ...reason, lastTransitionTime: since ?? formatTime(now) };
  };
  const { graceSeconds, message = "" } = facts.ended ?? {};
  const disruption = { reason: "TerminationByKubelet", message };
  const disrupted = graceSeconds === undefined ? [] : [make("DisruptionTarget", disruption, true)];
  const ours = new Set([...AGENT_CONDITIONS, ...disrupted.map(({ type }) => type)]);
  const foreign = (pod.status?.conditions ?? []).filter((condition) => !ours.has(condition.type));
  return [
    make("PodReadyToStartContainers", undefined, sandboxed),
    make("Initialized", initialized ? undefined : notInitialized, initialized),
    make("Ready", gated, gated === undefined),
    make("ContainersReady", why, why === undefined),
    ...(hasClosedPorts(facts, now) ? [make(PORTS_CLOSED, undefined, true)] : []),
    ...disrupted,
    ...resizeConditions(facts).map(([type, details]) => make(type, details, true)),
    // As in kubelet, the node confirms its binding for each generation.
    ...foreign.map((condition) => (condition.type === "PodScheduled" ? { ...condition, ...observed } : condition)),
  ];
}

type Details = Pick<PodCondition, "reason" | "message" | "observedGeneration">;

/** Returns the types and details of the resize conditions that are true. */
function resizeConditions({ ended, endingSince, failures, resize = {} }: PodFacts): [string, Details][] {
  if (ended !== undefined || endingSince !== 0) return [];
  const { applying, desired, refusal } = resize;
  const found: [string, Details][] = [];
  if (desired !== undefined && refusal !== undefined) {
    found.push([RESIZE_PENDING, { reason: refusal.reason, message: refusal.message }]);
  }
  const failure = failures[RESIZE_FAILURE];
  const error = failure && { reason: "Error", message: failure.message };
  if (applying !== undefined) found.push([RESIZE_IN_PROGRESS, { ...error, observedGeneration: applying }]);
  // Without a condition, clients would take the new `observedGeneration` for the end of the resize.
  else if (desired !== undefined && refusal === undefined) found.push([RESIZE_IN_PROGRESS, {}]);
  return found;
}

/** Returns kubelet's message if the readiness gate is not true. */
function gateProblem(pod: Pod, type: string): string[] {
  const condition = findCondition(pod.status, type);
  if (condition === undefined) return [`corresponding condition of pod readiness gate "${type}" does not exist.`];
  if (condition.status === "True") return [];
  return [`the status of pod readiness gate "${type}" is not "True", but ${condition.status}`];
}
