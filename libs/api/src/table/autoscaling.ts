import type {
  HorizontalPodAutoscaler,
  MetricSpec,
  MetricStatus,
  MetricTarget,
  MetricValueStatus,
  Scale,
} from "../kinds.ts";
import { AGE, NAME, count, printer, text } from "./column.ts";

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

export const autoscalerPrinter = printer<HorizontalPodAutoscaler>([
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
export const scalePrinter = printer<Scale>([
  NAME,
  count("Desired", "Desired number of replicas.", ({ spec }: Scale) => spec.replicas ?? 0),
  count("Available", "Current number of replicas.", ({ status }: Scale) => status?.replicas ?? 0),
  AGE,
]);
