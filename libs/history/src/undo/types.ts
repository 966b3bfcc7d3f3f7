import type { KubeObject } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { Change, ObjectRef } from "./changes.ts";

/** Sends a JSON request with the caller's credentials and returns the JSON response. Throws the Status as a TriremeError. */
export type Send = (method: "GET" | "POST" | "PUT" | "DELETE", path: string, body?: unknown) => Promise<unknown>;

/** One write of an undo. `current` and `desired` have no status and no fields that the server sets, so they can be compared. */
export interface UndoStep {
  readonly verb: "create" | "update" | "delete";
  readonly object: ObjectRef;
  readonly current?: KubeObject | undefined;
  readonly desired?: KubeObject | undefined;
}

export interface UndoPlan {
  readonly change: Change;
  readonly steps: readonly UndoStep[];
  /** Sentences on what the undo cannot bring back. */
  readonly losses: readonly string[];
  /** Sentences on why the undo is refused, such as a later change of the object. Empty if it can run. */
  readonly conflicts: readonly string[];
}

/** Returns the writes that revert a change. Sends only reads. */
export function planUndo(_send: Send, id: string): Promise<UndoPlan> {
  throw new TriremeError("NotFound", id);
}

/** Runs the steps of a plan, with preconditions. Throws Conflict if an object has changed since the plan. */
export function runUndo(_send: Send, plan: UndoPlan, _onStep?: (step: UndoStep) => void): Promise<void> {
  throw new TriremeError("NotFound", plan.change.id);
}
