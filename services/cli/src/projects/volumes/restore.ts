/** Which volumes a move covers, and the table of snapshots. Pure. */
import { type PersistentVolumeClaim, formatTime, humanDuration } from "@trireme/api";
import { snapshotsOfClaim } from "@trireme/contracts";
import { folderOf } from "@trireme/operations";
import { printable } from "../../kubectl/objects/output.ts";
import { formatBytes } from "../../shared/progress.ts";
import { formatTable } from "../../shared/table.ts";
import { placementOf } from "./mounts.ts";
import type { FoundVolume } from "./resolve.ts";

/** Adds the claims that pods mount together with the named ones. Such a pod could start on neither node otherwise. */
export function movedClaims({ claims, objects }: FoundVolume): string[] {
  const ownFirst = claims.toSorted((a, b) => Number(Boolean(folderOf(a))) - Number(Boolean(folderOf(b))));
  return [...new Set(ownFirst.flatMap(({ metadata }) => placementOf(metadata.name, objects).claims))];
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
    : formatTable([["SNAPSHOT", "VOLUME", "TIME", "AGE", "SIZE"], ...rows]);
}
