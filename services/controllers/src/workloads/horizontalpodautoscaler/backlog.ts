/** The metric for the jobs that wait for a worker. It comes from the nodes' samples, not from an adapter. */
import type { HorizontalPodAutoscaler, MetricSpec } from "@trireme/api";
import { BACKLOG } from "@trireme/contracts";
import type { Reading } from "./reading.ts";
import type { MeasuredPod } from "./metrics.ts";

/** Whether a metric is the backlog of the workload that its autoscaler scales. */
export function isBacklog({ object }: MetricSpec, target: HorizontalPodAutoscaler["spec"]["scaleTargetRef"]): boolean {
  if (object?.metric.name !== BACKLOG || object.metric.selector !== undefined) return false;
  return object.describedObject.kind === target.kind && object.describedObject.name === target.name;
}

/**
 * Returns the backlog in thousandths of a job. All pods count the same queue, so it is the median of their counts. Of
 * two middle counts the higher one applies, since a replica too many does less harm than one too few.
 */
export function readBacklog(pods: readonly MeasuredPod[]): Reading {
  const counts: number[] = [];
  let error = "no running pod has reported the result of a backlog command";
  for (const { pod, usage } of pods) {
    if (usage?.backlog === undefined) continue;
    if ("jobs" in usage.backlog) counts.push(usage.backlog.jobs);
    else error = `the backlog command of pod ${pod.metadata.name} ${usage.backlog.error}; try it with \`tri exec\``;
  }
  const median = counts.toSorted((a, b) => a - b)[Math.floor(counts.length / 2)];
  return median === undefined ? { error } : { samples: [{ name: "", milli: 1000 * median }] };
}
