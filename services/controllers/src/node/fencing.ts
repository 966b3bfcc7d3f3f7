import { FENCE_AFTER_MS, type Node, outageOf } from "@trireme/api";

/** Time for the node's watchdog to wake up and for the killed processes to exit. */
const MARGIN_MS = 10_000;

/**
 * Tracks when unreachable nodes have killed their fenced pods. An agent extends its deadline only by a linearizable read
 * that shows its Node as reachable, so the last extension was sent before this process observed the outage.
 */
export class FenceTimers {
  private readonly outages = new Map<string, { readonly id: string; readonly since: number }>();

  /** Records the node's state. Returns the milliseconds until it is fenced, or Infinity. `now` is monotonic. */
  observe(name: string, node: Node | undefined, now: number): number {
    const id = node && outageOf(node);
    if (id === undefined) {
      this.outages.delete(name);
      return Infinity;
    }
    const known = this.outages.get(name);
    const since = known?.id === id ? known.since : now;
    this.outages.set(name, { id, since });
    return since + FENCE_AFTER_MS + MARGIN_MS - now;
  }
}
