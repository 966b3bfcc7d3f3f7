import { type CronSchedule, HOSTNAME_LABEL, type PersistentVolume, nextStart, parseTime } from "@trireme/api";
import {
  type VolumeTask,
  isKeptForUndo,
  isVolumeTaskDone,
  mayBackUp,
  savedFolderOf,
  snapshotsOf,
  volumeTaskOf,
} from "@trireme/extensions";

/** Returns the task that the agent of `node` should run now for a volume: a requested one, or a scheduled backup. */
export function dueTask(
  volume: PersistentVolume,
  node: string,
  schedule: CronSchedule | undefined,
  now: number,
): VolumeTask | undefined {
  const { creationTimestamp = "", deletionTimestamp, labels } = volume.metadata;
  if (labels?.[HOSTNAME_LABEL] !== node || deletionTimestamp !== undefined) return undefined;
  // Snapshots are stored by the name of the claim, which a new claim may have by now.
  if (volume.spec.claimRef?.uid === undefined || isKeptForUndo(volume) || !mayBackUp(volume)) return undefined;
  const task = volumeTaskOf(volume);
  if (task?.type === "backup" && !isVolumeTaskDone(volume)) return task;
  if (schedule === undefined) return undefined;
  if (volume.spec.hostPath !== undefined && savedFolderOf(volume) === undefined) return undefined;
  const last = snapshotsOf(volume)[0]?.at ?? parseTime(creationTimestamp);
  const next = last === undefined ? undefined : nextStart(schedule, () => 0, last);
  return next !== undefined && next <= now ? { type: "backup", request: "" } : undefined;
}
