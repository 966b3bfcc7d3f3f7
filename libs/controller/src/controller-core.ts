import type { Behaviour } from "@trireme/actor";
import type { Backoff } from "@trireme/base";
import { WorkQueue } from "./work-queue.ts";

/** Result of one reconciliation. */
export type Outcome =
  | { readonly result: "ok"; readonly requeueAfterMs?: number }
  /** Requeue with backoff. */
  | { readonly result: "error" }
  /** Do not retry until the object changes. */
  | { readonly result: "terminal" };

/** Messages handled by a controller's actor. `now` is monotonic, in milliseconds. */
export type ControllerMessage =
  | { readonly type: "started" }
  | { readonly type: "add"; readonly key: string; readonly now: number }
  | { readonly type: "addAfter"; readonly key: string; readonly delayMs: number; readonly now: number }
  | { readonly type: "done"; readonly key: string; readonly outcome: Outcome; readonly now: number }
  | { readonly type: "due"; readonly now: number };

/** Effects that the runtime executes for a controller. */
export type ControllerEffect =
  /** Enqueue all existing keys. */
  | { readonly type: "resync" }
  | { readonly type: "reconcile"; readonly key: string; readonly waitedMs: number }
  | { readonly type: "wake"; readonly afterMs: number }
  | { readonly type: "backoff"; readonly key: string; readonly delayMs: number }
  | { readonly type: "metrics"; readonly depth: number; readonly added: boolean };

/** State of a controller: its work queue and the time of the next scheduled wake-up. */
export interface ControllerState {
  readonly queue: WorkQueue;
  readonly wakeAt: number;
}

/**
 * Returns a controller's actor behaviour. Its state is a work queue, which is mutated in place rather than copied.
 * After a restart, the actor begins with an empty queue and resyncs.
 */
export function controllerBehaviour(
  workers: number,
  backoff: Backoff,
): Behaviour<ControllerState, ControllerMessage, ControllerEffect> {
  return {
    name: "controller",
    initial: () => ({ queue: new WorkQueue(backoff), wakeAt: Infinity }),
    receive(state, message) {
      const { queue } = state;
      const effects: ControllerEffect[] = [];
      let { wakeAt } = state;
      let now = 0;
      let added = false;
      switch (message.type) {
        case "started":
          return { state, effects: [{ type: "resync" }] };
        case "add":
          now = message.now;
          added = queue.add(message.key, now);
          break;
        case "addAfter":
          now = message.now;
          queue.addAfter(message.key, message.delayMs, now);
          break;
        case "done":
          now = message.now;
          effects.push(...finish(queue, message.key, message.outcome, now));
          break;
        case "due":
          now = message.now;
          wakeAt = Infinity;
          break;
      }
      while (queue.processingCount < workers) {
        const next = queue.take(now);
        if (next === undefined) break;
        effects.push({ type: "reconcile", key: next.key, waitedMs: next.waitedMs });
      }
      const dueAt = queue.nextDueAt();
      if (dueAt !== undefined && dueAt < wakeAt) {
        wakeAt = dueAt;
        effects.push({ type: "wake", afterMs: Math.max(0, dueAt - now) });
      }
      effects.push({ type: "metrics", depth: queue.depth, added });
      return { state: { queue, wakeAt }, effects };
    },
  };
}

function finish(queue: WorkQueue, key: string, outcome: Outcome, now: number): ControllerEffect[] {
  switch (outcome.result) {
    case "ok":
      queue.succeeded(key, now, outcome.requeueAfterMs);
      return [];
    case "error":
      return [{ type: "backoff", key, delayMs: queue.failed(key, now) }];
    case "terminal":
      queue.forget(key, now);
      return [];
  }
}
