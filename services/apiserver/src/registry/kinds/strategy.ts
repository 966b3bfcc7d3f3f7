import { type KubeObject, type LabelSelector, valueAt } from "@trireme/api";
import type { User } from "../../request/user.ts";
import type { AllocationRanges } from "../allocation/allocation.ts";
import type { Effects, Location, Observed } from "../object-store.ts";

/** The request and the cluster state that a strategy may use. */
export interface StrategyContext {
  readonly at: Location;
  readonly user: User;
  readonly nowMs: number;
  readonly ranges: AllocationRanges;
  readonly observed: Observed;
  /** The PEM-encoded cluster CA certificate. */
  readonly rootCa: string | undefined;
}

/**
 * The ways in which the registry treats one kind differently from the default, like a REST strategy of Kubernetes.
 * The functions perform no I/O and do not modify their arguments: they run again when a write is retried.
 */
export interface Strategy<T extends KubeObject = KubeObject> {
  /** Whether `metadata.generation` is set, and incremented when the spec changes. */
  readonly hasGeneration?: boolean;
  /** Whether an update creates a missing object. */
  readonly createsOnUpdate?: boolean;
  /** Whether a create stores the status of the request. */
  readonly createsWithStatus?: boolean;
  /** Whether `system:` users write so often that managedFields would dominate the cost. An apply starts tracking. */
  readonly isWrittenOften?: boolean;
  /** Field selectors besides name and namespace, as in Kubernetes (pkg/apis/core/v1/conversion.go). */
  readonly fields?: Readonly<Record<string, FieldGetter>>;
  /** The path of a workload's pod template. */
  readonly templatePath?: readonly string[];
  /** Returns the selector for the `scale` subresource. Default: `spec.selector`. */
  scaleSelector?(object: T): LabelSelector | undefined;

  /** Sets the fields of a new object that clients cannot choose. The object has its uid. */
  prepareForCreate?(object: T, nowMs: number): T;
  /** Adds the derived fields that Kubernetes attributes to the creator in managedFields. */
  ownedByCreator?(sent: T): T;
  /** Resets the fields that an update may not change. The status is reset afterwards. Not called for `status`. */
  scope?(incoming: T, current: T, subresource: string | undefined): T;
  /** The metadata that an update of the status cannot change. */
  readonly statusResets?: "metadata" | "labels" | "ownerReferences";
  /** Subresources that write the status by rules of their own. Each returns the object to store. */
  readonly statusWriters?: Readonly<Record<string, (incoming: KubeObject, current: KubeObject) => KubeObject>>;
  /** Whether an update replaces a built-in object. It is validated as a create, so immutable fields may change. */
  isReplacement?(object: T, old: T): boolean;
  /** Sets the fields that the server derives from a change. */
  prepareForUpdate?(object: T, old: T, nowMs: number): T;
  /** Sets or checks fields that depend on the user or the cluster, in creates and updates. Throws to reject them. */
  beforeWrite?(next: T, current: T | undefined, context: StrategyContext): T;
  /** Returns the object with the other operations of its transaction. `next` is undefined if it is removed. */
  effects?(next: T | undefined, current: T | undefined, context: StrategyContext): Effects;

  /** Whether a delete without a propagation policy orphans the dependents. */
  readonly orphansByDefault?: boolean;
  /** The warning for a delete without a propagation policy. */
  readonly orphanWarning?: string;
  /** A finalizer that the first delete adds. */
  readonly finalizer?: string;
  /** Returns the grace period of a delete in seconds. Default: 0. */
  gracePeriod?(object: T, requested: number | undefined): number;
  /** Sets the status of an object that has become terminating. */
  markTerminating?(object: T, nowMs: number): T;
  /** Whether finalizers outside of the metadata block the removal. */
  hasOwnFinalizers?(object: T): boolean;
}

/** Returns the value of a selectable field. */
export type FieldGetter = (object: KubeObject) => string | undefined;

/** Returns a getter for a dotted path. `otherwise` is the value, or the getter, for objects without the field. */
export function fieldAt(path: string, otherwise?: string | FieldGetter): FieldGetter {
  const keys = path.split(".");
  return (object) => {
    const value = valueAt(object, keys) as string | number | boolean | null | undefined;
    return value?.toString() ?? (typeof otherwise === "function" ? otherwise(object) : otherwise);
  };
}

/** Returns getters for fields that are selected by their path. */
export function fieldsAt(...paths: string[]): Record<string, FieldGetter> {
  return Object.fromEntries(paths.map((path) => [path, fieldAt(path)]));
}
