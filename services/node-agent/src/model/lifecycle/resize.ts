/**
 * In-place resize. Resources pass three stages: desired (the spec in the API), allocated (admitted by the node, and the
 * spec in `PodFacts.pod`) and actual (in the cgroups). All functions are pure.
 */
import {
  type Container,
  type Pod,
  RESIZE_IN_PROGRESS,
  containerStatusOf,
  findCondition,
  withResources,
} from "@trireme/api";
import { findContainer } from "../containers.ts";
import type { ContainerFact, PodFacts, ResizeRefusal, Resources } from "../facts.ts";
import type { Step } from "../step.ts";

/** Keys of the steps `allocate` and `resize` in `PodFacts.failures`. They are not valid container names. */
export const ALLOCATE_FAILURE = "/allocate";
export const RESIZE_FAILURE = "/resize";
/** Interval between attempts to allocate a deferred resize. */
const DEFERRED_RETRY_MS = 1000;

type Change = Pick<PodFacts, "pod" | "resize">;

/** Returns `pod` with the resources of `source`, or `pod` itself if they are equal. */
export function withResourcesOf(pod: Pod, source: Pod): Pod {
  return withResources(pod, ({ name }) => findContainer(source, name)?.resources ?? {});
}

/** Returns the pod with the resources in its status, which are the allocation that a new agent starts from. */
export function withReportedResources(pod: Pod): Pod {
  return withResources(pod, ({ name }) => containerStatusOf(pod, name)?.resources);
}

/** Records a new version of the API object. The allocated resources stay as they are. */
export function withDesired(facts: Change, desired: Pod): Change {
  if (facts.pod === undefined) {
    // The previous agent may have changed cgroups without reporting it.
    const { generation = 0 } = desired.metadata;
    const observed = Number(desired.status?.observedGeneration ?? generation);
    const isUnsure = observed < generation || findCondition(desired.status, RESIZE_IN_PROGRESS) !== undefined;
    const resize = isUnsure ? { applying: observed } : {};
    return withDesired({ pod: withReportedResources(desired), resize }, desired);
  }
  const pod = withResourcesOf(desired, facts.pod);
  const { desired: before, refusal } = facts.resize ?? {};
  const isSame = before !== undefined && withResourcesOf(desired, before) === desired;
  const pending = { desired: pod === desired ? undefined : desired, refusal: isSame ? refusal : undefined };
  return { pod, resize: { ...facts.resize, ...pending } };
}

/** Records the result of an `allocate` step. The API object may have changed since the step began. */
export function withAllocation(facts: PodFacts, tried: Pod, refusal: ResizeRefusal | undefined, at: number): Change {
  const { pod, resize, runtime } = facts;
  const desired = resize?.desired ?? pod!;
  if (refusal !== undefined) {
    const isCurrent = withResourcesOf(desired, tried) === desired;
    return { pod, resize: { ...resize, refusal: isCurrent ? { ...refusal, at } : undefined } };
  }
  const actual = Object.fromEntries(
    runtime.containers.filter(isLive).map((one) => [one.id, actualResources(facts, one)]),
  );
  return withDesired({ pod: tried, resize: { applying: tried.metadata.generation ?? 0, actual } }, desired);
}

/** Records that the cgroups of these containers have the allocated resources. */
export function withApplied({ pod, resize }: PodFacts, containers: readonly ContainerFact[]): Change {
  const others = Object.entries(resize?.actual ?? {}).filter(([id]) => !containers.some((one) => one.id === id));
  return { pod, resize: { ...resize, applying: undefined, actual: Object.fromEntries(others) } };
}

/** Returns the resources in the cgroup of a container. */
export function actualResources({ pod, resize }: Change, { id, name }: ContainerFact): Resources {
  return resize?.actual?.[id] ?? (pod && findContainer(pod, name)?.resources) ?? {};
}

/** Whether an instance must be replaced, since a resource with the resize policy `RestartContainer` has changed. */
export function restartsForResize({ pod, resize }: Change, { id, name }: ContainerFact): boolean {
  const actual = resize?.actual?.[id];
  if (actual === undefined || pod === undefined) return false;
  const { resizePolicy = [], resources }: Partial<Container> = findContainer(pod, name) ?? {};
  const differs = (resource: string): boolean =>
    (["requests", "limits"] as const).some((part) => actual[part]?.[resource] !== resources?.[part]?.[resource]);
  return resizePolicy.some((one) => one.restartPolicy === "RestartContainer" && differs(one.resourceName));
}

/** Returns the next step of a resize, or when to try again. Containers that restart for it must exit first. */
export function resizeStep(facts: PodFacts, now: number): Step {
  const { applying, desired, refusal } = facts.resize ?? {};
  let until = Infinity;
  if (desired !== undefined && refusal?.reason !== "Infeasible") {
    until = facts.failures[ALLOCATE_FAILURE]?.retryAt ?? (refusal === undefined ? now : refusal.at + DEFERRED_RETRY_MS);
    if (until <= now) return { type: "allocate", desired };
  }
  if (applying === undefined) return { type: "wait", until };
  const containers = facts.runtime.containers.filter(isLive);
  if (containers.some((one) => one.state === "running" && restartsForResize(facts, one)))
    return { type: "wait", until };
  const retryAt = facts.failures[RESIZE_FAILURE]?.retryAt ?? now;
  return retryAt <= now ? { type: "resize", containers } : { type: "wait", until: Math.min(until, retryAt) };
}

function isLive({ state }: ContainerFact): boolean {
  return state === "running" || state === "created";
}
