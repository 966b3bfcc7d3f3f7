import { type Deployment, type KubeObject, STOPPED } from "@trireme/api";

/** Whether `tri stop` has stopped a workload. Scaling it up starts it as well. */
export function isStopped(workload: KubeObject): boolean {
  if (workload.metadata.annotations?.[STOPPED] === undefined) return false;
  return !["Deployment", "StatefulSet"].includes(workload.kind ?? "") || (workload as Deployment).spec.replicas === 0;
}
