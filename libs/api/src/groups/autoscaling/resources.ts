import { type Resource, define } from "../../schema/resource.ts";
import { autoscalerToV1, autoscalerToV2 } from "./conversion.ts";
import { HorizontalPodAutoscaler } from "./schema.ts";
import { HorizontalPodAutoscalerV1 } from "./v1-schema.ts";

export const HORIZONTALPODAUTOSCALERS = define<HorizontalPodAutoscaler>(
  HorizontalPodAutoscaler,
  "horizontalpodautoscalers",
  { shortNames: ["hpa"], categories: ["all"], status: true },
);
export const HORIZONTALPODAUTOSCALERS_V1: Resource<HorizontalPodAutoscalerV1> = {
  ...define<HorizontalPodAutoscalerV1>(HorizontalPodAutoscalerV1, "horizontalpodautoscalers", {
    shortNames: ["hpa"],
    categories: ["all"],
    status: true,
  }),
  conversion: {
    stored: HORIZONTALPODAUTOSCALERS as Resource,
    toStored: (served) => autoscalerToV2(served as HorizontalPodAutoscalerV1),
    fromStored: (stored) => autoscalerToV1(stored as HorizontalPodAutoscaler),
  },
};

export const AUTOSCALING_RESOURCES: readonly Resource[] = [HORIZONTALPODAUTOSCALERS];
