/** Reads and updates `status.data` of a volume, the one record of whose data counts. */
import { HOSTNAME_LABEL, type Message, type PersistentVolume, type VolumeCopies, type VolumeData } from "@trireme/api";

export const recordOf = ({ status }: PersistentVolume): VolumeData => status?.data ?? {};

/** Returns the node whose folder counts, or "" if the volume has none. A new volume has only the label. */
export function homeOf(volume: PersistentVolume): string {
  return recordOf(volume).home ?? volume.metadata.labels?.[HOSTNAME_LABEL] ?? "";
}

/** Whether the volume is a folder of one node. The folders of a local cluster belong to none. */
export function isPinned(volume: PersistentVolume): boolean {
  const { csi, nfs, nodeAffinity } = volume.spec;
  return (csi ?? nfs) === undefined && nodeAffinity !== undefined && homeOf(volume) !== "";
}

/** Whether the volume is a folder of another node. */
export function isPinnedElsewhere(volume: PersistentVolume, node: string): boolean {
  return isPinned(volume) && homeOf(volume) !== node;
}

/** Sets fields of the record. Only `raiseEpoch` of the controllers changes the epoch. */
export function withRecord(volume: PersistentVolume, change: Omit<VolumeData, "epoch" | "ended">): PersistentVolume {
  return { ...volume, status: { ...volume.status, data: { ...recordOf(volume), ...change } } };
}

export function withCopies(volume: PersistentVolume, change: VolumeCopies): PersistentVolume {
  return withRecord(volume, { copies: { ...recordOf(volume).copies, ...change } });
}

/** Returns the part of a merge patch that replaces a message by `value`, instead of merging their fields. */
export function replacing({ fields }: Message, value: object): object {
  const given = new Map(Object.entries(value));
  return Object.fromEntries(Object.keys(fields).map((name) => [name, given.get(name) ?? null]));
}

/** Returns a patch that merges `data` into the record. `metadata` has its preconditions. */
export function recordPatch(metadata: object, data: { [K in keyof VolumeData]?: object }) {
  return { type: "merge", subresource: "status", body: { metadata, status: { data } } } as const;
}
