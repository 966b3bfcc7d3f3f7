import {
  ContainerMetrics,
  CrossVersionObjectReference,
  CrossVersionObjectReferenceV1,
  HPAScalingPolicy,
  HPAScalingRules,
  HorizontalPodAutoscaler,
  HorizontalPodAutoscalerBehavior,
  HorizontalPodAutoscalerSpec,
  HorizontalPodAutoscalerSpecV1,
  HorizontalPodAutoscalerStatus,
  HorizontalPodAutoscalerStatusV1,
  HorizontalPodAutoscalerV1,
  MetricSpec,
  MetricTarget,
  NodeMetrics,
  PodMetrics,
  ResourceMetricSource,
} from "@trireme/api";
import { type Text, text } from "./text.ts";

const SAMPLE = {
  timestamp: "Time of the sample.",
  window: "Period over which CPU usage is averaged.",
};

const REFERENCE = {
  kind: "Kind of the object, such as Deployment.",
  name: "Name of the object.",
  apiVersion: "API version of the object, such as apps/v1.",
};

const BOUNDS = {
  scaleTargetRef: "Workload to scale, in the same namespace.",
  minReplicas: "Lower limit for the number of replicas. Default: 1.",
  maxReplicas: "Upper limit for the number of replicas.",
};

const REPLICAS = {
  currentReplicas: "Number of replicas at the last evaluation.",
  desiredReplicas: "Number of replicas that the autoscaler requested.",
  lastScaleTime: "Time of the last change of the number of replicas.",
};

export const AUTOSCALING_TEXTS: readonly Text[] = [
  text(HorizontalPodAutoscaler, "Scales the replicas of a workload to keep its metrics near their targets."),
  text(HorizontalPodAutoscalerSpec, "Desired behavior of an autoscaler.", {
    ...BOUNDS,
    metrics:
      "Metrics with their targets. The highest resulting number of replicas is used. Default: 80% CPU utilization.",
    behavior: "Limits for the speed of scaling.",
  }),
  text(CrossVersionObjectReference, "Reference to an object in the same namespace.", REFERENCE),
  text(CrossVersionObjectReferenceV1, "Reference to an object in the same namespace.", REFERENCE),
  text(HorizontalPodAutoscalerV1, "Scales the replicas of a workload to keep its CPU utilization near a target.", {
    spec: "Desired state of the object. Annotations contain the fields of autoscaling/v2 that v1 does not have.",
  }),
  text(HorizontalPodAutoscalerSpecV1, "Desired behavior of an autoscaler.", {
    ...BOUNDS,
    targetCPUUtilizationPercentage: "Target CPU usage of all Pods in percent of their requests. Default: 80.",
  }),
  text(HorizontalPodAutoscalerStatusV1, "Observed state of an autoscaler.", {
    ...REPLICAS,
    currentCPUUtilizationPercentage: "Current CPU usage of all Pods in percent of their requests.",
  }),
  text(MetricSpec, "A metric and its target.", {
    type: "Resource (usage of Pods) or ContainerResource (usage of one container in each Pod).",
    resource: "Source of type Resource.",
    containerResource: "Source of type ContainerResource.",
    object: "Source of type Object, a metric of one object.",
    pods: "Source of type Pods, a metric of each Pod.",
    external: "Source of type External, a metric from outside the cluster.",
  }),
  text(ResourceMetricSource, "CPU or memory usage of the Pods.", {
    name: "cpu or memory.",
    target: "Target value.",
  }),
  text(MetricTarget, "Target value of a metric.", {
    type: "Utilization or AverageValue.",
    averageUtilization: "Usage of all Pods in percent of their requests.",
    averageValue: "Average per Pod.",
    value: "Total value.",
  }),
  text(HorizontalPodAutoscalerBehavior, "Limits for the speed of scaling.", {
    scaleUp: "Rules for scaling up. Default: at most 4 Pods or 100% in 15 seconds, whichever is more.",
    scaleDown: "Rules for scaling down. Default: to the highest recommendation of the last 300 seconds.",
  }),
  text(HPAScalingRules, "Limits for scaling in one direction.", {
    stabilizationWindowSeconds:
      "Period in seconds whose recommendations are considered. The most conservative one is used.",
    selectPolicy: "Policy to use: Max (largest change), Min (smallest change) or Disabled (no scaling).",
    policies: "Limits for changes within a period.",
    tolerance: "Relative deviation from the target that is ignored. Default: 0.1.",
  }),
  text(HPAScalingPolicy, "Limit for changes within a period.", {
    type: "Pods or Percent.",
    value: "Maximum change, as a number of Pods or in percent.",
    periodSeconds: "Length of the period in seconds, at most 1800.",
  }),
  text(HorizontalPodAutoscalerStatus, "Observed state of an autoscaler.", {
    ...REPLICAS,
    currentMetrics: "Current values of the metrics.",
  }),
  text(NodeMetrics, "Current resource usage of a node.", { ...SAMPLE, usage: "CPU and memory usage." }),
  text(PodMetrics, "Current resource usage of a Pod.", { ...SAMPLE, containers: "Usage of each container." }),
  text(ContainerMetrics, "Current resource usage of a container.", {
    name: "Name of the container.",
    usage: "CPU and memory usage.",
  }),
];
