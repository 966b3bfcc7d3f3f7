import { BACKUP_FOLDER, type PersistentVolume, VOLUME_HAS_DATA } from "@trireme/api";
import { tryParseJson } from "@trireme/base";
import { epochCheckProblem } from "./epochs.ts";
import { recordOf } from "./record.ts";
import { activeReplacementOf, phaseRule, replacementOf } from "./replacement.ts";
import { snapshotsOf } from "./snapshots.ts";
import { isDriverVolume } from "./driver-volumes.ts";

/** Parses a hook command, either a JSON array or a shell command line, into argv. */
export function hookCommand(text: string): readonly string[] {
  const parsed = tryParseJson(text);
  if (Array.isArray(parsed) && parsed.every((one) => typeof one === "string")) return parsed;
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

/** Returns the reason why pods cannot currently use the volume, or undefined if they can. */
export function volumeBlockedReason(volume: PersistentVolume): string | undefined {
  return replacementBlock(volume) ?? epochCheckProblem(volume);
}

/** Returns how a replacement keeps pods from the volume, if it does. */
export function replacementBlock(volume: PersistentVolume): string | undefined {
  const replacement = replacementOf(volume);
  if (replacement && phaseRule(replacement.phase).blocks) return "the volume's data is being replaced or moved";
  if (recordOf(volume).isTorn) return "a switch of the volume's data did not finish: run `tri volume restore`";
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
