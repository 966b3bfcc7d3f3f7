/** How a release treats the pods of a compose service that have no room. Pure. */
import {
  type Deployment,
  type HorizontalPodAutoscaler,
  type KubeObject,
  type Pod,
  type ReplicaSet,
  isPodUnschedulable,
} from "@trireme/api";
import { isComposeService, isOnLostNode, scales } from "@trireme/contracts";

/** Whether the scheduler has preempted pods for this one, which waits until they have stopped. */
export const isNominated = ({ status }: Pod): boolean => Boolean(status?.nominatedNodeName);

export interface Room {
  /** The pods without room that are no sign of a failure. */
  readonly excused: readonly Pod[];
  /** Whether all other replicas are updated and available. */
  readonly isComplete: boolean;
}

/**
 * Excuses pods without room while other new pods start, since the scheduler replaces old pods in steps. Those of an
 * autoscaled service stay excused once no old pod is left. `sets` and `pods` are those of the latest template.
 */
export function roomOf(
  workload: KubeObject,
  sets: readonly ReplicaSet[],
  pods: readonly Pod[],
  members: readonly KubeObject[],
): Room {
  const waiting = pods.filter((pod) => isPodUnschedulable(pod) && !isNominated(pod));
  if (workload.kind !== "Deployment" || !isComposeService(workload) || waiting.length === 0) return NONE;
  const others = pods.filter((pod) => !waiting.includes(pod) && !isOnLostNode(pod));
  if (areStarting(others, sets)) return { excused: waiting, isComplete: false };
  const { spec, status } = workload as Deployment;
  const hasOldPods = (status?.replicas ?? 0) > (status?.updatedReplicas ?? 0);
  if (others.length === 0 || hasOldPods || !members.some((one) => isAutoscalerOf(one, workload))) return NONE;
  return { excused: waiting, isComplete: others.length + waiting.length >= (spec.replicas ?? 1) };
}

/** Whether some new pods are not available yet. Each of them then replaces an old pod, which makes room for the next. */
export function areStarting(pods: readonly Pod[], sets: readonly ReplicaSet[]): boolean {
  return pods.length > sets.reduce((sum, { status }) => sum + (status?.availableReplicas ?? 0), 0);
}

const NONE: Room = { excused: [], isComplete: false };

function isAutoscalerOf(object: KubeObject, { kind, metadata }: KubeObject): boolean {
  return object.kind === "HorizontalPodAutoscaler" && scales(object as HorizontalPodAutoscaler, kind, metadata.name);
}

/** Whether a compose service with one replica has an old pod beside its new one. */
export function hasOnlyOldPod(workload: KubeObject): boolean {
  const { spec, status } = workload as Deployment;
  return isComposeService(workload) && spec.replicas === 1 && status?.replicas === 2;
}
