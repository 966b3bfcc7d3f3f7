/** Which volumes a restore or a move covers, and what it costs. Pure. */
import { type PersistentVolumeClaim, formatTime, humanDuration } from "@trireme/api";
import { VOLUME_ANNOTATIONS, snapshotSet, snapshotsOfClaim } from "@trireme/extensions";
import { printable } from "../objects/output.ts";
import { formatBytes } from "../progress.ts";
import { formatTable } from "../table.ts";
import { placementOf } from "./mounts.ts";
import type { FoundVolume } from "./resolve.ts";

const folderOf = ({ metadata }: PersistentVolumeClaim): string | undefined =>
  metadata.annotations?.[VOLUME_ANNOTATIONS.folder];

/** Leaves out the folders of a service that have no backups, such as read-only ones. */
export function savedClaims({ claims }: FoundVolume): readonly PersistentVolumeClaim[] {
  const saved = claims.filter((claim) => folderOf(claim) === undefined || snapshotsOfClaim(claim).length > 0);
  return saved.length > 0 ? saved : claims;
}

/** Adds the claims that pods mount together with the named ones. Such a pod could start on neither node otherwise. */
export function movedClaims({ claims, objects }: FoundVolume): string[] {
  const ownFirst = claims.toSorted((a, b) => Number(Boolean(folderOf(a))) - Number(Boolean(folderOf(b))));
  return [...new Set(ownFirst.flatMap(({ metadata }) => placementOf(metadata.name, objects).claims))];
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
  return { consequence: printable(text), shown: snapshot?.id ?? wanted };
}

/** Formats the snapshots of claims as a table, newest first. */
export function describeSnapshots(claims: readonly PersistentVolumeClaim[], now: number): string {
  const rows = claims
    .flatMap((claim) => snapshotsOfClaim(claim).map((snapshot) => ({ ...snapshot, name: claim.metadata.name })))
    .toSorted((a, b) => b.at - a.at)
    .map(({ id, name, at, bytes }) => [
      printable(id),
      name,
      formatTime(at),
      humanDuration(now - at),
      bytes === undefined ? "unknown" : formatBytes(bytes),
    ]);
  return rows.length === 0
    ? "no snapshots found\n"
    : formatTable([["SNAPSHOT", "CLAIM", "TIME", "AGE", "SIZE"], ...rows]);
}
