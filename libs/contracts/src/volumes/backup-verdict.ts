import {
  BACKUP_EXCLUDED,
  BACKUP_PROBLEM,
  CLUSTER_SAVED,
  type ConfigMap,
  type PersistentVolume,
  humanDuration,
  nextStart,
  parseCronSchedule,
} from "@trireme/api";
import { isFuture } from "@trireme/base";
import { copyMarkOf } from "../compose/copy-mark.ts";
import { type ClusterSettings, clusterSettings } from "../settings/settings.ts";
import { isKeptForUndo } from "./deleted-volumes.ts";
import { LOCAL_PATH_PROVISIONER } from "./local-path.ts";
import { hasBackups } from "./repositories.ts";
import { pastSnapshots, protectingSnapshots, snapshotsOf } from "./snapshots.ts";
import { isSavedDriverVolume, savedFolderOf } from "./backup-rules.ts";
import { backupNodeOf } from "./driver-volumes.ts";

/** A scheduled backup may take one period of its schedule, within these limits, before it is late. */
const MIN_GRACE_MS = 5 * 60_000;
const MAX_GRACE_MS = 2 * 3600_000;
/** The cluster's state is saved each hour. */
export const STATE_LATE_MS = 2 * 3600_000;
const MAX_NAMES = 3;

export interface BackupNotice {
  /** The namespace whose backup would help. Absent while backups are off. */
  readonly namespace?: string | undefined;
  readonly message: string;
  /** The command that fixes it, or else shows why the backup fails. */
  readonly command: string;
}

/** Whether backups cover a volume. They omit excluded ones, copies, block devices, and folders that no pod writes. */
export function isBackedUpKind(volume: PersistentVolume): boolean {
  if (copyMarkOf(volume) !== undefined || volume.metadata.annotations?.[BACKUP_EXCLUDED] === "true") return false;
  if (isSavedDriverVolume(volume)) return backupNodeOf(volume) !== undefined;
  const isLocalPath = volume.metadata.annotations?.["pv.kubernetes.io/provisioned-by"] === LOCAL_PATH_PROVISIONER;
  return isLocalPath || savedFolderOf(volume) !== undefined;
}

/** Whether the backups of its claim's namespace include the volume. */
export function isSavedVolume(volume: PersistentVolume): boolean {
  // Snapshots are stored by the name of the claim. That of a volume that is kept for an undo may be in use again.
  const isInUse = volume.status?.phase === "Bound" && !isKeptForUndo(volume) && !volume.metadata.deletionTimestamp;
  return isInUse && isBackedUpKind(volume);
}

/** Classifies the newest backup of a volume. `now` is in milliseconds since the epoch. */
function backupVerdict(volume: PersistentVolume, settings: ClusterSettings, now: number): "none" | "late" | "fine" {
  const [last] = protectingSnapshots(volume, now);
  if (last === undefined) return "none";
  if (!hasBackups(settings)) return "late";
  return now > backupDeadline(settings, last.at) ? "late" : "fine";
}

/** Returns when the first scheduled backup after the time `since` is late. Infinity without a schedule. */
export function backupDeadline(settings: ClusterSettings, since: number): number {
  const schedule = parseCronSchedule(settings["backup.schedule"]);
  if (typeof schedule === "string") return Infinity;
  const due = nextStart(schedule, () => 0, since);
  if (due === undefined) return Infinity;
  const period = (nextStart(schedule, () => 0, due) ?? Infinity) - due;
  return due + Math.min(MAX_GRACE_MS, Math.max(MIN_GRACE_MS, period));
}

/** Names the volumes that have no backup or a late one. Returns undefined if there are none. */
export function backupNotice(
  volumes: readonly PersistentVolume[],
  settings: ClusterSettings,
  now: number,
): BackupNotice | undefined {
  const inUse = volumes.filter(isSavedVolume);
  const { none = [], late = [] } = Object.groupBy(inUse, (volume) => backupVerdict(volume, settings, now));
  const partial = inUse.filter(({ metadata }) => metadata.annotations?.[BACKUP_PROBLEM] !== undefined);
  const first = (late[0] ?? none[0] ?? partial[0])?.spec.claimRef;
  if (first === undefined) return undefined;
  const withAge = (volume: PersistentVolume): string =>
    `${claimKeyOf(volume)} (${humanDuration(now - protectingSnapshots(volume, now)[0]!.at)} old)`;
  // After a failover, a volume is on the node that holds its backups.
  const { local = [], unsaved = [] } = Object.groupBy(none, (volume) =>
    pastSnapshots(snapshotsOf(volume), now).length > 0 ? "local" : "unsaved",
  );
  const isEnabled = hasBackups(settings);
  return {
    message: [
      ...clause(late.map(withAge), "a late backup"),
      ...clause(unsaved.map(claimKeyOf), "no backup"),
      ...clause(local.map(claimKeyOf), "no backup on another node"),
      ...clause(partial.map(claimKeyOf), "only one of two copies"),
    ].join("; "),
    ...(isEnabled && { namespace: first.namespace }),
    command: isEnabled ? `tri backup now ${first.namespace}` : "tri backup enable",
  };
}

/** Reports that no server has saved the cluster's state for a while, although there is a repository. */
export function stateNotice({ data, metadata }: ConfigMap, now: number): BackupNotice | undefined {
  const savedAt = Date.parse(metadata.annotations?.[CLUSTER_SAVED] ?? "");
  const age = isFuture(savedAt, now) ? Number.NaN : now - savedAt;
  if (clusterSettings(data)["backup.repository"] === "" || age < STATE_LATE_MS) return undefined;
  const state = Number.isNaN(age) ? "no backup" : `a late backup (${humanDuration(age)} old)`;
  return { message: `cluster state has ${state}`, command: "tri cluster backup" };
}

/** Returns `NAMESPACE/NAME` of a volume's claim. */
export function claimKeyOf({ spec: { claimRef } }: PersistentVolume): string {
  return `${claimRef?.namespace}/${claimRef?.name}`;
}

function clause(names: readonly string[], state: string): string[] {
  if (names.length <= 1) return names.map((name) => `volume ${name} has ${state}`);
  const more = names.length > MAX_NAMES ? ` and ${names.length - MAX_NAMES} more` : "";
  return [`volumes ${names.toSorted().slice(0, MAX_NAMES).join(", ")}${more} have ${state}`];
}
