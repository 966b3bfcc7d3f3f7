/** The transitions between the phases of a replacement. Pure. */
import { HOSTNAME_LABEL, type PersistentVolume, type Pod, REPLACEMENT_PHASE_ORDER, parseTime } from "@trireme/api";
import { assert, parseReason } from "@trireme/base";
import {
  DEPENDS_ON,
  NAME_LABEL,
  type ReplaceRequest,
  type Replacement,
  VOLUME_HAS_DATA,
  activeReplacementOf,
  copyRecordOf,
  generationOf,
  homeOf,
  isInOutage,
  isKeptForUndo,
  isPinned,
  isPinnedElsewhere,
  isRestoredBetween,
  isSingleWriter,
  parseDependencies,
  phaseReportOf,
  phaseRule,
  replacementOf,
  withCopies,
  withRecord,
} from "@trireme/contracts";
import { boundVolumesOf } from "@trireme/scheduling";
import { type EpochEnd, movedTo, raiseEpoch, removedNode } from "../epoch/raise.ts";
import { type ClaimAction, type ClaimObserved, withAnnotations } from "./claim-decision.ts";
import {
  type Refusal,
  isAvailable,
  nodeOfVolume,
  nodeProblem,
  podProblem,
  refusal,
  unavailable,
  usersOf,
} from "./start-replacement.ts";
import { rebind } from "./class-move.ts";
import { failoverProblem, lostPeriod } from "./failover-copy.ts";
import { roomProblem } from "./room.ts";

/** Limit for a phase, as for one run of restic. */
const PHASE_TIMEOUT_MS = 12 * 3600_000;
/** Timeout for all pods to stop. The pods that have already stopped stay down until then. */
const STOP_TIMEOUT_MS = 15 * 60_000;
/** Covers the rounding of a pod's creation time, and the difference between the clocks of the servers. */
const CLOCK_MARGIN_MS = 2000;

const isSame = (a: Replacement | undefined, b: Replacement): boolean => a?.id === b.id && a.volumes[0] === b.volumes[0];
const failed = (current: Replacement, why: Refusal | string): Replacement => ({
  ...current,
  phase: "Failed",
  ...(typeof why === "string" ? { message: why } : why),
});

/** Returns the next actions for a volume's replacement, or undefined if it has ended on all of its volumes. */
export function advanceReplacement(
  observed: ClaimObserved,
  volume: PersistentVolume,
  request: ReplaceRequest | undefined,
): readonly ClaimAction[] | undefined {
  const current = replacementOf(volume);
  const actions = current && advance(observed, volume, current, request);
  // The choice of a folder in conflict changes the node without a replacement.
  return actions ?? (activeReplacementOf(volume) ? undefined : dropLostPods(observed, volume));
}

function advance(
  observed: ClaimObserved,
  volume: PersistentVolume,
  current: Replacement,
  request: ReplaceRequest | undefined,
): readonly ClaimAction[] | undefined {
  const isActive = activeReplacementOf(volume) !== undefined;
  const members = current.volumes.flatMap((name) => observed.volumes.find((one) => one.metadata.name === name) ?? []);
  if (current.volumes[0] !== volume.metadata.name) {
    const first = members.find(({ metadata }) => metadata.name === current.volumes[0]);
    const isOrphan =
      isActive &&
      (!first || first.status?.phase === "Released" || isKeptForUndo(first) || !isSame(replacementOf(first), current));
    return isOrphan ? [record(observed, volume, failed(current, "the volume was deleted"))] : undefined;
  }
  if (current.source === "class" && current.phase === "Switching") {
    const isLate = (observed.now ?? 0) - current.since > STOP_TIMEOUT_MS;
    const problem = request?.id === current.id ? isLate && "timed out while switching" : "the request was withdrawn";
    const step = problem || rebind(observed, volume, current);
    return typeof step === "string" ? [record(observed, volume, failed(current, step))] : step;
  }
  const joined = members.filter((one) => isSame(replacementOf(one), current));
  const free = current.phase === "Checking" ? members.filter((one) => !activeReplacementOf(one)) : [];
  const behind = new Set([...free, ...joined.filter((one) => replacementOf(one)?.phase !== current.phase)]);
  if (behind.size > 0) return [...behind].map((one) => record(observed, one, current));
  if (!isActive) return undefined;
  const next =
    joined.length < current.volumes.length
      ? failed(current, "one of the volumes was deleted, or is busy with another restore, import or move")
      : nextPhase(observed, members, current, request?.id === current.id ? request : undefined);
  if (next !== undefined) return [record(observed, volume, { ...next, since: observed.now ?? 0 })];
  // A generation ends first, so that stopping its leader causes no failover.
  if (!phaseRule(current.phase).blocks || members.some(generationOf)) return [];
  const pods = podsToStop(observed, members, current);
  return (current.source === "move" ? clientsFirst(observed, pods) : pods)
    .filter(({ metadata }) => metadata.deletionTimestamp === undefined)
    .map((pod) => ({ type: "stopPod", pod }));
}

/** Force-deletes terminating pods on a lost node, since a single writer is not replaced while its pod exists. */
function dropLostPods(observed: ClaimObserved, volume: PersistentVolume): ClaimAction[] | undefined {
  const lost = usersOf(observed, [volume]).filter(
    ({ metadata, spec: { nodeName = "" } }) =>
      (metadata.deletionGracePeriodSeconds ?? 0) > 0 &&
      !isAvailable(observed, nodeName) &&
      isPinnedElsewhere(volume, nodeName),
  );
  // Keep a pod with another single-writer volume: the node may still write it, and the pod blocks a second writer.
  const harmless = lost.filter((pod) => !boundVolumesOf(pod, observed.volumes).some(isSingleWriter));
  return harmless.length === 0 ? undefined : harmless.map((pod) => ({ type: "stopPod", pod, isForced: true }));
}

/** Returns undefined to stay in the phase. `request` is undefined if it was withdrawn. */
function nextPhase(
  observed: ClaimObserved,
  members: readonly PersistentVolume[],
  current: Replacement,
  request: ReplaceRequest | undefined,
): Replacement | undefined {
  const { id, node, phase, since, source } = current;
  const report = phaseReportOf(members[0]!);
  if (report?.hasFailed) return failed(current, refusal(String(report.message), parseReason(report.reason)));
  const order = REPLACEMENT_PHASE_ORDER;
  // An unknown phase comes from a newer version of Trireme, whose controller continues the replacement.
  if (!order.includes(phase)) return undefined;
  const following = order.slice(order.indexOf(phase) + 1).find((one) => (phaseRule(one).only ?? source) === source)!;
  const { snapshots = current.snapshots, message = current.message } = report ?? {};
  const next = { ...current, phase: following, snapshots, message };
  if (phase === "Switching") {
    if (report !== undefined && observed.node(node) !== undefined) return next;
    // A switch in place has to finish, since only its node has the data. So does a part of a restore, whose other parts
    // may have switched.
    const mustFinish = request?.upTo !== undefined || !members.every((one) => isPinnedElsewhere(one, node));
    const isAwaited = mustFinish && request && observed.node(node);
    return isAwaited || isAvailable(observed, node) ? undefined : failed(current, unavailable(node));
  }
  if (request === undefined) return failed(current, "the request was withdrawn");
  if (isRestoredBetween(current.revision, Number(members[0]!.metadata.resourceVersion)))
    return failed(current, "the request is from before the restore of the cluster");
  const unsafe = failoverProblem(members, current, (name) => isAvailable(observed, name));
  if (unsafe !== undefined) return failed(current, unsafe);
  // This is the vote of a two-phase commit. Other parts may be switching already, so only the restore can cancel.
  if (request.upTo && phase === "Confirming" && report) return request.upTo === "Switching" ? next : undefined;
  const isAway = (name: string): boolean => isInOutage(observed.node(name), observed.now ?? 0);
  if (!phaseRule(phase).blocks && [node, current.from ?? node].some(isAway)) return undefined;
  const problem = nodeProblem(observed, current) ?? podProblem(observed, members);
  if (problem !== undefined) return failed(current, problem);
  if (source === "move" && members.some((one) => nodeOfVolume(one) !== current.from))
    return failed(current, "another member of the database has become its primary: try again");
  if ((observed.now ?? 0) - since > (phase === "Stopping" ? STOP_TIMEOUT_MS : PHASE_TIMEOUT_MS))
    return failed(current, `timed out while ${phaseRule(phase).text}`);
  if (phase === "Receiving") {
    if (request.isUploaded) return next;
    const hasPod = usersOf(observed, members).some(({ metadata }) => metadata.uid === id);
    return hasPod ? undefined : failed(current, "the upload was interrupted");
  }
  if (phase === request.upTo) return undefined;
  // Other pods may have come during the copy.
  const shortage = report && following === "Stopping" ? roomProblem(observed, current) : undefined;
  if (shortage !== undefined) return failed(current, shortage);
  if (phase !== "Stopping") return report && next;
  // A lost node never confirms that its pods have ended, and they have no access to the new folder.
  const isRunning = ({ spec }: Pod): boolean => isAvailable(observed, spec.nodeName ?? "");
  return members.some(generationOf) || podsToStop(observed, members, current).some(isRunning) ? undefined : next;
}

/** Skips pods that were created after the volumes were blocked: they cannot mount them, and would be recreated. */
function podsToStop(observed: ClaimObserved, members: readonly PersistentVolume[], { since }: Replacement): Pod[] {
  return usersOf(observed, members).filter(
    ({ metadata, status }) =>
      status?.phase === "Running" || (parseTime(metadata.creationTimestamp ?? "") ?? 0) <= since + CLOCK_MARGIN_MS,
  );
}

/**
 * Leaves out the pods on which another running one depends. A client's open request would otherwise wait for the next
 * pod of its dependency, and that for the end of the client. A cycle, which compose forbids, stops at once.
 */
function clientsFirst(observed: ClaimObserved, pods: readonly Pod[]): readonly Pod[] {
  const running = pods.filter(({ spec }) => isAvailable(observed, spec.nodeName ?? ""));
  const dependencies = running.flatMap(
    ({ metadata }) => parseDependencies(metadata.annotations?.[DEPENDS_ON] ?? "") ?? [],
  );
  const needed = new Set(dependencies.map(({ service }) => service));
  const isFree = ({ metadata }: Pod): boolean => !needed.has(metadata.labels?.[NAME_LABEL] ?? "");
  return running.some(isFree) ? pods.filter(isFree) : pods;
}

/** Returns the write that puts a volume into a phase. The write that unblocks a switched volume raises its epoch. */
export function record(observed: ClaimObserved, volume: PersistentVolume, next: Replacement): ClaimAction {
  const last = replacementOf(volume);
  const commitsFailover = next.isFailover && next.phase === "Switching";
  assert(!commitsFailover || copyRecordOf(volume).fenceMs !== undefined, "only a fenced volume fails over");
  const endsSwitch = last?.phase === "Switching" && last.source !== "class";
  // A failed switch on another node has not touched the volume's folder.
  const hasSwitched = endsSwitch && (next.phase === "Done" || !isPinnedElsewhere(volume, next.node));
  const changed = hasSwitched ? afterSwitch(observed, volume, next) : volume;
  return { type: "writeRecord", volume: withRecord(changed, { operation: next, report: undefined }) };
}

/** Returns what a switch has made of the home's folder. */
function endOfEpoch(observed: ClaimObserved, volume: PersistentVolume, next: Replacement): EpochEnd {
  const at = next.since;
  if (next.phase === "Failed") return { at, outcome: "Continued" };
  if (next.isFailover) return { at, outcome: "Abandoned", lost: lostPeriod(volume) };
  // The switch itself has set the folder aside.
  if (!isPinnedElsewhere(volume, next.node)) return { at, outcome: "Replaced" };
  // The home of a volume with standbys may have changed since the start.
  const tookPart = next.from === homeOf(volume) || isAvailable(observed, homeOf(volume));
  return tookPart ? { at, outcome: "Replaced", request: next.id } : { at, outcome: "Abandoned" };
}

function afterSwitch(observed: ClaimObserved, volume: PersistentVolume, next: Replacement): PersistentVolume {
  assert(generationOf(volume) === undefined, "a generation ends before its volume switches");
  const end = endOfEpoch(observed, volume, next);
  let changed = withRecord(raiseEpoch(volume, end), { isTorn: next.phase === "Failed" || undefined });
  // A failover keeps nothing for an undo, so the previous switch can still be undone.
  if (!next.isFailover)
    changed = withCopies(changed, { kept: { id: next.id, node: end.request ? homeOf(volume) : next.node } });
  if (volume.spec.local) changed = withAnnotations(changed, { [VOLUME_HAS_DATA]: "true" });
  const target = observed.node(next.node);
  // The node may have been removed since the first volume switched. Its folder counts nevertheless.
  if (isPinnedElsewhere(volume, next.node)) return movedTo(changed, target ?? removedNode(volume, next.node));
  if (isPinned(volume)) return changed;
  // All nodes reach this folder, and its label names the one that saves it.
  if (target === undefined || nodeOfVolume(volume) === "" || isAvailable(observed, nodeOfVolume(volume)))
    return changed;
  const labels = { ...changed.metadata.labels, [HOSTNAME_LABEL]: next.node };
  return { ...changed, metadata: { ...changed.metadata, labels } };
}
