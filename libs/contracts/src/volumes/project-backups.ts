/** What the controller, the agents and the clients derive from ProjectBackups. */
import type { ProjectBackup, ProjectBackupNode, ProjectBackupStatus, ProjectBackupVolume } from "@trireme/api";
import type { ErrorReason } from "@trireme/base";

/** A backup fails if it has not finished by then. */
export const BACKUP_TIMEOUT_MS = 24 * 3600_000;

/** The reasons of a volume that no node could attempt. They end without a repair of the backups. */
const NOT_ATTEMPTED: ReadonlySet<unknown> = new Set<ErrorReason>(["NodeUnavailable", "VolumeBusy"]);

/** Whether a volume was not saved because it is being replaced, or its node or one for its copy is missing. */
export function isOutOfReach({ reason }: ProjectBackupVolume): boolean {
  return NOT_ATTEMPTED.has(reason) || reason === "HolderUnavailable" || reason === "NoPeer";
}

/** Returns a ProjectBackup to create. `now`, in milliseconds since the epoch, makes the names sort by time. */
export function newBackup(namespace: string, cause: string, now: number): ProjectBackup {
  const minute = new Date(now).toISOString().slice(0, 16).replaceAll(/[-:]/g, "").replace("T", "-");
  const metadata = { name: "", generateName: `${minute}-`, namespace };
  return { apiVersion: "trireme.dev/v1", kind: "ProjectBackup", metadata, spec: { cause } };
}

export function isFinishedBackup({ status }: ProjectBackup): boolean {
  return status?.phase === "Succeeded" || status?.phase === "Failed";
}

/** Returns the finished backups, with the last one to finish first. The order does not depend on a clock. */
export function finishedBackups(backups: readonly ProjectBackup[]): ProjectBackup[] {
  const revision = ({ metadata }: ProjectBackup): number => Number(metadata.resourceVersion);
  return backups.filter(isFinishedBackup).toSorted((a, b) => revision(b) - revision(a));
}

/** Returns the nodes that still take part in a running backup. */
export function activeNodes({ nodes = [] }: ProjectBackupStatus = {}): ProjectBackupNode[] {
  return nodes.filter(({ phase }) => phase !== "Finished");
}

/** Returns the outcome of the last attempt to save each claim, by `NAMESPACE/NAME`. */
export function lastAttempts(backups: readonly ProjectBackup[]): ReadonlyMap<string, ProjectBackupVolume> {
  const attempts = new Map<string, ProjectBackupVolume>();
  for (const { metadata, status } of finishedBackups(backups).toReversed()) {
    for (const volume of status?.volumes ?? [])
      if (volume.snapshot || !NOT_ATTEMPTED.has(volume.reason))
        attempts.set(`${metadata.namespace}/${volume.name}`, volume);
  }
  return attempts;
}
