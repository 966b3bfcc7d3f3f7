import { type PersistentVolume, type PersistentVolumeClaim, type ListedSnapshot, humanDuration } from "@trireme/api";
import { isFuture } from "@trireme/base";
import { homeOf, recordOf } from "./record.ts";

/** A backup of a volume. `at` is always a whole second. */
export type VolumeSnapshot = ListedSnapshot;

/** Returns the snapshots that a volume lists, newest first. */
export function snapshotsOf(volume: PersistentVolume): readonly VolumeSnapshot[] {
  return recordOf(volume).copies?.snapshots ?? [];
}

/** Leaves out the snapshots that a wrong clock has dated after `now`, which would be the newest until that date. */
export function pastSnapshots(snapshots: readonly VolumeSnapshot[], now: number): VolumeSnapshot[] {
  return snapshots.filter(({ at }) => !isFuture(at, now));
}

/** Returns the age of a backup, such as "5h old", also if the clock that has dated it was ahead. */
export function describeBackupAge(at: number, now: number): string {
  return isFuture(at, now) ? "dated in the future" : `${humanDuration(Math.max(0, now - at))} old`;
}

/** Returns the {@link pastSnapshots} that would survive the loss of the volume's node, newest first. */
export function protectingSnapshots(volume: PersistentVolume, now: number): VolumeSnapshot[] {
  const home = homeOf(volume);
  return pastSnapshots(snapshotsOf(volume), now).filter(({ holder }) => holder === undefined || holder !== home);
}

export function snapshotsOfClaim({ status }: PersistentVolumeClaim): readonly VolumeSnapshot[] {
  return status?.data?.snapshots ?? [];
}

/**
 * Returns one snapshot from each list, all of the same instant: that of the snapshot `id`, or else the newest.
 * Returns undefined if there is no such set.
 */
export function snapshotSet(lists: readonly (readonly VolumeSnapshot[])[], id?: string): VolumeSnapshot[] | undefined {
  const isNamed = (snapshot: VolumeSnapshot): boolean => id === undefined || id.startsWith(snapshot.id);
  for (const chosen of lists
    .flat()
    .filter(isNamed)
    .toSorted((a, b) => b.at - a.at)) {
    const set = lists.flatMap((list) =>
      list.includes(chosen) ? chosen : (list.find(({ at }) => at === chosen.at) ?? []),
    );
    if (set.length === lists.length) return set;
  }
  return undefined;
}
