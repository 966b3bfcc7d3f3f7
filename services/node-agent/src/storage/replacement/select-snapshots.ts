import { type PersistentVolume, formatTime, parseTime } from "@trireme/api";
import { type ErrorReason, TriremeError, reasonOf } from "@trireme/base";
import {
  RESTORE_SOURCE,
  type Replacement,
  type VolumeSnapshot,
  isPinnedElsewhere,
  pastSnapshots,
  snapshotSet,
  snapshotsOf,
} from "@trireme/contracts";
import { grantAdvice } from "../repositories/snapshot-store.ts";

const invalid = (message: string, reason?: ErrorReason): TriremeError =>
  new TriremeError("Invalid", message, { reason });
const option = ({ id, at }: VolumeSnapshot): string => `--snapshot ${id} (${formatTime(at)})`;

/**
 * Returns the snapshot that restores each volume, from the readable ones in `lists`. Pure. Throws Invalid if there is
 * no set, or if the request names none and the newest may not be the intended one. `unread` is the error of a
 * destination that the lists lack. It replaces the claim that a snapshot does not exist.
 */
export function selectSnapshots(
  volumes: readonly PersistentVolume[],
  lists: readonly (readonly VolumeSnapshot[])[],
  { node, ref }: Pick<Replacement, "node" | "ref">,
  now: number,
  unread?: TriremeError,
): VolumeSnapshot[] {
  const volume = volumes[0]!;
  const listed = lists[0]!;
  const snapshots = snapshotSet(lists, ref);
  if (snapshots === undefined) {
    const which = ref === undefined ? "" : ` "${ref}"`;
    const subject = volumes.map(({ spec }) => spec.claimRef?.name).join(", ");
    if (unread)
      throw new TriremeError(unread.code, `cannot read all backups of ${subject}: ${unread.message}`, {
        reason: reasonOf(unread),
      });
    if (lists.length > 1) throw invalid(`${subject} have no snapshot${which} of one instant`, "NoCommonSnapshot");
    throw invalid(
      `${subject} has no snapshot${which}${listed.length === 0 ? `. ${grantAdvice(volume)}` : ""}`,
      "NoSnapshot",
    );
  }
  if (ref !== undefined) return snapshots;

  const chosen = snapshots[0]!;
  const advice = `run \`tri volume restore\` with ${option(chosen)}`;
  const [newest] = snapshotSet(volumes.map(snapshotsOf)) ?? [];
  if (newest !== undefined && newest.at > chosen.at)
    throw invalid(
      `the newest snapshot ${newest.id} cannot be read: start the node that holds it, or ${advice}`,
      reasonOf(unread) === "HolderUnavailable" ? "HolderUnavailable" : "NoSnapshot",
    );
  const [past] = pastSnapshots(listed, now);
  if (past !== undefined && past.at < chosen.at)
    throw invalid(`the newest snapshot is dated in the future: ${advice} or ${option(past)}`, "NoSnapshot");
  // A new volume may have been saved, still empty, before the grant. A leftover grant must not stop a recovery.
  const isGranted = volume.metadata.annotations?.[RESTORE_SOURCE] !== undefined && !isPinnedElsewhere(volume, node);
  const createdAt = parseTime(volume.metadata.creationTimestamp ?? "") ?? 0;
  const earlier = listed.find(({ at }) => at < createdAt);
  if (isGranted && earlier !== undefined && chosen.at >= createdAt)
    throw invalid(
      `the volume has granted snapshots and newer ones of its own: ${advice} or ${option(earlier)}`,
      "NoSnapshot",
    );
  return snapshots;
}
