import type { Container, Pod } from "@trireme/api";
import type { ContainerFact } from "./facts.ts";

/** Kubernetes' CrashLoopBackOff: none, 10 s, 20 s, 40 s ... 300 s. */
const FIRST_MS = 10_000;
const LAST_MS = 300_000;
/** The backoff resets once a container has run this long. Twice the maximum delay, as in kubelet. */
const RESET_AFTER_MS = 600_000;

/** Returns the restart delay for the given CrashLoopBackOff step. Step 0 has no delay. */
export function crashDelayMs(step: number): number {
  return step === 0 ? 0 : Math.min(LAST_MS, FIRST_MS * 2 ** Math.min(step - 1, 10));
}

/** Whether the image in the container's spec has changed since the instance was created. */
export function isOutdated({ image = "" }: Container, instance: ContainerFact): boolean {
  return instance.image !== "" && instance.image !== image;
}

/** Whether a regular container runs an image that differs from the pod's spec. */
export function isReplaced(pod: Pod, instance: ContainerFact): boolean {
  return pod.spec.containers.some((container) => container.name === instance.name && isOutdated(container, instance));
}

/** Returns when an exited container may restart, and the CrashLoopBackOff step of its next instance. */
export function restartOf(container: Container, ended: ContainerFact): { readonly at: number; readonly step: number } {
  // Restart without backoff, since the new image may fix the crash.
  if (isOutdated(container, ended)) return { at: ended.finishedAt, step: 0 };
  const from = ended.startedAt || ended.createdAt;
  const step = ended.finishedAt - from >= RESET_AFTER_MS ? 0 : ended.crashStep;
  return { at: ended.finishedAt + crashDelayMs(step), step: step + 1 };
}
