import type { Clock } from "@trireme/base";
import { FairSet } from "@trireme/overload";

/**
 * A slot expires unless it is renewed in this time, so that a slow volume or pull does not block other pods. The runtime
 * has longer: it is slow on a busy machine, and more pods would slow it further.
 */
const MAX_HOLD_MS = { waiting: 1000, inRuntime: 4000 };
/** The pods of one turn: all those of a usual project, but a large one must not block the others. */
const PODS_PER_TURN = 8;

interface Waiting {
  readonly uid: string;
  readonly group: string;
  readonly resolve: () => void;
}

/**
 * Starts the pods of a burst, as after a reboot, one project after the other. If all of them progressed concurrently,
 * the first project would work almost as late as the last. As in TCP's slow start (RFC 5681), the window grows by one
 * for each released slot, and is reset once the queue is idle.
 */
export class StartQueue {
  private readonly limits: { readonly initial: number; readonly max: number };
  private readonly clock: Clock;
  private readonly groupOf: (namespace: string) => string;
  /** At most one entry for each pod of the node. */
  private readonly waiting = new FairSet<Waiting>({ members: Infinity });
  /** Cancels the timeout of a slot, by pod UID. */
  private readonly holders = new Map<string, () => void>();
  /** The pods that are left of each begun turn, by project. A pod that has waited for a dependency can use them. */
  private readonly turns = new Map<string, number>();
  private released = 0;

  constructor(limits: StartQueue["limits"], clock: Clock, groupOf = (namespace: string) => namespace) {
    this.groupOf = groupOf;
    this.limits = limits;
    this.clock = clock;
  }

  /** Resolves once the pod has a slot. */
  acquire(uid: string, namespace: string): Promise<void> {
    const group = this.groupOf(namespace);
    return new Promise((resolve) => {
      this.waiting.add({ uid, group, resolve }, group);
      this.dispatch();
    });
  }

  /** Renews the pod's slot, if it has one. */
  renew(uid: string, activity: keyof typeof MAX_HOLD_MS): void {
    if (this.holders.has(uid)) this.hold(uid, MAX_HOLD_MS[activity]);
  }

  /** Releases the pod's slot, if it has one. */
  release(uid: string): void {
    this.holders.get(uid)?.();
    if (!this.holders.delete(uid)) return;
    this.released += 1;
    this.dispatch();
    if (this.holders.size > 0) return;
    this.released = 0;
    this.turns.clear();
  }

  private dispatch(): void {
    while (this.holders.size < Math.min(this.limits.max, this.limits.initial + this.released)) {
      const next = this.waiting.shift((group) => this.turns.has(group)) ?? this.waiting.shift();
      if (next === undefined) return;
      const left = (this.turns.get(next.group) ?? PODS_PER_TURN) - 1;
      if (left > 0) this.turns.set(next.group, left);
      else this.turns.delete(next.group);
      this.hold(next.uid, MAX_HOLD_MS.waiting);
      next.resolve();
    }
  }

  private hold(uid: string, ms: number): void {
    this.holders.get(uid)?.();
    const cancel = this.clock.after(ms, () => this.release(uid));
    this.holders.set(uid, cancel);
  }
}
