import { type HorizontalPodAutoscaler, findCondition, parseQuantity } from "@trireme/api";
import { BACKLOG, CONCURRENT_REQUESTS, REQUESTS_PER_SECOND, scales } from "@trireme/contracts";
import { autoscalerId } from "@trireme/diagnosis";
import type { Context, Finding } from "../facts.ts";
import { whyCommand } from "../reason.ts";
import type { Service } from "../service.ts";

/** New pods have no metrics at first. */
const BLIND_MS = 60_000;

export function autoscalerOf({ autoscalers }: Context, { kind, name }: Service): HorizontalPodAutoscaler | undefined {
  return autoscalers.find((one) => scales(one, kind, name));
}

/** Returns the requests per second that each replica should get, if that is a target. */
export function declaredRateOf(autoscaler: HorizontalPodAutoscaler | undefined): number | undefined {
  return targetOf(autoscaler, REQUESTS_PER_SECOND);
}

/** Returns the requests that each replica works on at once, if that is a target. */
export function declaredConcurrencyOf(autoscaler: HorizontalPodAutoscaler | undefined): number | undefined {
  return targetOf(autoscaler, CONCURRENT_REQUESTS);
}

function targetOf(autoscaler: HorizontalPodAutoscaler | undefined, name: string): number | undefined {
  const metric = autoscaler?.spec.metrics?.find(({ object }) => object?.metric.name === name);
  const target = metric?.object?.target.averageValue;
  return target === undefined ? undefined : parseQuantity(target).milli / 1000;
}

/** Whether an autoscaler lacks a metric for its decision. */
export function isBlind({ status }: HorizontalPodAutoscaler): boolean {
  const active = findCondition(status, "ScalingActive");
  return active?.status === "False" && active.reason !== "ScalingDisabled";
}

/** The status of a metric has the position of its target, and no value while it cannot be read. */
function lacksBacklog({ spec, status }: HorizontalPodAutoscaler): boolean {
  const index = (spec.metrics ?? []).findIndex(({ object }) => object?.metric.name === BACKLOG);
  return index >= 0 && status?.currentMetrics?.[index]?.object === undefined;
}

/** Omits the message of the autoscaler, which names pods. `tri why` shows it. */
export function autoscalerFindings(context: Context, service: Service): Finding[] {
  const autoscaler = autoscalerOf(context, service);
  // A service without a ready pod has no metrics, and another cause.
  if (autoscaler === undefined || service.ready === 0 || !isBlind(autoscaler)) return [];
  return [
    {
      id: autoscalerId(service.name),
      type: "AutoscalerFailing",
      severity: "Warning",
      summary: `${service.name} does not scale`,
      reason: lacksBacklog(autoscaler) ? "its backlog command fails" : "its autoscaler cannot read its metric",
      fix: whyCommand(service.workload.object),
      delayMs: BLIND_MS,
    },
  ];
}
