import type { HorizontalPodAutoscaler, MetricSpec, MetricStatus, MetricValueStatus } from "@trireme/api";
import { expect, test } from "vitest";
import { autoscalerReadings, autoscalerText } from "./autoscaler-text.ts";

const describedObject = { kind: "Service", name: "web" };
const wanted = (name: string, averageValue: string): MetricSpec => ({
  type: "Object",
  object: { describedObject, metric: { name }, target: { type: "AverageValue", averageValue } },
});
const measured = (name: string, current: MetricValueStatus): MetricStatus => ({
  type: "Object",
  object: { describedObject, metric: { name }, current },
});

function autoscaler(metrics: MetricSpec[], currentMetrics: MetricStatus[]): HorizontalPodAutoscaler {
  const spec = { scaleTargetRef: { kind: "Deployment", name: "web" }, minReplicas: 2, maxReplicas: 12, metrics };
  const status = { desiredReplicas: 4, currentMetrics };
  return { apiVersion: "autoscaling/v2", kind: "HorizontalPodAutoscaler", metadata: { name: "web" }, spec, status };
}

test("names the range and the reading", () => {
  const rate = autoscaler(
    [wanted("requests-per-second", "7")],
    [measured("requests-per-second", { averageValue: "6513m" })],
  );
  expect(autoscalerText(rate, 4)).toBe("4 of 2 to 12 replicas, 6.5 of 7 requests/s each");
  expect(autoscalerText({ ...rate, spec: { ...rate.spec, maxReplicas: 2 } }, 1)).toMatch(/^1 of 2 replicas, /);
});

test("matches readings by position, and marks a missing one", () => {
  const cpu = { name: "cpu", target: { type: "Utilization", averageUtilization: 70 } };
  const memory = { name: "memory", target: { type: "AverageValue", averageValue: "1Gi" } };
  const metrics = [
    wanted("backlog", "20"),
    { type: "Resource", resource: cpu },
    { type: "Resource", resource: memory },
    wanted("concurrent-requests", "4"),
  ];
  const statuses = [
    { type: "Object" },
    { type: "Resource", resource: { name: "cpu", current: { averageUtilization: 35, averageValue: "35m" } } },
    { type: "Resource", resource: { name: "memory", current: { averageValue: "104857600" } } },
    measured("concurrent-requests", { averageValue: "12400m" }),
  ];
  expect(autoscalerReadings(autoscaler(metrics, statuses))).toEqual([
    "? of 20 waiting jobs each",
    "35% of 70% CPU",
    "100Mi of 1024Mi memory each",
    "12 of 4 open requests each",
  ]);
});
