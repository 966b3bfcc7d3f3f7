/**
 * A service of a compose file may turn out to be a task. Its ReplicaSet or StatefulSet records the completion, so that
 * the replacement of a lost or evicted pod does not run it again. Any change of the spec ends that record. Pure.
 */
import {
  COMPLETED,
  ON_SUCCESS,
  type Pod,
  type ReplicaSet,
  type ReplicaSetCondition,
  type StatefulSet,
  controllerOf,
  formatTime,
  isConditionTrue,
} from "@trireme/api";
import { isPodCompleted } from "@trireme/contracts";
import { isActive } from "../shared/ownership.ts";

type Owner = ReplicaSet | StatefulSet;

const CONDITION = "Completed";

const hasCompleted = ({ metadata, status }: Owner): boolean =>
  status?.observedGeneration === metadata.generation && isConditionTrue(status, CONDITION);

/** A node writes the status of its pods, and must not be able to end a server for good. */
function mayComplete({ spec: { template } }: Owner): boolean {
  const { annotations = {} } = template?.metadata ?? {};
  return template?.spec?.containers.every(({ name }) => annotations[ON_SUCCESS + name] === "complete") ?? false;
}

/** Adds the condition to the next status, or removes it. `pods` have the current template. */
export function withCompletion<T extends { readonly conditions?: ReplicaSetCondition[] }>(
  status: T,
  owner: Owner,
  pods: readonly Pod[],
  now: number,
): T {
  if (hasCompleted(owner)) return status;
  const others = status.conditions?.filter(({ type }) => type !== CONDITION);
  const completed = pods.filter(
    (pod) => isPodCompleted(pod) && isActive(pod) && controllerOf(pod)?.uid === owner.metadata.uid,
  );
  if (completed.length === 0 || completed.length !== owner.spec.replicas || !mayComplete(owner))
    return others === undefined ? status : { ...status, conditions: others };
  const condition = { type: CONDITION, status: "True", lastTransitionTime: formatTime(now) };
  return { ...status, conditions: [...(others ?? []), condition] };
}

/** Marks a new pod of an owner that has completed, so that its node starts no container. */
export function inheritCompletion(pod: Pod, owner: Owner): Pod {
  if (!hasCompleted(owner)) return pod;
  return { ...pod, metadata: { ...pod.metadata, annotations: { ...pod.metadata.annotations, [COMPLETED]: "true" } } };
}
