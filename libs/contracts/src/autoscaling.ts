/** Autoscalers, and the metrics that they can use without an adapter. */
import type { HorizontalPodAutoscaler, KubeObject } from "@trireme/api";
import { isReleased } from "./compose/converted.ts";
import { isComposeService } from "./compose/marker.ts";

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

/** Whether the autoscaler of a workload comes from `x-trireme.autoscale`. Any other one has Kubernetes' rules. */
export function isComposeAutoscaler(autoscaler: HorizontalPodAutoscaler, workload: KubeObject): boolean {
  return isReleased(autoscaler) && isComposeService(workload);
}
