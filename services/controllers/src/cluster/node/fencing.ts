import type { Node } from "@trireme/api";
import { fencingPeriodOf, outageOf } from "@trireme/extensions";

/** Time for the node's watchdog, which wakes up every second at the highest priority, to kill the processes. */
const MARGIN_MS = 3000;

/**
 * Tracks when unreachable nodes have killed their fenced pods. An agent extends its deadline only by a linearizable read
 * that shows its Node as reachable, so the last extension was sent before this process observed the outage.
 */
export class FenceTimers {
  private readonly outages = new Map<string, { readonly id: string; readonly since: number }>();

  /** Records the node's state. Returns the milliseconds until it is fenced, or Infinity. `now` is monotonic. */
  observe(name: string, node: Node | undefined, now: number): number {
    const id = node && outageOf(node);
    if (node === undefined || id === undefined) {
      this.outages.delete(name);
      return Infinity;
    }
    const known = this.outages.get(name);
    const since = known?.id === id ? known.since : now;
    this.outages.set(name, { id, since });
    return since + fencingPeriodOf(node) + MARGIN_MS - now;
  }
}
