import { type KubeObject, type Resource, conflict } from "@trireme/api";
import { deepEqual } from "./equality.ts";
import { strategyFor } from "./kinds/strategies.ts";
import type { StrategyContext } from "./kinds/strategy.ts";
import { pickDefined, stampNew } from "./metadata.ts";
import type { Effects } from "./object-store.ts";

/** Sets the fields of a new object that clients cannot choose. */
export function prepareForCreate(resource: Resource, sent: KubeObject, nowMs: number, uid?: string): KubeObject {
  const strategy = strategyFor(resource);
  const dropsStatus = hasStatus(resource) && !strategy.createsWithStatus;
  const object = stampNew(dropsStatus ? withStatus(sent, undefined) : sent, nowMs, uid);
  if (strategy.hasGeneration) object.metadata.generation = 1;
  return strategy.prepareForCreate?.(object, nowMs) ?? object;
}

/** Returns the object to write, with the other operations of its transaction. `next` is undefined for a removal. */
export function withEffects(
  next: KubeObject | undefined,
  current: KubeObject | undefined,
  context: StrategyContext,
): Effects {
  const strategy = strategyFor(context.at.resource);
  const object = next && (strategy.beforeWrite?.(next, current, context) ?? next);
  return strategy.effects?.(object, current, context) ?? { next: object, preconditions: [], also: [] };
}

/**
 * Preserves server-managed fields, and bumps the generation on a spec change. Throws Conflict if a precondition fails.
 */
export function stampUpdate(
  resource: Resource,
  incoming: KubeObject,
  current: KubeObject,
  subresource?: string,
): KubeObject {
  const name = current.metadata.name!;
  const { metadata } = incoming;
  if ((metadata.uid ?? "") !== "" && metadata.uid !== current.metadata.uid) {
    throw conflict(
      resource,
      name,
      `Precondition failed: UID in precondition: ${metadata.uid}, UID in object meta: ${current.metadata.uid}`,
    );
  }
  if ((metadata.resourceVersion ?? "") !== "" && metadata.resourceVersion !== current.metadata.resourceVersion) {
    throw conflict(resource, name);
  }
  const next = withScope(resource, incoming, current, subresource);
  const { generateName: _n, selfLink: _s, ...kept } = next.metadata;
  const fixed = pickDefined(current.metadata, [
    "generateName",
    "uid",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "generation",
  ]);
  for (const key of ["deletionTimestamp", "deletionGracePeriodSeconds", "generation"] as const) delete kept[key];
  const result = {
    ...next,
    metadata: { ...kept, ...fixed, resourceVersion: current.metadata.resourceVersion },
  } as KubeObject;
  const counts = strategyFor(resource).hasGeneration && !deepEqual(specOf(resource, result), specOf(resource, current));
  if (counts) result.metadata.generation = (current.metadata.generation ?? 0) + 1;
  return result;
}

/** Returns the fields whose changes bump the generation: all except metadata and, if it is a subresource, status. */
function specOf(resource: Resource, object: KubeObject): unknown {
  const { metadata: _m, status, apiVersion: _a, kind: _k, ...rest } = object as WithStatus;
  return hasStatus(resource) ? rest : { ...rest, status };
}

/** Updates of the `status` subresource change only the status and metadata; all other updates preserve the status. */
export function withScope(
  resource: Resource,
  incoming: KubeObject,
  current: KubeObject,
  subresource: string | undefined,
): KubeObject {
  const strategy = strategyFor(resource);
  const writeStatus = strategy.statusWriters?.[subresource ?? ""];
  if (writeStatus !== undefined) return writeStatus(incoming, current);
  if (subresource === "status") {
    const { status = resource.custom === undefined ? {} : undefined } = incoming as WithStatus;
    return withStatus({ ...current, metadata: statusMetadata(resource, incoming.metadata, current.metadata) }, status);
  }
  const scoped = strategy.scope?.(incoming, current, subresource) ?? incoming;
  return hasStatus(resource) ? withStatus(scoped, (current as WithStatus).status) : scoped;
}

type Metadata = KubeObject["metadata"];
type WithStatus = KubeObject & { status?: unknown };

/** Returns the metadata to store for a status update, resetting the same fields as Kubernetes. */
function statusMetadata(resource: Resource, incoming: Metadata, current: Metadata): Metadata {
  const key = strategyFor(resource).statusResets;
  if (key === undefined) return incoming;
  if (key === "metadata") return { ...current, ...pickDefined(incoming, ["managedFields"]) };
  const { [key]: _, ...rest } = incoming;
  return { ...rest, ...pickDefined(current, [key]) } as Metadata;
}

function hasStatus(resource: Resource): boolean {
  return resource.subresources.some((one) => one.name === "status");
}

function withStatus(object: WithStatus, status: unknown): WithStatus {
  const { status: _, ...rest } = object;
  return status === undefined ? rest : { ...rest, status };
}
