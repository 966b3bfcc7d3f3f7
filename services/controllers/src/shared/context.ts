import type { KubeObject, Resource } from "@trireme/api";
import type { Clock, Cutoff, Prng } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import type { CachedResource, EventDetails, EventRecorder, Informer } from "@trireme/controller";
import { copyMarkOf } from "@trireme/contracts";
import { claimNamesOf } from "@trireme/scheduling";
import type { Logger } from "@trireme/telemetry";
import type { Informers } from "./informers.ts";
import { controllerOf } from "./ownership.ts";

export interface ControllerContext {
  /** API client whose writes carry the fencing token. */
  readonly client: ApiClient;
  readonly caches: Informers;
  /** Waits until the given caches hold all changes committed before the call. Throws Timeout. */
  readonly catchUp: (sources: readonly CachedResource[]) => Promise<void>;
  readonly clock: Clock;
  readonly cutoff: Cutoff;
  readonly prng: Prng;
  readonly events: EventRecorder;
  readonly log: Logger;
}

export interface EventSpec {
  readonly type: "Normal" | "Warning";
  readonly reason: string;
  readonly message: string;
  readonly details?: EventDetails;
}

/** Records an event about an object, which must have apiVersion and kind. */
export function recordEvent(events: EventRecorder, object: KubeObject, event: EventSpec): void {
  events[event.type === "Normal" ? "normal" : "warning"](object, event.reason, event.message, event.details);
}

/** Result of a reconciliation. */
export interface Outcome {
  readonly requeueAfterMs?: number;
}

/** A controller definition. Controllers run only on the leader. */
export interface ReconcilerSpec {
  readonly name: string;
  /** Number of keys reconciled concurrently. */
  readonly workers: number;
  /** Enqueues the keys of all existing objects and of every later change. Returns an unsubscribe function. */
  watch(enqueue: (key: string) => void): () => void;
  /** Reconciles one object. If it throws, the key is retried. `signal` aborts at the end of the leader's term. */
  reconcile(key: string, signal?: AbortSignal): Promise<Outcome | void>;
}

/** Combines several unsubscribe functions into one. */
export function combineSubscriptions(...unsubscribes: readonly (() => void)[]): () => void {
  return () => unsubscribes.forEach((unsubscribe) => unsubscribe());
}

/** Indexes objects by `<namespace>/<controller UID>`, or `<namespace>/orphan` if they have no controller. */
const BY_CONTROLLER = "controller";
/** Indexes pods by UID. */
export const BY_UID = "uid";
/** Indexes pods by node name. */
export const BY_NODE = "node";
/** Indexes pods by the keys of the claims they use. */
export const BY_CLAIM = "claim";
/** Indexes EndpointSlices by Service key. */
export const BY_SERVICE = "service";
/** Indexes the namespaces of copies by the name of their project. */
export const BY_SOURCE = "source";

/** Adds the indexes that controllers use. Idempotent. */
export function addIndexes(caches: Informers): void {
  caches.pods.addIndex(BY_CONTROLLER, controllerIndex);
  caches.pods.addIndex(BY_UID, (pod) => [pod.metadata.uid ?? ""]);
  caches.pods.addIndex(BY_NODE, (pod) => (pod.spec.nodeName === undefined ? [] : [pod.spec.nodeName]));
  caches.pods.addIndex(BY_CLAIM, (pod) => claimNamesOf(pod).map((name) => `${pod.metadata.namespace ?? ""}/${name}`));
  caches.namespaces.addIndex(BY_SOURCE, (namespace) => [copyMarkOf(namespace)?.source ?? []].flat());
  caches.replicaSets.addIndex(BY_CONTROLLER, controllerIndex);
  caches.endpointSlices.addIndex(BY_SERVICE, (slice) => {
    const service = slice.metadata.labels?.["kubernetes.io/service-name"];
    return service === undefined ? [] : [`${slice.metadata.namespace ?? ""}/${service}`];
  });
}

/** Returns the objects that `owner` controls, and those in its namespace without a controller. */
export function claimable<T extends KubeObject>(informer: Informer<T>, owner: KubeObject): T[] {
  return [
    ...controlledBy(informer, owner),
    ...informer.byIndex(BY_CONTROLLER, `${owner.metadata.namespace ?? ""}/orphan`),
  ];
}

/** Returns the objects that `owner` controls. Owner references do not reach across namespaces. */
export function controlledBy<T extends KubeObject>(informer: Informer<T>, { metadata }: KubeObject): readonly T[] {
  return informer.byIndex(BY_CONTROLLER, `${metadata.namespace ?? ""}/${metadata.uid ?? ""}`);
}

/** Returns the objects with the same controller as `object`, itself included. */
export function siblingsOf<T extends KubeObject>(informer: Informer<T>, object: T): readonly T[] {
  return informer.byIndex(BY_CONTROLLER, controllerIndex(object)[0]!);
}

/** Returns the key of the object's controller if it is of the given kind. */
export function controllerKey(object: KubeObject, owner: Resource): string | undefined {
  const reference = controllerOf(object);
  if (reference?.kind !== owner.kind) return undefined;
  return `${object.metadata.namespace ?? ""}/${reference.name}`;
}

/** Adds the {@link BY_CONTROLLER} index. Idempotent. */
export function indexByController(informer: Informer<KubeObject>): void {
  informer.addIndex(BY_CONTROLLER, controllerIndex);
}

function controllerIndex(object: KubeObject): string[] {
  return [`${object.metadata.namespace ?? ""}/${controllerOf(object)?.uid ?? "orphan"}`];
}
