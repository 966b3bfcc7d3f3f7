import type { Container, Pod, Probe } from "@trireme/api";
import type { ContainerFact, PodFacts } from "../facts.ts";
import type { StepOf } from "../step.ts";

/** Kubernetes' default for `terminationGracePeriodSeconds`. */
export const DEFAULT_GRACE_SECONDS = 30;

/** Minimum grace period for sidecars, as in kubelet. Does not apply to force deletion. */
const MIN_SIDECAR_SECONDS = 2;

/** 68 years. The runtime converts a grace period to nanoseconds in an int64, where a longer one can overflow. */
const MAX_GRACE_SECONDS = 2 ** 31 - 1;

/** Returns the `terminationGracePeriodSeconds` of the probe or else of the pod, or the default. */
export function ownGraceOf(pod: Pod, probe?: Probe): number {
  const seconds = probe?.terminationGracePeriodSeconds ?? pod.spec.terminationGracePeriodSeconds;
  return Math.min(Number(seconds ?? DEFAULT_GRACE_SECONDS), MAX_GRACE_SECONDS);
}

/** Returns the grace period set by the delete request, falling back to the one in the pod spec. */
export function graceOf(pod: Pod): number {
  return pod.metadata.deletionGracePeriodSeconds ?? ownGraceOf(pod);
}

/** Whether an init container is a sidecar, which keeps running until the regular containers have exited. */
export function isSidecar(container: Container): boolean {
  return container.restartPolicy === "Always";
}

export function isContainerRunning(container: ContainerFact): boolean {
  return container.state === "running";
}

/**
 * Returns a kill step for the next containers to stop, skipping those already being killed with the same or an earlier
 * deadline. Regular containers stop first, then sidecars in reverse order, all within one grace period.
 */
export function killAll(facts: PodFacts, grace: number, now: number): StepOf<"kill"> | undefined {
  const began = facts.endingSince || facts.endedAt || now;
  const running = facts.runtime.containers.filter(isContainerRunning);
  const all = grace === 0 || facts.pod === undefined;
  const { next, isSidecar: late } = all ? { next: running, isSidecar: false } : nextToStop(facts.pod, running);
  const deadline = Math.max(began + grace * 1000, late ? now + MIN_SIDECAR_SECONDS * 1000 : 0);
  const due = next.filter(({ id }) => deadline < (facts.killing[id] ?? Number.POSITIVE_INFINITY));
  const graceSeconds = Math.max(0, Math.ceil((deadline - now) / 1000));
  return due.length === 0 ? undefined : { type: "kill", containers: due, graceSeconds, deadline };
}

/** Returns a kill step for one container, or undefined if it is already being killed. */
export function killOne(
  facts: PodFacts,
  container: ContainerFact,
  graceSeconds: number,
  why: string,
  now: number,
): StepOf<"kill"> | undefined {
  if (facts.killing[container.id] !== undefined) return undefined;
  return { type: "kill", containers: [container], graceSeconds, deadline: now + graceSeconds * 1000, why };
}

function nextToStop(
  pod: Pod,
  running: readonly ContainerFact[],
): { readonly next: readonly ContainerFact[]; readonly isSidecar: boolean } {
  const sidecars = (pod.spec.initContainers ?? []).filter(isSidecar).map((container) => container.name);
  const others = running.filter((container) => !sidecars.includes(container.name));
  if (others.length > 0) return { next: others, isSidecar: false };
  const last = sidecars.findLast((name) => running.some((container) => container.name === name));
  return { next: running.filter((container) => container.name === last), isSidecar: true };
}
