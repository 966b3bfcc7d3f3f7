import type {
  Namespace,
  Node,
  PersistentVolume,
  PersistentVolumeClaim,
  PersistentVolumeClaimStatus,
  Pod,
  StorageClass,
} from "@trireme/api";
import type { EventSpec } from "../../shared/context.ts";

/** Annotation that names the provisioner that created a volume. */
export const PROVISIONED_BY = "pv.kubernetes.io/provisioned-by";

/** Observed state of a claim, reflecting all of the controller's own writes. */
export interface ClaimObserved {
  readonly claim: PersistentVolumeClaim;
  readonly namespace?: Namespace | undefined;
  readonly volumes: readonly PersistentVolume[];
  readonly classes: readonly StorageClass[];
  readonly node: (name: string) => Node | undefined;
  /** The pods that are bound to a node and use the claim. */
  readonly pods: readonly Pod[];
}

/** An action for a claim. Updates carry the observed resourceVersion as a precondition. */
export type ClaimAction =
  | { readonly type: "writeVolume"; readonly volume: PersistentVolume }
  | { readonly type: "writeClaim"; readonly claim: PersistentVolumeClaim }
  | { readonly type: "provision"; readonly volume: PersistentVolume }
  /** Deletes the PersistentVolume object but keeps its directory on the node. */
  | { readonly type: "dropVolume"; readonly volume: PersistentVolume }
  /** Deletes a pod, which its controller replaces. */
  | { readonly type: "stopPod"; readonly pod: Pod }
  /** Removes the pvc-protection finalizer once a live list confirms that no pod uses the claim. */
  | { readonly type: "unprotect" };

export interface ClaimDecision {
  readonly actions: readonly ClaimAction[];
  /** The new status, or undefined if it is unchanged. */
  readonly status?: PersistentVolumeClaimStatus;
  readonly event?: EventSpec;
  /** Whether a backup, restore or move is in progress, in which case the claim is requeued shortly. */
  readonly isWaiting?: boolean;
}
