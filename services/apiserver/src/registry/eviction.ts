import {
  type KubeObject,
  PODDISRUPTIONBUDGETS,
  type Pod,
  type PodDisruptionBudget,
  type PodDisruptionBudgetStatus,
  groupResource,
  isPodReady,
  labelSelectorMatches,
} from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { Compare } from "@trireme/store-client";
import { decodeObject, encodeObject } from "../storage/codec.ts";
import { keyOfObject } from "../storage/keys.ts";
import type { StoredObject } from "../request/stored-object.ts";
import { rfc3339 } from "./metadata.ts";
import type { Effects, Observed } from "./object-store.ts";

/** As in Kubernetes: this many unconfirmed evictions mean that the disruption controller is down. */
const MAX_DISRUPTED_PODS = 2000;
/** Retry-After while the controller has not processed the budget, as in Kubernetes. */
const RETRY_AFTER_SECONDS = 10;

/**
 * Checks the PodDisruptionBudget that covers a pod, and decrements its allowed disruptions in the transaction that
 * deletes the pod. Throws TooManyRequests. Performs no I/O: budgets that changed since the previous attempt are passed
 * in `observed`.
 */
export function permitEviction(
  pod: Pod,
  budgets: readonly StoredObject[],
  observed: Observed,
  nowMs: number,
): Effects<Pod> {
  const evicted = withDisruptionTarget(pod, nowMs);
  if (needsNoBudget(pod)) return { next: evicted, preconditions: [], also: [] };
  const covering = budgets
    .flatMap((budget) => newest(budget, observed) ?? [])
    .filter(({ object }) => covers(object, pod));
  if (covering.length > 1) {
    const message = "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.";
    throw new TriremeError("InternalError", message);
  }
  const [budget] = covering;
  if (budget === undefined) return { next: evicted, preconditions: [], also: [] };
  const { key, object, revision } = budget;
  const preconditions: Compare[] = [{ key, target: "mod", result: "=", value: revision }];
  if (!isPodReady(pod) && allowsUnhealthyEviction(object)) return { next: evicted, preconditions, also: [] };
  const status = disrupted(object, pod.metadata.name, nowMs);
  return {
    next: evicted,
    preconditions,
    also: [{ put: { key, value: encodeObject({ ...object, status } as KubeObject) } }],
  };
}

interface Budget {
  readonly key: string;
  readonly object: PodDisruptionBudget;
  readonly revision: number;
}

function newest({ object, revision }: StoredObject, observed: Observed): Budget | undefined {
  const { namespace, name } = object.metadata;
  const key = keyOfObject(PODDISRUPTIONBUDGETS, namespace, name);
  if (!observed.has(key)) return { key, object: object as PodDisruptionBudget, revision };
  const found = observed.get(key);
  if (found === undefined) return undefined;
  const now = decodeObject(found.value, found.modRevision) as PodDisruptionBudget;
  return { key, object: now, revision: found.modRevision };
}

function covers({ spec }: PodDisruptionBudget, { metadata }: Pod): boolean {
  return labelSelectorMatches(spec?.selector, metadata.labels);
}

/** Evicting a pod that is not running needs no disruption budget. */
function needsNoBudget({ metadata, status }: Pod): boolean {
  const phase = status?.phase ?? "Pending";
  return phase !== "Running" || metadata.deletionTimestamp !== undefined;
}

function allowsUnhealthyEviction({ spec, status }: PodDisruptionBudget): boolean {
  if (spec?.unhealthyPodEvictionPolicy === "AlwaysAllow") return true;
  const { currentHealthy = 0, desiredHealthy = 0 } = status ?? {};
  return desiredHealthy > 0 && currentHealthy >= desiredHealthy;
}

/** Returns the budget's status after the eviction. Throws TooManyRequests. */
function disrupted({ metadata, status }: PodDisruptionBudget, pod: string, nowMs: number): PodDisruptionBudgetStatus {
  const { name, generation = 0 } = metadata;
  if (status === undefined || (status.observedGeneration ?? 0) < generation) {
    const message = `The disruption budget ${name} is still being processed by the server.`;
    throw refusal(message, { retryAfterSeconds: RETRY_AFTER_SECONDS });
  }
  const { disruptionsAllowed = 0, disruptedPods = {}, currentHealthy = 0, desiredHealthy = 0 } = status;
  if (Object.keys(disruptedPods).length > MAX_DISRUPTED_PODS) {
    throw new TriremeError(
      "Forbidden",
      `${groupResource(PODDISRUPTIONBUDGETS)} "${name}" is forbidden: DisruptedPods map too big - too many evictions not confirmed by PDB controller`,
    );
  }
  if (disruptionsAllowed <= 0) {
    throw refusal(
      `The disruption budget ${name} needs ${desiredHealthy} healthy pods and has ${currentHealthy} currently`,
    );
  }
  const left = disruptionsAllowed - 1;
  const conditions = status.conditions?.map((one) => {
    if (left > 0 || one.type !== "DisruptionAllowed" || one.status === "False") return one;
    return { ...one, status: "False", reason: "InsufficientPods", lastTransitionTime: rfc3339(nowMs) };
  });
  return {
    ...status,
    ...(conditions === undefined ? {} : { conditions }),
    disruptionsAllowed: left,
    // The controller counts the pod as disrupted until it sees the deletion.
    disruptedPods: { ...disruptedPods, [pod]: rfc3339(nowMs) },
  };
}

function refusal(problem: string, more: { readonly retryAfterSeconds?: number } = {}): TriremeError {
  const causes = [{ reason: "DisruptionBudget", message: problem }];
  return new TriremeError("TooManyRequests", "Cannot evict pod as it would violate the pod's disruption budget.", {
    details: { ...more, causes },
  });
}

/** Adds the DisruptionTarget condition. */
function withDisruptionTarget(pod: Pod, nowMs: number): Pod {
  const others = (pod.status?.conditions ?? []).filter((one) => one.type !== "DisruptionTarget");
  const condition = {
    type: "DisruptionTarget",
    status: "True",
    reason: "EvictionByEvictionAPI",
    message: "Eviction API: evicting",
    lastTransitionTime: rfc3339(nowMs),
  };
  return { ...pod, status: { ...pod.status, conditions: [...others, condition] } };
}
