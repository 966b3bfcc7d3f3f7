import { findCondition } from "../../../objects/conditions.ts";
import type { PersistentVolumeClaim } from "./schema.ts";

/** The conditions of a claim that belong to its expansion. A node can write no others. */
export const RESIZE_CONDITIONS: ReadonlySet<string> = new Set([
  "Resizing",
  "FileSystemResizePending",
  "ControllerResizeError",
  "NodeResizeError",
]);

/** Claim condition. The reason is the phase of the last restore, import or move, and the message is `ID: TEXT`. */
export const REPLACED_CONDITION = "Replaced";
/** Claim condition in the last step of a move to another class. The message is `VOLUME CLASS`. */
export const REBINDING_CONDITION = "Rebinding";

export function rebindingCondition(volume = "", className = "") {
  return { type: REBINDING_CONDITION, status: "True", message: `${volume} ${className}` };
}

/** Whether a claim may change to this volume and class. Neither tenants nor nodes can write these conditions. */
export function mayRebind(status: PersistentVolumeClaim["status"], volume?: string, className?: string): boolean {
  return (
    findCondition(status, REPLACED_CONDITION)?.reason === "Switching" &&
    findCondition(status, REBINDING_CONDITION)?.message === rebindingCondition(volume, className).message
  );
}
