import {
  type PersistentVolume,
  type PersistentVolumeClaim,
  REBINDING_CONDITION,
  REPLACED_CONDITION,
  rebindingCondition,
} from "@trireme/api";
import {
  BACKED_UP_CONDITION,
  BACKUP_EXCLUDED,
  FRESH_COPY,
  IMPORT_FINGERPRINT,
  IMPORT_READ_ONLY,
  IMPORT_STATE,
  MAX_LOSS,
  REPLACE_FAILED_CONDITION,
  REPLACE_REQUEST,
  type ReplaceRequest,
  type Replacement,
  SNAPSHOTS,
  USED_BYTES,
  VOLUME_HAS_DATA,
  formatSnapshots,
  phaseRule,
  progressOf,
  replaceRequestOf,
  replacementOf,
  snapshotsOf,
} from "@trireme/contracts";
import { advanceReplacement, record } from "./advance-replacement.ts";
import { type ClaimDecision, type ClaimObserved, withAnnotations } from "./claim-decision.ts";
import { isRefusal, startReplacement } from "./start-replacement.ts";
import { startClassMove } from "./class-move.ts";

type Changes = Readonly<Record<string, string | undefined>>;

interface Step extends Partial<ClaimDecision> {
  /** The new content of the claim's condition. */
  readonly progress?: (Pick<Replacement, "id" | "phase"> & Partial<Replacement>) | undefined;
}

const PROGRESS_CONDITIONS = new Set([REPLACED_CONDITION, REPLACE_FAILED_CONDITION, REBINDING_CONDITION]);

/**
 * Handles the requests in the annotations of a bound claim, and removes each when it has ended. The conditions show
 * the progress and the snapshots to users who cannot read the volume.
 */
export function decideRequests(observed: ClaimObserved, volume: PersistentVolume, bound: ClaimDecision): ClaimDecision {
  const { claim } = observed;
  const { progress, ...step } = replace(observed, volume) ?? copyUsage(claim, volume) ?? syncBackups(observed, volume);
  const snapshots = volume.metadata.annotations?.[SNAPSHOTS];
  const { conditions: present = [], ...status } = bound.status ?? {};
  const conditions = [
    ...present.filter(({ type }) => type !== BACKED_UP_CONDITION && !PROGRESS_CONDITIONS.has(type)),
    ...(snapshots ? [{ type: BACKED_UP_CONDITION, status: "True", message: snapshots }] : []),
    ...(progress
      ? conditionsOf(progress)
      : (claim.status?.conditions?.filter(({ type }) => PROGRESS_CONDITIONS.has(type)) ?? [])),
  ];
  return { ...bound, ...step, status: { ...status, ...(conditions.length > 0 && { conditions }) } };
}

function conditionsOf({ id, phase, message, reason, source, ref, volumes }: NonNullable<Step["progress"]>) {
  const isRebinding = source === "class" && phase === "Switching";
  const text = phase === "Done" || phase === "Failed" ? message : phaseRule(phase).text;
  const status = phase === "Done" ? "True" : "False";
  return [
    { type: REPLACED_CONDITION, status, reason: phase, message: `${id}: ${text}` },
    ...(isRebinding ? [rebindingCondition(volumes?.[1], ref)] : []),
    ...(reason ? [{ type: REPLACE_FAILED_CONDITION, status: "True", reason, message: id }] : []),
  ];
}

function replace(observed: ClaimObserved, volume: PersistentVolume): Step | undefined {
  const { claim, pods } = observed;
  const [request, current] = [replaceRequestOf(claim), replacementOf(volume)];
  const actions = advanceReplacement(observed, volume, request);
  const hasEnded = current?.phase === "Done" || current?.phase === "Failed";
  if (actions !== undefined) return { actions, isWaiting: true, progress: hasEnded ? undefined : current };
  if (hasEnded && (progressOf(claim, current.id)?.phase ?? current.phase) !== current.phase)
    return { progress: current };
  if (request === undefined) {
    if (claim.metadata.annotations?.[REPLACE_REQUEST] === undefined) return undefined;
    return end(observed, undefined, false, `the annotation ${REPLACE_REQUEST} is malformed`);
  }
  const { id, source } = request;
  const shown = progressOf(claim, id);
  if (shown?.phase === "Done" || shown?.phase === "Failed")
    return end(observed, request, shown.phase === "Done", shown.text);
  if (current?.id === id) return { progress: current };
  if (source === "upload" && !pods.some(({ metadata }) => metadata.uid === id))
    return { ...syncBackups(observed, volume), isWaiting: true };
  const started = (source === "class" ? startClassMove : startReplacement)(observed, volume, request);
  // Report no progress until the temporary claim exists, so that the client withdraws a request that is stuck.
  if (Array.isArray(started))
    return { actions: started, isWaiting: true, progress: started.length > 0 ? undefined : { id, phase: "Checking" } };
  if (isRefusal(started)) return { progress: { ...started, id, phase: "Failed" } };
  return started.phase === "Done" ? { progress: started } : { actions: [record(observed, volume, started)] };
}

/** Removes a request whose outcome the claim's condition already has. */
function end(
  { claim, pods }: ClaimObserved,
  request: ReplaceRequest | undefined,
  isDone: boolean,
  message: string,
): Step {
  const isImported = request?.source === "upload";
  const isFilled = isImported || (request?.source === "snapshot" && claim.metadata.annotations?.[IMPORT_STATE]);
  const { actions = [] } = annotateClaim(claim, {
    [REPLACE_REQUEST]: undefined,
    ...(isDone && isFilled && { [IMPORT_STATE]: "complete" }),
    ...(isDone && isImported && { [IMPORT_FINGERPRINT]: undefined, [IMPORT_READ_ONLY]: undefined }),
  });
  const receivers = pods.filter(({ metadata }) => isImported && metadata.uid === request.id);
  return {
    actions: [...receivers.map((pod) => ({ type: "stopPod", pod }) as const), ...actions],
    ...(isDone ? { event: { type: "Normal", reason: "VolumeRestored", message } } : warning(message)),
  };
}

function copyUsage(claim: PersistentVolumeClaim, { metadata }: PersistentVolume): Step | undefined {
  const used = metadata.annotations?.[USED_BYTES];
  return used === claim.metadata.annotations?.[USED_BYTES] ? undefined : annotateClaim(claim, { [USED_BYTES]: used });
}

/** Copies the claim's choices about backups to the volume, and unlists the snapshots that only a removed node held. */
function syncBackups({ claim, node }: ClaimObserved, volume: PersistentVolume): Step {
  const listed = snapshotsOf(volume);
  const left = listed.filter(({ holder }) => holder === undefined || node(holder) !== undefined);
  const changes = {
    [BACKUP_EXCLUDED]: claim.metadata.annotations?.[BACKUP_EXCLUDED],
    [MAX_LOSS]: claim.metadata.annotations?.[MAX_LOSS],
    ...(claim.metadata.annotations?.[MAX_LOSS] === undefined && { [FRESH_COPY]: undefined }),
    ...(left.length < listed.length && { [SNAPSHOTS]: formatSnapshots(left), [VOLUME_HAS_DATA]: "true" }),
  };
  const isSame = Object.entries(changes).every(([key, value]) => volume.metadata.annotations?.[key] === value);
  return isSame ? {} : annotateVolume(volume, changes);
}

function warning(message: string): Step {
  return { event: { type: "Warning", reason: "VolumeRequestFailed", message, details: { action: "replace" } } };
}

function annotateVolume(volume: PersistentVolume, changes: Changes): Step {
  return { actions: [{ type: "writeVolume", volume: withAnnotations(volume, changes) }], isWaiting: true };
}

function annotateClaim(claim: PersistentVolumeClaim, changes: Changes): Step {
  return { actions: [{ type: "writeClaim", claim: withAnnotations(claim, changes) }], isWaiting: true };
}
