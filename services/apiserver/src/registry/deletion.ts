import { TriremeError } from "@trireme/base";
import {
  CLEANUP_FINALIZER,
  CUSTOMRESOURCEDEFINITIONS,
  type CustomResourceDefinition,
  type KubeObject,
  type Namespace,
  type Pod,
  type Resource,
  conflict,
  groupResource,
  withTerminating,
} from "@trireme/api";
import type { DeletionOptions } from "../request/request.ts";
import { rfc3339 } from "./metadata.ts";

/** The effect of a delete request. `mark` keeps the object as terminating while finalizers or a grace period remain. */
export type Deletion =
  | { readonly kind: "remove" }
  | { readonly kind: "mark"; readonly next: KubeObject }
  | { readonly kind: "nothing" };

/** Maximum grace period, 68 years. A longer one could produce an invalid deletionTimestamp. */
const MAX_GRACE_SECONDS = 2 ** 31 - 1;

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
  const grace = graceOf(resource, current, options.gracePeriodSeconds);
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
  if (groupResource(resource) === "namespaces" && ((object as Namespace).spec?.finalizers ?? []).length > 0)
    return false;
  return (deletionGracePeriodSeconds ?? 0) === 0;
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
  const isNewlyDeleted = current.metadata.deletionTimestamp === undefined;
  const isDefinition =
    isNewlyDeleted && groupResource(resource) === groupResource(CUSTOMRESOURCEDEFINITIONS as Resource);
  return isDefinition && !finalizers.includes(CLEANUP_FINALIZER) ? [...finalizers, CLEANUP_FINALIZER] : finalizers;
}

/** As in Kubernetes, Jobs and ReplicationControllers orphan their pods, unless a finalizer selects a policy. */
function defaultPolicy(resource: Resource, { metadata }: KubeObject): "Orphan" | undefined {
  if (metadata.deletionTimestamp !== undefined || metadata.finalizers?.includes(FOREGROUND)) return undefined;
  return ["jobs.batch", "replicationcontrollers"].includes(groupResource(resource)) ? "Orphan" : undefined;
}

/** Returns a warning if a Job is deleted without a propagation policy. */
export function deletionWarnings(resource: Resource, options: DeletionOptions): string[] {
  if (groupResource(resource) !== "jobs.batch" || options.propagationPolicy !== undefined) return [];
  return [
    "child pods are preserved by default when jobs are deleted; set propagationPolicy=Background to remove them " +
      "or set propagationPolicy=Orphan to suppress this warning",
  ];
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

/**
 * Returns the grace period in seconds. Only scheduled, non-terminal pods have one: the agent stops their containers and
 * then deletes the pod with a grace period of 0.
 */
function graceOf(resource: Resource, current: KubeObject, requested: number | undefined): number {
  if (groupResource(resource) !== "pods") return 0;
  const pod = current as Pod;
  const isOver = pod.status?.phase === "Succeeded" || pod.status?.phase === "Failed";
  if ((pod.spec?.nodeName ?? "") === "" || isOver) return 0;
  const grace = requested ?? pod.spec?.terminationGracePeriodSeconds ?? 30;
  if (!Number.isInteger(grace)) throw new TriremeError("BadRequest", "gracePeriodSeconds must be an integer");
  // As in Kubernetes, a negative grace period is treated as one second.
  return grace < 0 ? 1 : Math.min(grace, MAX_GRACE_SECONDS);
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
      ...(hasChanged ? { deletionTimestamp: rfc3339(nowMs + grace * 1000), deletionGracePeriodSeconds: grace } : {}),
      ...(isNew && metadata.generation !== undefined ? { generation: metadata.generation + 1 } : {}),
    },
  };
  if (finalizers.length === 0) delete next.metadata.finalizers;
  switch (groupResource(resource)) {
    case "namespaces":
      return { ...next, status: { ...(current as Namespace).status, phase: "Terminating" } } as KubeObject;
    case "customresourcedefinitions.apiextensions.k8s.io":
      return withTerminating(next as CustomResourceDefinition, rfc3339(nowMs)) as KubeObject;
    default:
      return next;
  }
}
