import { type ActorRef, ActorSystem, type Behaviour } from "@trireme/actor";
import { type Clock, STANDALONE_PERIOD_MS, untilNextPeriod } from "@trireme/base";
import {
  type KubeObject,
  NODES,
  PODS,
  type Resource,
  SECRETS,
  STREAM_KEY_ANNOTATION,
  groupResource,
} from "@trireme/api";
import {
  type Bus,
  type Envelope,
  type StreamChange,
  StreamPublisher,
  StreamSigner,
  eventSubject,
  nodePeersSubject,
  ownNodeSubject,
  podAddressesSubject,
  podsOnNodeSubject,
} from "@trireme/bus";
import { type Election, createElection } from "@trireme/controller";
import type { Counter, Logger, Registry } from "@trireme/telemetry";
import { countServers, hasOneMachine } from "../auth/node/host-records.ts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import { addressesOnly, isUnchangedIn, peerOnly } from "../registry/views.ts";
import type { StoredEvent, StoredObject } from "../request/stored-object.ts";
import type { WatchCache } from "../storage/watch-cache.ts";
import { pipelineLeases } from "./pipeline-leases.ts";

/** Bookmark interval. Consumers treat a stream as lost after 3 to 4 s without a message. */
const BOOKMARK_EVERY_MS = 1000;
/** Bookmarks do not pause this soon after a start or a reconnect: consumers may lack the key, or have missed messages. */
const SETTLE_MS = 10_000;

/** Maximum number of messages under one signature. */
const MAX_BATCH = 256;

type Message = { readonly type: "reset" } | { readonly type: "failed"; readonly error: unknown };

/**
 * Opens new streams whenever an event may have been skipped. Events bypass the mailbox: they are published with the
 * state that the cache has at their revision.
 */
const RELAY_BEHAVIOUR: Behaviour<undefined, Message, "follow"> = {
  name: "relay",
  initial: () => undefined,
  receive(state, message) {
    if (message.type === "failed") throw message.error;
    return { state, effects: ["follow"] };
  },
};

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
 * Publishes the events of the watch cache on the bus: one stream per resource, and two per node for its Node and its
 * pods. Only the elected leader publishes. Delivery is best-effort: events are lost while the bus is down, which
 * consumers detect by a gap in the sequence.
 */
export class Relay {
  private readonly options: RelayOptions;
  private readonly election: Election;
  private readonly events: Counter<"resource"> | undefined;
  private readonly unsubscribe: (() => void)[] = [];
  private readonly signer = new StreamSigner();
  private readonly batch: Envelope[] = [];
  private publisher: StreamPublisher | undefined;
  private readonly system: ActorSystem;
  private actor: ActorRef<Message> | undefined;
  private nextEpoch = 0;
  private settledAt = 0;
  private pause: { readonly revision: number; readonly until: number } | undefined;
  private cancelTimer: (() => void) | undefined;

  constructor(options: RelayOptions) {
    this.options = options;
    const { pipeline, clock, log, name, metrics } = options;
    const shared = { clock, log, ...(metrics === undefined ? {} : { registry: metrics }) };
    this.system = new ActorSystem({ ...shared, component: "apiserver" });
    this.events = metrics?.counter("tri_relay_events_total", "Events published on the bus.", ["resource"]);
    this.election = createElection({
      name: "relay",
      identity: name,
      leases: {
        ...pipelineLeases(pipeline, { [STREAM_KEY_ANNOTATION]: this.signer.publicKey }),
        hasOneServer: () => countServers(options.cache) === 1,
      },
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
      behaviour: RELAY_BEHAVIOUR,
      execute: () => this.follow(),
      started: (): Message => ({ type: "reset" }),
    });
  }

  private end(): void {
    void this.actor?.stop();
    this.publisher = undefined;
    this.stopFollowing();
  }

  /** Starts a new epoch, and publishes the cache's events and periodic bookmarks until an event may have been skipped. */
  private follow(): void {
    const { bus, cache, clock, resources } = this.options;
    const onReset = (): void => this.interrupt({ type: "reset" });
    this.stopFollowing();
    for (const resource of resources) {
      const onEvent = (event: StoredEvent): void => this.supervised(() => this.publish(resource, event));
      this.unsubscribe.push(cache.subscribe(resource, { onEvent, onReset }));
    }
    const scheduleBookmarks = (): void => {
      this.cancelTimer = clock.after(untilNextPeriod(clock, BOOKMARK_EVERY_MS), () => {
        scheduleBookmarks();
        this.supervised(() => this.publishBookmarks());
      });
    };
    scheduleBookmarks();
    const unsettle = (): void => {
      this.settledAt = clock.monotonic() + SETTLE_MS;
      this.pause = undefined;
    };
    unsettle();
    this.unsubscribe.push(bus.onStatus(unsettle));
    this.supervised(() => this.openStreams(String(this.nextEpoch++)));
  }

  /** In a cluster of one machine, bookmarks pause until the next write. So no cache reaches a revision later. */
  private publishBookmarks(): void {
    const { bus, cache, clock } = this.options;
    const now = clock.monotonic();
    if (this.pause?.revision === cache.revision && now < this.pause.until) return;
    const pauseMs = now >= this.settledAt && hasOneMachine(cache) ? STANDALONE_PERIOD_MS : 0;
    this.pause = { revision: cache.revision, until: now + pauseMs };
    bus.expectPause?.(pauseMs);
    this.publisher?.bookmarks(cache.revision, pauseMs);
  }

  /** Runs `work`. A failure restarts the relay and does not reach the cache. */
  private supervised(work: () => void): void {
    try {
      work();
    } catch (thrown) {
      this.interrupt({ type: "failed", error: thrown });
    }
  }

  private interrupt(message: Message): void {
    this.stopFollowing();
    this.actor?.send(message);
  }

  private stopFollowing(): void {
    this.cancelTimer?.();
    this.options.bus.expectPause?.(0);
    for (const one of this.unsubscribe.splice(0)) one();
  }

  private openStreams(epoch: string): void {
    const { cache, log, metrics, resources } = this.options;
    this.publisher = new StreamPublisher({
      epoch,
      publish: (subject, payload) => this.enqueue({ subject, payload }),
      ...(metrics === undefined ? {} : { registry: metrics }),
    });
    // Start each stream after its resource's latest change. Consumers fetch earlier state from the API.
    for (const resource of resources) this.publisher.open(eventSubject(resource), cache.of(resource).lastChange);
    this.publisher.open(podAddressesSubject(), cache.of(PODS).lastChange);
    this.publisher.open(nodePeersSubject(), cache.of(NODES).lastChange);
    for (const node of cache.of(NODES).range("")) {
      this.openNode(node.path, cache.of(PODS).lastChange);
      this.publisher.open(ownNodeSubject(node.path), node.revision);
    }
    log.info("relay started publishing", { epoch, revision: cache.revision });
  }

  /** Collects the messages of one synchronous run, such as all bookmarks, so that they share a signature. */
  private enqueue(message: Envelope): void {
    if (this.batch.length === 0) queueMicrotask(() => this.supervised(() => this.flush()));
    if (this.batch.push(message) >= MAX_BATCH) this.flush();
  }

  private flush(): void {
    const { bus, clock } = this.options;
    for (const { subject, payload } of this.signer.sign(this.batch.splice(0), clock.now()))
      bus.publish(subject, payload);
  }

  private openNode(node: string, revision: number): void {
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
    if (resource.resource === NODES.resource) this.followNode(publisher, event, change);
    if (resource.resource !== PODS.resource) return;
    // Publish the same events that a watch on pods with an IP address would deliver.
    if ((hasAddress(event.previous) || hasAddress(event.current)) && !isUnchangedIn(addressesOnly, event)) {
      const { object: view } = addressesOnly(event.stateFor(type));
      publisher.event(podAddressesSubject(), { ...change, object: fieldsOf(view) });
    }
    const node = nodeOf(object);
    // Only a Node opens a stream: a tenant can write any name into a pod, and each stream costs a bookmark per second.
    if (node !== "" && publisher.isOpen(podsOnNodeSubject(node))) publisher.event(podsOnNodeSubject(node), change);
  }

  private followNode(publisher: StreamPublisher, event: StoredEvent, change: StreamChange): void {
    const own = ownNodeSubject(event.path);
    publisher.open(own, event.revision - 1);
    publisher.event(own, change);
    if (!isUnchangedIn(peerOnly, event)) {
      publisher.event(nodePeersSubject(), { ...change, object: fieldsOf(peerOnly(event.stateFor(event.type)).object) });
    }
    if (event.type === "ADDED") this.openNode(event.path, this.options.cache.of(PODS).lastChange);
    if (event.type === "DELETED") for (const subject of [own, podsOnNodeSubject(event.path)]) publisher.close(subject);
  }
}

/** Omits the managed fields, a third of a pod. No consumer reads them, and an update without them keeps them. */
function fieldsOf(object: KubeObject): Readonly<Record<string, unknown>> {
  const { managedFields: _, ...metadata } = object.metadata;
  return { ...object, metadata };
}

function hasAddress(state: StoredObject | undefined): boolean {
  return ((state?.object as { status?: { podIP?: string } } | undefined)?.status?.podIP ?? "") !== "";
}

function nodeOf(object: KubeObject): string {
  return (object as { spec?: { nodeName?: string } }).spec?.nodeName ?? "";
}
