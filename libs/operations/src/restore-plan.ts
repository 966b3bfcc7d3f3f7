/** Which volumes a restore covers, and what it costs. Pure. */
import {
  type PersistentVolumeClaim,
  type ProjectBackup,
  type ProjectRestoreSpec,
  type ProjectRevision,
  formatTime,
  parseTime,
} from "@trireme/api";
import { isFuture } from "@trireme/base";
import {
  READ_ONLY_CLAIM,
  VOLUME_ANNOTATIONS,
  type VolumeSnapshot,
  describeBackupAge,
  pastSnapshots,
  snapshotSet,
  snapshotsOfClaim,
} from "@trireme/contracts";

const nameOf = ({ metadata }: PersistentVolumeClaim): string => metadata.name;

export const folderOf = ({ metadata }: PersistentVolumeClaim): string | undefined =>
  metadata.annotations?.[VOLUME_ANNOTATIONS.folder];

/** Whether the claim is a read-only folder. No restore replaces that, although earlier backups may have it. */
const isReadOnly = ({ metadata }: PersistentVolumeClaim): boolean => metadata.annotations?.[READ_ONLY_CLAIM] === "true";

const isSaved = (claim: PersistentVolumeClaim): boolean =>
  folderOf(claim) === undefined || (snapshotsOfClaim(claim).length > 0 && !isReadOnly(claim));

/** Leaves out the folders of a service that have no backups, such as read-only ones. */
export function savedClaims(claims: readonly PersistentVolumeClaim[]): readonly PersistentVolumeClaim[] {
  return claims.some(isSaved) ? claims.filter(isSaved) : claims;
}

/** Returns the names of the claims that hold data of the project, and are not among the `restored` ones. */
export function otherVolumes(claims: readonly PersistentVolumeClaim[], restored: readonly string[]): string[] {
  const holders = claims.filter(
    (one) => one.status?.phase === "Bound" && !one.metadata.deletionTimestamp && isSaved(one),
  );
  return holders.map(nameOf).filter((name) => !restored.includes(name));
}

export interface SnapshotSet {
  /** A named claim has no snapshot here if it lists none of that instant. Its repository may still have one. */
  readonly volumes: readonly { readonly claim: PersistentVolumeClaim; readonly snapshot: VolumeSnapshot | undefined }[];
  /** The value of `spec.backup` that selects these snapshots. Undefined if there is no common instant. */
  readonly id: string | undefined;
}

/**
 * Selects the snapshots of a restore from the claims and backups of a namespace. Without an ID, they are those of the
 * newest backup, or else of the newest common instant, or else the newest one of each claim. Copies that only
 * `lostNodes` hold do not count, and neither do those that are dated after `now`.
 */
export function selectSet(
  claims: readonly PersistentVolumeClaim[],
  backups: readonly ProjectBackup[],
  { backup, volumes: named = [] }: Pick<ProjectRestoreSpec, "backup" | "volumes">,
  lostNodes: readonly string[] = [],
  now = Infinity,
): SnapshotSet {
  const sets = backups
    .filter(({ status }) => status?.phase === "Succeeded")
    .map(({ metadata, status }) => ({ id: metadata.name, at: parseTime(status?.time ?? "") ?? 0, status }))
    .filter(({ at }) => !isFuture(at, now))
    .toSorted((a, b) => b.at - a.at);
  const listOf = (claim: PersistentVolumeClaim): VolumeSnapshot[] => {
    const listed = snapshotsOfClaim(claim);
    if (listed.length > 0) return pastSnapshots(listed, now).filter(({ holder = "" }) => !lostNodes.includes(holder));
    // A claim that was created again lists the snapshots of its name only after its first backup.
    return sets.flatMap(({ at, status }) => {
      const id = status?.volumes?.find(({ name }) => name === nameOf(claim))?.snapshot;
      return id ? { id, at } : [];
    });
  };
  const candidates = claims.filter((one) =>
    named.length > 0 ? named.includes(nameOf(one)) : listOf(one).length > 0 && !isReadOnly(one),
  );
  const lists = candidates.map(listOf);
  const anchor = backup
    ? (sets.find(({ id }) => id === backup) ?? claims.flatMap(listOf).find(({ id }) => backup.startsWith(id)))
    : ((named.length === 0 ? sets[0] : undefined) ?? snapshotSet(lists)?.[0]);
  const volumes = candidates.map((claim, i) => ({
    claim,
    snapshot:
      lists[i]!.find((one) => one.id === anchor?.id) ??
      lists[i]!.find(({ at }) => (anchor ? at === anchor.at : !backup)),
  }));
  return { volumes: volumes.filter(({ snapshot }) => snapshot ?? named.length > 0), id: backup ?? anchor?.id };
}

/**
 * Like {@link selectSet}, but prefers an earlier set to a newest one that is dated in the future, which is then named
 * in `skipped`. The caller must report that, since `now` may be the wrong one of the two times.
 */
export function selectPastSet(
  claims: readonly PersistentVolumeClaim[],
  backups: readonly ProjectBackup[],
  wanted: Pick<ProjectRestoreSpec, "backup" | "volumes">,
  now: number,
  lostNodes: readonly string[] = [],
): SnapshotSet & { readonly skipped?: string } {
  const newest = selectSet(claims, backups, wanted, lostNodes);
  const future = newest.volumes.find(({ snapshot }) => snapshot && isFuture(snapshot.at, now))?.snapshot;
  if (wanted.backup || future === undefined) return newest;
  const past = selectSet(claims, backups, wanted, lostNodes, now);
  return past.id === undefined ? newest : { ...past, skipped: newest.id ?? future.id };
}

/** Returns the sentences that say how a restore mixes instants. Empty if it does not. */
export function describeMix(claims: readonly PersistentVolumeClaim[], { volumes }: SnapshotSet): string[] {
  const names = volumes.map(({ claim }) => nameOf(claim));
  const others = otherVolumes(claims, names);
  const isSplit = new Set(volumes.map(({ snapshot }) => snapshot?.at)).size > 1;
  return [
    ...(isSplit ? [`${names.join(", ")} have no backup of one instant, so their data may not match`] : []),
    ...(others.length > 0 ? [`the data of ${others.join(", ")} stays, and may not match the restored data`] : []),
  ];
}

export interface RestorePlan {
  /** Restores exactly what the plan describes, even if another backup finishes meanwhile. */
  readonly spec: ProjectRestoreSpec & { readonly volumes: string[] };
  /** The question before the restore. */
  readonly consequence: string;
  /** Each starts with `warning: `. */
  readonly warnings: readonly string[];
  /** The volumes that the backup has, and that the restore cannot return although all are wanted. */
  readonly omitted: readonly string[];
  /** The paths of the mounted folders that it replaces. */
  readonly folders: readonly string[];
}

export function planRestore(
  claims: readonly PersistentVolumeClaim[],
  backups: readonly ProjectBackup[],
  wanted: Pick<ProjectRestoreSpec, "backup" | "volumes">,
  now: number,
): RestorePlan {
  const set = selectSet(claims, backups, wanted);
  const names = set.volumes.map(({ claim }) => {
    const shared = folderOf(claim) ?? claim.metadata.annotations?.[VOLUME_ANNOTATIONS.nfs];
    return nameOf(claim) + (shared ? ` (all of ${shared})` : "");
  });
  const oldest = Math.min(...set.volumes.map(({ snapshot }) => snapshot?.at ?? Infinity));
  const isKnown = oldest !== Infinity;
  const lead = set.id || isFuture(oldest, now) ? "which is" : "up to";
  const age = isKnown ? `${lead} ${describeBackupAge(oldest, now)}` : "whose age is unknown";
  const source = set.id ? `backup ${set.id}` : "the newest backup of each volume";
  const loss = `Everything written since ${isKnown && !isFuture(oldest, now) ? formatTime(oldest) : "then"} is lost`;
  const mix = describeMix(claims, set);
  const volumes = set.volumes.map(({ claim }) => nameOf(claim));
  const skipped = wanted.volumes?.length ? [] : savedVolumes(backups, set).filter((name) => !volumes.includes(name));
  const omissions = skipped.map((name) => `volume ${name} is in the backup, but is not restored`);
  const omitted = skipped.filter((name) => !claims.some((one) => nameOf(one) === name && isReadOnly(one)));
  return {
    spec: { volumes, ...(set.id && { backup: set.id }), ...(mix.length > 0 && { mixInstants: true }) },
    consequence: `This replaces ${names.join(", ")} with ${source}, ${age}. ${loss}, unless you run \`tri undo\` within a day. If a node runs short of disk space, the undo ends earlier.`,
    warnings: [...mix, ...omissions].map((text) => `warning: ${text}`),
    omitted,
    folders: set.volumes.flatMap(({ claim }) => folderOf(claim) ?? []),
  };
}

/** Returns the names of the volumes in the backup that a set belongs to. Its ID may be that of one snapshot. */
function savedVolumes(backups: readonly ProjectBackup[], { id }: SnapshotSet): string[] {
  const found = backups.find(
    ({ metadata, status }) => metadata.name === id || status?.volumes?.some((one) => id && one.snapshot === id),
  );
  return (found?.status?.volumes ?? []).flatMap(({ name, snapshot }) => (snapshot ? name : []));
}

/**
 * Returns the ID of the last backup with the data of a revision: before the next revision could migrate that data.
 * The backup before a release counts even if it lacks a volume. The ID is then that of one of its snapshots.
 */
export function backupOfRevision(
  history: readonly ProjectRevision[],
  backups: readonly ProjectBackup[],
  revision: number,
): string | undefined {
  const timeOf = ({ status }: ProjectBackup): string => status?.time ?? "";
  const all = history.flatMap((own, i) => (own.revision === revision ? { own, next: history[i + 1] } : []));
  // After a rollback the data may still be that of a later revision. It counts once a new release has followed.
  const periods = all.filter(({ next, own }) => !own.rollback || (own.outcome === "good" && next && !next.rollback));
  const fits = (one: ProjectBackup): boolean =>
    (periods.length > 0 ? periods : all).some(({ next, own }) => {
      // The numbers start again after `tri down`.
      const isDuring = timeOf(one) >= own.time && (!next || timeOf(one) < next.time);
      return one.metadata.name === next?.backup || (one.status?.revision === revision && isDuring);
    });
  const idOf = ({ metadata: { name }, status }: ProjectBackup): string | undefined => {
    if (status?.phase === "Succeeded") return name;
    const isRecorded = history.some(({ backup }) => backup === name);
    return isRecorded ? status?.volumes?.find(({ snapshot }) => snapshot)?.snapshot : undefined;
  };
  const found = backups.filter(fits).toSorted((a, b) => timeOf(a).localeCompare(timeOf(b)));
  return found.map(idOf).findLast(Boolean);
}

/** Returns the nodes that have the only copy of a part of a backup. */
export function holdersOf({ status }: ProjectBackup, claims: readonly PersistentVolumeClaim[]): string[] {
  const ids = (status?.volumes ?? []).map(({ snapshot }) => snapshot);
  const own = claims.flatMap(snapshotsOfClaim).filter(({ id }) => ids.includes(id));
  return [...new Set(own.flatMap(({ holder }) => holder ?? []))];
}
