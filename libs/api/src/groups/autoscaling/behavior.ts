import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, count, printer, text } from "../../behavior/column.ts";
import type { Problems } from "../../values/field-error.ts";
import { pathSegmentProblems } from "../../values/names.ts";
import { isQuantity, parseQuantity } from "../../values/quantity.ts";
import { defaultAutoscaler } from "./defaults.ts";
import { HORIZONTALPODAUTOSCALERS } from "./resources.ts";
import type {
  HPAScalingRules,
  HorizontalPodAutoscaler,
  MetricSpec,
  MetricStatus,
  MetricTarget,
  MetricValueStatus,
} from "./schema.ts";
import { Scale } from "./v1-schema.ts";

const MAX_PERIOD_SECONDS = 1800;
const MAX_WINDOW_SECONDS = 3600;

/** Maps each metric source type to its MetricSpec field. */
const SOURCES = {
  Resource: "resource",
  ContainerResource: "containerResource",
  Pods: "pods",
  Object: "object",
  External: "external",
} as const;
type Source = (typeof SOURCES)[keyof typeof SOURCES];

function validateAutoscaler({ spec }: HorizontalPodAutoscaler, problems: Problems): void {
  if (spec === undefined) return;
  const { minReplicas = 1, maxReplicas, scaleTargetRef } = spec;
  if (minReplicas < 1) problems.invalid("spec.minReplicas", minReplicas, "must be greater than or equal to 1");
  if (maxReplicas !== undefined && maxReplicas < 1) {
    problems.invalid("spec.maxReplicas", maxReplicas, "must be greater than 0");
  } else if (maxReplicas !== undefined && maxReplicas < minReplicas) {
    problems.invalid("spec.maxReplicas", maxReplicas, "must be greater than or equal to `minReplicas`");
  }
  for (const field of ["kind", "name"] as const) {
    problems.each(`spec.scaleTargetRef.${field}`, scaleTargetRef[field], pathSegmentProblems(scaleTargetRef[field]));
  }
  const { apiVersion = "", kind } = scaleTargetRef;
  if (!(kind === "ReplicationController" ? /^[^/]*(?:\/[^/]*)?$/ : /^[^/]+\/[^/]*$/).test(apiVersion)) {
    problems.invalid("spec.scaleTargetRef.apiVersion", apiVersion, "apiVersion must specify API group");
  }
  for (const [i, metric] of (spec.metrics ?? []).entries()) validateMetric(metric, `spec.metrics[${i}]`, problems);
  for (const direction of ["scaleUp", "scaleDown"] as const) {
    const rules = spec.behavior?.[direction];
    if (rules !== undefined) validateRules(rules, `spec.behavior.${direction}`, problems);
  }
}

function validateMetric(metric: MetricSpec, at: string, problems: Problems): void {
  if (!Object.hasOwn(SOURCES, metric.type)) {
    problems.notSupported(`${at}.type`, metric.type, Object.keys(SOURCES));
    return;
  }
  const own = SOURCES[metric.type as keyof typeof SOURCES];
  if (metric[own] === undefined) {
    problems.required(`${at}.${own}`, "must populate information for the given metric source");
  }
  for (const other of Object.values(SOURCES)) {
    if (other !== own && metric[other] !== undefined) {
      problems.forbidden(`${at}.${other}`, "must populate the given metric source only");
    }
  }
  const source = metric[own];
  if (source?.target !== undefined) validateTarget(own, source.target, `${at}.${own}.target`, problems);
  if (source === undefined || !("metric" in source)) return;
  // These names become parts of a request path.
  const names = { "metric.name": source.metric?.name, "describedObject.name": metric.object?.describedObject?.name };
  for (const [field, name] of Object.entries(names)) {
    if (name) problems.each(`${at}.${own}.${field}`, name, pathSegmentProblems(name));
  }
  const kind = metric.object?.describedObject.kind;
  if (kind) problems.each(`${at}.object.describedObject.kind`, kind, pathSegmentProblems(kind));
}

function validateTarget(source: Source, target: MetricTarget, at: string, problems: Problems): void {
  const { averageUtilization: utilization, averageValue, value } = target;
  if (!["Utilization", "Value", "AverageValue"].includes(target.type)) {
    problems.notSupported(`${at}.type`, target.type, ["Utilization", "Value", "AverageValue"]);
  }
  if (source === "pods") {
    if (averageValue === undefined)
      problems.required(`${at}.averageValue`, "must specify a positive target averageValue");
  } else if (source === "object" || source === "external") {
    if (value === undefined && averageValue === undefined) {
      problems.required(`${at}.averageValue`, "must set either a target value or averageValue");
    } else if (source === "external" && value !== undefined && averageValue !== undefined) {
      problems.forbidden(`${at}.value`, "may not set both a target value for metric and a per-pod target");
    }
  } else if (utilization === undefined && averageValue === undefined) {
    problems.required(`${at}.averageUtilization`, "must set either a target raw value or a target utilization");
  } else if (utilization !== undefined && averageValue !== undefined) {
    problems.forbidden(`${at}.averageValue`, "may not set both a target raw value and a target utilization");
  }
  if (utilization !== undefined && utilization < 1)
    problems.invalid(`${at}.averageUtilization`, utilization, "must be greater than 0");
  for (const [field, amount] of Object.entries({ averageValue, value })) {
    if (isQuantity(amount) && parseQuantity(amount!).nanos <= 0n)
      problems.invalid(`${at}.${field}`, amount, "must be positive");
  }
}

function validateRules(rules: HPAScalingRules, at: string, problems: Problems): void {
  const { stabilizationWindowSeconds: window, selectPolicy, policies, tolerance } = rules;
  if (window !== undefined && (window < 0 || window > MAX_WINDOW_SECONDS)) {
    problems.invalid(`${at}.stabilizationWindowSeconds`, window, `must be between 0 and ${MAX_WINDOW_SECONDS}`);
  }
  if (selectPolicy !== undefined && !["Max", "Min", "Disabled"].includes(selectPolicy)) {
    problems.notSupported(`${at}.selectPolicy`, selectPolicy, ["Disabled", "Max", "Min"]);
  }
  if (isQuantity(tolerance) && parseQuantity(tolerance!).nanos < 0n) {
    problems.invalid(`${at}.tolerance`, tolerance, "must be greater than or equal to zero");
  }
  if (policies?.length === 0) problems.required(`${at}.policies`, "must specify at least one Policy");
  for (const [i, { type, value, periodSeconds }] of (policies ?? []).entries()) {
    const path = `${at}.policies[${i}]`;
    if (type !== "Pods" && type !== "Percent") problems.notSupported(`${path}.type`, type, ["Percent", "Pods"]);
    if (value <= 0) problems.invalid(`${path}.value`, value, "must be greater than zero");
    if (periodSeconds <= 0 || periodSeconds > MAX_PERIOD_SECONDS) {
      problems.invalid(`${path}.periodSeconds`, periodSeconds, `must be between 1 and ${MAX_PERIOD_SECONDS}`);
    }
  }
}

/** Maximum number of targets shown in a cell; the rest appear as a count. */
const TARGETS_SHOWN = 2;

function nowOf(current: MetricValueStatus | undefined, target: MetricTarget): string {
  if (target.averageUtilization !== undefined) {
    const wanted = `${target.averageUtilization}%`;
    return `${current?.averageUtilization === undefined ? "<unknown>" : `${current.averageUtilization}%`}/${wanted}`;
  }
  return `${current?.averageValue ?? current?.value ?? "<unknown>"}/${target.averageValue ?? target.value ?? "<auto>"}`;
}

function targetText(spec: MetricSpec, status: MetricStatus | undefined): string {
  if (spec.resource !== undefined) {
    return `${spec.resource.name}: ${nowOf(status?.resource?.current, spec.resource.target)}`;
  }
  if (spec.containerResource !== undefined) {
    const { name, container, target } = spec.containerResource;
    return `${name}/${container}: ${nowOf(status?.containerResource?.current, target)}`;
  }
  if (spec.pods !== undefined) return nowOf(status?.pods?.current, spec.pods.target);
  const { target } = spec.object ?? spec.external ?? {};
  if (target === undefined) return "<unknown type>";
  return (
    nowOf((status?.object ?? status?.external)?.current, target) + (target.averageValue === undefined ? "" : " (avg)")
  );
}

function targetsText({ spec, status }: HorizontalPodAutoscaler): string {
  const metrics = spec.metrics ?? [];
  const shown = metrics.slice(0, TARGETS_SHOWN).map((metric, i) => targetText(metric, status?.currentMetrics?.[i]));
  const more = metrics.length - shown.length;
  return shown.length === 0 ? "<none>" : `${shown.join(", ")}${more > 0 ? ` + ${more} more...` : ""}`;
}

const autoscalerPrinter = printer<HorizontalPodAutoscaler>([
  NAME,
  text(
    "Reference",
    "Scaled workload.",
    ({ spec }: HorizontalPodAutoscaler) => `${spec.scaleTargetRef.kind}/${spec.scaleTargetRef.name}`,
  ),
  text("Targets", "Current and target value of each metric.", targetsText),
  text("MinPods", "Minimum number of replicas.", ({ spec }: HorizontalPodAutoscaler) => String(spec.minReplicas ?? 1)),
  text("MaxPods", "Maximum number of replicas.", ({ spec }: HorizontalPodAutoscaler) => spec.maxReplicas),
  text(
    "Replicas",
    "Current number of replicas.",
    ({ status }: HorizontalPodAutoscaler) => status?.currentReplicas ?? 0,
  ),
  AGE,
]);

/** Table printer for `kubectl get --subresource=scale`. */
const scalePrinter = printer<Scale>([
  NAME,
  count("Desired", "Desired number of replicas.", ({ spec }: Scale) => spec.replicas ?? 0),
  count("Available", "Current number of replicas.", ({ status }: Scale) => status?.replicas ?? 0),
  AGE,
]);

export const AUTOSCALING_BEHAVIORS = [
  behavior(HORIZONTALPODAUTOSCALERS, {
    defaults: defaultAutoscaler,
    validate: validateAutoscaler,
    printer: autoscalerPrinter,
  }),
  behavior(Scale.kind!, { printer: scalePrinter }),
];
