/** Converts `x-trireme.autoscale` to the spec of a HorizontalPodAutoscaler. */
import { CONCURRENT_REQUESTS, REQUESTS_PER_SECOND } from "@trireme/contracts";
import type { WorkloadKind } from "../../conversion.ts";
import type { Value } from "../../value.ts";
import type { Context, Service } from "../context.ts";
import { replicasOf } from "../dependencies.ts";
import { backlogMetrics } from "./backlog.ts";

const KEY = "x-trireme.autoscale";
const DEFAULT_UTILIZATION = 70;
/** Default requests for autoscaled services, because an autoscaler measures utilization relative to the request. */
const DEFAULT_REQUESTS = { cpu: "100m", memory: "128Mi" };
/** The metric of each key that targets requests. */
const REQUEST_METRICS = { requests_per_second: REQUESTS_PER_SECOND, concurrent_requests: CONCURRENT_REQUESTS };

/** Also reserves the resources that its targets refer to. Without any target, the service follows its CPU use. */
export function autoscalerSpec(context: Context, service: Service, kind: WorkloadKind, options: Value): object {
  const minReplicas = options.given("min")?.integer(1) ?? Math.max(1, replicasOf(service.source));
  const metrics = [
    ...(["cpu", "memory"] as const).flatMap((resource) => {
      const percent = options.given(resource);
      return percent ? resourceMetric(service, resource, percent) : [];
    }),
    ...Object.entries(REQUEST_METRICS).flatMap(([key, metric]) => {
      const target = options.given(key);
      return target ? requestMetrics(context, service, metric, target) : [];
    }),
    ...backlogMetrics(context, service, options, kind),
  ];
  const max = options.require("max");
  const maxReplicas = max.integer(1);
  if (maxReplicas < minReplicas)
    max.fail(`the service has at least ${minReplicas} replicas`, 'raise "max", or set a lower "min"');
  return {
    scaleTargetRef: { apiVersion: "apps/v1", kind, name: service.name },
    minReplicas,
    maxReplicas,
    metrics: metrics.length > 0 ? metrics : [resourceMetric(service, "cpu", undefined)],
  };
}

function resourceMetric({ note, pod }: Service, resource: "cpu" | "memory", percent: Value | undefined): object {
  for (const container of pod.spec.containers) {
    const requests = ((container.resources ??= {}).requests ??= {});
    if ((requests[resource] ?? "0") !== "0") continue;
    requests[resource] = container.resources.limits?.[resource] ?? DEFAULT_REQUESTS[resource];
    note(KEY, "adapted", `no ${resource} is reserved, so the target refers to ${requests[resource]}`);
  }
  const averageUtilization = percent?.with(percent.text.replace(/\s*%$/, "")).integer(1) ?? DEFAULT_UTILIZATION;
  return { type: "Resource", resource: { name: resource, target: { type: "Utilization", averageUtilization } } };
}

/** Returns a metric for each service of the pod that a host name routes to, or else for the service itself. */
function requestMetrics(context: Context, service: Service, metric: string, target: Value): object[] {
  const routed = [...context.services.values()].filter((one) => one.pod === service.pod && one.routed.length > 0);
  if (context.isPortable) service.note(KEY, "adapted", `other clusters need a metrics adapter for ${metric}`);
  return (routed.length > 0 ? routed : [service]).map(({ name }) => ({
    type: "Object",
    object: {
      describedObject: { apiVersion: "v1", kind: "Service", name },
      metric: { name: metric },
      target: { type: "AverageValue", averageValue: String(target.integer(1)) },
    },
  }));
}
