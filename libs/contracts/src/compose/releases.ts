/** Containers that stay ended after they exit, and that never run twice, as under docker compose. */
import {
  type ContainerStatus,
  type Deployment,
  FENCING,
  type KubeObject,
  type LabelSelector,
  ON_FAILURE,
  ON_SUCCESS,
  type Pod,
  SINGLETON,
  controllerOf,
  findCondition,
} from "@trireme/api";

/** Whether a container that has exited by itself with this code is neither restarted nor ready. */
export function stopsAfter(pod: Pod, container: string, exitCode: number | undefined, restarts = 0): boolean {
  if (exitCode === undefined || exitCode < 0 || exitCode > 127) return false;
  if (exitCode === 0) return onSuccessOf(pod, container) === "stop";
  const onFailure = pod.metadata.annotations?.[ON_FAILURE + container] ?? "";
  return onFailure === "stop" ? restarts === 0 : /^\d+$/.test(onFailure) && restarts >= Number(onFailure);
}

export function onSuccessOf({ metadata }: Pod, container: string): "complete" | "stop" | undefined {
  const value = metadata.annotations?.[ON_SUCCESS + container];
  return value === "complete" || value === "stop" ? value : undefined;
}

/** Whether the status is that of a regular container that has completed under {@link ON_SUCCESS}. */
export function isContainerCompleted({ ready, state }: ContainerStatus): boolean {
  return ready === true && state?.terminated?.exitCode === 0;
}

/** Whether all containers of the pod have completed under {@link ON_SUCCESS}. */
export function isPodCompleted({ status }: Pod): boolean {
  const containers = status?.containerStatuses ?? [];
  return containers.length > 0 && containers.every(isContainerCompleted);
}

/** Selects the present and past pods of a workload. Each run of a task is a new Job, with a selector of its own. */
export function lastingSelectorOf(workload: KubeObject): LabelSelector | undefined {
  const { name } = workload.metadata;
  const { selector, template } = (workload as Partial<Deployment>).spec ?? {};
  const labels = template?.metadata?.labels ?? {};
  const isJob = labels["job-name"] === name;
  return isJob ? { matchLabels: { "job-name": name } } : selector;
}

export const isSingleton = ({ metadata }: Pod): boolean => metadata.annotations?.[SINGLETON] === "true";

/** Whether a singleton is replaced although it may still run. With fencing, the cluster waits for its end. */
export const isLostSingleton = (pod: Pod, isLost: (node: string) => boolean): boolean =>
  isSingleton(pod) && pod.metadata.annotations?.[FENCING] !== "true" && isLost(pod.spec.nodeName ?? "");

/** The reasons of the condition Ready on a node that has stopped reporting. They record whether the pod was ready. */
export const LOST_REASONS = { ready: "NodeNotReady", unready: "NodeLost" } as const;

/** Whether the node of a pod has stopped reporting. The pod may still run there. */
export function isOnLostNode({ status }: Pod): boolean {
  const reason = findCondition(status, "Ready")?.reason;
  return reason === LOST_REASONS.ready || reason === LOST_REASONS.unready;
}

/** Whether nothing depends on the end of a pod: it has no data and no identity, and does not request fencing. */
export function isDisposable(pod: Pod): boolean {
  const { kind = "" } = controllerOf(pod) ?? {};
  const hasData = pod.spec.volumes?.some((one) => one.persistentVolumeClaim ?? one.ephemeral ?? one.hostPath);
  return ["DaemonSet", "ReplicaSet"].includes(kind) && !hasData && pod.metadata.annotations?.[FENCING] !== "true";
}
