/** The actor of a controller: decides which key is reconciled when. Pure. Times are monotonic milliseconds. */
import type { Behaviour } from "@trireme/actor";
import { WorkQueue } from "./work-queue.ts";

export type Message =
  | { readonly type: "changed" | "failed"; readonly key: string; readonly now: number }
  | { readonly type: "done"; readonly key: string; readonly now: number; readonly requeueAfterMs?: number | undefined }
  | { readonly type: "dispatch"; readonly now: number }
  | { readonly type: "resync" | "timer" };

export type Effect =
  /** Sends `changed` for all keys, and then for each change. */
  | { readonly type: "subscribe" }
  /** Sends `dispatch`. It follows the messages in the mailbox, so one reconciliation covers all their changes. */
  | { readonly type: "dispatch" }
  /** Sends `done` or `failed`. */
  | { readonly type: "reconcile"; readonly key: string; readonly queuedAt: number }
  /** Replaces the previous timer. */
  | { readonly type: "timer"; readonly at: number }
  | { readonly type: "report"; readonly depth: number; readonly adds: number };

/** Updated in place, since the queue can be large. */
interface State {
  readonly queue: WorkQueue;
  /** Number of keys added since the last report. */
  adds: number;
  isDispatchPending: boolean;
  timerAt: number;
}

/** Returns the behaviour of a controller that reconciles up to `workers` keys at once. */
export function controllerBehaviour(workers: number): Behaviour<State, Message, Effect> {
  return {
    name: "controller",
    initial: () => ({ queue: new WorkQueue(), adds: 0, isDispatchPending: false, timerAt: Infinity }),
    backlog: ({ queue }) => queue.depth,
    receive(state, message) {
      switch (message.type) {
        case "resync":
          return { state, effects: [{ type: "subscribe" }] };
        case "dispatch":
          return { state, effects: dispatch(state, workers, message.now) };
        case "changed":
          if (state.queue.add(message.key, message.now)) state.adds += 1;
          break;
        case "done":
          state.queue.succeeded(message.key, message.now, message.requeueAfterMs);
          break;
        case "failed":
          state.queue.failed(message.key, message.now);
          break;
        case "timer":
          state.timerAt = Infinity;
      }
      if (state.isDispatchPending) return { state, effects: [] };
      state.isDispatchPending = true;
      return { state, effects: [{ type: "dispatch" }] };
    },
  };
}

/** Gives keys to the idle workers, and sets the timer for the next delayed key. */
function dispatch(state: State, workers: number, now: number): Effect[] {
  const { queue } = state;
  const effects: Effect[] = [];
  while (queue.processingCount < workers) {
    const next = queue.take(now);
    if (next === undefined) break;
    effects.push({ type: "reconcile", key: next.key, queuedAt: now - next.waitedMs });
  }
  // While all workers are busy, the next `done` or `failed` causes a dispatch.
  const dueAt = queue.processingCount < workers ? queue.nextDueAt() : undefined;
  if (dueAt !== undefined && dueAt < state.timerAt) {
    state.timerAt = dueAt;
    effects.push({ type: "timer", at: dueAt });
  }
  effects.push({ type: "report", depth: queue.depth, adds: state.adds });
  state.adds = 0;
  state.isDispatchPending = false;
  return effects;
}
