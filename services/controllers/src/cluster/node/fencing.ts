import type { Node } from "@trireme/api";
import { fencedPodsOf, fencingPeriodOf, isExpectedBack, outageOf } from "@trireme/contracts";

/** Time for the node's watchdog, which wakes up every second at the highest priority, to kill the processes. */
const MARGIN_MS = 3000;
/** How long a node may take to return from a reboot, or from a power cut of most machines. */
const REBOOT_MS = 300_000;
/** For this long, the loss of one server can leave the controllers without a leader, and other nodes without a bus. */
const SETTLE_MS = 30_000;

/**
 * Tracks when unreachable nodes have killed their fenced pods. An agent extends its deadline only by a linearizable read
 * that shows its Node as reachable, so the last extension was sent before this process observed the outage.
 */
export class FenceTimers {
  private readonly outages = new Map<string, { readonly id: string; readonly since: number }>();
  private massLossSince: number | undefined;
  private massLossAt = -Infinity;
  /** A node that has been silent since this time has not failed alone. */
  private commonOutageAt = -Infinity;

  /** Records the node's state. Returns the milliseconds until it is fenced, or Infinity. `now` is monotonic. */
  observe(name: string, node: Node | undefined, now: number): number {
    const lastedMs = this.lastedMs(name, node, now);
    return lastedMs === undefined ? Infinity : fencingPeriodOf(node!) + MARGIN_MS - lastedMs;
  }

  /**
   * Returns the milliseconds until the node's volumes with `max_loss` continue elsewhere, or Infinity while it is
   * reachable. The bound on the loss does not depend on this time, which only spares the data of a node that returns.
   * `heardAt` is the time of its last heartbeat.
   */
  msUntilAbandoned(node: Node, periodMs: number, heardAt: number, now: number): number {
    const lastedMs = this.lastedMs(node.metadata.name, node, now);
    const patienceMs =
      heardAt > this.commonOutageAt && !isExpectedBack(node) ? periodMs : Math.max(periodMs, REBOOT_MS);
    const fencedMs = fencedPodsOf(node).length > 0 ? fencingPeriodOf(node) + MARGIN_MS : 0;
    if (lastedMs === undefined) return Infinity;
    return Math.max(Math.max(patienceMs, fencedMs) - lastedMs, this.massLossAt + periodMs - now);
  }

  /** Records whether most nodes are unreachable or not ready. */
  observeMassLoss(isMassLoss: boolean, now: number): void {
    this.massLossSince = isMassLoss ? (this.massLossSince ?? now) : undefined;
    if (isMassLoss) this.massLossAt = now;
    if (now - (this.massLossSince ?? now) >= SETTLE_MS) this.commonOutageAt = now;
  }

  /** Records that this server has become the leader. The control plane may have been away before. */
  startTerm(now: number): void {
    this.massLossSince = undefined;
    this.commonOutageAt = Math.max(this.commonOutageAt, now - SETTLE_MS);
  }

  private lastedMs(name: string, node: Node | undefined, now: number): number | undefined {
    const id = node && outageOf(node);
    if (id === undefined) return void this.outages.delete(name);
    const known = this.outages.get(name);
    const since = known?.id === id ? known.since : now;
    this.outages.set(name, { id, since });
    return now - since;
  }
}
