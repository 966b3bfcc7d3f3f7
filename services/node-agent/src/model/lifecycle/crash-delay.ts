import type { Container } from "@trireme/api";
import { backoffDelay, isFuture } from "@trireme/base";
import type { ContainerFact, PodFacts } from "../facts.ts";
import { restartsForResize } from "./resize.ts";

/** Kubernetes' CrashLoopBackOff: none, 10 s, 20 s, 40 s ... 300 s. */
const CRASH_BACKOFF = { baseMs: 10_000, maxMs: 300_000 };
/** The backoff resets once a container has run this long. Twice the maximum delay, as in kubelet. */
const RESET_AFTER_MS = 600_000;

/** Returns the restart delay for the given CrashLoopBackOff step. Step 0 has no delay. */
export function crashDelayMs(step: number): number {
  return step === 0 ? 0 : backoffDelay(CRASH_BACKOFF, step - 1);
}

type Spec = Pick<PodFacts, "pod" | "resize">;

/** Whether the container's image has changed since the instance was created, or a resize requires a restart. */
export function isOutdated(facts: Spec, { image = "" }: Container, instance: ContainerFact): boolean {
  return instance.image !== image || restartsForResize(facts, instance);
}

/** Whether a regular container is outdated. */
export function isReplaced(facts: Spec, instance: ContainerFact): boolean {
  const container = facts.pod?.spec.containers.find(({ name }) => name === instance.name);
  return container !== undefined && isOutdated(facts, container, instance);
}

/** Returns when an exited container may restart, and the CrashLoopBackOff step of its next instance. */
export function restartOf(
  facts: Spec,
  container: Container,
  ended: ContainerFact,
  now: number,
): { readonly at: number; readonly step: number } {
  if (isFuture(ended.finishedAt, now)) return { at: now, step: ended.crashStep + 1 };
  // Restart without backoff, since the change may fix the crash.
  if (isOutdated(facts, container, ended)) return { at: ended.finishedAt, step: 0 };
  const from = ended.startedAt || ended.createdAt;
  const step = ended.finishedAt - from >= RESET_AFTER_MS ? 0 : ended.crashStep;
  return { at: ended.finishedAt + crashDelayMs(step), step: step + 1 };
}
