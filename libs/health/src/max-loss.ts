import { type EndedEpoch, type Node, type PersistentVolume, findCondition, formatTime } from "@trireme/api";
import { isFuture } from "@trireme/base";
import { sh } from "@trireme/diagnosis";
import {
  type LostWrites,
  SET_ASIDE_DATA,
  SET_ASIDE_FOLDER,
  activeReplacementOf,
  conflictCommand,
  copyRecordOf,
  copyRestoreCommand,
  epochCheckProblem,
  freshCopyOf,
  maxLossOf,
  permanentId,
  recordOf,
  replacementOf,
  setAsideOn,
} from "@trireme/contracts";
import type { Context, Finding } from "./facts.ts";
import { rootOf } from "./folders.ts";
import { isLost, pinnedNodeOf } from "./pod.ts";
import { quoted } from "./text.ts";

/** A new volume, a restart of the agent and the loss of the holder each leave a short time without a fresh copy. */
const DELAY_MS = { stale: 60_000, stuck: 10_000 };
const REPORT_MS = {
  /** This soon after a failover, its alert begins even if the old node is already back. */
  firstNotice: 10_000,
  /** A node that has been ready for this long has stopped the old pods, and has reported their folder if it has one. */
  afterReturn: 120_000,
};

/** Returns the writes that are not in the folder that counts. */
export function maxLossFindings(context: Context): Finding[] {
  return context.volumes.flatMap((volume) => [...conflictFinding(volume), ...lostFindings(context, volume)]);
}

/** Returns the problem of a volume with `max_loss`, if that limit does not hold. */
export function copyFinding(context: Context, volume: PersistentVolume): Finding[] {
  const claim = volume.spec.claimRef?.name;
  const home = pinnedNodeOf(volume) ?? "";
  const { copy, problem, revision: copyRevision = 0 } = copyRecordOf(volume);
  const isHeld = copy !== undefined && !isLost(context, copy.holder);
  const { isFailover, message, phase, revision = 0 } = replacementOf(volume) ?? {};
  // A failover from before the last copy belongs to an earlier outage.
  const hasFailed = isFailover && phase === "Failed" && revision > copyRevision;
  const isFresh = isHeld && freshCopyOf(volume) !== undefined;
  const finding = { id: `copy/${claim}`, type: "CopyStale" };
  if (maxLossOf(volume) !== undefined && isLost(context, home)) {
    if (isFresh && !hasFailed) return [];
    const flaw = isFresh ? `was not restored: ${quoted(message)}` : isHeld ? "is too old" : `is on ${copy?.holder}`;
    const state = copy ? `its copy of ${formatTime(copy.at)} ${flaw}` : "it has no copy";
    const otherwise = isHeld
      ? `. If it is lost, \`${copyRestoreCommand(volume, copy)}\` discards the later writes`
      : "";
    return [
      {
        ...finding,
        severity: "Critical",
        summary: `volume ${claim} waits for ${home}`,
        reason: `${state}; start ${home} if you can${otherwise}`,
        fix: sh`tri why ${`node/${home}`}`,
        delayMs: DELAY_MS.stuck,
      },
    ];
  }
  if (isFresh) return [];
  const pending = copy && !isHeld ? `its copy is on ${copy.holder}` : "its next copy has not finished";
  const unsupported = "max_loss applies only to volumes of the class local-path without standbys";
  return [
    {
      ...finding,
      severity: "Warning",
      summary: `volume ${claim} has no copy within its max_loss`,
      reason: maxLossOf(volume) === undefined ? unsupported : problem ? quoted(problem) : pending,
      fix: "tri volume ls",
      cause: context.clusterAlerts.find(({ type }) => type === "NodeLost")?.id,
      delayMs: DELAY_MS.stale,
    },
  ];
}

function conflictFinding(volume: PersistentVolume): Finding[] {
  const claim = volume.spec.claimRef?.name;
  const fix = conflictCommand(volume);
  if (fix === undefined) return [];
  const summary = `volume ${claim} waits for your decision`;
  const reason = epochCheckProblem(volume);
  return [{ id: `conflict/${claim}`, type: "VolumeConflict", severity: "Critical", summary, reason, fix, delayMs: 0 }];
}

function lostFindings(context: Context, volume: PersistentVolume): Finding[] {
  const reported = [...context.nodes.values()].flatMap((node) => reportedFindings(node, volume));
  const awaited = (recordOf(volume).ended ?? []).flatMap((ended) => awaitedFinding(context, volume, ended));
  return [...awaited.filter(({ id }) => !reported.some((one) => one.id === id)), ...reported];
}

/** Returns the folders that a node has set aside. */
function reportedFindings(node: Node, volume: PersistentVolume): Finding[] {
  const { name } = volume.metadata;
  const claim = volume.spec.claimRef?.name;
  return setAsideOn(node, name).map((one) => {
    const path = `${rootOf(node)}/${SET_ASIDE_FOLDER}/${name}/${permanentId(one)}/${SET_ASIDE_DATA}`;
    const newer = one.from === 0 ? "" : ` --newer ${formatTime(one.from)}`;
    const pack = `${sh`tar -czf ${`${claim}.tgz`} -C ${path}`}${newer} .`;
    const use = one.from === 0 ? "; if you trust its content, import the archive with --replace" : "";
    const fix = `run \`${pack}\` on ${one.node}${use}`;
    return lostFinding(volume, one, "in a folder that stays until you delete it", fix);
  });
}

/**
 * Returns the writes that a failover has left behind, until their node has had time to report its folder. A node that
 * returns may be lost again before it has reported anything.
 */
function awaitedFinding(
  context: Context,
  volume: PersistentVolume,
  { at = 0, home = "", lost }: EndedEpoch,
): Finding[] {
  const { nodes, now, raised, timers } = context;
  const node = nodes.get(home);
  if (lost === undefined || node === undefined) return [];
  const { status, lastTransitionTime = "" } = findCondition(node.status, "Ready") ?? {};
  const place = status === "Unknown" ? "which is down" : "which has not reported its folder yet";
  const finding = lostFinding(volume, { node: home, ...lost }, place, sh`tri why ${`node/${home}`}`);
  const hasStayedAway = status === "Unknown" && Date.parse(lastTransitionTime) <= at;
  const isRecent = !isFuture(at, now) && !timers.hasPassed(at + REPORT_MS.firstNotice);
  if (hasStayedAway || isRecent) return [finding];
  // The node's report gives the alert another fix, and from then on decides when the alert ends.
  if (raised.get(finding.id)?.fix !== finding.fix) return [];
  const canReport = status === "True" && !isChanging(volume);
  return canReport && timers.hasLasted(`returned/${finding.id}`, REPORT_MS.afterReturn) ? [] : [finding];
}

/** Whether the record may yet change whose data counts. Until then, no node sets its folder aside. */
function isChanging(volume: PersistentVolume): boolean {
  const { check, isTorn } = recordOf(volume);
  return activeReplacementOf(volume) !== undefined || isTorn === true || check !== undefined;
}

function lostFinding(volume: PersistentVolume, { from, node, to }: LostWrites, place: string, fix: string): Finding {
  const claim = volume.spec.claimRef?.name;
  return {
    id: `writes/${claim}/${node}/${formatTime(from || to)}`,
    type: "WritesSetAside",
    severity: "Warning",
    summary: `volume ${claim} ${from === 0 ? "may lack its newest data" : "continues from its copy"}`,
    reason:
      from === 0
        ? `${node} reports another version of it from before ${formatTime(to)}, which is ${place}`
        : `what ${node} wrote from ${formatTime(from)} to ${formatTime(to)} at the latest is only on ${node}, ${place}`,
    fix,
    delayMs: 0,
  };
}
