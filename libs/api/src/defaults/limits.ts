import type { LimitRange, LimitRangeItem } from "../kinds.ts";

/**
 * Equivalent to SetDefaults_LimitRangeItem in Kubernetes: for containers, `default` falls back to `max`, and
 * `defaultRequest` falls back to `default`, then `min`.
 */
export function defaultLimitRange({ spec }: LimitRange): void {
  for (const item of spec?.limits ?? []) {
    if (item.type !== "Container") continue;
    inherit(item, "default", item.max);
    inherit(item, "defaultRequest", item.default);
    inherit(item, "defaultRequest", item.min);
  }
}

function inherit(item: LimitRangeItem, key: "default" | "defaultRequest", from: Record<string, string> = {}): void {
  if (Object.keys(from).length > 0) item[key] = { ...from, ...item[key] };
}
