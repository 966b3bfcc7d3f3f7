import { type CronSchedule, type PersistentVolume, nextStart, parseTime } from "@trireme/api";
import { isFuture } from "@trireme/base";
import {
  type VolumeTask,
  backupNodeOf,
  copyMarkOf,
  isKeptForUndo,
  isVolumeTaskDone,
  mayBackUp,
  pastSnapshots,
  replacementOf,
  savedFolderOf,
  snapshotsOf,
  volumeTaskOf,
} from "@trireme/extensions";

export function isSavedBy(volume: PersistentVolume, node: string): boolean {
  if (backupNodeOf(volume) !== node || volume.metadata.deletionTimestamp !== undefined) return false;
  if (copyMarkOf(volume) !== undefined) return false;
  // Snapshots are stored by the name of the claim, which a new claim may have by now.
  return volume.spec.claimRef?.uid !== undefined && !isKeptForUndo(volume) && volume.status?.phase !== "Released";
}

export function isRequested(volume: PersistentVolume): boolean {
  return volumeTaskOf(volume) !== undefined && !isVolumeTaskDone(volume);
}

/** Returns the task that the agent of `node` should run now for a volume: a requested one, or a scheduled backup. */
export function dueTask(
  volume: PersistentVolume,
  node: string,
  schedule: CronSchedule | undefined,
  now: number,
): VolumeTask | undefined {
  if (!isSavedBy(volume, node) || !mayBackUp(volume)) return undefined;
  if (isRequested(volume)) return volumeTaskOf(volume);
  if (schedule === undefined) return undefined;
  if (volume.spec.hostPath !== undefined && savedFolderOf(volume) === undefined) return undefined;
  const last = pastSnapshots(snapshotsOf(volume), now)[0]?.at ?? parseTime(volume.metadata.creationTimestamp ?? "");
  if (last === undefined) return undefined;
  if (isFuture(last, now)) return { type: "backup", request: "" };
  // The node that a volume has moved to may be the one that holds its copies. Snapshots are dated in whole seconds.
  const { movedAt = 0 } = replacementOf(volume) ?? {};
  const next = movedAt >= last + 1000 && movedAt <= now ? movedAt : nextStart(schedule, () => 0, last);
  return next !== undefined && next <= now ? { type: "backup", request: "" } : undefined;
}
