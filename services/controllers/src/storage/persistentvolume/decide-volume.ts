import {
  type Namespace,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type PersistentVolumeStatus,
  controllerOf,
  formatTime,
  parseTime,
} from "@trireme/api";
import { type Cutoff, msUntilExpired } from "@trireme/base";
import {
  BACKUP_NODE,
  LOCAL_PATH_FINALIZER,
  LOCAL_PATH_PROVISIONER,
  PART_OF_LABEL,
  VOLUME_NAMESPACE,
  VOLUME_RELEASED_AT,
  VOLUME_REQUESTED,
  hasExternalDeleter,
  isDiscarded,
  isRestoredBetween,
  keptPhaseOf,
  namespaceIdentity,
  progressOf,
  replacementOf,
  withRecord,
} from "@trireme/contracts";
import type { EventSpec } from "../../shared/context.ts";
import { PROVISIONED_BY } from "./claim-decision.ts";
import { BOUND_BY_CONTROLLER } from "./decide-claim.ts";

/** Finalizer that blocks deletion of a volume while it is bound. */
export const VOLUME_PROTECTION = "kubernetes.io/pv-protection";

/** Bounds the objects that a tenant can leave behind by creating and deleting claims. */
const MAX_KEPT_PER_NAMESPACE = 100;

/** Observed state of a volume. */
export interface VolumeObserved {
  readonly volume: PersistentVolume;
  /** The claim referenced by `spec.claimRef`, if it exists. */
  readonly claim: PersistentVolumeClaim | undefined;
  /** Whether the node of a local volume exists. True for other volumes. */
  readonly hasNode: boolean;
  /** The namespace of `spec.claimRef`, if it exists. */
  readonly namespace?: Namespace | undefined;
  /** Without it, a volume is deleted together with its claim. */
  readonly retention?: Retention;
}

interface Retention {
  readonly now: number;
  readonly cutoff: Cutoff;
  /** The current revision of the store. */
  readonly revision: number;
  readonly keepMs: number;
  /** Returns the volumes of the same namespace that are kept for an undo. */
  readonly kept: () => readonly PersistentVolume[];
}

export type VolumeAction =
  /** Updates the volume to release a claimRef reservation that never resulted in a binding, or its annotations. */
  | { readonly type: "write"; readonly volume: PersistentVolume }
  | { readonly type: "writeRecord"; readonly volume: PersistentVolume }
  /** Marks the volume as released once a live read confirms that it is unclaimed. */
  | { readonly type: "keep"; readonly volume: PersistentVolume }
  /** Deletes the volume once a live read confirms that it is unclaimed. */
  | { readonly type: "delete" }
  /** Removes finalizers once a live read confirms that the volume is unclaimed. */
  | { readonly type: "release"; readonly finalizers: readonly string[] };

export interface VolumeDecision {
  readonly action?: VolumeAction;
  readonly status?: PersistentVolumeStatus;
  readonly event?: EventSpec;
  readonly requeueAfterMs?: number;
}

/** Returns the new phase of a volume, and whether to release or delete it. */
export function decideVolume(observed: VolumeObserved): VolumeDecision {
  const { volume, claim, hasNode, namespace } = observed;
  const { claimRef } = volume.spec;
  const isOwn = claim !== undefined && claimRef?.uid === claim.metadata.uid;
  const isBound = isOwn && claim.spec.volumeName === volume.metadata.name;
  if (volume.metadata.deletionTimestamp !== undefined) {
    // The finalizer of an external provisioner waits for this phase.
    const isReleased = hasExternalDeleter(volume.spec) && Boolean(claimRef?.uid) && !isOwn;
    return { ...(isReleased && { status: { phase: "Released" } }), ...releaseFinalizers(volume, isBound, hasNode) };
  }
  // A move to another class leaves its replacement on the volume that the claim does not keep.
  if (claimRef?.uid === movedUid(volume) && replacementOf(volume) !== undefined)
    return { action: { type: "writeRecord", volume: withRecord(volume, { operation: undefined, report: undefined }) } };
  if (claimRef === undefined || !claimRef.uid) return { status: { phase: "Available" } };
  if (isBound) return { status: { phase: "Bound" }, ...markBound(volume, claim, namespace) };
  if (!isOwn) return keepForUndo(observed) ?? reclaim(volume);
  // The claim is about to be bound to the volume.
  if (!claim.spec.volumeName) return {};
  const move = replacementOf(volume);
  if (move?.source !== "class") return releaseReservation(volume);
  // The target of a move is marked as done one write before the claim switches to it.
  return move.phase === "Done" && progressOf(claim, move.id)?.phase === "Switching" ? {} : releaseMoved(observed);
}

const movedUid = ({ metadata }: PersistentVolume): string => `moved-${metadata.uid}`;

/** Releases the old volume of a move to another class, as if its claim had been deleted. */
function releaseMoved({ volume, namespace }: VolumeObserved): VolumeDecision {
  const { [BACKUP_NODE]: _, ...annotations } = volume.metadata.annotations ?? {};
  const marked = { ...annotations, ...(namespace && { [VOLUME_NAMESPACE]: namespaceIdentity(namespace) }) };
  const spec = { ...volume.spec, claimRef: { ...volume.spec.claimRef, uid: movedUid(volume) } };
  return {
    status: { phase: keptPhaseOf(spec) },
    action: { type: "keep", volume: withAnnotations({ ...volume, spec }, marked) },
  };
}

/** Records the namespace that may restore a volume. This cannot wait, since the namespace may be deleted. */
function markBound(volume: PersistentVolume, claim: PersistentVolumeClaim, namespace?: Namespace): VolumeDecision {
  const { [VOLUME_RELEASED_AT]: releasedAt, ...annotations } = volume.metadata.annotations ?? {};
  // An administrator has bound the volume, possibly in another namespace.
  if (releasedAt !== undefined) {
    const { [VOLUME_NAMESPACE]: _, ...rest } = annotations;
    return { action: { type: "write", volume: withAnnotations(volume, rest) } };
  }
  // Outside of projects, a CSI volume is deleted with its claim, as in Kubernetes.
  const isOfProject = [claim, namespace].some(
    (one) => one?.metadata.labels?.[PART_OF_LABEL] === claim.metadata.namespace,
  );
  const requested =
    hasExternalDeleter(volume.spec) && isOfProject ? claim.spec.resources?.requests?.["storage"] : undefined;
  if (annotations[PROVISIONED_BY] !== LOCAL_PATH_PROVISIONER && requested === undefined) return {};
  if (namespace === undefined || ["Pod", "PersistentVolumeClaim"].includes(controllerOf(claim)?.kind ?? "")) return {};
  if (annotations[VOLUME_NAMESPACE] !== undefined && annotations[VOLUME_REQUESTED] === requested) return {};
  // The cached claim may be of an earlier namespace of this name. Revisions overrule the times of a wrong clock.
  const isEarlier = (namespace.metadata.creationTimestamp ?? "") > (claim.metadata.creationTimestamp ?? "");
  if (isEarlier && !(Number(claim.metadata.resourceVersion) > Number(namespace.metadata.resourceVersion))) return {};
  const marked = {
    ...annotations,
    [VOLUME_NAMESPACE]: namespaceIdentity(namespace),
    ...(requested && { [VOLUME_REQUESTED]: requested }),
  };
  return { action: { type: "write", volume: withAnnotations(volume, marked) } };
}

/** Delays the deletion of a released volume. Returns undefined if it is due. */
function keepForUndo({ volume, hasNode, retention }: VolumeObserved): VolumeDecision | undefined {
  // Revoke the node's access to the backups: they are stored under the claim's name, which may be reused.
  const { [BACKUP_NODE]: _, ...annotations } = volume.metadata.annotations ?? {};
  if (!retention?.keepMs || !hasNode || isDiscarded(volume) || annotations[VOLUME_NAMESPACE] === undefined)
    return undefined;
  if (volume.spec.persistentVolumeReclaimPolicy !== "Delete") return undefined;
  const status = { phase: keptPhaseOf(volume.spec) };
  const releasedAt = parseTime(annotations[VOLUME_RELEASED_AT] ?? "");
  if (releasedAt === undefined) {
    const marked = { ...annotations, [VOLUME_RELEASED_AT]: formatTime(retention.now) };
    return { status, action: { type: "keep", volume: withAnnotations(volume, marked) } };
  }
  // An undo after the backup may have bound the volume again, so it may hold the newest data.
  if (isRestoredBetween(Number(volume.metadata.resourceVersion), retention.revision)) {
    const spec = { ...volume.spec, persistentVolumeReclaimPolicy: "Retain" };
    const message =
      "The volume may have been used since the backup of the cluster, so its reclaim policy is now Retain";
    return {
      action: { type: "keep", volume: { ...volume, spec } },
      event: { type: "Warning", reason: "VolumeRetained", message },
    };
  }
  const requeueAfterMs = msUntilExpired(releasedAt, retention.keepMs, retention.cutoff);
  const newer = retention.kept().filter((other) => releaseOrder(other) > releaseOrder(volume));
  return requeueAfterMs > 0 && newer.length < MAX_KEPT_PER_NAMESPACE ? { status, requeueAfterMs } : undefined;
}

function releaseOrder({ metadata }: PersistentVolume): string {
  return `${metadata.annotations?.[VOLUME_RELEASED_AT]} ${metadata.name}`;
}

function withAnnotations(volume: PersistentVolume, annotations: Record<string, string>): PersistentVolume {
  return { ...volume, metadata: { ...volume.metadata, annotations } };
}

function releaseFinalizers(volume: PersistentVolume, isBound: boolean, hasNode: boolean): VolumeDecision {
  const present = volume.metadata.finalizers ?? [];
  const removable = [
    ...(isBound ? [] : [VOLUME_PROTECTION]),
    // If the node is gone, so is the directory, and no agent is left to remove this finalizer.
    ...(isBound || hasNode ? [] : [LOCAL_PATH_FINALIZER]),
  ].filter((one) => present.includes(one));
  if (removable.length === 0) return {};
  return { action: { type: "release", finalizers: removable } };
}

/** Handles a volume whose claim was bound to a different volume. */
function releaseReservation(volume: PersistentVolume): VolumeDecision {
  if (volume.metadata.annotations?.[PROVISIONED_BY] !== undefined) return reclaim(volume);
  const { claimRef, ...spec } = volume.spec;
  const { [BOUND_BY_CONTROLLER]: chosenByUs, ...annotations } = volume.metadata.annotations ?? {};
  // Keep an administrator's reservation for the next claim of this name.
  const { uid: _, ...reserved } = claimRef!;
  const free = { ...volume, spec: chosenByUs === undefined ? { ...spec, claimRef: reserved } : spec };
  return { action: { type: "write", volume: { ...free, metadata: { ...volume.metadata, annotations } } } };
}

function reclaim(volume: PersistentVolume): VolumeDecision {
  const { name } = volume.metadata;
  const failed = (reason: string, message: string): VolumeDecision => {
    const event = volume.status?.phase === "Failed" ? {} : { event: { type: "Warning", reason, message } as const };
    return { status: { phase: "Failed", reason, message }, ...event };
  };
  switch (volume.spec.persistentVolumeReclaimPolicy) {
    case "Delete": {
      const provisioner = volume.metadata.annotations?.[PROVISIONED_BY];
      if (provisioner === LOCAL_PATH_PROVISIONER) return { action: { type: "delete" }, status: { phase: "Released" } };
      // The external provisioner deletes the volume once it is Released.
      if (provisioner !== undefined || volume.spec.csi !== undefined) return { status: { phase: "Released" } };
      return failed(
        "VolumeFailedDelete",
        `error getting deleter volume plugin for volume "${name}": no deletable volume plugin matched`,
      );
    }
    case "Recycle":
      return failed("VolumeFailedRecycle", "No recycler plugin found for the volume!");
    default:
      return { status: { phase: "Released" } };
  }
}
