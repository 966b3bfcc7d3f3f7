/** A pod that the cluster moves on purpose keeps serving until its replacement does. */
import {
  type Deployment,
  type KubeObject,
  LEAVING,
  type Pod,
  findCondition,
  formatTime,
  isPodReady,
} from "@trireme/api";
import { isFuture } from "@trireme/base";
import { PORTS_CLOSED } from "./balancing.ts";
import { isComposeService } from "./compose/marker.ts";
import { isDisposable, isPodCompleted, isSingleton } from "./compose/releases.ts";
import { unsavedPaths } from "./compose/unsaved-paths.ts";

/** How long the mark {@link LEAVING} is valid. Covers an image pull and a slow start. */
export const LEAVING_MS = 300_000;

/** Whether a workload's strategy lets a new pod run beside the pod that it replaces. */
export function startsFirst(workload: KubeObject): boolean {
  const { type, rollingUpdate } = (workload as Deployment).spec.strategy ?? {};
  return workload.kind === "Deployment" && type !== "Recreate" && rollingUpdate?.maxSurge !== 0;
}

/** Whether a pod of a compose service has no files to lose, and may run beside its replacement. */
export function isMovable(pod: Pod): boolean {
  const isStateless = isDisposable(pod) && unsavedPaths(pod).length === 0;
  return isComposeService(pod) && isStateless && !isSingleton(pod) && !isPodCompleted(pod);
}

/** Whether a pod is ready, and its Services do not wait for it to open a port. */
export function isListening(pod: Pod): boolean {
  return isPodReady(pod) && findCondition(pod.status, PORTS_CLOSED) === undefined;
}

/** Returns the body of the merge patch that marks a pod as leaving. `now` is in milliseconds since the epoch. */
export function leavingPatch({ metadata: { uid } }: Pod, now: number): object {
  return { metadata: { uid, annotations: { [LEAVING]: formatTime(now) } } };
}

/** Returns the milliseconds until a pod's mark expires, or 0 if the pod is not leaving. */
export function msWhileLeaving(pod: Pod, now: number): number {
  const since = Date.parse(pod.metadata.annotations?.[LEAVING] ?? "");
  if (Number.isNaN(since) || isFuture(since, now) || !isMovable(pod)) return 0;
  return Math.max(0, since + LEAVING_MS - now);
}
