import type { ErrorReason } from "@trireme/base";
import { sh } from "@trireme/diagnosis";
import {
  backupVerdict,
  claimKeyOf,
  clusterSettings,
  finishedVerifications,
  hasBackups,
  isConclusive,
  isSavedVolume,
  lastAttempts,
  skipsVerification,
  stateNotice,
} from "@trireme/contracts";
import type { ClusterFacts, Context, Finding } from "./facts.ts";
import { isLost, pinnedNodeOf } from "./pod.ts";
import { quoted } from "./text.ts";

const REPOSITORY = "backups/repository";
/** The repository is reported before the volumes that fail because of it. */
const DELAY_MS = { repository: 10_000, volume: 20_000, firstState: 600_000 };
/** Other failures can be caused by one tenant, and can have the output of its hook. */
const OF_REPOSITORY: ReadonlySet<string> = new Set<ErrorReason>(["RepositoryUnusable", "WrongPassword"]);

/** Returns the volumes of a namespace whose backups fail or are late. To have no backups is a choice, not a problem. */
export function backupFindings(context: Context): Finding[] {
  const { namespace, now } = context;
  const settings = clusterSettings(context.settings?.data);
  if (!hasBackups(settings)) return [];
  const lostPeer = context.clusterAlerts.find(({ type }) => type === "NodeLost")?.id;
  const attempts = lastAttempts(context.backups);
  return context.volumes.filter(isSavedVolume).flatMap((volume): Finding[] => {
    const { message: error, reason, snapshot } = attempts.get(claimKeyOf(volume)) ?? {};
    if (error === undefined && backupVerdict(volume, settings, now) !== "late") return [];
    const claim = volume.spec.claimRef?.name;
    const home = pinnedNodeOf(volume);
    const isHomeLost = home !== undefined && isLost(context, home);
    const hasCopy = error !== undefined && snapshot !== undefined;
    const cause = isHomeLost ? `node/${home}` : settings["backup.repository"] === "" ? lostPeer : REPOSITORY;
    // Another attempt would fail as well while a node is down, or no node can hold a copy.
    const retry = reason === "NoPeer" ? "tri backup enable REPOSITORY" : sh`tri backup now ${namespace}`;
    return [
      {
        id: `backup/${claim}`,
        type: error === undefined ? "BackupLate" : "BackupFailed",
        severity: hasCopy ? "Warning" : "Critical",
        summary: `the ${hasCopy ? "second copy" : "backup"} of volume ${claim} is ${error ? "failing" : "late"}`,
        reason: isHomeLost ? `the volume is on ${home}` : error ? quoted(error) : "its scheduled backup has not ended",
        fix: cause === undefined || cause === REPOSITORY ? retry : sh`tri why ${cause}`,
        cause,
        delayMs: DELAY_MS.volume,
      },
    ];
  });
}

/** Returns the problems of the repository, and of the backup of the cluster's state. */
export function repositoryFindings(context: Context, { backups = [], volumes }: ClusterFacts): Finding[] {
  const { now, settings } = context;
  const root = clusterSettings(settings?.data)["backup.repository"];
  if (settings === undefined || root === "") return [];
  const findings: Finding[] = [];
  const attempts = lastAttempts(backups);
  const saved = volumes.filter(isSavedVolume).map(claimKeyOf).toSorted();
  const failing = saved.filter((key) => attempts.get(key)?.message);
  const witness =
    failing.find((key) => OF_REPOSITORY.has(attempts.get(key)?.reason ?? "")) ??
    (failing.length > 1 && failing.length === saved.length ? failing[0] : undefined);
  if (witness !== undefined) {
    findings.push({
      id: REPOSITORY,
      type: "BackupFailed",
      severity: "Critical",
      summary: "backups to the repository are failing",
      reason: quoted(attempts.get(witness)?.message),
      fix: sh`tri backup now ${witness.split("/")[0]}`,
      delayMs: DELAY_MS.repository,
    });
  }
  if (stateNotice(settings, now) !== undefined) {
    findings.push({
      id: "backups/state",
      type: "BackupLate",
      severity: "Critical",
      summary: "the backup of the cluster's state is late",
      reason: "no server has saved it to the repository",
      fix: "tri cluster backup",
      cause: REPOSITORY,
      delayMs: DELAY_MS.firstState,
    });
  }
  return findings;
}

/** Returns the problem of a namespace whose backups are damaged, or else could not be verified. */
export function verificationFindings({ clones, namespace, raised, workloads }: Context): Finding[] {
  const id = "backups/verification";
  const finished = finishedVerifications(clones);
  const before = raised.get(id);
  // A new verification may have replaced the failed one.
  if (finished.length === 0) return before && clones.some(({ spec }) => spec.verify) ? [{ ...before, delayMs: 0 }] : [];
  const verdict = finished.find(isConclusive);
  const isDamaged = verdict?.status?.phase === "Failed";
  const { completionTime, message, phase } = (isDamaged ? verdict : finished[0]!).status!;
  if (!isDamaged && (phase !== "Inconclusive" || workloads.some(skipsVerification))) return [];
  return [
    {
      id,
      type: isDamaged ? "BackupVerificationFailed" : "BackupUnverified",
      severity: isDamaged ? "Critical" : "Warning",
      summary: `the backups of ${namespace} ${isDamaged ? "fail their verification" : "could not be verified"}`,
      reason: quoted(message),
      fix: sh`tri backup verify -p ${namespace}`,
      since: completionTime,
      delayMs: 0,
    },
  ];
}
