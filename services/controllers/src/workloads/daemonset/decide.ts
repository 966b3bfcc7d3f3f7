import { type DaemonSet, type DaemonSetStatus, type Node, type Pod, isPodTerminal } from "@trireme/api";
import { isFuture } from "@trireme/base";
import { resolveCount } from "../int-or-percent.ts";
import { byAge, claim, isReady, msUntilAvailable, podFinishTime } from "../../shared/ownership.ts";
import { REVISION_LABEL } from "../revisions.ts";
import { fitOf, nodeOfDaemonPod } from "./node-fit.ts";

// Delay before a terminated pod is replaced, so that one that fails immediately is not recreated in a loop.
const REPLACE_FINISHED_AFTER_MS = 10_000;

/** Observed state of a DaemonSet, reflecting all of the controller's own writes. */
export interface DaemonSetObserved {
  readonly daemonSet: DaemonSet;
  /** Hash of the current pod template. */
  readonly revision: string;
  /** Pods in the namespace that the set controls or may adopt. */
  readonly pods: readonly Pod[];
  readonly nodes: readonly Node[];
  /** Whether a node's agent has stopped reporting. */
  readonly isLost: (node: string) => boolean;
}

export type DaemonSetAction =
  | { readonly type: "adopt" | "release" | "delete"; readonly pod: Pod }
  | { readonly type: "create"; readonly node: string };

export interface DaemonSetDecision {
  readonly actions: readonly DaemonSetAction[];
  readonly status: DaemonSetStatus;
  readonly requeueAfterMs?: number;
}

/** Returns the changes to a DaemonSet's pods for this reconciliation, and its new status. */
export function decideDaemonSet(observed: DaemonSetObserved, now: number): DaemonSetDecision {
  const { daemonSet, nodes } = observed;
  const { owned, adopt, release } = claim(daemonSet, daemonSet.spec.selector, observed.pods);
  const byNode = Map.groupBy([...owned, ...adopt], nodeOfDaemonPod);
  const nodePods = nodes.map((node) => nodePodsOf(observed, node, byNode.get(node.metadata.name) ?? [], now));
  const actions: DaemonSetAction[] = [
    ...adopt.map((pod) => ({ type: "adopt" as const, pod })),
    ...release.map((pod) => ({ type: "release" as const, pod })),
  ];
  let requeueAfterMs: number | undefined;
  const requeueIn = (ms: number): void => {
    requeueAfterMs = Math.min(requeueAfterMs ?? ms, ms);
  };
  if (daemonSet.metadata.deletionTimestamp === undefined) {
    const known = new Set(nodes.map(({ metadata }) => metadata.name));
    // Delete unscheduled pods whose target node no longer exists. Bound pods are deleted with their node.
    const orphaned = [...byNode].flatMap(([node, pods]) => (known.has(node) ? [] : pods));
    const toDelete = orphaned.filter((pod) => isPresent(pod) && (pod.spec.nodeName ?? "") === "");
    for (const place of nodePods) {
      if (place.fit.shouldRun && place.pods.length === 0) actions.push({ type: "create", node: place.node });
      toDelete.push(...place.surplus);
      if (place.finishedForMs !== undefined) requeueIn(REPLACE_FINISHED_AFTER_MS - place.finishedForMs);
    }
    if (allowsSurge(daemonSet)) actions.push(...surge(daemonSet, nodePods));
    else toDelete.push(...outdated(daemonSet, nodePods));
    actions.push(...toDelete.map((pod) => ({ type: "delete" as const, pod })));
  }
  for (const { waits } of nodePods) waits.forEach(requeueIn);
  const status = statusOf(daemonSet, nodePods);
  return { actions, status, ...(requeueAfterMs === undefined ? {} : { requeueAfterMs: Math.max(1, requeueAfterMs) }) };
}

/** A node and the set's pods on it. */
interface NodePods {
  readonly node: string;
  readonly fit: ReturnType<typeof fitOf>;
  readonly pods: readonly Pod[];
  /** The pod that serves the node. During a surge, this is the old pod until its replacement is available. */
  readonly pod: Pod | undefined;
  /** Pods to delete regardless of the limits of a rolling update. */
  readonly surplus: readonly Pod[];
  /** How long ago the terminated pod finished, if one is awaiting replacement. */
  readonly finishedForMs: number | undefined;
  readonly isCurrent: boolean;
  readonly isReady: boolean;
  readonly isAvailable: boolean;
  /** Milliseconds until each pod that is ready, but not yet available, becomes available. */
  readonly waits: readonly number[];
}

function nodePodsOf(observed: DaemonSetObserved, node: Node, pods: readonly Pod[], now: number): NodePods {
  const { daemonSet, revision, isLost } = observed;
  const { name } = node.metadata;
  const fit = fitOf(daemonSet, node);
  const present = pods.filter(isPresent).toSorted(byAge);
  const running = present.filter((pod) => !isPodTerminal(pod));
  const ended = present
    .filter(isPodTerminal)
    .map((pod) => ({ pod, since: isFuture(podFinishTime(pod), now) ? Infinity : now - podFinishTime(pod) }));
  const toReplace = ended.filter(({ since }) => since >= REPLACE_FINISHED_AFTER_MS).map((one) => one.pod);
  const recentlyFinished = ended.filter(({ since }) => since < REPLACE_FINISHED_AFTER_MS).map(({ since }) => since);
  const waitOf = (pod: Pod): number | undefined =>
    isLost(name) ? undefined : msUntilAvailable(pod, daemonSet.spec.minReadySeconds ?? 0, now);
  const isCurrent = (pod: Pod): boolean => pod.metadata.labels?.[REVISION_LABEL] === revision;
  const isAvailable = (pod: Pod): boolean => waitOf(pod) === 0;
  const ranked = running.toSorted((a, b) => Number(isAvailable(b)) - Number(isAvailable(a)));
  const old = ranked.find((pod) => !isCurrent(pod));
  const updated = ranked.find(isCurrent);
  let kept = ranked.slice(0, 1);
  if (allowsSurge(daemonSet) && old !== undefined && updated !== undefined) {
    kept = isAvailable(updated) || !isReady(old) ? [updated] : [old, updated];
  }
  const [pod] = fit.shouldContinueRunning ? kept : [];
  return {
    node: name,
    fit,
    pods,
    pod,
    surplus: fit.shouldContinueRunning ? [...running.filter((one) => !kept.includes(one)), ...toReplace] : present,
    finishedForMs: fit.shouldContinueRunning && recentlyFinished.length > 0 ? Math.max(...recentlyFinished) : undefined,
    isCurrent: pod !== undefined && isCurrent(pod),
    isReady: pod !== undefined && !isLost(name) && isReady(pod),
    isAvailable: pod !== undefined && isAvailable(pod),
    waits: kept.map((one) => waitOf(one) ?? 0).filter((ms) => ms > 0),
  };
}

function allowsSurge({ spec: { updateStrategy } }: DaemonSet): boolean {
  return (
    updateStrategy?.type !== "OnDelete" && resolveCount(updateStrategy?.rollingUpdate?.maxSurge ?? 0, 1, Math.ceil) > 0
  );
}

/** Creates updated pods alongside outdated ones. maxSurge applies only to nodes whose old pod is available. */
function surge({ spec }: DaemonSet, nodePods: readonly NodePods[]): DaemonSetAction[] {
  const desired = nodePods.filter(({ fit }) => fit.shouldRun);
  const maxSurge = resolveCount(spec.updateStrategy?.rollingUpdate?.maxSurge ?? 0, desired.length, Math.ceil);
  // A terminating pod still uses the node's resources, so the surge lasts until it is gone.
  const surging = desired.filter(({ pods, isAvailable }) => isAvailable && pods.length > 1).length;
  const waiting = desired.filter(({ pod, pods, isCurrent }) => pod !== undefined && !isCurrent && pods.length === 1);
  return withinBudget(waiting, maxSurge - surging).map(({ node }) => ({ type: "create", node }));
}

/** Returns outdated pods to replace now: all that are unavailable, and available ones within maxUnavailable. */
function outdated({ spec }: DaemonSet, nodePods: readonly NodePods[]): Pod[] {
  if (spec.updateStrategy?.type === "OnDelete") return [];
  const desired = nodePods.filter(({ fit }) => fit.shouldRun);
  const limit = resolveCount(spec.updateStrategy?.rollingUpdate?.maxUnavailable ?? 1, desired.length, Math.ceil);
  const unavailable = desired.filter(({ isAvailable }) => !isAvailable).length;
  const waiting = nodePods.filter(({ pod, isCurrent }) => pod !== undefined && !isCurrent);
  return withinBudget(waiting, Math.max(1, limit) - unavailable).flatMap(({ pod }) => pod ?? []);
}

/** Returns all nodes without an available pod, and at most `budget` others. */
function withinBudget(nodePods: readonly NodePods[], budget: number): NodePods[] {
  const available = nodePods.filter(({ isAvailable }) => isAvailable);
  return [...nodePods.filter(({ isAvailable }) => !isAvailable), ...available.slice(0, Math.max(0, budget))];
}

function statusOf(daemonSet: DaemonSet, nodePods: readonly NodePods[]): DaemonSetStatus {
  const desired = nodePods.filter(({ fit }) => fit.shouldRun);
  const count = (holds: (place: NodePods) => boolean): number => desired.filter(holds).length;
  const available = count(({ isAvailable }) => isAvailable);
  const updated = count(({ isCurrent }) => isCurrent);
  const unavailable = desired.length - available;
  return {
    currentNumberScheduled: count(({ pods }) => pods.some(isPresent)),
    numberMisscheduled: nodePods.filter(({ fit, pods }) => !fit.shouldRun && pods.some(isPresent)).length,
    desiredNumberScheduled: desired.length,
    numberReady: count((place) => place.isReady),
    observedGeneration: daemonSet.metadata.generation ?? 0,
    ...(updated === 0 ? {} : { updatedNumberScheduled: updated }),
    ...(available === 0 ? {} : { numberAvailable: available }),
    ...(unavailable === 0 ? {} : { numberUnavailable: unavailable }),
    ...(daemonSet.status?.conditions && { conditions: daemonSet.status.conditions }),
  };
}

function isPresent(pod: Pod): boolean {
  return pod.metadata.deletionTimestamp === undefined;
}
