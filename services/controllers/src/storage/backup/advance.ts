/** The steps of a backup that the controller takes. Pure. The agent's storage/DESIGN.md describes the protocol. */
import {
  type ProjectBackup,
  type ProjectBackupNode,
  type ProjectBackupStatus as Status,
  type ProjectBackupVolume,
  formatTime,
  parseTime,
} from "@trireme/api";
import { parseReason } from "@trireme/base";
import {
  BACKUP_TIMEOUT_MS,
  type VolumeSnapshot,
  activeNodes,
  activeReplacementOf,
  backupNodeOf,
  hasBackups,
  isDriverVolume,
  isFinishedBackup,
  snapshotsOf,
  snapshotsOfClaim,
} from "@trireme/contracts";
import { lastGoodRevision } from "@trireme/release";
import { type Observed, nodeFailure, obstacleOf, pastTime } from "./observed.ts";

/** Concurrent backups on a node. Each is of another namespace, and uploads one volume at a time. */
const MAX_PER_NODE = 4;
const MAX_PENDING = 5;
/** How long a backup waits for the end of a replacement, or for a driver volume to get another node. */
const SETTLE_MS = 60_000;
const MAX_MESSAGE_LENGTH = 2048;

/** Returns the next change to one of the backups of a namespace, which run one at a time and in order. */
export function advance(observed: Observed): ProjectBackup | undefined {
  const { backups, now, settings } = observed;
  const order = ({ metadata, status }: ProjectBackup): string =>
    status?.phase ? "" : `${metadata.creationTimestamp} ${metadata.name}`;
  const queue = backups.filter((one) => !isFinishedBackup(one)).toSorted((a, b) => order(a).localeCompare(order(b)));
  const backup = queue[0];
  const excess = queue[MAX_PENDING + 1];
  if (backup === undefined) return undefined;
  if (!hasBackups(settings))
    return { ...backup, status: end(backup.status, "Failed", "BackupsDisabled", "backups are not enabled", now) };
  const status = backup.status?.phase ? proceed(observed, backup, backup.status) : start(observed, backup);
  if (status !== undefined) return { ...backup, status };
  const message = `${MAX_PENDING} backups of the project are already waiting`;
  return excess && { ...excess, status: end({}, "Failed", "TooManyRequests", message, now) };
}

/** Assigns the volumes to their nodes. The backup omits a volume that cannot be saved now, and will fail. */
function start(observed: Observed, { metadata }: ProjectBackup): Status | undefined {
  const { members, now, running } = observed;
  if (members.length === 0) return end({}, "Failed", "NoVolumes", "no volume of the project is backed up", now);
  const isSettling = members.some(
    ({ volume }) => activeReplacementOf(volume) ?? (isDriverVolume(volume) && obstacleOf(observed, volume)),
  );
  if (isSettling && now < pastTime(metadata.creationTimestamp, now) + SETTLE_MS) return undefined;
  const volumes = members.map(({ claim, volume }) => ({
    name: claim.metadata.name,
    node: backupNodeOf(volume) ?? "",
    ...obstacleOf(observed, volume),
  }));
  const names = [...new Set(volumes.flatMap(({ node, reason }) => (reason ? [] : node)))];
  const busy = running.flatMap(({ status }) => activeNodes(status));
  if (names.some((name) => busy.filter((one) => one.name === name).length >= MAX_PER_NODE)) return undefined;
  const nodes = names.map((name) => ({ name }));
  return { phase: "Running", message: "copying the volumes", startTime: formatTime(now), volumes, nodes };
}

function proceed(observed: Observed, backup: ProjectBackup, status: Status): Status | undefined {
  const { cutoff, now } = observed;
  const active = activeNodes(status);
  if (active.length === 0) return finish(observed, status);
  if ((parseTime(status.startTime ?? "") ?? 0) < cutoff(BACKUP_TIMEOUT_MS))
    return end(status, "Failed", "Timeout", "the backup has not ended within a day", now);
  for (const { name } of active) {
    const failure = nodeFailure(observed, name);
    if (failure === undefined) continue;
    return {
      ...status,
      nodes: status.nodes!.map((one) => (one.name === name ? { ...one, phase: "Finished" } : one)),
      volumes: status.volumes!.map((one) => (one.node === name && !one.message ? { ...one, ...failure } : one)),
    };
  }
  const isReady = (node: ProjectBackupNode): boolean =>
    node.pause === status.pause && (node.phase === "Prepared" || node.phase === "Captured");
  const needsPause = active.every(isReady) && active.some(({ phase }) => phase === "Prepared");
  if (!needsPause || !mayPause(observed, active)) return undefined;
  const revision = runningRevision(observed, backup);
  const pause = (status.pause ?? 0) + 1;
  return { ...status, message: "uploading the copies", pause, time: formatTime(now), ...(revision && { revision }) };
}

/** A node pauses one project at a time, so two backups that pause the same nodes could wait for each other. */
function mayPause({ members, now, running, settings }: Observed, own: readonly ProjectBackupNode[]): boolean {
  // The time identifies the set.
  if (members.some(({ volume }) => hasTime(snapshotsOf(volume), formatTime(now)))) return false;
  return running.every(({ status = {} }) => {
    const nodes = activeNodes(status);
    const isPausing = nodes.some(({ pause, phase }) => pause !== status.pause || phase === "Paused");
    const isOverdue = now > pastTime(status.time, now) + settings["backup.max-pause-seconds"] * 1000;
    return !isPausing || isOverdue || !nodes.some(({ name }) => own.some((one) => one.name === name));
  });
}

/** A backup before a release precedes the newest revision, and a rollback has replaced that revision. */
function runningRevision({ project }: Observed, { spec }: ProjectBackup): number | undefined {
  const { phase, revisions = [] } = project?.status ?? {};
  const isReplaced =
    phase === "RolledBack" || phase === "RollingBack" || (spec.cause === "Release" && !revisions.at(-1)?.outcome);
  return (isReplaced ? lastGoodRevision(revisions) : revisions.at(-1))?.revision;
}

/** Succeeds only if each volume lists a snapshot of the instant, and once the claims show that to a restore. */
function finish({ members, now }: Observed, status: Status): Status | undefined {
  const { nodes = [], time } = status;
  const listed = members.filter(({ volume }) => hasTime(snapshotsOf(volume), time));
  if (listed.some(({ claim }) => !claim.metadata.deletionTimestamp && !hasTime(snapshotsOfClaim(claim), time)))
    return undefined;
  const volumes = (status.volumes ?? []).map(({ snapshot, ...one }): ProjectBackupVolume => {
    if (snapshot && listed.some(({ claim }) => claim.metadata.name === one.name)) return { ...one, snapshot };
    return { ...one, message: one.message ?? "its snapshot is not listed" };
  });
  const pauseMilliseconds = Math.max(0, ...nodes.map((one) => one.pauseMilliseconds ?? 0));
  const result = { ...status, volumes, pauseMilliseconds };
  const problems = [...Map.groupBy(volumes, ({ message }) => message)].flatMap(([message, same]) =>
    message ? `volume ${same.map(({ name }) => name).join(", ")}: ${message}` : [],
  );
  const failed = volumes.find(({ snapshot }) => !snapshot);
  if (failed) return end(result, "Failed", parseReason(failed.reason) ?? "VolumeFailed", problems.join("\n"), now);
  if (problems.length > 0) return end(result, "Succeeded", "SecondCopyFailed", problems.join("\n"), now);
  return end(result, "Succeeded", undefined, `saved with a pause of ${pauseMilliseconds} ms`, now);
}

export function hasTime(snapshots: readonly VolumeSnapshot[], time: string | undefined): boolean {
  const wanted = parseTime(time ?? "");
  return snapshots.some(({ at }) => at === wanted);
}

function end(status: Status | undefined, phase: string, reason: string | undefined, text: string, now: number): Status {
  const finished = {
    type: "Finished",
    status: "True",
    reason: phase,
    message: "",
    lastTransitionTime: formatTime(now),
  };
  const message = text.slice(0, MAX_MESSAGE_LENGTH).toWellFormed();
  return { ...status, phase, ...(reason && { reason }), message, conditions: [finished] };
}
