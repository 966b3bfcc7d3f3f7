/**
 * Building blocks for controllers: informers, leader election, and the actor that reconciles keys.
 *
 * Callers must:
 * - reconcile by key, level triggered, after all informers have synced;
 * - never mutate objects returned by an informer;
 * - write only while leading, with the election's fencing token.
 *
 * ```ts
 * const factory = createInformerFactory({ client, bus, log, registry });
 * const pods = factory.informer<Pod>(PODS);
 * const source: KeySource = { synced: pods.synced, subscribe: (add) => pods.onChange(({ key }) => add(key)) };
 * const controller = createController({ name: "pods", sources: [source], reconcile, system, log, registry });
 * const election = createElection({ name: "controllers", identity, leases: leasesOf(electionClient), log,
 *   onAcquired: () => controller.start(), onLost: () => void controller.stop() });
 * // The client that `reconcile` writes with: createApiClient({ ..., fence: () => election.fence() })
 * factory.start(); election.start();
 * ```
 */
export { type Controller, type KeySource, createController } from "./controller.ts";
export { ELECTION_TIMING } from "./election-core.ts";
export {
  ELECTION_NAMESPACE,
  type LeaseObject,
  type LeasePort,
  clockReadingOf,
  electionLeaseName,
  leasesOf,
} from "./election-lease.ts";
export { type Election, createElection } from "./election.ts";
export { type ApiReads, type InformerFactory, createInformerFactory, listWatchOf } from "./informer-factory.ts";
export {
  type EventDetails,
  type EventRecorder,
  type SharedEventRecorder,
  createEventRecorder,
  objectReference,
} from "./event-recorder.ts";
export type { Change, Informer } from "./informer-types.ts";
export { createInformer } from "./informer.ts";
export { revisionOf } from "./object-store.ts";
export type { ServerSwitch } from "@trireme/client";
export { type Server, ServerDirectory, filterServers } from "./server-directory.ts";
export { type ComponentClients, componentFlags, openComponentClients, runComponent } from "./component-clients.ts";
export { Leadership } from "./leadership.ts";
export { type CachedResource, waitForFreshCaches } from "./fresh-caches.ts";
export {
  type DrainContext,
  type DrainEvent,
  type DrainOptions,
  drainNode,
  evict,
  handOver,
  isCordonObserved,
  podsToDrain,
  setUnschedulable,
  waitUntilServing,
} from "./drain.ts";
export { FORECAST_RESOURCES, type Forecast, type ForecastRequest, type WhatIf } from "./forecast.ts";
