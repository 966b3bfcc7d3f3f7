import {
  HOSTNAME_LABEL,
  NO_PROVISIONER,
  type Node,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type PersistentVolumeClaimStatus,
  SELECTED_NODE,
  type StorageClass,
  defaultClassOf,
} from "@trireme/api";
import {
  LOCAL_PATH_FINALIZER,
  LOCAL_PATH_PROVISIONER,
  LOCAL_PATH_ROOT,
  PART_OF_LABEL,
  RESTORED_FROM,
  VOLUME_HAS_DATA,
  VOLUME_NAMESPACE,
  VOLUME_RELEASED_AT,
  VOLUME_REQUESTED,
  isDiscarded,
  namespaceIdentity,
  replaceRequestOf,
} from "@trireme/contracts";
import {
  BIND_COMPLETED,
  canProvisionOn,
  storageOf,
  nodeCanAccessVolume,
  volumeSatisfies,
  volumeSuits,
} from "@trireme/scheduling";
import type { EventSpec } from "../../shared/context.ts";
import { affinityTo } from "../epoch/raise.ts";
import { advanceReplacement } from "./advance-replacement.ts";
import {
  type ClaimAction,
  type ClaimDecision,
  type ClaimObserved,
  PROVISIONED_BY,
  STORAGE_PROVISIONER,
  withProvisioner,
} from "./claim-decision.ts";
import { decideRequests } from "./decide-requests.ts";
import { followWriter } from "./folder-node.ts";
import { isSpentTarget } from "./class-move.ts";
import { mountNodeOf } from "./start-replacement.ts";

/** Finalizer that blocks deletion of a claim while a pod uses it. */
export const CLAIM_PROTECTION = "kubernetes.io/pvc-protection";
/** Standard PV binder annotations, which external tools read. */
export const BOUND_BY_CONTROLLER = "pv.kubernetes.io/bound-by-controller";

const NOTHING: ClaimDecision = { actions: [] };

/** Returns the writes that bind or provision a claim's volume, as Kubernetes' volume controller does. */
export function decideClaim(observed: ClaimObserved): ClaimDecision {
  const { claim, classes, pods } = observed;
  if (claim.metadata.deletionTimestamp !== undefined) {
    const volume = named(observed.volumes, claim.spec.volumeName);
    const actions = volume && isClaimOf(volume, claim) && advanceReplacement(observed, volume, undefined);
    if (actions) return { actions, isWaiting: true };
    const isProtected = (claim.metadata.finalizers ?? []).includes(CLAIM_PROTECTION);
    return isProtected && pods.length === 0 ? { actions: [{ type: "unprotect" }] } : NOTHING;
  }
  if (isSpentTarget(observed)) return { actions: [{ type: "deleteClaim" }] };
  if (claim.spec.volumeName)
    return claim.metadata.annotations?.[BIND_COMPLETED] ? checkBinding(observed) : bindByName(observed);
  if (claim.spec.storageClassName === undefined) {
    const storageClassName = defaultClassOf(classes)?.metadata.name;
    // A default StorageClass applies retroactively to existing unbound claims.
    if (storageClassName !== undefined) {
      return { actions: [{ type: "writeClaim", claim: { ...claim, spec: { ...claim.spec, storageClassName } } }] };
    }
  }
  return bindDeleted(observed) ?? bindOrProvision(observed);
}

/**
 * Binds a restored claim to the volume of the deleted one. Returns undefined if that volume no longer exists. A
 * tenant can write the claim's annotation, so only the volume and the Namespace are trusted.
 */
function bindDeleted({ claim, namespace, volumes }: ClaimObserved): ClaimDecision | undefined {
  const deleted = claim.metadata.annotations?.[RESTORED_FROM];
  if (!deleted) return undefined;
  const previous = { ...claim, metadata: { ...claim.metadata, uid: deleted } };
  const volume = volumes.find((one) => one.spec.claimRef?.uid === deleted && isClaimOf(one, previous));
  if (volume === undefined || isDiscarded(volume)) return undefined;
  const { [VOLUME_RELEASED_AT]: _, ...annotations } = volume.metadata.annotations ?? {};
  const isSameNamespace = namespace !== undefined && annotations[VOLUME_NAMESPACE] === namespaceIdentity(namespace);
  // Quotas charge the claim's class and request.
  const storage = annotations[VOLUME_REQUESTED];
  const isCharged =
    claim.spec.storageClassName === volume.spec.storageClassName &&
    storageOf(claim.spec.resources?.requests) >= storageOf(storage ? { storage } : volume.spec.capacity);
  if (isSameNamespace && isCharged) return bindTo(claim, { ...volume, metadata: { ...volume.metadata, annotations } });
  const reason = isSameNamespace ? "has another class or is larger" : "is not reserved for this namespace";
  const message = `the volume of the deleted claim ${reason}: remove the annotation ${RESTORED_FROM} to get an empty one`;
  return { actions: [], status: { phase: "Pending" }, event: { type: "Warning", reason: "FailedBinding", message } };
}

/** Verifies that a bound claim's volume still exists and is still bound to it. */
function checkBinding(observed: ClaimObserved): ClaimDecision {
  const { claim, volumes } = observed;
  const volume = named(volumes, claim.spec.volumeName);
  if (volume === undefined) {
    const replacement = restoredVolume(observed);
    if (replacement !== undefined) return { actions: [{ type: "provision", volume: replacement }] };
    return lost(claim, "ClaimLost", "Bound claim has lost its PersistentVolume. Data on the volume is lost!");
  }
  if (volume.spec.claimRef === undefined) return bindTo(claim, volume);
  if (!isClaimOf(volume, claim)) {
    return lost(claim, "ClaimMisbound", "Two claims are bound to the same volume, this one is bound incorrectly");
  }
  const binding = bindTo(claim, volume);
  if (binding.actions.length > 0) return binding;
  return (
    expansion(claim, volume) ??
    followWriter(observed, volume, () => mountNodeOf(observed, [volume])) ??
    decideRequests(observed, volume, binding)
  );
}

/** Raises the capacity of a local-path volume to its claim's request. Admission has checked the StorageClass. */
function expansion({ spec }: PersistentVolumeClaim, volume: PersistentVolume): ClaimDecision | undefined {
  const storage = spec.resources?.requests?.["storage"];
  if (storage === undefined || volume.metadata.annotations?.[PROVISIONED_BY] !== LOCAL_PATH_PROVISIONER)
    return undefined;
  if (storageOf({ storage }) <= storageOf(volume.spec.capacity)) return undefined;
  const expanded = { ...volume, spec: { ...volume.spec, capacity: { storage } } };
  const message = `Resize volume ${volume.metadata.name} to ${storage} succeeded`;
  return {
    actions: [{ type: "writeVolume", volume: expanded }],
    event: { type: "Normal", reason: "VolumeResizeSuccessful", message },
  };
}

/** Returns a volume for a claim that has lost its own and is being restored. Reuses the old volume's name. */
function restoredVolume({ claim, classes, node }: ClaimObserved): PersistentVolume | undefined {
  const target = restoreTargetOf(claim);
  const storageClass = classes.find(({ metadata }) => metadata.name === claim.spec.storageClassName);
  const home = target === undefined ? undefined : node(target);
  if (home === undefined || storageClass === undefined) return undefined;
  const { volumeName } = claim.spec;
  const isOwn = volumeName === `pvc-${claim.metadata.uid}` || wasBoundAfterUndo(claim);
  return isOwn ? localPathVolume(claim, storageClass, home, volumeName) : undefined;
}

/** Returns the node on which a claim without a volume is to be restored. */
function restoreTargetOf(claim: PersistentVolumeClaim): string | undefined {
  const request = replaceRequestOf(claim);
  return request?.source === "snapshot" ? request.node : undefined;
}

/** Whether the claim's volume is named after a deleted claim. The status proves the binding, since tenants cannot write it. */
function wasBoundAfterUndo({ metadata, spec, status }: PersistentVolumeClaim): boolean {
  const isRestored = metadata.annotations?.[RESTORED_FROM] !== undefined;
  return isRestored && status?.capacity !== undefined && /^pvc-[0-9a-f-]{36}$/.test(spec.volumeName ?? "");
}

function lost(claim: PersistentVolumeClaim, reason: string, message: string): ClaimDecision {
  const event = claim.status?.phase === "Lost" ? {} : { event: { type: "Warning", reason, message } as const };
  const proof = wasBoundAfterUndo(claim) ? claim.status : {};
  return { actions: [], status: { ...proof, phase: "Lost" }, ...event };
}

/** Binds a claim to the volume named in its `spec.volumeName`. */
function bindByName({ claim, volumes }: ClaimObserved): ClaimDecision {
  const volume = named(volumes, claim.spec.volumeName);
  const pending = { actions: [], status: { phase: "Pending" } };
  if (volume === undefined) return pending;
  const { claimRef } = volume.spec;
  if (claimRef !== undefined && !isClaimOf(volume, claim)) {
    const message = `volume "${volume.metadata.name}" already bound to a different claim.`;
    return { ...pending, event: { type: "Warning", reason: "FailedBinding", message } };
  }
  if (!volumeSatisfies(claim, volume)) {
    const message = `Cannot bind to requested volume "${volume.metadata.name}": requested PV is too small or has a different access mode or volume mode`;
    return { ...pending, event: { type: "Warning", reason: "VolumeMismatch", message } };
  }
  return bindTo(claim, volume);
}

function bindOrProvision({ claim, volumes, classes, node }: ClaimObserved): ClaimDecision {
  const reserved = volumes.find((volume) => isReservedFor(volume, claim));
  if (reserved !== undefined) return bindTo(claim, reserved);
  const className = claim.spec.storageClassName ?? "";
  const storageClass = classes.find(({ metadata }) => metadata.name === className);
  const pending = { actions: [], status: { phase: "Pending" } };
  const pendingWith = (type: EventSpec["type"], reason: string, message: string): ClaimDecision => ({
    ...pending,
    event: { type, reason, message },
  });
  const chosen = restoreTargetOf(claim) ?? claim.metadata.annotations?.[SELECTED_NODE];
  const isLate = storageClass?.volumeBindingMode === "WaitForFirstConsumer";
  if (isLate && chosen === undefined) {
    return pendingWith("Normal", "WaitForFirstConsumer", "waiting for first consumer to be created before binding");
  }
  const target = isLate ? node(chosen!) : undefined;
  const match = volumes
    .filter((volume) => volumeSuits(claim, volume) && (target === undefined || nodeCanAccessVolume(volume, target)))
    .toSorted(bySize)[0];
  if (match !== undefined) return bindTo(claim, match);
  if (className === "") {
    const message = "no persistent volumes available for this claim and no storage class is set";
    return pendingWith("Normal", "FailedBinding", message);
  }
  if (storageClass === undefined) {
    return pendingWith("Warning", "ProvisioningFailed", `storageclass.storage.k8s.io "${className}" not found`);
  }
  // The selected node is gone or unsuitable. Clear the annotation so that the scheduler picks again.
  if (isLate && (target === undefined || !canProvisionOn(storageClass, target)))
    return clearSelectedNode(claim, chosen!);
  const { provisioner } = storageClass;
  if (provisioner === NO_PROVISIONER) {
    return pendingWith("Normal", "FailedBinding", "no persistent volumes available for this claim");
  }
  if (provisioner !== LOCAL_PATH_PROVISIONER) {
    const decision = pendingWith(
      "Normal",
      "ExternalProvisioning",
      `Waiting for a volume to be created either by the external provisioner '${provisioner}' or manually by the system administrator. If volume creation is delayed, please verify that the provisioner is running and correctly registered.`,
    );
    if (claim.metadata.annotations?.[STORAGE_PROVISIONER] === provisioner) return decision;
    return { ...decision, actions: [{ type: "writeClaim", claim: withProvisioner(claim, provisioner) }] };
  }
  const problem = localPathProblem(claim, storageClass);
  if (problem !== undefined) {
    const message = `failed to provision volume with StorageClass "${className}": ${problem}`;
    return pendingWith("Warning", "ProvisioningFailed", message);
  }
  return { ...pending, actions: [{ type: "provision", volume: localPathVolume(claim, storageClass, target!) }] };
}

/** Returns why the built-in provisioner does not support a claim, or undefined if it does. */
function localPathProblem({ spec }: PersistentVolumeClaim, storageClass: StorageClass): string | undefined {
  if (storageClass.volumeBindingMode !== "WaitForFirstConsumer") {
    return "volumeBindingMode must be WaitForFirstConsumer, since the volume is created on the node of the first pod";
  }
  if (spec.volumeMode === "Block") return "volumeMode Block is not supported, use Filesystem";
  if (spec.volumeAttributesClassName) return "claim.spec.volumeAttributesClassName needs a CSI provisioner";
  if (spec.selector !== undefined) return "claim.spec.selector is not supported for dynamic provisioning";
  // Provisioning an empty volume instead of a clone would look like data loss.
  if (spec.dataSource !== undefined || spec.dataSourceRef !== undefined) {
    return "claim.spec.dataSource is not supported: only a CSI provisioner can clone volumes and restore snapshots";
  }
  const unsupported = spec.accessModes?.find((mode) => mode !== "ReadWriteOnce" && mode !== "ReadWriteOncePod");
  return unsupported === undefined
    ? undefined
    : `access mode ${unsupported} is not supported, use ReadWriteOnce or ReadWriteOncePod`;
}

/** Builds a local-path volume for a claim. The node agent creates its directory on first mount. */
function localPathVolume(
  claim: PersistentVolumeClaim,
  storageClass: StorageClass,
  node: Node,
  volumeName = `pvc-${claim.metadata.uid}`,
): PersistentVolume {
  const { uid = "", name, namespace = "" } = claim.metadata;
  return {
    apiVersion: "v1",
    kind: "PersistentVolume",
    metadata: {
      name: volumeName,
      labels: { [HOSTNAME_LABEL]: node.metadata.name },
      annotations: {
        [PROVISIONED_BY]: LOCAL_PATH_PROVISIONER,
        // No pod may use the volume before it is restored.
        ...(replaceRequestOf(claim)?.source === "snapshot" && { [VOLUME_HAS_DATA]: "true" }),
      },
      finalizers: [LOCAL_PATH_FINALIZER],
    },
    spec: {
      accessModes: claim.spec.accessModes ?? [],
      capacity: { storage: claim.spec.resources?.requests?.["storage"] ?? "0" },
      claimRef: { apiVersion: "v1", kind: "PersistentVolumeClaim", namespace, name, uid },
      persistentVolumeReclaimPolicy: storageClass.reclaimPolicy ?? "Delete",
      storageClassName: storageClass.metadata.name,
      volumeMode: "Filesystem",
      local: { path: `${node.metadata.annotations?.[LOCAL_PATH_ROOT]}/${volumeName}` },
      nodeAffinity: affinityTo(node),
    },
  };
}

/**
 * Binds a claim to a volume. Updates the volume first, so that the claim never references a volume that another claim
 * can still bind.
 */
function bindTo(claim: PersistentVolumeClaim, volume: PersistentVolume): ClaimDecision {
  const { uid = "", name, namespace = "" } = claim.metadata;
  const actions: ClaimAction[] = [];
  if (volume.spec.claimRef?.uid !== uid) {
    const claimRef = { apiVersion: "v1", kind: "PersistentVolumeClaim", namespace, name, uid };
    const bound = { ...volume, spec: { ...volume.spec, claimRef } };
    const chosenByUs = volume.spec.claimRef === undefined;
    actions.push({ type: "writeVolume", volume: chosenByUs ? annotated(bound, BOUND_BY_CONTROLLER, "yes") : bound });
  }
  if (claim.spec.volumeName !== volume.metadata.name || !claim.metadata.annotations?.[BIND_COMPLETED]) {
    const named = { ...claim, spec: { ...claim.spec, volumeName: volume.metadata.name } };
    const chosenByUs = !claim.spec.volumeName;
    const completed = annotated(named, BIND_COMPLETED, "yes");
    actions.push({
      type: "writeClaim",
      claim: chosenByUs ? annotated(completed, BOUND_BY_CONTROLLER, "yes") : completed,
    });
  }
  return { actions, status: boundStatus(claim, volume) };
}

/** Once a CSI volume is bound, its resizer and node own the status: the file system grows later than the volume. */
function boundStatus({ status }: PersistentVolumeClaim, { spec }: PersistentVolume): PersistentVolumeClaimStatus {
  const { accessModes = [], capacity = {}, csi, volumeAttributesClassName: name } = spec;
  if (csi !== undefined && status?.phase === "Bound") return { ...status, accessModes };
  return { phase: "Bound", accessModes, capacity, ...(name && { currentVolumeAttributesClassName: name }) };
}

function clearSelectedNode(claim: PersistentVolumeClaim, node: string): ClaimDecision {
  const { [SELECTED_NODE]: _, ...annotations } = claim.metadata.annotations ?? {};
  const next = { ...claim, metadata: { ...claim.metadata, annotations } };
  const message = `cannot provision a volume on node "${node}": rescheduling`;
  return {
    actions: [{ type: "writeClaim", claim: next }],
    status: { phase: "Pending" },
    event: { type: "Warning", reason: "ProvisioningFailed", message },
  };
}

/** Whether the volume's claimRef points to this claim. A claimRef without a UID matches by name. */
export function isClaimOf({ spec: { claimRef } }: PersistentVolume, { metadata }: PersistentVolumeClaim): boolean {
  if (claimRef?.name !== metadata.name || claimRef.namespace !== metadata.namespace) return false;
  return !claimRef.uid || claimRef.uid === metadata.uid;
}

/** Whether a volume was provisioned for the claim, or was pre-bound by an administrator and satisfies the claim. */
function isReservedFor(volume: PersistentVolume, claim: PersistentVolumeClaim): boolean {
  if (volume.spec.claimRef === undefined || volume.metadata.deletionTimestamp !== undefined) return false;
  if (!isClaimOf(volume, claim)) return false;
  if (volume.spec.claimRef.uid) return true;
  // As in Kubernetes, a reservation overrides the class. But a project's former folder must not replace a new volume.
  const isOfProject = volume.metadata.labels?.[PART_OF_LABEL] === claim.metadata.namespace;
  const sameClass = (volume.spec.storageClassName ?? "") === (claim.spec.storageClassName ?? "");
  return (sameClass || !isOfProject) && volumeSatisfies(claim, volume);
}

function named(volumes: readonly PersistentVolume[], name: string | undefined): PersistentVolume | undefined {
  return volumes.find(({ metadata }) => metadata.name === name);
}

function annotated<T extends { metadata: { annotations?: Record<string, string> } }>(
  of: T,
  key: string,
  to: string,
): T {
  return { ...of, metadata: { ...of.metadata, annotations: { ...of.metadata.annotations, [key]: to } } };
}

/** Smallest first, to keep large volumes for large claims. */
function bySize(a: PersistentVolume, b: PersistentVolume): number {
  const difference = storageOf(a.spec.capacity) - storageOf(b.spec.capacity);
  if (difference !== 0n) return difference < 0n ? -1 : 1;
  return a.metadata.name < b.metadata.name ? -1 : 1;
}
