import {
  HOSTNAME_LABEL,
  type PersistentVolume,
  type PersistentVolumeClaim,
  SNAPSHOTS,
  formatTime,
  parseTime,
} from "@trireme/api";
import { isFuture } from "@trireme/base";

/** Claim condition whose message is a copy of {@link SNAPSHOTS}, for users who cannot read volumes. */
export const BACKED_UP_CONDITION = "BackedUp";

/** Nodes write the IDs, and controllers copy them into objects that several projects share. */
const MAX_ID_LENGTH = 64;

/** A backup of a volume. */
export interface VolumeSnapshot {
  readonly id: string;
  /** The instant of the data, in milliseconds since the epoch. Always a whole second. */
  readonly at: number;
  readonly bytes?: number;
  /** The node that holds the only copy. Absent if a directory or bucket has one. */
  readonly holder?: string;
}

/** Returns the snapshots that a volume's annotation lists, newest first. */
export function snapshotsOf({ metadata }: PersistentVolume): readonly VolumeSnapshot[] {
  return parseSnapshots(metadata.annotations?.[SNAPSHOTS]);
}

/** Leaves out the snapshots that a wrong clock has dated after `now`, which would be the newest until that date. */
export function pastSnapshots(snapshots: readonly VolumeSnapshot[], now: number): VolumeSnapshot[] {
  return snapshots.filter(({ at }) => !isFuture(at, now));
}

/** Returns the {@link pastSnapshots} that would survive the loss of the volume's node, newest first. */
export function protectingSnapshots(volume: PersistentVolume, now: number): VolumeSnapshot[] {
  const home = volume.metadata.labels?.[HOSTNAME_LABEL];
  return pastSnapshots(snapshotsOf(volume), now).filter(({ holder }) => holder === undefined || holder !== home);
}

export function snapshotsOfClaim({ status }: PersistentVolumeClaim): readonly VolumeSnapshot[] {
  return parseSnapshots(status?.conditions?.find(({ type }) => type === BACKED_UP_CONDITION)?.message);
}

function parseSnapshots(text = ""): readonly VolumeSnapshot[] {
  return text.split(",").flatMap((entry) => {
    const [id = "", time = "", bytes = "", holder] = entry.split("@");
    const at = parseTime(time);
    return at === undefined || id.length > MAX_ID_LENGTH
      ? []
      : [{ id, at, ...(/^\d+$/.test(bytes) && { bytes: Number(bytes) }), ...(holder && { holder }) }];
  });
}

/** Returns the value of the annotation {@link SNAPSHOTS}. */
export function formatSnapshots(snapshots: readonly VolumeSnapshot[]): string {
  return snapshots
    .map(({ id, at, bytes, holder }) => [id, formatTime(at), bytes, holder].join("@").replace(/@+$/, ""))
    .join(",");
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
