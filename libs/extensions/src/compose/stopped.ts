import type { Deployment, KubeObject } from "@trireme/api";

/**
 * Annotation of a stopped workload, with its previous number of replicas. Also the key of a node selector that no node
 * matches, which stops a DaemonSet.
 */
export const STOPPED = "trireme.dev/stopped";

/** Whether `tri stop` has stopped a workload. Scaling it up starts it as well. */
export function isStopped(workload: KubeObject): boolean {
  if (workload.metadata.annotations?.[STOPPED] === undefined) return false;
  return !["Deployment", "StatefulSet"].includes(workload.kind ?? "") || (workload as Deployment).spec.replicas === 0;
}
