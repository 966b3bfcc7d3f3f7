/** Scale and HorizontalPodAutoscaler types (autoscaling/v1). */
import { type Infer, int32, int64, packageOf, ref, str, time } from "../../schema/message.ts";
import { ObjectMeta } from "../../schema/meta.ts";

const autoscaling = packageOf("io.k8s.api.autoscaling.v1", "autoscaling", "v1");

export const ScaleSpec = autoscaling("ScaleSpec", {
  replicas: int32(1).explicit(),
});

export const ScaleStatus = autoscaling("ScaleStatus", {
  replicas: int32(1).required(),
  selector: str(2),
});

export const Scale = autoscaling.kind("Scale", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, ScaleSpec).always(),
  status: ref(3, ScaleStatus),
});
export interface Scale extends Infer<typeof Scale> {}

export const CrossVersionObjectReferenceV1 = autoscaling.atomic("CrossVersionObjectReference", {
  kind: str(1).required(),
  name: str(2).required(),
  apiVersion: str(3),
});

export const HorizontalPodAutoscalerSpecV1 = autoscaling("HorizontalPodAutoscalerSpec", {
  scaleTargetRef: ref(1, CrossVersionObjectReferenceV1).required(),
  minReplicas: int32(2).explicit(),
  maxReplicas: int32(3).required(),
  targetCPUUtilizationPercentage: int32(4).explicit(),
});

export const HorizontalPodAutoscalerStatusV1 = autoscaling("HorizontalPodAutoscalerStatus", {
  observedGeneration: int64(1).explicit(),
  lastScaleTime: time(2),
  currentReplicas: int32(3).required(),
  desiredReplicas: int32(4).required(),
  currentCPUUtilizationPercentage: int32(5).explicit(),
});

export const HorizontalPodAutoscalerV1 = autoscaling.kind("HorizontalPodAutoscaler", {
  metadata: ref(1, ObjectMeta).always(),
  spec: ref(2, HorizontalPodAutoscalerSpecV1).always(),
  status: ref(3, HorizontalPodAutoscalerStatusV1),
});
export interface HorizontalPodAutoscalerV1 extends Infer<typeof HorizontalPodAutoscalerV1> {}
