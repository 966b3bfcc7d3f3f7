import type { KubeObject, ManagedFieldsEntry } from "@trireme/api";
import type { Change, CommandEntry, ObjectRef } from "../changes.ts";

/** Sends a JSON request with the caller's credentials and returns the JSON response. Throws the Status as a TriremeError. */
export type Send = (method: "GET" | "POST" | "PUT" | "DELETE", path: string, body?: unknown) => Promise<unknown>;

/** One write of an undo. `current` and `desired` have no status and no fields that the server sets, so they can be compared. */
export interface UndoStep {
  readonly verb: "create" | "update" | "delete";
  readonly object: ObjectRef;
  readonly current?: KubeObject | undefined;
  readonly desired?: KubeObject | undefined;
  /** The status of a custom resource, which is ordinary data unless it is a subresource. The server then ignores it. */
  readonly status?: { readonly current?: unknown; readonly desired: unknown } | undefined;
  /** The field managers before the change, which the write restores. */
  readonly managedFields?: readonly ManagedFieldsEntry[] | undefined;
}

export interface UndoPlan {
  readonly change: Change;
  /** Set if the plan reverts several changes. */
  readonly command?: CommandEntry | undefined;
  readonly steps: readonly UndoStep[];
  /** Sentences on what the undo cannot bring back. */
  readonly losses: readonly string[];
  /** Sentences on why the undo is refused, such as a later change of the object. Empty if it can run. */
  readonly conflicts: readonly string[];
  /** Whether the only conflicts are objects that are still terminating, so that a later plan may succeed. */
  readonly isWaiting?: boolean;
}
