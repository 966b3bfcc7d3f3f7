import { type PersistentVolume, formatTime, parseTime } from "@trireme/api";

/** PV annotation that lists the most recent snapshots, each as `ID@TIME@BYTES`. Older releases write no size. */
export const SNAPSHOTS = "backup.trireme.dev/snapshots";

/** A backup of a volume. */
export interface VolumeSnapshot {
  readonly id: string;
  /** The instant of the data, in milliseconds since the epoch. Always a whole second. */
  readonly at: number;
  readonly bytes?: number;
}

/** Returns the snapshots that a volume's annotation lists, newest first. */
export function snapshotsOf({ metadata }: PersistentVolume): readonly VolumeSnapshot[] {
  return (metadata.annotations?.[SNAPSHOTS] ?? "").split(",").flatMap((entry) => {
    const [id = "", time = "", bytes = ""] = entry.split("@");
    const at = parseTime(time);
    return at === undefined ? [] : [{ id, at, ...(/^\d+$/.test(bytes) && { bytes: Number(bytes) }) }];
  });
}

/** Returns the value of the annotation {@link SNAPSHOTS}. */
export function formatSnapshots(snapshots: readonly VolumeSnapshot[]): string {
  return snapshots
    .map(({ id, at, bytes }) => `${id}@${formatTime(at)}${bytes === undefined ? "" : `@${bytes}`}`)
    .join(",");
}
