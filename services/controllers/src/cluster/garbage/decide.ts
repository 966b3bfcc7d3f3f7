import type { KubeObject, OwnerReference } from "@trireme/api";

/** Finalizer that delays an object's deletion until its dependents are gone. */
export const FOREGROUND = "foregroundDeletion";
/** Finalizer that orphans an object's dependents instead of deleting them. */
export const ORPHAN = "orphan";

/**
 * State of an owner: `solid` exists; `absent` is gone, or its name belongs to another object; `waiting` waits for its
 * dependents in a foreground deletion; `unresolvable` is a namespaced owner of a cluster-scoped object, whose namespace
 * is unknown.
 */
export type OwnerState = "solid" | "absent" | "waiting" | "unresolvable";

export type GarbageAction =
  /** Keep the object, with only these owners. */
  | { readonly type: "setOwners"; readonly owners: readonly OwnerReference[] }
  | { readonly type: "delete"; readonly propagationPolicy: "Background" | "Foreground" | "Orphan" }
  /** Remove the object from the owner references of its dependents. */
  | { readonly type: "orphan"; readonly dependents: readonly KubeObject[] }
  | { readonly type: "dropFinalizer"; readonly finalizer: string };

export interface GarbageObserved {
  readonly object: KubeObject;
  /** The state of each owner, in `ownerReferences` order. */
  readonly owners: readonly OwnerState[];
  /** Objects with an owner reference to `object`. */
  readonly dependents: readonly KubeObject[];
  /** Transitive owners in foreground deletion. A dependent in this set forms a cycle and does not block deletion. */
  readonly circular?: ReadonlySet<KubeObject>;
}

/**
 * Returns the garbage collection actions for an object. If all its owners are gone, the object is deleted with the
 * propagation policy implied by its finalizers.
 */
export function decideGarbage({ object, owners, dependents, circular }: GarbageObserved): GarbageAction[] {
  const { uid, deletionTimestamp, finalizers = [], ownerReferences = [] } = object.metadata;
  if (deletionTimestamp !== undefined) return decideEnding(uid, finalizers, dependents, circular);
  if (ownerReferences.length === 0) return [];
  // As in Kubernetes: the state of the owners is unknown, so keep the object.
  if (owners.includes("unresolvable")) return [];
  const solid = ownerReferences.filter((_, i) => owners[i] === "solid");
  if (solid.length === ownerReferences.length) return [];
  if (solid.length > 0) return [{ type: "setOwners", owners: solid }];
  if (owners.includes("waiting")) {
    // The owner waits for this object, which in turn waits for its own dependents.
    const propagationPolicy = dependents.length > 0 ? "Foreground" : "Background";
    // Break a possible ownership cycle by clearing blockOwnerDeletion, as Kubernetes does.
    const isBlocking = ownerReferences.some(({ blockOwnerDeletion }) => blockOwnerDeletion === true);
    const free = ownerReferences.map((owner) => ({ ...owner, blockOwnerDeletion: false }));
    return [
      ...(isBlocking && dependents.some(isWaiting) ? [{ type: "setOwners", owners: free } as const] : []),
      { type: "delete", propagationPolicy },
    ];
  }
  if (finalizers.includes(ORPHAN)) return [{ type: "delete", propagationPolicy: "Orphan" }];
  return [{ type: "delete", propagationPolicy: finalizers.includes(FOREGROUND) ? "Foreground" : "Background" }];
}

/** Whether an object is in foreground deletion, waiting for its dependents. */
export function isWaiting({ metadata }: KubeObject): boolean {
  return metadata.deletionTimestamp !== undefined && (metadata.finalizers ?? []).includes(FOREGROUND);
}

function decideEnding(
  uid: string | undefined,
  finalizers: readonly string[],
  dependents: readonly KubeObject[],
  circular: ReadonlySet<KubeObject> = new Set(),
): GarbageAction[] {
  if (finalizers.includes(ORPHAN)) {
    if (dependents.length > 0) return [{ type: "orphan", dependents }];
    return [{ type: "dropFinalizer", finalizer: ORPHAN }];
  }
  if (finalizers.includes(FOREGROUND)) {
    const blocking = dependents.filter(
      (dependent) =>
        !circular.has(dependent) &&
        dependent.metadata.ownerReferences?.some((owner) => owner.uid === uid && owner.blockOwnerDeletion === true),
    );
    if (blocking.length === 0) return [{ type: "dropFinalizer", finalizer: FOREGROUND }];
  }
  return [];
}
