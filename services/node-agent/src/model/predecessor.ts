import type { Pod } from "@trireme/api";
import { claimNamesOf } from "@trireme/scheduling";
import type { RuntimePod } from "./facts.ts";

/** A pod that may run a container, or can start one. */
export type LivePod = Pick<RuntimePod, "name" | "namespace" | "uid">;

/** Whether an earlier pod of this name still writes the pod's claims, as after the forced deletion of a StatefulSet's pod. */
export function hasPredecessor(pod: Pod, live: readonly LivePod[]): boolean {
  const { name, namespace, uid } = pod.metadata;
  if (claimNamesOf(pod).length === 0) return false;
  return live.some((other) => other.name === name && other.namespace === namespace && other.uid !== uid);
}
