import {
  type KubeObject,
  type Namespace,
  type Node,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type PersistentVolumeClaimStatus,
  type Pod,
  type StorageClass,
} from "@trireme/api";
import type { EventSpec } from "../../shared/context.ts";

/** Annotation that names the provisioner that created a volume. */
export const PROVISIONED_BY = "pv.kubernetes.io/provisioned-by";
export const STORAGE_PROVISIONER = "volume.kubernetes.io/storage-provisioner";

/** Observed state of a claim, reflecting all of the controller's own writes. */
export interface ClaimObserved {
  readonly claim: PersistentVolumeClaim;
  readonly namespace?: Namespace | undefined;
  readonly volumes: readonly PersistentVolume[];
  readonly classes: readonly StorageClass[];
  readonly node: (name: string) => Node | undefined;
  readonly nodes?: () => readonly Node[];
  /** The pods that are bound to a node and use the claim. */
  readonly pods: readonly Pod[];
  readonly allPods?: () => readonly Pod[];
  /** The mount pod of the claim, even before it has a node. */
  readonly mountPod?: Pod | undefined;
  /** Returns another claim of the namespace. */
  readonly sibling?: (name: string) => Pick<ClaimObserved, "claim" | "pods"> | undefined;
  /** Whether the namespace has a backup that has not finished. */
  readonly isBackingUp?: boolean;
  /** Whether a server cannot read the `images` of a replacement. It would reject each report of the acting node. */
  readonly omitsImages?: boolean;
  readonly now?: number;
}

/** An action for a claim. Updates carry the observed resourceVersion as a precondition. */
export type ClaimAction =
  | { readonly type: "writeVolume"; readonly volume: PersistentVolume }
  /** Writes the volume's status and metadata, and with a new home its path and affinity. */
  | { readonly type: "writeRecord"; readonly volume: PersistentVolume }
  | { readonly type: "writeClaim"; readonly claim: PersistentVolumeClaim }
  | { readonly type: "provision"; readonly volume: PersistentVolume }
  /** Creates a mount pod, or the claim that provisions the target of a move. */
  | { readonly type: "create"; readonly object: Pod | PersistentVolumeClaim }
  | { readonly type: "deleteClaim" }
  /** Deletes a pod, which its controller replaces. */
  | { readonly type: "stopPod"; readonly pod: Pod; readonly isForced?: boolean }
  /** Removes the pvc-protection finalizer once a live list confirms that no pod uses the claim. */
  | { readonly type: "unprotect" };

export interface ClaimDecision {
  readonly actions: readonly ClaimAction[];
  /** The new status, or undefined if it is unchanged. */
  readonly status?: PersistentVolumeClaimStatus;
  readonly event?: EventSpec;
  /** Whether a restore or move is in progress, in which case the claim is requeued shortly. */
  readonly isWaiting?: boolean;
}

/** Sets annotations, and removes those whose value is undefined. */
export function withAnnotations<T extends KubeObject>(
  object: T,
  changes: Readonly<Record<string, string | undefined>>,
): T {
  const merged = Object.entries({ ...object.metadata.annotations, ...changes });
  const annotations = Object.fromEntries(merged.filter((entry): entry is [string, string] => entry[1] !== undefined));
  return { ...object, metadata: { ...object.metadata, annotations } };
}

/** Names the external provisioner of a claim. Those built before Kubernetes 1.23 read only the beta annotation. */
export function withProvisioner(claim: PersistentVolumeClaim, name: string | undefined): PersistentVolumeClaim {
  return withAnnotations(claim, { [STORAGE_PROVISIONER]: name, "volume.beta.kubernetes.io/storage-provisioner": name });
}

/** Returns the metadata of an object that exists for a request of the claim. */
export function ownedBy({ metadata }: PersistentVolumeClaim, name: string): KubeObject["metadata"] {
  const owner = { apiVersion: "v1", kind: "PersistentVolumeClaim", name: metadata.name, uid: metadata.uid ?? "" };
  return { name, namespace: metadata.namespace ?? "", ownerReferences: [{ ...owner, controller: true }] };
}
