import { TriremeError } from "@trireme/base";
import { type KubeObject, type Resource, conflict, formatTime } from "@trireme/api";
import type { DeletionOptions } from "../request/request.ts";
import { strategyFor } from "./kinds/strategies.ts";

/** The effect of a delete request. `mark` keeps the object as terminating while finalizers or a grace period remain. */
export type Deletion =
  | { readonly kind: "remove" }
  | { readonly kind: "mark"; readonly next: KubeObject }
  | { readonly kind: "nothing" };

const FOREGROUND = "foregroundDeletion";
const ORPHAN = "orphan";

/** Decides the effect of a delete request. Throws Conflict if a precondition fails. */
export function decideDeletion(
  resource: Resource,
  current: KubeObject,
  options: DeletionOptions,
  nowMs: number,
): Deletion {
  checkPreconditions(resource, current, options);
  const finalizers = finalizersFor(resource, current, options.propagationPolicy);
  const grace = strategyFor(resource).gracePeriod?.(current, options.gracePeriodSeconds) ?? 0;
  const marked = current.metadata.deletionTimestamp !== undefined;
  const next = mark(resource, current, finalizers, grace, nowMs);
  if (isReadyToRemove(resource, next)) return { kind: "remove" };
  const sameFinalizers = finalizers.join() === (current.metadata.finalizers ?? []).join();
  const isShorter = grace < (current.metadata.deletionGracePeriodSeconds ?? 0);
  // A repeated delete may shorten the grace period but not extend it.
  if (marked && !isShorter && sameFinalizers) return { kind: "nothing" };
  return { kind: "mark", next };
}

/** Whether a terminating object has no finalizers and no grace period left, so that the current write removes it. */
export function isReadyToRemove(resource: Resource, object: KubeObject): boolean {
  const { deletionTimestamp, deletionGracePeriodSeconds, finalizers } = object.metadata;
  if (deletionTimestamp === undefined || (finalizers ?? []).length > 0) return false;
  return (deletionGracePeriodSeconds ?? 0) === 0 && !strategyFor(resource).hasOwnFinalizers?.(object);
}

function checkPreconditions(resource: Resource, current: KubeObject, options: DeletionOptions): void {
  const { name, uid, resourceVersion } = current.metadata;
  const broken = (field: string, expected: string, actual: string | undefined): never => {
    const reason = `Precondition failed: ${field} in precondition: ${expected}, ${field} in object meta: ${actual}`;
    throw conflict(resource, name!, reason);
  };
  if (options.uid !== undefined && options.uid !== uid) broken("UID", options.uid, uid);
  if (options.resourceVersion !== undefined && options.resourceVersion !== resourceVersion) {
    broken("ResourceVersion", options.resourceVersion, resourceVersion);
  }
}

function finalizersFor(resource: Resource, current: KubeObject, policy: string | undefined): string[] {
  const finalizers = finalizersOfPolicy(current, policy ?? defaultPolicy(resource, current));
  const { finalizer } = strategyFor(resource);
  const isNewlyDeleted = current.metadata.deletionTimestamp === undefined;
  return isNewlyDeleted && finalizer && !finalizers.includes(finalizer) ? [...finalizers, finalizer] : finalizers;
}

/** As in Kubernetes, a finalizer that selects a policy overrides the default of the kind. */
function defaultPolicy(resource: Resource, { metadata }: KubeObject): "Orphan" | undefined {
  if (metadata.deletionTimestamp !== undefined || metadata.finalizers?.includes(FOREGROUND)) return undefined;
  return strategyFor(resource).orphansByDefault ? "Orphan" : undefined;
}

export function deletionWarnings(resource: Resource, options: DeletionOptions): string[] {
  const { orphanWarning } = strategyFor(resource);
  return orphanWarning === undefined || options.propagationPolicy !== undefined ? [] : [orphanWarning];
}

function finalizersOfPolicy(current: KubeObject, policy: string | undefined): string[] {
  const others = (current.metadata.finalizers ?? []).filter((one) => one !== FOREGROUND && one !== ORPHAN);
  switch (policy) {
    case undefined:
      return current.metadata.finalizers ?? [];
    case "Background":
      return others;
    case "Foreground":
      return [...others, FOREGROUND];
    case "Orphan":
      return [...others, ORPHAN];
    default:
      throw new TriremeError(
        "Invalid",
        `DeleteOptions.meta.k8s.io "" is invalid: propagationPolicy: Unsupported value: "${policy}": supported values: "Foreground", "Background", "Orphan"`,
      );
  }
}

function mark(
  resource: Resource,
  current: KubeObject,
  finalizers: string[],
  requested: number,
  nowMs: number,
): KubeObject {
  const { metadata } = current;
  const held = metadata.deletionTimestamp === undefined ? undefined : metadata.deletionGracePeriodSeconds;
  const isNew = held === undefined;
  const grace = isNew ? requested : Math.min(held, requested);
  const hasChanged = isNew || grace !== held;
  const next: KubeObject = {
    ...current,
    metadata: {
      ...metadata,
      finalizers,
      ...(hasChanged ? { deletionTimestamp: formatTime(nowMs + grace * 1000), deletionGracePeriodSeconds: grace } : {}),
      ...(isNew && metadata.generation !== undefined ? { generation: metadata.generation + 1 } : {}),
    },
  };
  if (finalizers.length === 0) delete next.metadata.finalizers;
  return strategyFor(resource).markTerminating?.(next, nowMs) ?? next;
}
