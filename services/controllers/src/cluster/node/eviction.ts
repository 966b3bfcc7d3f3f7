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
    seconds === undefined ? [] : [Math.max(0, Number(seconds))],
  );
  return bounded.length === 0 ? undefined : Math.min(...bounded);
}

/** Time between the evictions of two failed nodes. Equals Kubernetes' default rate of 0.1 nodes per second. */
export const EVICTION_INTERVAL_MS = 10_000;

/**
 * Limits the rate at which failed nodes are emptied, so that a spreading fault does not move all pods at once. The first
 * node is not delayed. Times are monotonic.
 */
export class EvictionLimiter {
  private readonly admitted = new Set<string>();
  private nextAt = -Infinity;

  /** Returns the milliseconds until pods may be evicted from the node. */
  delayOf(node: string, now: number): number {
    return this.admitted.has(node) ? 0 : Math.max(0, this.nextAt - now);
  }

  /** Records an eviction from the node. Its other pods are not delayed. */
  admit(node: string, now: number): void {
    if (this.admitted.has(node)) return;
    this.admitted.add(node);
    this.nextAt = now + EVICTION_INTERVAL_MS;
  }

  /** Removes a node that has recovered or was deleted. */
  remove(node: string): void {
    this.admitted.delete(node);
  }
}
