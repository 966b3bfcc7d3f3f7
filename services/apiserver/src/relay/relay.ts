import { type Clock, untilNextPeriod } from "@trireme/base";
import { type KubeObject, NODES, PODS, type Resource, SECRETS, groupResource } from "@trireme/api";
import { type Bus, StreamPublisher, eventSubject, podAddressesSubject, podsOnNodeSubject } from "@trireme/bus";
import { type Election, createElection } from "@trireme/controller";
import type { Counter, Logger, Registry } from "@trireme/telemetry";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import { addressesOnly } from "../registry/pod-addresses.ts";
import type { StoredEvent, StoredObject } from "../request/stored-object.ts";
import type { WatchCache } from "../storage/watch-cache.ts";
import { pipelineLeases } from "./pipeline-leases.ts";

/** Bookmark interval. Consumers treat a stream as lost after 3 s without a message. */
const BOOKMARK_EVERY_MS = 1000;

export interface RelayOptions {
  readonly pipeline: RequestPipeline;
  readonly cache: WatchCache;
  readonly bus: Bus;
  readonly clock: Clock;
  readonly log: Logger;
  readonly metrics?: Registry;
  /** The server's identity in the election. */
  readonly name: string;
  readonly resources: readonly Resource[];
}

/**
 * Publishes the events of the watch cache on the bus: one stream per resource, and one per node for its pods. Only the
 * elected leader publishes. Delivery is best-effort: events are lost while the bus is down, which consumers detect by a
 * gap in the sequence.
 */
export class Relay {
  private readonly options: RelayOptions;
  private readonly election: Election;
  private readonly events: Counter<"resource"> | undefined;
  private readonly unsubscribe: (() => void)[] = [];
  private publisher: StreamPublisher | undefined;
  private term = 0;
  /** Number of stream restarts in this term. */
  private restarts = 0;
  private cancelBookmarks: (() => void) | undefined;

  constructor(options: RelayOptions) {
    this.options = options;
    const { pipeline, clock, log, name, metrics } = options;
    this.events = metrics?.counter("tri_relay_events_total", "Events published on the bus.", ["resource"]);
    this.election = createElection({
      name: "relay",
      identity: name,
      leases: pipelineLeases(pipeline),
      clock,
      log,
      ...(metrics === undefined ? {} : { registry: metrics }),
      onAcquired: (fence) => this.begin(Number(fence.slice(fence.indexOf("=") + 1))),
      onLost: () => this.end(),
    });
  }

  start(): void {
    this.election.start();
  }

  async stop(): Promise<void> {
    await this.election.stop();
    this.end();
  }

  private begin(term: number): void {
    this.end();
    this.term = term;
    this.restarts = 0;
    for (const resource of this.options.resources) {
      const listener = {
        onEvent: (event: StoredEvent) => this.publish(resource, event),
        onReset: () => this.restart(),
      };
      this.unsubscribe.push(this.options.cache.subscribe(resource, listener));
    }
    this.openStreams();
    this.scheduleBookmarks();
  }

  private end(): void {
    this.publisher = undefined;
    this.cancelBookmarks?.();
    for (const one of this.unsubscribe.splice(0)) one();
  }

  /** Restarts all streams with a higher epoch. Called when the cache may have skipped events. */
  private restart(): void {
    if (this.publisher === undefined) return;
    this.restarts += 1;
    this.openStreams();
  }

  private openStreams(): void {
    const { bus, cache, log, metrics, resources } = this.options;
    // The epoch increases across terms: `term` is a store revision, which grows faster than the restart count because
    // every Lease renewal bumps it.
    const epoch = String(this.term + this.restarts);
    this.publisher = new StreamPublisher({
      epoch,
      publish: (subject, payload) => bus.publish(subject, payload),
      ...(metrics === undefined ? {} : { registry: metrics }),
    });
    // Start each stream after its resource's latest change. Consumers fetch earlier state from the API.
    for (const resource of resources) this.publisher.open(eventSubject(resource), cache.of(resource).lastChange);
    this.publisher.open(podAddressesSubject(), cache.of(PODS).lastChange);
    for (const node of cache.of(NODES).range("")) this.openNode(node.path);
    log.info("relay started publishing", { epoch, revision: cache.revision });
  }

  private openNode(node: string, revision = this.options.cache.of(PODS).lastChange): void {
    this.publisher?.open(podsOnNodeSubject(node), revision);
  }

  private publish(resource: Resource, event: StoredEvent): void {
    const { publisher } = this;
    if (publisher === undefined) return;
    const { type, revision } = event;
    const { object } = event.stateFor(type);
    const isSecret = resource.group === SECRETS.group && resource.resource === SECRETS.resource;
    const change = {
      revision,
      type,
      key: resource.namespaced ? event.path : `/${event.path}`,
      ...(isSecret ? {} : { object: fieldsOf(object) }),
    };
    publisher.event(eventSubject(resource), change);
    this.events?.inc({ resource: groupResource(resource) });
    if (resource.group !== "") return;
    if (resource.resource === NODES.resource) this.followNode(event);
    if (resource.resource !== PODS.resource) return;
    // Publish the same events that a watch on pods with an IP address would deliver.
    if (hasAddress(event.previous) || hasAddress(event.current)) {
      const { object: view } = addressesOnly(event.stateFor(type));
      publisher.event(podAddressesSubject(), { ...change, object: fieldsOf(view) });
    }
    const node = nodeOf(object);
    if (node === "") return;
    this.openNode(node, revision - 1);
    publisher.event(podsOnNodeSubject(node), change);
  }

  private followNode(event: StoredEvent): void {
    if (event.type === "ADDED") this.openNode(event.path);
    if (event.type === "DELETED") this.publisher?.close(podsOnNodeSubject(event.path));
  }

  private scheduleBookmarks(): void {
    this.cancelBookmarks = this.options.clock.after(untilNextPeriod(this.options.clock, BOOKMARK_EVERY_MS), () => {
      this.publisher?.bookmarks(this.options.cache.revision);
      this.scheduleBookmarks();
    });
  }
}

function fieldsOf(object: KubeObject): Readonly<Record<string, unknown>> {
  return object as unknown as Readonly<Record<string, unknown>>;
}

function hasAddress(state: StoredObject | undefined): boolean {
  return ((state?.object as { status?: { podIP?: string } } | undefined)?.status?.podIP ?? "") !== "";
}

function nodeOf(object: KubeObject): string {
  return (object as { spec?: { nodeName?: string } }).spec?.nodeName ?? "";
}
