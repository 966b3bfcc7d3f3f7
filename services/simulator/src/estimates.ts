import { type Pod, controllerOf, findCondition, isPodReady, isPodTerminal } from "@trireme/api";
import { isOnLostNode } from "@trireme/contracts";
import type { PodModel } from "./agents.ts";

/** Minimum start-up time. Timestamps have a resolution of one second, so shorter ones cannot be measured. */
const MIN_START_MS = 1000;
const DEFAULT_START_MS = 2000;
const STOP_MS = 1000;
/** A pod that has not become ready in this time is assumed to stay unready. */
const STUCK_MS = 120_000;

/**
 * Returns a model that estimates the start of a pod by the median of the ready pods with the same containers. If all
 * pods of its template are stuck, so is the new pod. New pods of Jobs succeed after `jobMs`.
 */
export function estimateFrom(pods: readonly Pod[], nowMs: number, jobMs: number): PodModel {
  const running = pods.filter((pod) => pod.spec.nodeName && !isPodTerminal(pod));
  const isStuck = (pod: Pod): boolean =>
    !isPodReady(pod) && (hasFailed(pod) || (!isOnLostNode(pod) && nowMs - timeOf(pod, "PodScheduled") > STUCK_MS));
  const existing = new Set(running.map(({ metadata }) => metadata.uid));
  const byTemplate = Map.groupBy(running, templateOf);
  const observed = new Map<string, number | undefined>();
  for (const [key, group] of Map.groupBy(running, programOf)) {
    // Skip pods that have restarted: their condition no longer shows the first start.
    const times = group
      .filter((pod) => isPodReady(pod) && !hasFailed(pod))
      .map((pod) => Math.max(MIN_START_MS, timeOf(pod, "ContainersReady") - timeOf(pod, "PodScheduled")))
      .filter((ms) => !Number.isNaN(ms))
      .sort((a, b) => a - b);
    observed.set(key, times[(times.length - 1) >> 1]);
  }
  return (pod) => {
    const { containers } = pod.spec;
    const isNew = !existing.has(pod.metadata.uid);
    const staysUnready = isNew ? byTemplate.get(templateOf(pod))?.every(isStuck) : isStuck(pod);
    const probes = containers.flatMap(({ startupProbe, readinessProbe }) => [startupProbe, readinessProbe]);
    const delayMs = Math.max(...probes.map((probe) => probe?.initialDelaySeconds ?? 0)) * 1000;
    const preStopMs =
      Math.max(...containers.map(({ lifecycle }) => Number(lifecycle?.preStop?.sleep?.seconds ?? 0))) * 1000;
    return {
      startMs: staysUnready ? Infinity : Math.max(delayMs, observed.get(programOf(pod)) ?? delayMs + DEFAULT_START_MS),
      runMs: isNew && controllerOf(pod)?.kind === "Job" ? jobMs : Infinity,
      stopMs: Math.min(STOP_MS + preStopMs, (pod.metadata.deletionGracePeriodSeconds ?? 0) * 1000),
    };
  };
}

/** Identifies what a pod runs. Image versions are ignored, so that an update inherits the start-up time. */
function programOf({ metadata, spec }: Pod): string {
  const containers = spec.containers.map(({ name, image = "", command, args }) => [
    name,
    image.replace(/[:@][^/]*$/, ""),
    command,
    args,
  ]);
  return JSON.stringify([metadata.namespace, containers]);
}

/** Identifies the pods that one controller creates from one template. */
function templateOf(pod: Pod): string {
  return `${controllerOf(pod)?.uid ?? pod.metadata.uid}/${pod.metadata.labels?.["controller-revision-hash"]}`;
}

function hasFailed({ status }: Pod): boolean {
  return (status?.containerStatuses ?? []).some(
    ({ restartCount, state }) => restartCount > 0 || /Err|BackOff/.test(state?.waiting?.reason ?? ""),
  );
}

function timeOf({ status }: Pod, condition: string): number {
  return Date.parse(findCondition(status, condition)?.lastTransitionTime ?? "");
}
