import type { Container } from "@trireme/api";
import { backoffDelay, isFuture } from "@trireme/base";
import { hasDockerBackoff } from "@trireme/contracts";
import type { ContainerFact, PodFacts } from "../facts.ts";
import { restartsForResize } from "./resize.ts";

/** Kubernetes' CrashLoopBackOff: none, 10 s, 20 s, 40 s ... 300 s. A run of `resetMs` resets it. */
const KUBERNETES = { baseMs: 10_000, maxMs: 300_000, resetMs: 600_000 };
/** Docker's backoff. Its first delay of 100 ms is omitted, since the creation of a new instance takes that time. */
const DOCKER = { baseMs: 200, maxMs: 60_000, resetMs: 10_000 };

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
  const backoff = facts.pod && hasDockerBackoff(facts.pod) ? DOCKER : KUBERNETES;
  const from = ended.startedAt || ended.createdAt;
  const step = ended.finishedAt - from >= backoff.resetMs ? 0 : ended.crashStep;
  const delayMs = step === 0 ? 0 : backoffDelay(backoff, step - 1);
  return { at: ended.finishedAt + delayMs, step: step + 1 };
}
