import type { Pod, Taint } from "@trireme/api";
import { tolerates } from "@trireme/scheduling";

/** Taints that this controller adds for unready nodes. */
export const UNREACHABLE = "node.kubernetes.io/unreachable";
export const NOT_READY = "node.kubernetes.io/not-ready";

/**
 * Returns how many seconds a pod may stay on a node with this NoExecute taint, or undefined if there is no limit. For
 * the not-ready and unreachable taints, pods without a matching toleration get `defaultSeconds`.
 */
export function tolerationSeconds(pod: Pod, taint: Taint, defaultSeconds: number): number | undefined {
  const matching = (pod.spec.tolerations ?? []).filter((toleration) => tolerates(toleration, taint));
  if (matching.length === 0) return taint.key === UNREACHABLE || taint.key === NOT_READY ? defaultSeconds : 0;
  const bounded = matching.flatMap(({ tolerationSeconds: seconds }) =>
    seconds === undefined ? [] : [Math.max(0, seconds)],
  );
  return bounded.length === 0 ? undefined : Math.min(...bounded);
}
