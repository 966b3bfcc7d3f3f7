import type {
  Node,
  PersistentVolume,
  PersistentVolumeClaim,
  PersistentVolumeClaimStatus,
  Pod,
  StorageClass,
} from "@trireme/api";
import type { EventSpec } from "../context.ts";

/** Annotation on a volume: the provisioner that created it. */
export const PROVISIONED_BY = "pv.kubernetes.io/provisioned-by";

/** Observed state of a claim, including all writes of the controller. */
export interface ClaimObserved {
  readonly claim: PersistentVolumeClaim;
  readonly volumes: readonly PersistentVolume[];
  readonly classes: readonly StorageClass[];
  readonly node: (name: string) => Node | undefined;
  /** The pods that are bound to a node and use the claim. */
  readonly pods: readonly Pod[];
}

/** An action. Written objects carry the version at which they were read. */
export type ClaimAction =
  | { readonly type: "writeVolume"; readonly volume: PersistentVolume }
  | { readonly type: "writeClaim"; readonly claim: PersistentVolumeClaim }
  | { readonly type: "provision"; readonly volume: PersistentVolume }
  /** Deletes the object of a volume. Its directory stays on its node. */
  | { readonly type: "dropVolume"; readonly volume: PersistentVolume }
  /** Deletes a pod, which its controller replaces. */
  | { readonly type: "stopPod"; readonly pod: Pod }
  /** Removes the protection, after checking in the API that no pod uses the claim. */
  | { readonly type: "unprotect" };

export interface ClaimDecision {
  readonly actions: readonly ClaimAction[];
  /** Undefined if the status is unchanged. */
  readonly status?: PersistentVolumeClaimStatus;
  readonly event?: EventSpec;
  /** The claim waits for pods: reconcile it again soon. */
  readonly isWaiting?: boolean;
}
