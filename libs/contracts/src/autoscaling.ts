/** Autoscalers, and the metrics that they can use without an adapter. */
import type { HorizontalPodAutoscaler, KubeObject } from "@trireme/api";
import { isComposeService } from "./compose/marker.ts";
import { NAME_LABEL, PART_OF_LABEL } from "./compose/depends-on.ts";

/** An Object metric of a Service: the requests that arrive each second. */
export const REQUESTS_PER_SECOND = "requests-per-second";
/** An Object metric of a Service: the requests that wait or are in progress. */
export const CONCURRENT_REQUESTS = "concurrent-requests";
/** An Object metric of the scaled workload: the waiting jobs, as the backlog command of its pods prints them. */
export const BACKLOG = "backlog";

/** Whether an autoscaler targets the workload of this kind and name in its namespace. */
export function scales({ spec }: HorizontalPodAutoscaler, kind: string | undefined, name: string | undefined): boolean {
  return spec.scaleTargetRef.kind === kind && spec.scaleTargetRef.name === name;
}

/**
 * Whether the autoscaler of a workload comes from `x-trireme.autoscale`. Any other one has Kubernetes' rules. The labels
 * of the service show that, since the objects in the controllers' caches have no managed fields.
 */
export function isComposeAutoscaler({ metadata }: HorizontalPodAutoscaler, workload: KubeObject): boolean {
  const { labels = {}, namespace } = metadata;
  return (
    labels[PART_OF_LABEL] === namespace && labels[NAME_LABEL] === workload.metadata.name && isComposeService(workload)
  );
}
