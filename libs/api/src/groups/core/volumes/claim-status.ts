import type { PersistentVolumeClaim } from "./schema.ts";

/** The conditions of a claim that belong to its expansion. A node can write no others. */
export const RESIZE_CONDITIONS: ReadonlySet<string> = new Set([
  "Resizing",
  "FileSystemResizePending",
  "ControllerResizeError",
  "NodeResizeError",
]);

/** Whether a claim may change to this volume and class. Neither tenants nor nodes can write its progress. */
export function mayRebind(status: PersistentVolumeClaim["status"], volume?: string, className?: string): boolean {
  const { phase, storageClassName, volumeName } = status?.data?.progress ?? {};
  return phase === "Switching" && volumeName !== undefined && volumeName === volume && storageClassName === className;
}
