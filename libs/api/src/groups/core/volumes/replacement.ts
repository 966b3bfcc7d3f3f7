import type { PersistentVolumeClaim } from "./schema.ts";

/** The conditions of a claim that belong to its expansion. A node can write no others. */
export const RESIZE_CONDITIONS: ReadonlySet<string> = new Set([
  "Resizing",
  "FileSystemResizePending",
  "ControllerResizeError",
  "NodeResizeError",
]);

/** Returns the progress that a claim shows in the last step of a move to another class. */
export const rebindingText = (volume = "", className = ""): string =>
  `switching to volume ${volume} of the class ${className}`;

/** Whether a claim may change to this volume and class. Neither tenants nor nodes can write that condition. */
export function mayRebind(status: PersistentVolumeClaim["status"], volume?: string, className?: string): boolean {
  const text = `: ${rebindingText(volume, className)}`;
  return (status?.conditions ?? []).some(
    ({ type, reason, message }) => !RESIZE_CONDITIONS.has(type) && reason === "Switching" && message?.endsWith(text),
  );
}
