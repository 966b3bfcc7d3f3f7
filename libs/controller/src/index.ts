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
export {
  type Controller,
  type ControllerOptions,
  type KeySource,
  type ReconcileResult,
  TerminalError,
  createController,
} from "./controller.ts";
export { ELECTION_TIMING, type ElectionTiming, type ObservedLease } from "./election-core.ts";
export { ELECTION_NAMESPACE, type LeaseObject, type LeasePort, electionLeaseName, leasesOf } from "./election-lease.ts";
export { type Election, type ElectionOptions, createElection } from "./election.ts";
export {
  type ApiReads,
  type InformerFactory,
  type InformerFactoryOptions,
  type InformerScope,
  createInformerFactory,
  listWatchOf,
} from "./informer-factory.ts";
export {
  type EventDetails,
  type EventRecorder,
  type EventRecorderOptions,
  type SharedEventRecorder,
  createEventRecorder,
  objectReference,
} from "./event-recorder.ts";
export type { Change, Informer, ListWatch } from "./informer-types.ts";
export { type InformerOptions, createInformer } from "./informer.ts";
export { revisionOf } from "./object-store.ts";
export type { ServerSwitch } from "@trireme/client";
export { type Server, ServerDirectory, type ServerDirectoryOptions } from "./server-directory.ts";
export {
  type ComponentClients,
  type ComponentClientsOptions,
  componentFlags,
  openComponentClients,
  runComponent,
} from "./component-clients.ts";
export { Leadership, type LeadershipOptions } from "./leadership.ts";
export { type CachedResource, waitForFreshCaches } from "./fresh-caches.ts";
export { type DrainEvent, type DrainOptions, drainNode, podsToDrain, setUnschedulable } from "./drain.ts";
export { FORECAST_RESOURCES, type Forecast, type ForecastRequest, type WhatIf } from "./forecast.ts";
