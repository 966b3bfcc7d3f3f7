import type { HPAScalingRules, HorizontalPodAutoscaler } from "./schema.ts";

/** Target CPU utilization, as a percentage of requested CPU, used when an autoscaler specifies no metrics. */
const DEFAULT_CPU_UTILIZATION = 80;

/** Default rules for scaling up. */
export const SCALE_UP_DEFAULTS = {
  stabilizationWindowSeconds: 0,
  selectPolicy: "Max",
  policies: [
    { type: "Pods", value: 4, periodSeconds: 15 },
    { type: "Percent", value: 100, periodSeconds: 15 },
  ],
} as const;

/** Default rules for scaling down. The default stabilization window is set by the controller, as in Kubernetes. */
export const SCALE_DOWN_DEFAULTS = {
  selectPolicy: "Max",
  policies: [{ type: "Percent", value: 100, periodSeconds: 15 }],
} as const;

interface RuleDefaults {
  readonly stabilizationWindowSeconds?: number;
  readonly selectPolicy: string;
  readonly policies: readonly Readonly<{ type: string; value: number; periodSeconds: number }>[];
}

function withDefaults(given: HPAScalingRules | undefined, defaults: RuleDefaults): HPAScalingRules {
  const { stabilizationWindowSeconds: window, selectPolicy, policies } = defaults;
  const rules: HPAScalingRules = { ...given };
  if (window !== undefined) rules.stabilizationWindowSeconds ??= window;
  rules.selectPolicy ??= selectPolicy;
  rules.policies ??= policies.map((policy) => ({ ...policy }));
  return rules;
}

export function defaultAutoscaler({ spec }: HorizontalPodAutoscaler): void {
  if (!spec) return;
  spec.minReplicas ??= 1;
  if (!spec.metrics?.length) {
    const target = { type: "Utilization", averageUtilization: DEFAULT_CPU_UTILIZATION };
    spec.metrics = [{ type: "Resource", resource: { name: "cpu", target } }];
  }
  if (!spec.behavior) return;
  spec.behavior.scaleUp = withDefaults(spec.behavior.scaleUp, SCALE_UP_DEFAULTS);
  spec.behavior.scaleDown = withDefaults(spec.behavior.scaleDown, SCALE_DOWN_DEFAULTS);
}
