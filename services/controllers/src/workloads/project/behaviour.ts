/** The actor of one project. It observes the present step, decides, acts, and starts over. Pure. */
import type { Behaviour, Transition } from "@trireme/actor";
import type { Project } from "@trireme/api";
import { backoffDelay, errorFrom } from "@trireme/base";
import { decideAccept, decideSuspend } from "./accept.ts";
import { type Overdue, decideApply, decideClear, decideOverdue } from "./apply.ts";
import { decideBackup, decidePlanWithData, decideRestore } from "./data.ts";
import { decideGates } from "./endpoints.ts";
import { decideReturn, decideUnreadable } from "./failure.ts";
import { decidePrune } from "./prune.ts";
import { type Recovering, decideRecovery } from "./recovery.ts";
import type { Decision } from "./release.ts";
import { decideRemove } from "./remove.ts";
import { decideSwitch } from "./switch.ts";
import { type Tracked, decideVerify } from "./verify.ts";

type Ended = Parameters<typeof decideGates>[0] & {
  readonly project: Project | undefined;
  readonly overdue?: Overdue | undefined;
  readonly recovering?: Recovering | undefined;
};

const DECIDE = {
  Accept: decideAccept,
  Suspend: decideSuspend,
  Remove: decideRemove,
  Unreadable: decideUnreadable,
  Plan: decidePlanWithData,
  Backup: decideBackup,
  Restore: decideRestore,
  Clear: decideClear,
  Apply: decideApply,
  Verify: decideVerify,
  Switch: decideSwitch,
  Return: decideReturn,
  Prune: decidePrune,
  Done: (ended: Ended): Decision => ({
    ...(ended.recovering && decideRecovery(ended.recovering)),
    ...(ended.overdue && decideOverdue(ended.overdue)),
    ...decideGates(ended),
  }),
};

export type Observation = {
  [T in keyof typeof DECIDE]: { readonly type: T } & Parameters<(typeof DECIDE)[T]>[0];
}[keyof typeof DECIDE];

/** What the actor remembers of the present step. All that a new leader needs is in the status. */
export interface Memory {
  /** Identifies the step of one generation of one Project. */
  readonly key: string;
  /** Monotonic milliseconds. */
  readonly since: number;
  /** The result of the previous observation in `Verify`. */
  readonly tracked: readonly Tracked[];
  /** The result of the previous observation in `Switch`. */
  readonly unchangedSince?: number | undefined;
}

export interface State {
  /** `resting` follows an observation that did not complete its step, and batches the events of a rollout. */
  readonly activity: "idle" | "observing" | "acting" | "resting";
  /** Whether an event has arrived since the last observation began. */
  readonly isStale: boolean;
  /** When to observe again without an event. */
  readonly recheckMs: number;
  readonly failures: number;
  readonly memory: Memory | undefined;
}

export type Message =
  | { readonly type: "changed" | "timer" | "acted" | "failed" }
  | { readonly type: "observed"; readonly observation: Observation; readonly memory: Memory };

export type Effect =
  | { readonly type: "observe"; readonly memory: Memory | undefined }
  | { readonly type: "act"; readonly project: Project | undefined; readonly decision: Decision }
  /** Replaces the previous timer. */
  | { readonly type: "timer"; readonly ms: number };

const REST_MS = 100;
const BACKOFF = { baseMs: 50, maxMs: 5_000 };

type Next = Transition<State, Effect>;

const observe = (state: State): Next => ({
  state: { ...state, activity: "observing", isStale: false },
  effects: [{ type: "observe", memory: state.memory }],
});

const wait = (state: State, activity: State["activity"], ms: number): Next => ({
  state: { ...state, activity },
  effects: ms === Infinity ? [] : [{ type: "timer", ms }],
});

function decide(observation: Observation): Decision & Partial<Pick<Memory, "tracked" | "unchangedSince">> {
  try {
    return (DECIDE[observation.type] as (input: Observation) => Decision)(observation);
  } catch (thrown) {
    // These steps read objects that the API has not validated. A restart would fail on the same objects.
    if (observation.type !== "Accept" && observation.type !== "Plan") throw thrown;
    return decideUnreadable({ ...observation, reason: `an object is malformed (${errorFrom(thrown).message})` });
  }
}

function act(state: State, observation: Observation, memory: Memory): Next {
  const { tracked = [], unchangedSince, ...decision } = decide(observation);
  const recheckMs = decision.recheckMs ?? (observation.type === "Done" ? Infinity : 0);
  return {
    state: { ...state, activity: "acting", recheckMs, memory: { ...memory, tracked, unchangedSince } },
    effects: [{ type: "act", project: observation.project, decision }],
  };
}

const resume = (state: State): Next => (state.isStale ? observe(state) : wait(state, "idle", state.recheckMs));

export const PROJECT_BEHAVIOUR: Behaviour<State, Message, Effect> = {
  name: "project",
  initial: () => ({ activity: "idle", isStale: false, recheckMs: Infinity, failures: 0, memory: undefined }),
  receive(state, message) {
    switch (message.type) {
      case "changed":
        return state.activity === "idle" ? observe(state) : { state: { ...state, isStale: true }, effects: [] };
      case "timer":
        if (state.activity === "resting") return resume(state);
        return state.activity === "idle" ? observe(state) : { state, effects: [] };
      case "observed":
        return act(state, message.observation, message.memory);
      case "acted":
        return state.recheckMs === 0
          ? observe({ ...state, failures: 0 })
          : wait({ ...state, failures: 0 }, "resting", REST_MS);
      case "failed":
        return wait(
          { ...state, isStale: true, failures: state.failures + 1 },
          "resting",
          backoffDelay(BACKOFF, state.failures),
        );
    }
  },
};
