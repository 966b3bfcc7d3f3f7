/**
 * Which compose pods yield their room to a pending compose pod of the same priority.
 *
 * - The first pod of a ReplicaSet, StatefulSet or Job precedes the extra replicas of other services.
 * - A pod of a release precedes the older pods of its own service.
 *
 * Neither rule applies to the replacement of a victim, so no two pods preempt each other. The replicas that a ReplicaSet
 * keeps do not depend on the pending pod, so decisions whose deletions are still in flight cannot add up to an outage.
 */
import { type ReplicaSet, controllerOf, findCondition, isPodReady, revisionNumberOf } from "@trireme/api";
import { isComposeService, scales } from "@trireme/contracts";
import type { ClusterState } from "./cluster-state.ts";
import type { ClusterView } from "./cluster-view.ts";
import type { PodInfo } from "./pod-info.ts";

/** How far a yielding pod ranks below its priority. Less than 1, so that pods of a lower priority are preempted first. */
const DISCOUNT = { ownService: 0.75, ownProject: 0.5, otherProject: 0.25 };

/** The share of a service's pods that a release replaces at once, and at least one. Kubernetes' `maxUnavailable`. */
const REPLACED_AT_ONCE = 0.25;

/** The pods of one ReplicaSet that are on nodes. */
interface Replicas {
  readonly set: ReplicaSet;
  readonly active: readonly PodInfo[];
  readonly leaving: readonly PodInfo[];
}

/** Returns the pods that yield to `pending`, each with the amount by which it ranks below its priority. */
export function yieldingPods(cluster: ClusterState, pending: PodInfo): ReadonlyMap<PodInfo, number> {
  const yielding = new Map<PodInfo, number>();
  if (pending.owner === undefined || !isComposeService(pending.pod)) return yielding;
  const add = (pods: readonly PodInfo[], discount: number): void => {
    for (const pod of pods) if (pod.priority === pending.priority) yielding.set(pod, discount);
  };
  const set = replicaSetOf(cluster.view, pending);
  // The cache lacks the ReplicaSet, whose arrival requeues the pod.
  if (set === undefined && controllerOf(pending.pod)?.kind === "ReplicaSet") return yielding;
  const { all } = cluster.nodes;
  const placed = all.flatMap(({ pods }) => pods);
  const siblings = [...placed, ...all.flatMap(({ nominated }) => nominated)].filter(
    ({ key, namespace, owner }) => owner === pending.owner && namespace === pending.namespace && key !== pending.key,
  );
  const started = siblings.filter((pod) => !pod.isTerminating).length;
  // Only a first pod concerns other projects.
  const concerned = placed.filter(({ namespace }) => started === 0 || namespace === pending.namespace);
  const replicas = replicasAmong(cluster.view, concerned);
  const isOwn = (one: Replicas): boolean => set !== undefined && serviceOf(one.set) === serviceOf(set);
  if (set !== undefined) {
    const versions = replicas.filter((one) => isOwn(one) && one.set !== set);
    if (versions.some((one) => revisionNumberOf(one.set) >= revisionNumberOf(set))) return yielding;
    add(replaceablePods(versions, started, set.status?.availableReplicas ?? 0), DISCOUNT.ownService);
  }
  if (started > 0) return yielding;
  add(siblings, DISCOUNT.ownService);
  for (const other of replicas.filter((one) => !isOwn(one))) {
    const isNear = other.set.metadata.namespace === pending.namespace;
    const extra = other.active.slice(isNear ? 1 : minimumOf(cluster.view, other.set));
    add([...extra, ...other.leaving.filter(isPreempted)], isNear ? DISCOUNT.ownProject : DISCOUNT.otherProject);
  }
  return yielding;
}

/** Returns the old pods that the next pod of a release may replace. `started` and `available` count its new pods. */
function replaceablePods(old: readonly Replicas[], started: number, available: number): PodInfo[] {
  const active = old.flatMap((one) => one.active).toSorted(byValue);
  const limit = Math.max(1, Math.floor((active.length + started) * REPLACED_AT_ONCE));
  if (started - available >= limit) return [];
  const runs = active[0]?.pod.status?.containerStatuses?.some(({ state }) => state?.running !== undefined);
  const kept = available === 0 && runs ? 1 : 0;
  return [...active.slice(kept), ...old.flatMap((one) => one.leaving)];
}

/** Groups the compose pods of Deployments, the most valuable first. Members of a database belong to a StatefulSet. */
function replicasAmong(view: ClusterView, pods: readonly PodInfo[]): Replicas[] {
  const compose = pods.filter(({ pod }) => isComposeService(pod));
  return [...Map.groupBy(compose, (pod) => replicaSetOf(view, pod))].flatMap(([set, own]) => {
    if (set === undefined || serviceOf(set) === undefined) return [];
    const active = own.filter((pod) => !pod.isTerminating).toSorted(byValue);
    return { set, active, leaving: own.filter((pod) => pod.isTerminating) };
  });
}

function replicaSetOf(view: ClusterView, { namespace, owner, pod }: PodInfo): ReplicaSet | undefined {
  const set = view.replicaSet(namespace, controllerOf(pod)?.name ?? "");
  return set?.metadata.uid === owner ? set : undefined;
}

function serviceOf(set: ReplicaSet): string | undefined {
  // A tenant can name the uid of another project's Deployment as an owner.
  const owner = controllerOf(set);
  return owner && `${set.metadata.namespace}/${owner.uid}`;
}

/** Returns how many replicas another project cannot take: all, except for those that an autoscaler has added. */
function minimumOf(view: ClusterView, set: ReplicaSet): number {
  const autoscaler = view
    .autoscalers(set.metadata.namespace ?? "")
    .find((one) => scales(one, "Deployment", controllerOf(set)?.name));
  return autoscaler === undefined ? Infinity : Math.max(1, autoscaler.spec.minReplicas ?? 1);
}

function byValue(a: PodInfo, b: PodInfo): number {
  const readiness = Number(isPodReady(b.pod)) - Number(isPodReady(a.pod));
  return readiness || a.startedAt - b.startedAt || (a.key < b.key ? -1 : 1);
}

/** Whether the scheduler has marked a pod as a victim. */
export function isPreempted({ pod }: PodInfo): boolean {
  return findCondition(pod.status, "DisruptionTarget")?.reason === "PreemptionByScheduler";
}
