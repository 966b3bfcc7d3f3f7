import type { PersistentVolumeClaim } from "./schema.ts";

/** Annotation on a volume: its last restore, import or move. A write that advances it may change the volume's node. */
export const VOLUME_REPLACEMENT = "trireme.dev/replacement";

/** Returns the progress that a claim shows in the last step of a move to another class. */
export const rebindingText = (volume = "", className = ""): string =>
  `switching to volume ${volume} of the class ${className}`;

/** Whether a claim may change to this volume and class. The permission is in the status, which no tenant can write. */
export function mayRebind(status: PersistentVolumeClaim["status"], volume?: string, className?: string): boolean {
  const text = `: ${rebindingText(volume, className)}`;
  return (status?.conditions ?? []).some(({ reason, message }) => reason === "Switching" && message?.endsWith(text));
}
