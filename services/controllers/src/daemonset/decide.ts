import { type DaemonSet, type DaemonSetStatus, type Node, type Pod, isPodTerminal } from "@trireme/api";
import { byAge, claim, isReady, msUntilAvailable, podFinishTime } from "../ownership.ts";
import { REVISION_LABEL } from "../revisions.ts";
import { fitOf, nodeOf } from "./node-fit.ts";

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
  const byNode = Map.groupBy([...owned, ...adopt], nodeOf);
  const nodePods = nodes.map((node) => nodePodsOf(observed, node, byNode.get(node.metadata.name) ?? [], now));
  const actions: DaemonSetAction[] = [
    ...adopt.map((pod) => ({ type: "adopt" as const, pod })),
    ...release.map((pod) => ({ type: "release" as const, pod })),
  ];
  let requeueAfterMs: number | undefined;
  const requeueIn = (ms: number): void => void (requeueAfterMs = Math.min(requeueAfterMs ?? ms, ms));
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
    toDelete.push(...outdated(daemonSet, nodePods));
    actions.push(...toDelete.map((pod) => ({ type: "delete" as const, pod })));
  }
  for (const { wait } of nodePods) if (wait !== undefined && wait > 0) requeueIn(wait);
  const status = statusOf(daemonSet, nodePods);
  return { actions, status, ...(requeueAfterMs === undefined ? {} : { requeueAfterMs: Math.max(1, requeueAfterMs) }) };
}

/** A node and the set's pods on it. */
interface NodePods {
  readonly node: string;
  readonly fit: ReturnType<typeof fitOf>;
  readonly pods: readonly Pod[];
  /** The oldest pod that is neither terminating nor finished. */
  readonly pod: Pod | undefined;
  /** Pods to delete regardless of their template. */
  readonly surplus: readonly Pod[];
  /** How long ago the terminated pod finished, if one is awaiting replacement. */
  readonly finishedForMs: number | undefined;
  readonly isCurrent: boolean;
  readonly isReady: boolean;
  /** Milliseconds until the pod is available; 0 if it is, undefined while it is not ready. */
  readonly wait: number | undefined;
}

function nodePodsOf(observed: DaemonSetObserved, node: Node, pods: readonly Pod[], now: number): NodePods {
  const { daemonSet, revision, isLost } = observed;
  const { name } = node.metadata;
  const fit = fitOf(daemonSet, node);
  const present = pods.filter(isPresent).toSorted(byAge);
  const running = present.filter((pod) => !isPodTerminal(pod));
  const ended = present.filter(isPodTerminal).map((pod) => ({ pod, since: now - podFinishTime(pod) }));
  const toReplace = ended.filter(({ since }) => since >= REPLACE_FINISHED_AFTER_MS).map((one) => one.pod);
  const recentlyFinished = ended.filter(({ since }) => since < REPLACE_FINISHED_AFTER_MS).map(({ since }) => since);
  const [pod] = fit.shouldContinueRunning ? running : [];
  const isReporting = pod !== undefined && !isLost(name);
  return {
    node: name,
    fit,
    pods,
    pod,
    surplus: fit.shouldContinueRunning ? [...running.slice(1), ...toReplace] : present,
    finishedForMs: fit.shouldContinueRunning && recentlyFinished.length > 0 ? Math.max(...recentlyFinished) : undefined,
    isCurrent: pod?.metadata.labels?.[REVISION_LABEL] === revision,
    isReady: isReporting && isReady(pod),
    wait: isReporting ? msUntilAvailable(pod, daemonSet.spec.minReadySeconds ?? 0, now) : undefined,
  };
}

/** Returns outdated pods to replace now: all that are unavailable, and available ones within maxUnavailable. */
function outdated({ spec }: DaemonSet, nodePods: readonly NodePods[]): Pod[] {
  if (spec.updateStrategy?.type === "OnDelete") return [];
  const desired = nodePods.filter(({ fit }) => fit.shouldRun);
  const old = nodePods.flatMap(({ pod, isCurrent, wait }) =>
    pod === undefined || isCurrent ? [] : [{ pod, isAvailable: wait === 0 }],
  );
  const missing = desired.filter(({ wait }) => wait !== 0).length;
  const budget = Math.max(0, maxUnavailable(spec, desired.length) - missing);
  const unavailable = old.filter(({ isAvailable }) => !isAvailable);
  const next = old.filter(({ isAvailable }) => isAvailable).slice(0, budget);
  return [...unavailable, ...next].map(({ pod }) => pod);
}

function maxUnavailable({ updateStrategy }: DaemonSet["spec"], nodes: number): number {
  const limit = updateStrategy?.rollingUpdate?.maxUnavailable ?? 1;
  const count = typeof limit === "number" ? limit : Math.ceil((Number(limit.slice(0, -1)) * nodes) / 100);
  return Math.max(1, count);
}

function statusOf(daemonSet: DaemonSet, nodePods: readonly NodePods[]): DaemonSetStatus {
  const desired = nodePods.filter(({ fit }) => fit.shouldRun);
  const count = (holds: (place: NodePods) => boolean): number => desired.filter(holds).length;
  const available = count(({ wait }) => wait === 0);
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
  };
}

function isPresent(pod: Pod): boolean {
  return pod.metadata.deletionTimestamp === undefined;
}
