import type { PersistentVolume } from "./kinds.ts";
import { parseTime } from "./time.ts";

/** Annotation on a claim: any new value requests a backup. */
export const BACKUP_REQUEST = "backup.trireme.dev/request";
/** Annotation on a claim: the snapshot that replaces the volume's content, or `latest`. Removed when it is restored. */
export const RESTORE_REQUEST = "backup.trireme.dev/restore";
/** Annotation on a claim: the node that its volume moves to. Removed when it has moved. */
export const MOVE_REQUEST = "trireme.dev/move-to";
/**
 * Annotation on a claim while its volume moves, and of the new volume: the previous node, which deletes its directory
 * once the volume is restored.
 */
export const MOVED_FROM = "trireme.dev/moved-from";

/** Annotation on a volume: the task of its node's agent, written by the volume controller. */
export const VOLUME_TASK = "trireme.dev/volume-task";
/** Annotation on a volume: the last completed task. */
export const VOLUME_TASK_DONE = "trireme.dev/volume-task-done";
/** Annotation on a volume: its newest snapshots, see {@link snapshotsOf}. */
export const SNAPSHOTS = "backup.trireme.dev/snapshots";
/** Annotation on a volume that only administrators can write: a claim `NAMESPACE/NAME` whose snapshots it may restore. */
export const RESTORE_SOURCE = "backup.trireme.dev/restore-source";

/** Annotations that the agent of a volume's node writes. */
export const AGENT_VOLUME_ANNOTATIONS: readonly string[] = [VOLUME_TASK_DONE, SNAPSHOTS];

/** A task of an agent for a volume. */
export type VolumeTask =
  | { readonly type: "backup"; readonly request: string }
  /** The last backup before the volume moves. No pod may use the volume from now on. */
  | { readonly type: "archive"; readonly request: string }
  | { readonly type: "restore"; readonly snapshot: string };

/** Returns the task of a volume's agent, even if it is done. */
export function volumeTaskOf({ metadata }: PersistentVolume): VolumeTask | undefined {
  const [type, ...rest] = (metadata.annotations?.[VOLUME_TASK] ?? "").split(" ");
  const argument = rest.join(" ");
  if (type === "restore") return { type, snapshot: argument };
  return type === "backup" || type === "archive" ? { type, request: argument } : undefined;
}

export function isVolumeTaskDone({ metadata: { annotations = {} } }: PersistentVolume): boolean {
  return annotations[VOLUME_TASK] === annotations[VOLUME_TASK_DONE];
}

/** Returns why no pod may use a volume at the moment, or undefined. */
export function volumeBlockedReason(volume: PersistentVolume): string | undefined {
  const task = volumeTaskOf(volume);
  if (task?.type === "archive") return "the volume is moving to another node";
  if (task?.type !== "restore" || isVolumeTaskDone(volume)) return undefined;
  return `the volume is being restored from snapshot "${task.snapshot}"`;
}

/** A backup of a volume. */
export interface VolumeSnapshot {
  readonly id: string;
  /** Milliseconds. */
  readonly at: number;
}

/** Returns the snapshots that a volume's annotation lists, newest first. */
export function snapshotsOf({ metadata }: PersistentVolume): readonly VolumeSnapshot[] {
  return (metadata.annotations?.[SNAPSHOTS] ?? "").split(",").flatMap((entry) => {
    const [id = "", time = ""] = entry.split("@");
    const at = parseTime(time);
    return at === undefined ? [] : [{ id, at }];
  });
}
