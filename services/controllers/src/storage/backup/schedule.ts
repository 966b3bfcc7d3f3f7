/** When a namespace is backed up next, and which of its finished backups are deleted. Pure. */
import {
  type CronSchedule,
  type PersistentVolume,
  type ProjectBackup,
  findCondition,
  nextStart,
  parseCronSchedule,
} from "@trireme/api";
import { backoffDelay } from "@trireme/base";
import {
  claimKeyOf,
  finishedBackups,
  hasBackups,
  lastAttempts,
  protectingSnapshots,
  recordOf,
  snapshotsOf,
} from "@trireme/contracts";
import { hasTime } from "./advance.ts";
import { type Observed, obstacleOf, pastTime } from "./observed.ts";

const DAY_MS = 86_400_000;
/** For a volume whose backups fail. */
const RETRY_BACKOFF = { baseMs: 15_000, maxMs: 3600_000 };
/** A failed backup is followed by this multiple of its pause, so that failures pause a pod 2 % of the time at most. */
const RETRY_PER_PAUSE = 50;
/** A volume lists no more snapshots than that. */
const MAX_SUCCEEDED = 200;
const MAX_FAILED = 10;

const endOf = (backup: ProjectBackup | undefined, now: number): number =>
  pastTime(findCondition(backup?.status, "Finished")?.lastTransitionTime, now);

/**
 * Returns when the schedule next requires a backup: as soon as any volume that can be saved is due. A volume that keeps
 * failing, or whose node is down, therefore does not stop the snapshots of the others.
 */
export function nextBackupTime(observed: Observed): number {
  const { backups, isRestoring, members, now, settings } = observed;
  const schedule = parseCronSchedule(settings["backup.schedule"]);
  const finished = finishedBackups(backups);
  // During a restore, some volumes may have their new data and others not yet.
  if (!hasBackups(settings) || typeof schedule === "string" || isRestoring || finished.length < backups.length)
    return Infinity;
  const attempts = lastAttempts(backups);
  const endedAt = endOf(finished[0], now);
  const failures = [...finished, undefined].findIndex((one) => one?.status?.phase !== "Failed");
  const times = members.map(({ volume }) => {
    if (obstacleOf(observed, volume)) return Infinity;
    const attempt = attempts.get(claimKeyOf(volume));
    const retryAt = attempt && !attempt.snapshot ? endedAt + backoffDelay(RETRY_BACKOFF, failures - 1) : 0;
    return Math.max(dueTime(volume, schedule, now), retryAt);
  });
  const pausedMs = failures > 0 ? (finished[0]?.status?.pauseMilliseconds ?? 0) : 0;
  // A node can report any pause.
  const restMs = Math.min(pausedMs * RETRY_PER_PAUSE, DAY_MS);
  return Math.max(Math.min(...times), endedAt + Math.max(RETRY_BACKOFF.baseMs, restMs));
}

const wasEverSaved = (volume: PersistentVolume): boolean => recordOf(volume).copies?.snapshots !== undefined;

function dueTime(volume: PersistentVolume, schedule: CronSchedule, now: number): number {
  const last = protectingSnapshots(volume, now)[0]?.at;
  // The volume has lost its copies, or has moved to the node that holds them.
  if (last === undefined && wasEverSaved(volume)) return now;
  const since = last ?? pastTime(volume.metadata.creationTimestamp, now);
  return nextStart(schedule, () => 0, since) ?? Infinity;
}

/** Returns the backups whose set can no longer be restored, and the old failures. A deletion removes no snapshot. */
export function expiredBackups({ backups, cutoff, members, now, project, settings }: Observed): ProjectBackup[] {
  const days = settings["backup.keep-days"];
  const isOld = (backup: ProjectBackup): boolean => days !== -1 && endOf(backup, now) < cutoff(days * DAY_MS);
  // A claim that was created again lists the earlier snapshots of its name only after its first backup.
  const lists = new Map(
    members
      .filter(({ volume }) => wasEverSaved(volume))
      .map(({ claim, volume }) => [claim.metadata.name, snapshotsOf(volume)]),
  );
  const isGone = (backup: ProjectBackup): boolean => {
    const own = backup.status?.volumes?.map(({ name }) => lists.get(name)).filter((list) => list !== undefined) ?? [];
    return own.length === 0 ? isOld(backup) : !own.every((list) => hasTime(list, backup.status?.time));
  };
  const { Failed = [], Succeeded = [] } = Object.groupBy(finishedBackups(backups), ({ status }) => status!.phase!);
  // While a node is down, each backup fails. That of a release still has the way back for the other volumes.
  const recorded = project?.status?.revisions?.map(({ backup }) => backup) ?? [];
  return [
    ...Failed.filter((one, i) => (i >= MAX_FAILED && !recorded.includes(one.metadata.name)) || isOld(one)),
    ...Succeeded.filter((one, i) => i >= MAX_SUCCEEDED || isGone(one)),
  ];
}
