import { type KubeObject, type Pod, controllerOf, isPodTerminal } from "@trireme/api";
import type { ObjectChange } from "@trireme/simulator";
import { type State, appOf, imageOf, isActive, isServing } from "./state.ts";

/** A committed change and the states that preceded it. */
export interface Commit extends ObjectChange {
  /** The controller or `scheduler`; undefined for users and agents. */
  readonly actor: string | undefined;
  /** The state after the change. */
  readonly state: State;
  /** The earlier states of this round. A stale cache may hold any of them. */
  readonly round: readonly State[];
  /** The earlier states that are recent enough to justify a destructive action. */
  readonly recent: readonly State[];
  /** Whether this round changes only templates, or only drains a node, so that availability is guaranteed. */
  readonly isOrderly: boolean;
}

const INDEX = "batch.kubernetes.io/job-completion-index";

/** The safety properties. Each returns whether a commit satisfies it. */
export const INVARIANTS: Readonly<Record<string, (commit: Commit) => boolean>> = {
  "a ReplicaSet creates no more pods than it needs": onCreation("replicaset-controller", (pod, { state, round }) =>
    round.some(({ replicaSets }) => siblings(state, pod).length <= (ownerIn(replicaSets, pod)?.spec.replicas ?? 0)),
  ),
  "a ReplicaSet deletes only surplus pods": onDeletion("replicaset-controller", (pod, { recent }) =>
    recent.some((state) => siblings(state, pod).length > (ownerIn(state.replicaSets, pod)?.spec.replicas ?? 0)),
  ),
  "a rolling update respects maxSurge": ({ state: { deployments, replicaSets }, isOrderly }) =>
    !isOrderly ||
    deployments.every(({ metadata, spec }) => {
      const total = replicaSets.reduce((sum, set) => sum + (appOf(set) === metadata.name ? set.spec.replicas! : 0), 0);
      return total <= spec.replicas! + Number(spec.strategy?.rollingUpdate?.maxSurge ?? 0);
    }),
  "a rolling update respects maxUnavailable": onDeletion("replicaset-controller", (pod, { state, isOrderly }) => {
    const spec = state.deployments.find(({ metadata }) => metadata.name === appOf(pod))?.spec;
    const limits = spec?.strategy?.rollingUpdate;
    if (!isOrderly || !isServing(pod) || limits === undefined) return true;
    return serving(state, pod) >= spec!.replicas! - Number(limits.maxUnavailable);
  }),
  "Recreate never runs two versions": onCreation("replicaset-controller", (pod, { state, isOrderly }) => {
    const spec = state.deployments.find(({ metadata }) => metadata.name === appOf(pod))?.spec;
    if (!isOrderly || spec?.strategy?.type !== "Recreate") return true;
    return state.pods.every((other) => appOf(other) !== appOf(pod) || imageOf(other) === imageOf(pod));
  }),
  "a StatefulSet creates pods in order": onCreation("statefulset-controller", (pod, { round }) =>
    round.some(
      (state) =>
        ownerIn(state.statefulSets, pod)?.spec.podManagementPolicy === "Parallel" ||
        siblings(state, pod).filter((one) => isServing(one) && ordinalOf(one) < ordinalOf(pod)).length ===
          ordinalOf(pod),
    ),
  ),
  "a StatefulSet updates a pod only while all are ready": onDeletion("statefulset-controller", (pod, { recent }) =>
    recent.some((state) => {
      const { replicas = 0, podManagementPolicy } = ownerIn(state.statefulSets, pod)?.spec ?? {};
      return (
        podManagementPolicy === "Parallel" ||
        !isServing(pod) ||
        ordinalOf(pod) >= replicas ||
        serving(state, pod) >= replicas
      );
    }),
  ),
  "a DaemonSet runs one pod on each node": onCreation("daemon-set-controller", (pod, { state }) =>
    areDistinct(siblings(state, pod).map(({ spec }) => JSON.stringify(spec.affinity))),
  ),
  "a Job exceeds neither parallelism nor completions": onCreation("job-controller", (pod, { state }) => {
    const spec = ownerIn(state.jobs, pod)?.spec;
    const counted = siblings(state, pod, (one) => isActive(one) || one.status?.phase === "Succeeded");
    if (!areDistinct(counted.flatMap(({ metadata }) => metadata.annotations?.[INDEX] ?? []))) return false;
    return (
      spec === undefined || (siblings(state, pod).length <= spec.parallelism! && counted.length <= spec.completions!)
    );
  }),
  "no node is overcommitted": ({ state: { pods } }) =>
    // Each pod with requests needs more than half of a node, so no two may share one.
    areDistinct(
      pods.flatMap(
        (pod) => (pod.spec.containers[0]!.resources?.requests && !isPodTerminal(pod) && pod.spec.nodeName) || [],
      ),
    ),
  "a drain respects the disruption budget": onDeletion(undefined, (pod, { state, isOrderly }) => {
    const named = ({ metadata }: KubeObject): boolean => metadata.name === appOf(pod);
    if (!isOrderly || !isServing(pod) || !state.budgets.some(named)) return true;
    return serving(state, pod) >= (state.deployments.find(named)?.spec.replicas ?? 0) - 1;
  }),
  "only pods of tainted or removed nodes are evicted": onDeletion("node-controller", (pod, { recent }) =>
    recent.some(({ nodes }) =>
      nodes.every(
        ({ metadata, spec }) =>
          metadata.name !== pod.spec.nodeName || spec?.taints?.some(({ effect }) => effect === "NoExecute"),
      ),
    ),
  ),
  "only objects of deleted owners are collected"(commit) {
    const { actor, before, state } = commit;
    if (actor !== "generic-garbage-collector" || !isDeletion(commit)) return true;
    const owners = (before!.metadata.ownerReferences ?? []).map(({ uid }) => uid);
    const isLiveOwner = ({ metadata }: KubeObject): boolean =>
      owners.includes(metadata.uid!) && !metadata.deletionTimestamp;
    return owners.length > 0 && !Object.values<readonly KubeObject[]>(state).flat().some(isLiveOwner);
  },
};

/** Whether a change removes an object or starts its termination. */
export function isDeletion({ before, after }: ObjectChange): boolean {
  if (before === undefined || before.metadata.deletionTimestamp !== undefined) return false;
  return after === undefined || after.metadata.deletionTimestamp !== undefined;
}

type PodCheck = (pod: Pod, commit: Commit) => boolean;

function onCreation(actor: string, holds: PodCheck): (commit: Commit) => boolean {
  return (commit) =>
    commit.actor !== actor ||
    commit.before !== undefined ||
    commit.after?.kind !== "Pod" ||
    holds(commit.after as Pod, commit);
}

function onDeletion(actor: string | undefined, holds: PodCheck): (commit: Commit) => boolean {
  return (commit) =>
    commit.actor !== actor ||
    commit.before?.kind !== "Pod" ||
    !isDeletion(commit) ||
    holds(commit.before as Pod, commit);
}

function siblings({ pods }: State, pod: Pod, counts = isActive): Pod[] {
  return pods.filter((one) => controllerOf(one)?.uid === controllerOf(pod)?.uid && counts(one));
}

function serving({ pods }: State, pod: Pod): number {
  return pods.filter((one) => appOf(one) === appOf(pod) && isServing(one)).length;
}

function ownerIn<T extends KubeObject>(owners: readonly T[], pod: Pod): T | undefined {
  return owners.find(({ metadata }) => metadata.uid === controllerOf(pod)?.uid);
}

function ordinalOf({ metadata }: Pod): number {
  return Number(metadata.name.split("-").at(-1));
}

function areDistinct(values: readonly string[]): boolean {
  return new Set(values).size === values.length;
}
