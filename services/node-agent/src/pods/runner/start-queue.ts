import type { Clock } from "@trireme/base";
import { FairSet } from "@trireme/overload";

/** A slot expires unless it is renewed in this time, so that a slow volume or pull does not block other pods. */
const MAX_HOLD_MS = 1000;

/**
 * Starts the pods of a burst in order, round-robin by namespace. If all of them progressed concurrently, the first
 * would be ready almost as late as the last. As in TCP's slow start (RFC 5681), the window grows by one for each
 * released slot, and is reset once the queue is idle.
 */
export class StartQueue {
  private readonly limits: { readonly initial: number; readonly max: number };
  private readonly clock: Clock;
  private readonly groupOf: (namespace: string) => string;
  /** At most one entry for each pod of the node. */
  private readonly waiting = new FairSet<{ readonly uid: string; readonly resolve: () => void }>({ members: Infinity });
  /** Cancels the timeout of a slot, by pod UID. */
  private readonly holders = new Map<string, () => void>();
  private released = 0;

  constructor(limits: StartQueue["limits"], clock: Clock, groupOf = (namespace: string) => namespace) {
    this.groupOf = groupOf;
    this.limits = limits;
    this.clock = clock;
  }

  /** Resolves once the pod has a slot. */
  acquire(uid: string, namespace: string): Promise<void> {
    return new Promise((resolve) => {
      this.waiting.add({ uid, resolve }, this.groupOf(namespace));
      this.dispatch();
    });
  }

  /** Renews the pod's slot, if it has one. */
  renew(uid: string): void {
    if (this.holders.has(uid)) this.hold(uid);
  }

  /** Releases the pod's slot, if it has one. */
  release(uid: string): void {
    this.holders.get(uid)?.();
    if (!this.holders.delete(uid)) return;
    this.released += 1;
    this.dispatch();
    if (this.holders.size === 0) this.released = 0;
  }

  private dispatch(): void {
    while (this.holders.size < Math.min(this.limits.max, this.limits.initial + this.released)) {
      const next = this.waiting.shift();
      if (next === undefined) return;
      this.hold(next.uid);
      next.resolve();
    }
  }

  private hold(uid: string): void {
    this.holders.get(uid)?.();
    const cancel = this.clock.after(MAX_HOLD_MS, () => this.release(uid));
    this.holders.set(uid, cancel);
  }
}
