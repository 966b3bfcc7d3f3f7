/** The range and the readings of an autoscaler, in the words of `tri ps` and of the web interface. */
import { type HorizontalPodAutoscaler, type MetricSpec, type MetricStatus, parseQuantity } from "@trireme/api";
import { BACKLOG, CONCURRENT_REQUESTS, REQUESTS_PER_SECOND } from "./autoscaling.ts";

const UNITS: ReadonlyMap<string, string> = new Map([
  [REQUESTS_PER_SECOND, "requests/s"],
  [CONCURRENT_REQUESTS, "open requests"],
  [BACKLOG, "waiting jobs"],
  ["cpu", "CPU"],
]);

/** Returns a text such as `4 of 2 to 12 replicas`. */
export function autoscalerRange({ spec }: HorizontalPodAutoscaler, replicas: number): string {
  const { maxReplicas, minReplicas = 1 } = spec;
  return `${replicas} of ${minReplicas < maxReplicas ? `${minReplicas} to ` : ""}${maxReplicas} replicas`;
}

/** Returns a text for each metric, such as `6.5 of 7 requests/s each`. A missing reading is a question mark. */
export function autoscalerReadings({ spec, status }: HorizontalPodAutoscaler): string[] {
  return (spec.metrics ?? []).flatMap((metric, index) => readingOf(metric, status?.currentMetrics?.[index]) ?? []);
}

/** Returns a text such as `4 of 2 to 12 replicas, 6.5 of 7 requests/s each`. */
export function autoscalerText(autoscaler: HorizontalPodAutoscaler, replicas: number): string {
  return [autoscalerRange(autoscaler, replicas), ...autoscalerReadings(autoscaler)].join(", ");
}

function readingOf(metric: MetricSpec, status: MetricStatus | undefined): string | undefined {
  const source = metric.resource ?? metric.containerResource ?? metric.object ?? metric.pods ?? metric.external;
  if (source === undefined) return undefined;
  const measured = status?.resource ?? status?.containerResource ?? status?.object ?? status?.pods ?? status?.external;
  const current = measured?.current;
  const name = "metric" in source ? source.metric.name : source.name;
  const unit = UNITS.get(name) ?? name;
  const { averageUtilization, averageValue, value } = source.target;
  if (averageUtilization !== undefined)
    return `${current?.averageUtilization ?? "?"}% of ${averageUtilization}% ${unit}`;
  const amount = (quantity: string | undefined): string => (quantity === undefined ? "?" : amountOf(name, quantity));
  if (averageValue === undefined) return `${amount(current?.value)} of ${amount(value)} ${unit}`;
  return `${amount(current?.averageValue)} of ${amount(averageValue)} ${unit} each`;
}

function amountOf(metric: string, quantity: string): string {
  const { milli } = parseQuantity(quantity);
  if (metric === "cpu") return `${milli}m`;
  const amount = milli / 1000;
  if (metric === "memory") return `${Math.round(amount / 2 ** 20)}Mi`;
  return String(amount < 10 ? Math.round(amount * 10) / 10 : Math.round(amount));
}
