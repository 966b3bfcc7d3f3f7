import { type ActorRef, ActorSystem } from "@trireme/actor";
import { type Clock, untilNextPeriod } from "@trireme/base";
import { type KubeObject, NODES, PODS, type Resource, SECRETS, groupResource } from "@trireme/api";
import { type Bus, StreamPublisher, eventSubject, podAddressesSubject, podsOnNodeSubject } from "@trireme/bus";
import { type Election, createElection, decisionPublisher } from "@trireme/controller";
import type { Counter, Logger, Registry } from "@trireme/telemetry";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import { addressesOnly } from "../registry/pod-addresses.ts";
import type { StoredEvent, StoredObject } from "../request/stored-object.ts";
import type { WatchCache } from "../storage/watch-cache.ts";
import { pipelineLeases } from "./pipeline-leases.ts";
import { type RelayMessage, relayBehaviour } from "./relay-behaviour.ts";

/** Bookmark interval. Consumers treat a stream as lost after 3 to 4 s without a message. */
const BOOKMARK_EVERY_MS = 1000;

/** Maximum number of unpublished events. Beyond it the streams restart, and consumers catch up through the API. */
const MAILBOX_CAPACITY = 10_000;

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
  private readonly system: ActorSystem;
  private actor: ActorRef<RelayMessage> | undefined;
  private nextEpoch = 0;
  private cancelBookmarks: (() => void) | undefined;

  constructor(options: RelayOptions) {
    this.options = options;
    const { pipeline, bus, clock, log, name, metrics } = options;
    const shared = { clock, log, ...(metrics === undefined ? {} : { registry: metrics }) };
    this.system = new ActorSystem({
      ...shared,
      component: "apiserver",
      onDecision: decisionPublisher(bus, "apiserver"),
    });
    this.events = metrics?.counter("tri_relay_events_total", "Events published on the bus.", ["resource"]);
    this.election = createElection({
      name: "relay",
      identity: name,
      leases: pipelineLeases(pipeline),
      ...shared,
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
    // The epoch increases across terms: `term` is a store revision, which grows faster than the restart count because
    // every Lease renewal bumps it.
    this.nextEpoch = term;
    this.actor = this.system.spawn({
      id: "relay",
      behaviour: relayBehaviour,
      mailbox: { capacity: MAILBOX_CAPACITY, overflow: "rejectNewest" },
      started: () => ({ type: "open", epoch: this.nextEpoch++ }),
      execute: (effect, self) => this.execute(effect, self),
    });
  }

  private end(): void {
    void this.actor?.stop();
    this.actor = undefined;
    this.publisher = undefined;
    this.stopFollowing();
  }

  private execute(effect: RelayMessage, self: ActorRef<RelayMessage>): void {
    switch (effect.type) {
      case "open":
        this.openStreams(String(effect.epoch));
        return this.follow(effect.epoch, self);
      case "event":
        return this.publish(effect);
      case "bookmark":
        return this.publisher?.bookmarks(effect.revision);
    }
  }

  /** Sends the cache's events and periodic bookmarks to the actor. Starts a new epoch if an event may have been skipped. */
  private follow(epoch: number, self: ActorRef<RelayMessage>): void {
    const { cache, clock, resources } = this.options;
    this.stopFollowing();
    const onReset = (): void => {
      this.stopFollowing();
      // Send through `self`, which bypasses the mailbox limit.
      self.send({ type: "open", epoch: this.nextEpoch++ });
    };
    for (const resource of resources) {
      const onEvent = (event: StoredEvent): void => {
        const lastPodChange = cache.of(PODS).lastChange;
        if (this.actor?.send({ type: "event", epoch, resource, event, lastPodChange }) === false) onReset();
      };
      this.unsubscribe.push(cache.subscribe(resource, { onEvent, onReset }));
    }
    const scheduleBookmarks = (): void => {
      this.cancelBookmarks = clock.after(untilNextPeriod(clock, BOOKMARK_EVERY_MS), () => {
        this.actor?.send({ type: "bookmark", epoch, revision: cache.revision });
        scheduleBookmarks();
      });
    };
    scheduleBookmarks();
  }

  private stopFollowing(): void {
    this.cancelBookmarks?.();
    for (const one of this.unsubscribe.splice(0)) one();
  }

  private openStreams(epoch: string): void {
    const { bus, cache, log, metrics, resources } = this.options;
    this.publisher = new StreamPublisher({
      epoch,
      publish: (subject, payload) => bus.publish(subject, payload),
      ...(metrics === undefined ? {} : { registry: metrics }),
    });
    // Start each stream after its resource's latest change. Consumers fetch earlier state from the API.
    for (const resource of resources) this.publisher.open(eventSubject(resource), cache.of(resource).lastChange);
    this.publisher.open(podAddressesSubject(), cache.of(PODS).lastChange);
    for (const node of cache.of(NODES).range("")) this.openNode(node.path, cache.of(PODS).lastChange);
    log.info("relay started publishing", { epoch, revision: cache.revision });
  }

  private openNode(node: string, revision: number): void {
    this.publisher?.open(podsOnNodeSubject(node), revision);
  }

  private publish({ resource, event, lastPodChange }: Extract<RelayMessage, { type: "event" }>): void {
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
    if (resource.resource === NODES.resource) this.followNode(event, lastPodChange);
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

  private followNode(event: StoredEvent, lastPodChange: number): void {
    if (event.type === "ADDED") this.openNode(event.path, lastPodChange);
    if (event.type === "DELETED") this.publisher?.close(podsOnNodeSubject(event.path));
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
