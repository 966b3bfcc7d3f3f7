/** Which volumes a restore covers, and what it costs. Pure. */
import { type PersistentVolumeClaim, formatTime, humanDuration } from "@trireme/api";
import { VOLUME_ANNOTATIONS, snapshotSet, snapshotsOfClaim } from "@trireme/extensions";

export const folderOf = ({ metadata }: PersistentVolumeClaim): string | undefined =>
  metadata.annotations?.[VOLUME_ANNOTATIONS.folder];

/** Leaves out the folders of a service that have no backups, such as read-only ones. */
export function savedClaims(claims: readonly PersistentVolumeClaim[]): readonly PersistentVolumeClaim[] {
  const saved = claims.filter((claim) => folderOf(claim) === undefined || snapshotsOfClaim(claim).length > 0);
  return saved.length > 0 ? saved : claims;
}

/** Returns the question before a restore, and the snapshot that it describes. */
export function planRestore(
  claims: readonly PersistentVolumeClaim[],
  wanted: string | undefined,
  now: number,
): { readonly consequence: string; readonly shown: string | undefined } {
  const [snapshot] = snapshotSet(claims.map(snapshotsOfClaim), wanted) ?? [];
  const names = claims.map((claim) => {
    const shared = folderOf(claim) ?? claim.metadata.annotations?.[VOLUME_ANNOTATIONS.nfs];
    return claim.metadata.name + (shared ? ` (all of ${shared})` : "");
  });
  const source = snapshot
    ? `snapshot ${snapshot.id}, which is ${humanDuration(now - snapshot.at)} old`
    : `${wanted ? `snapshot ${wanted}` : "the newest snapshot"}, whose age is unknown`;
  const loss = `Everything written since ${snapshot ? formatTime(snapshot.at) : "then"} is lost`;
  const text = `This replaces ${names.join(", ")} with ${source}. ${loss}, unless you run \`tri undo\` within a day.`;
  return { consequence: text, shown: snapshot?.id ?? wanted };
}
