import type { PersistentVolume } from "@trireme/api";
import { VOLUME_DISCARDED } from "./deleted-volumes.ts";
import { VOLUME_HAS_DATA, activeReplacementOf, phaseRule, replacementOf } from "./replacement.ts";
import { SNAPSHOTS, snapshotsOf } from "./snapshots.ts";
import { USED_BYTES } from "./used-bytes.ts";
import { isDriverVolume } from "./driver-volumes.ts";

/** PVC annotation. Setting it to a new value triggers a backup. */
export const BACKUP_REQUEST = "backup.trireme.dev/request";

/** PV annotation that the volume controller sets to assign a task to the agent on the volume's node. */
export const VOLUME_TASK = "trireme.dev/volume-task";
/** PV annotation that records the last completed task. */
export const VOLUME_TASK_DONE = "trireme.dev/volume-task-done";
/** PV annotation: why the last backup has reached only one of two destinations. */
export const BACKUP_PROBLEM = "backup.trireme.dev/problem";
/** PV annotation: why the last backup has failed. */
export const BACKUP_FAILURE = "backup.trireme.dev/failure";
/** Admin-only annotation that allows a volume to be restored from snapshots of the claim `NAMESPACE/NAME`. */
export const RESTORE_SOURCE = "backup.trireme.dev/restore-source";
/** Pod annotations with the commands that run before and after a backup, and their container (default: the first). */
export const BACKUP_HOOKS = {
  pre: "backup.trireme.dev/pre-command",
  post: "backup.trireme.dev/post-command",
  /** Runs in a verification of the backups, once the copy is healthy. */
  check: "backup.trireme.dev/check-command",
  container: "backup.trireme.dev/container",
} as const;
/** PV annotation. With "true", the node in the label of a hostPath volume backs it up. "false" excludes a driver volume. */
export const BACKUP_FOLDER = "backup.trireme.dev/folder";
/** Annotation of the settings: the time at which the cluster's state was last saved in the repository. */
export const CLUSTER_SAVED = "backup.trireme.dev/cluster-saved";

/** Volume annotations that are written by the node agent. */
export const AGENT_VOLUME_ANNOTATIONS: readonly string[] = [
  USED_BYTES,
  VOLUME_TASK_DONE,
  SNAPSHOTS,
  BACKUP_FAILURE,
  BACKUP_PROBLEM,
  VOLUME_DISCARDED,
  VOLUME_HAS_DATA,
];

/** An operation that the node agent performs on a volume. */
export interface VolumeTask {
  readonly type: "backup";
  readonly request: string;
}

/** Parses a hook command, either a JSON array or a shell command line, into argv. */
export function hookCommand(text: string): readonly string[] {
  try {
    const parsed: unknown = JSON.parse(text);
    if (Array.isArray(parsed) && parsed.every((one) => typeof one === "string")) return parsed;
  } catch {
    // Not JSON: treat it as a shell command line.
  }
  return ["/bin/sh", "-c", text];
}

/** Returns the path of a hostPath volume that is backed up, or undefined for all other volumes. */
export function savedFolderOf({ metadata, spec }: PersistentVolume): string | undefined {
  return metadata.annotations?.[BACKUP_FOLDER] === "true" ? spec.hostPath?.path : undefined;
}

/** Whether the volume is a driver volume that is not excluded from backups. */
export function isSavedDriverVolume(volume: PersistentVolume): boolean {
  return isDriverVolume(volume) && volume.metadata.annotations?.[BACKUP_FOLDER] !== "false";
}

/** Returns the task in the volume's annotation, even if it has already been completed. */
export function volumeTaskOf({ metadata }: PersistentVolume): VolumeTask | undefined {
  const [type, ...rest] = (metadata.annotations?.[VOLUME_TASK] ?? "").split(" ");
  return type === "backup" ? { type, request: rest.join(" ") } : undefined;
}

export function isVolumeTaskDone({ metadata: { annotations = {} } }: PersistentVolume): boolean {
  return annotations[VOLUME_TASK] === annotations[VOLUME_TASK_DONE];
}

/** Returns the reason why pods cannot currently use the volume, or undefined if they can. */
export function volumeBlockedReason(volume: PersistentVolume): string | undefined {
  const replacement = replacementOf(volume);
  if (replacement && phaseRule(replacement.phase).blocks) return "the volume's data is being replaced or moved";
  if (replacement?.isTorn) return "a switch of the volume's data did not finish: run `tri volume restore`";
  return undefined;
}

/** Whether a backup may start. It must neither overlap a switch nor save a volume that waits for its data. */
export function mayBackUp(volume: PersistentVolume): boolean {
  return activeReplacementOf(volume) === undefined && volumeBlockedReason(volume) === undefined;
}

/** Whether a missing folder means lost data, as opposed to a new volume. */
export function hasHadData(volume: PersistentVolume): boolean {
  return volume.metadata.annotations?.[VOLUME_HAS_DATA] !== undefined || snapshotsOf(volume).length > 0;
}
