/** The safeguards of the data. */
import type { PersistentVolume } from "@trireme/api";
import type { ErrorReason } from "@trireme/base";
import { sh } from "@trireme/diagnosis";
import {
  CLUSTER_SAVED,
  MAX_LOSS,
  PRUNED,
  PRUNE_PROBLEM,
  STATE_LATE_MS,
  backupDeadline,
  claimKeyOf,
  clusterSettings,
  copyRecordOf,
  finishedBackups,
  finishedVerifications,
  hasBackups,
  isConclusive,
  isSavedVolume,
  isSuspendedProject,
  isVerifiable,
  lastAttempts,
  protectingSnapshots,
  skipsVerification,
} from "@trireme/contracts";
import type { Context } from "../facts.ts";
import { copyFinding } from "../max-loss.ts";
import { isLost, pinnedNodeOf } from "../pod.ts";
import { quoted } from "../text.ts";
import { type Lapse, type Row, type RowContext, pastTime } from "./row.ts";

const DAY_MS = 86_400_000;
const REPOSITORY = "backups/repository";
const VERIFICATION = "backups/verification";
/**
 * The repository is reported before the volumes that fail because of it. `catchUp` lets hourly work run once, as after
 * a cluster has been off for days.
 */
const DELAY_MS = { repository: 10_000, volume: 20_000, firstState: 600_000, catchUp: 90 * 60_000 };
/** How long a verification or a prune may be overdue. A verification can wait a day for that of another project. */
const GRACE_MS = 2 * DAY_MS;
/** Other failures can be caused by one tenant, and can have the output of its hook. */
const OF_REPOSITORY: ReadonlySet<string> = new Set<ErrorReason>(["RepositoryUnusable", "WrongPassword"]);

const settingsOf = ({ settings }: Context) => clusterSettings(settings?.data);

export function backupRows(context: Context): Row[] {
  const { namespace, now } = context;
  const settings = settingsOf(context);
  const lostPeer = context.clusterAlerts.find(({ type }) => type === "NodeLost")?.id;
  const attempts = lastAttempts(context.backups);
  return context.volumes.filter(isSavedVolume).map((volume): Row => {
    const claim = volume.spec.claimRef?.name;
    const lastSuccessAt = protectingSnapshots(volume, now)[0]?.at;
    const row = { id: `backup/${claim}`, subject: `backup of volume ${claim}`, lastSuccessAt };
    if (!hasBackups(settings)) return { ...row, isOff: true };
    const { message: error, reason, snapshot } = attempts.get(claimKeyOf(volume)) ?? {};
    const home = pinnedNodeOf(volume);
    const isHomeLost = home !== undefined && isLost(context, home);
    const hasCopy = error !== undefined && snapshot !== undefined;
    const cause = isHomeLost ? `node/${home}` : settings["backup.repository"] === "" ? lostPeer : REPOSITORY;
    // Another attempt would fail as well while a node is down, or no node can hold a copy.
    const retry = reason === "NoPeer" ? "tri backup enable REPOSITORY" : sh`tri backup now ${namespace}`;
    const alert: Lapse = {
      type: error === undefined ? "BackupLate" : "BackupFailed",
      severity: hasCopy ? "Warning" : "Critical",
      summary: `the ${hasCopy ? "second copy" : "backup"} of volume ${claim} is ${error ? "failing" : "late"}`,
      reason: isHomeLost ? `the volume is on ${home}` : error ? quoted(error) : "its scheduled backup has not ended",
      fix: cause === undefined || cause === REPOSITORY ? retry : sh`tri why ${cause}`,
      cause,
      // A failover, and the start of the backups, leave an old volume without a backup until the next one.
      delayMs: error === undefined && lastSuccessAt === undefined ? DELAY_MS.catchUp : DELAY_MS.volume,
    };
    if (error !== undefined) return { ...row, failure: alert };
    const since = lastSuccessAt ?? pastTime(volume.metadata.creationTimestamp, now) ?? now;
    const at = backupDeadline(settings, since);
    return at === Infinity ? { ...row, isOff: true } : { ...row, deadline: { at, alert } };
  });
}

/** A copy within `max_loss` has no time, which would change the report with each copy. */
export function copyRows(context: Context): Row[] {
  const hasLimit = ({ metadata }: PersistentVolume): boolean => metadata.annotations?.[MAX_LOSS] !== undefined;
  return context.volumes.filter(hasLimit).map((volume) => {
    const claim = volume.spec.claimRef?.name;
    const [failure] = copyFinding(context, volume);
    const lastSuccessAt = failure && copyRecordOf(volume).copy?.at;
    return { id: `copy/${claim}`, subject: `copy of volume ${claim}`, lastSuccessAt, failure };
  });
}

export function repositoryRows(context: Context): Row[] {
  const { cluster, now } = context;
  if (cluster === undefined || settingsOf(context)["backup.repository"] === "") return [];
  const attempts = lastAttempts(cluster.backups ?? []);
  const saved = cluster.volumes.filter(isSavedVolume).map(claimKeyOf).toSorted();
  const failing = saved.filter((key) => attempts.get(key)?.message);
  const witness =
    failing.find((key) => OF_REPOSITORY.has(attempts.get(key)?.reason ?? "")) ??
    (failing.length > 1 && failing.length === saved.length ? failing[0] : undefined);
  const times = cluster.volumes.flatMap((one) => protectingSnapshots(one, now).find(({ holder }) => !holder)?.at ?? []);
  const lastSuccessAt = times.length > 0 ? Math.max(...times) : undefined;
  const row = { id: REPOSITORY, subject: "repository of the backups", lastSuccessAt };
  if (witness === undefined) return [row];
  const failure: Lapse = {
    type: "BackupFailed",
    severity: "Critical",
    summary: "backups to the repository are failing",
    reason: quoted(attempts.get(witness)?.message),
    fix: sh`tri backup now ${witness.split("/")[0]}`,
    delayMs: DELAY_MS.repository,
  };
  return [{ ...row, failure }];
}

export function stateRows(context: Context): Row[] {
  const { cluster, now, settings } = context;
  if (cluster === undefined || settingsOf(context)["backup.repository"] === "") return [];
  const lastSuccessAt = pastTime(settings?.metadata.annotations?.[CLUSTER_SAVED], now);
  const alert: Lapse = {
    type: "BackupLate",
    severity: "Critical",
    summary: "the backup of the cluster's state is late",
    reason: "no server has saved it to the repository",
    fix: "tri cluster backup",
    cause: REPOSITORY,
    delayMs: DELAY_MS.firstState,
  };
  const deadline = { at: (lastSuccessAt ?? -Infinity) + STATE_LATE_MS, alert };
  return [{ id: "backups/state", subject: "backup of the cluster's state", lastSuccessAt, deadline }];
}

export function pruneRows(context: RowContext): Row[] {
  const { cluster, now, settings, sinceOf } = context;
  if (cluster === undefined || !hasBackups(settingsOf(context))) return [];
  const id = "prune";
  const { [PRUNED]: pruned, [PRUNE_PROBLEM]: problem } = settings?.metadata.annotations ?? {};
  const lastSuccessAt = pastTime(pruned, now);
  const alert: Lapse = {
    type: "BackupPruneLate",
    severity: "Warning",
    summary: "expired backups are not deleted",
    reason: problem === undefined ? "no server has finished their deletion for two days" : quoted(problem),
    fix: "tri backup status",
    cause: REPOSITORY,
    delayMs: DELAY_MS.catchUp,
  };
  const deadline = { at: Math.max(lastSuccessAt ?? 0, sinceOf(id)) + GRACE_MS, alert };
  return [{ id, subject: "deletion of expired backups", lastSuccessAt, deadline }];
}

/** Warns while the backups still succeed: they fail once their pause reaches the limit. */
export function pauseRows(context: Context): Row[] {
  const { backups, namespace, now } = context;
  const settings = settingsOf(context);
  const last = finishedBackups(backups).find(({ status }) => status?.phase === "Succeeded")?.status;
  if (last === undefined || !hasBackups(settings)) return [];
  const limit = settings["backup.max-pause-seconds"];
  const seconds = (last.pauseMilliseconds ?? 0) / 1000;
  const row = { id: "pause", subject: "pause of the backups" };
  if (seconds < limit / 2) return [{ ...row, lastSuccessAt: pastTime(last.time, now) }];
  const failure: Lapse = {
    type: "BackupPauseLong",
    severity: "Warning",
    summary: `the last backup has paused ${namespace} for ${Math.round(seconds)} s`,
    reason: `backups fail at ${limit} s; a file system with reflinks, such as XFS, shortens the pause`,
    fix: `tri cluster set backup.max-pause-seconds=${Math.min(3600, 2 * limit)}`,
    delayMs: 0,
  };
  return [{ ...row, failure }];
}

export function verificationRows(context: RowContext): Row[] {
  const { clones, namespace, now, project, sinceOf, volumes, workloads } = context;
  const settings = settingsOf(context);
  const days = settings["backup.verify-days"];
  const results = finishedVerifications(clones).map(({ status }) => status!);
  const lastSuccessAt = pastTime(results.find(({ phase }) => phase === "Verified")?.completionTime, now);
  const canVerify = project !== undefined && hasBackups(settings) && volumes.some(isVerifiable);
  const failure = verificationFailure(context, canVerify);
  const row = { id: VERIFICATION, subject: "verification of the backups", lastSuccessAt, failure };
  if (!canVerify) return failure ? [row] : [];
  if (days === 0 || isSuspendedProject(project) || workloads.some(skipsVerification))
    return [{ ...row, isOff: failure === undefined }];
  const alert: Lapse = {
    type: "BackupUnverified",
    severity: "Warning",
    summary: `the verification of the backups of ${namespace} is overdue`,
    reason:
      results[0]?.phase === "Refused"
        ? `${quoted(results[0].message)}; x-trireme.backup.verify turns it off`
        : "it runs only while the nodes of the volumes are ready, and have memory for a copy of the project",
    fix: sh`tri backup verify -p ${namespace}`,
    delayMs: DELAY_MS.catchUp,
  };
  // A new project is first verified after a day.
  const dueAt = Math.max((lastSuccessAt ?? -Infinity) + days * DAY_MS, sinceOf(VERIFICATION) + DAY_MS);
  return [{ ...row, deadline: { at: dueAt + GRACE_MS, alert } }];
}

/** Returns the problem of a namespace whose backups are damaged, or else could not be verified. */
function verificationFailure({ clones, namespace, raised, workloads }: Context, canVerify: boolean): Lapse | undefined {
  const finished = finishedVerifications(clones);
  const before = raised.get(VERIFICATION);
  const verdict = finished.find(isConclusive);
  const isOptedOut = workloads.some(skipsVerification);
  // The deletion of a verdict, by a user or after the correction of a clock, does not repair the backups.
  if (verdict === undefined && before?.type === "BackupVerificationFailed" && canVerify && !isOptedOut)
    return { ...before, delayMs: 0 };
  // A new verification may have replaced the failed one.
  if (finished.length === 0)
    return before && clones.some(({ spec }) => spec.verify) ? { ...before, delayMs: 0 } : undefined;
  const isDamaged = verdict?.status?.phase === "Failed";
  const { completionTime, message, phase } = (isDamaged ? verdict : finished[0]!).status!;
  if (!isDamaged && (phase !== "Inconclusive" || isOptedOut)) return undefined;
  return {
    type: isDamaged ? "BackupVerificationFailed" : "BackupUnverified",
    severity: isDamaged ? "Critical" : "Warning",
    summary: `the backups of ${namespace} ${isDamaged ? "fail their verification" : "could not be verified"}`,
    reason: quoted(message),
    fix: sh`tri backup verify -p ${namespace}`,
    since: completionTime,
    delayMs: 0,
  };
}
