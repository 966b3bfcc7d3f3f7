import {
  type NewerFolder,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type RequestProgress,
} from "@trireme/api";
import {
  BACKUP_EXCLUDED,
  IMPORT_FINGERPRINT,
  IMPORT_READ_ONLY,
  IMPORT_STATE,
  MAX_LOSS,
  NO_REQUEST,
  type ReplaceRequest,
  type Replacement,
  READ_ONLY_CLAIM,
  USED_BYTES,
  isReadOnlyFolder,
  VOLUME_HAS_DATA,
  activeReplacementOf,
  conflictCommand,
  epochCheckProblem,
  isConfirmed,
  isPinnedElsewhere,
  phaseRule,
  progressOf,
  recordOf,
  replaceRequestOf,
  replacementOf,
  snapshotsOf,
  withCopies,
  withRecord,
} from "@trireme/contracts";
import { resolveConflict } from "../epoch/decide.ts";
import { removedNode } from "../epoch/raise.ts";
import { advanceReplacement, record } from "./advance-replacement.ts";
import { type ClaimDecision, type ClaimObserved, withAnnotations } from "./claim-decision.ts";
import { isRefusal, membersOf, startReplacement, usersOf } from "./start-replacement.ts";
import { startClassMove } from "./class-move.ts";

type Changes = Readonly<Record<string, string | undefined>>;

interface Step extends Partial<ClaimDecision> {
  /** The new content of the claim's progress. */
  readonly progress?: (Pick<Replacement, "id" | "phase"> & Partial<Replacement>) | undefined;
}

/**
 * Handles the request of a bound claim, and removes it when it has ended. The claim's status shows the progress and
 * the snapshots to users who cannot read the volume.
 */
export function decideRequests(observed: ClaimObserved, volume: PersistentVolume, bound: ClaimDecision): ClaimDecision {
  const { claim } = observed;
  const { progress, ...step } =
    replace(observed, volume) ??
    stopInConflict(observed, volume) ??
    describeVolume(claim, volume) ??
    syncBackups(observed, volume);
  const snapshots = snapshotsOf(volume);
  const shown = progress ? showProgress(progress) : claim.status?.data?.progress;
  const data = { ...(snapshots.length > 0 && { snapshots }), ...(shown && { progress: shown }) };
  const hasData = Object.keys(data).length > 0 || claim.status?.data !== undefined;
  return { ...bound, ...step, status: { ...bound.status, ...(hasData && { data }) } };
}

function showProgress(progress: NonNullable<Step["progress"]>): RequestProgress {
  const { id, message, phase, reason, ref, source, volumes } = progress;
  return {
    id,
    phase,
    message: phase === "Done" || phase === "Failed" ? message : phaseRule(phase).text,
    ...(reason && { reason }),
    ...(source === "class" && phase === "Switching" && { volumeName: volumes?.[1], storageClassName: ref }),
  };
}

/** A pod from before a restore of the cluster's state may run on the older folder. */
function stopInConflict(observed: ClaimObserved, volume: PersistentVolume): Step | undefined {
  const { newer = [], phase } = recordOf(volume).check ?? {};
  if (newer.length === 0) return undefined;
  const running = usersOf(observed, [volume]).filter(({ metadata }) => !metadata.deletionTimestamp);
  const actions = running.map((pod) => ({ type: "stopPod", pod }) as const);
  if (phase !== "Conflict") return { actions };
  const message = `${epochCheckProblem(volume)}: ${conflictCommand(volume)}`;
  return { actions, event: { type: "Warning", reason: "VolumeConflict", message } };
}

/**
 * Holds a request back until the epochs of its volumes are confirmed, since raising one could hide a newer folder.
 * A move to a node that has one of the folders in conflict chooses that folder.
 */
function awaitEpochs(observed: ClaimObserved, first: PersistentVolume, request: ReplaceRequest): Step | undefined {
  const { id, node = "", source } = request;
  const members = membersOf(observed, first, request);
  if (!Array.isArray(members)) return undefined;
  const revision = Number(observed.claim.metadata.resourceVersion);
  const open = members.filter((volume) => !isConfirmed({ volume, revision }));
  // A move that has waited for the reports was requested by a person who had not seen them.
  const isChoice = source === "move" && !request.isHandOver && progressOf(observed.claim, id)?.phase !== "Checking";
  for (const volume of open) {
    const { check } = recordOf(volume);
    // Start the time limit, so that a restore does not wait for a lost home.
    if (check?.phase === "Waiting" && check.since === undefined && !activeReplacementOf(volume))
      return writeRecord(withRecord(volume, { check: { ...check, since: observed.now } }));
    if (check?.phase !== "Conflict") continue;
    const chosen = isChoice && resolveConflict(volume, observed.node(node) ?? removedNode(volume, node));
    const message = `${epochCheckProblem(volume)}: first run \`${conflictCommand(volume)}\``;
    if (!chosen) return { progress: { id, phase: "Failed", message } };
    const isLast = open.length === 1 && members.every((one) => one === volume || !isPinnedElsewhere(one, node));
    const progress = { id, phase: "Done", message: describeChoice(check.newer ?? [], node) } as const;
    return { ...writeRecord(chosen), ...(isLast && { progress }) };
  }
  return open.length > 0 ? { isWaiting: true, progress: { id, phase: "Checking" } } : undefined;
}

function describeChoice(newer: readonly NewerFolder[], chosen: string): string {
  const nodes = newer.map(({ node }) => node);
  if (nodes.includes(chosen)) return `continues from the data on node ${chosen}; other nodes set their folders aside`;
  return `rejected the newer data on ${nodes.join(", ")}, which is set aside; pods start only if node ${chosen} has a folder`;
}

function replace(observed: ClaimObserved, volume: PersistentVolume): Step | undefined {
  const { claim, pods } = observed;
  const request = replaceRequestOf(claim);
  const current = replacementOf(volume);
  const actions = advanceReplacement(observed, volume, request);
  const hasEnded = current?.phase === "Done" || current?.phase === "Failed";
  if (actions !== undefined) return { actions, isWaiting: true, progress: hasEnded ? undefined : current };
  if (hasEnded && (progressOf(claim, current.id)?.phase ?? current.phase) !== current.phase)
    return { progress: current };
  if (request === undefined) return undefined;
  const { id, source } = request;
  const shown = progressOf(claim, id);
  if (shown?.phase === "Done" || shown?.phase === "Failed")
    return end(observed, request, shown.phase === "Done", shown.text);
  if (current?.id === id) return { progress: current };
  if (source === "upload" && !pods.some(({ metadata }) => metadata.uid === id))
    return { ...syncBackups(observed, volume), isWaiting: true };
  const held = awaitEpochs(observed, volume, request);
  if (held !== undefined) return held;
  const started = (source === "class" ? startClassMove : startReplacement)(observed, volume, request);
  // Report no progress until the temporary claim exists, so that the client withdraws a request that is stuck.
  if (Array.isArray(started))
    return { actions: started, isWaiting: true, progress: started.length > 0 ? undefined : { id, phase: "Checking" } };
  if (isRefusal(started)) return { progress: { ...started, id, phase: "Failed" } };
  return started.phase === "Done" ? { progress: started } : { actions: [record(observed, volume, started)] };
}

/** Removes a request whose outcome the claim's status already has. */
function end({ claim, pods }: ClaimObserved, request: ReplaceRequest, isDone: boolean, message: string): Step {
  const isImported = request.source === "upload";
  const isFilled = isImported || (request.source === "snapshot" && claim.metadata.annotations?.[IMPORT_STATE]);
  const withdrawn = { ...claim, spec: { ...claim.spec, replace: NO_REQUEST } };
  const { actions = [] } = annotateClaim(withdrawn, {
    ...(isDone && isFilled && { [IMPORT_STATE]: "complete" }),
    ...(isDone && isImported && { [IMPORT_FINGERPRINT]: undefined, [IMPORT_READ_ONLY]: undefined }),
  });
  const receivers = pods.filter(({ metadata }) => isImported && metadata.uid === request.id);
  return {
    actions: [...receivers.map((pod) => ({ type: "stopPod", pod }) as const), ...actions],
    ...(isDone ? { event: { type: "Normal", reason: "VolumeRestored", message } } : warning(message)),
  };
}

/** Shows facts of the volume on its claim, for users who cannot read the volume. */
function describeVolume(claim: PersistentVolumeClaim, volume: PersistentVolume): Step | undefined {
  const { annotations = {} } = claim.metadata;
  const facts = {
    [USED_BYTES]: volume.metadata.annotations?.[USED_BYTES],
    [READ_ONLY_CLAIM]: isReadOnlyFolder(volume) ? "true" : undefined,
  };
  const isCurrent = Object.entries(facts).every(([key, value]) => annotations[key] === value);
  return isCurrent ? undefined : annotateClaim(claim, facts);
}

/** Copies the claim's choices about backups to the volume, and unlists the snapshots that only a removed node held. */
function syncBackups({ claim, node }: ClaimObserved, volume: PersistentVolume): Step {
  const listed = snapshotsOf(volume);
  const left = listed.filter(({ holder }) => holder === undefined || node(holder) !== undefined);
  if (left.length < listed.length) {
    const marked = withAnnotations(volume, { [VOLUME_HAS_DATA]: "true" });
    return writeRecord(withCopies(marked, { snapshots: left }));
  }
  if (claim.metadata.annotations?.[MAX_LOSS] === undefined && recordOf(volume).copies?.fresh !== undefined)
    return writeRecord(withAnnotations(withCopies(volume, { fresh: undefined }), { [MAX_LOSS]: undefined }));
  const changes = {
    [BACKUP_EXCLUDED]: claim.metadata.annotations?.[BACKUP_EXCLUDED],
    [MAX_LOSS]: claim.metadata.annotations?.[MAX_LOSS],
  };
  const isSame = Object.entries(changes).every(([key, value]) => volume.metadata.annotations?.[key] === value);
  return isSame ? {} : annotateVolume(volume, changes);
}

function warning(message: string): Step {
  return { event: { type: "Warning", reason: "VolumeRequestFailed", message, details: { action: "replace" } } };
}

function writeRecord(volume: PersistentVolume): Step {
  return { actions: [{ type: "writeRecord", volume }], isWaiting: true };
}

function annotateVolume(volume: PersistentVolume, changes: Changes): Step {
  return { actions: [{ type: "writeVolume", volume: withAnnotations(volume, changes) }], isWaiting: true };
}

function annotateClaim(claim: PersistentVolumeClaim, changes: Changes): Step {
  return { actions: [{ type: "writeClaim", claim: withAnnotations(claim, changes) }], isWaiting: true };
}
