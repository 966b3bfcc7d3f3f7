import { type EndpointSlice, type Node, type Pod, isNodeReady, keyOf } from "@trireme/api";
import { BoundedMap, type Clock, untilNextPeriod } from "@trireme/base";
import type { Ack, Bus, Subscription } from "@trireme/bus";
import { ackCodec, ackSubject, acksOfTopic, listen } from "@trireme/bus";
import type { Informer } from "@trireme/controller";
import type { Logger, Registry } from "@trireme/telemetry";
import type { AgentMetrics } from "../../metrics.ts";
import { AppliedSlices } from "./applied-slices.ts";
import { type Drain, type ProxyState, STALE_AFTER_MS, drainStep, startDrain } from "./drain-step.ts";
import type { LeaseAcks } from "./lease-acks.ts";

/** Bus topic for proxy acknowledgements. */
const TOPIC = "proxy";
/** Interval at which acknowledgements are resent even without changes, as the proxy's heartbeat. */
const HEARTBEAT_MS = 1000;

/**
 * Up to this many nodes, an agent receives all acknowledgements. Their number grows with the square of the nodes, so
 * in larger clusters it subscribes only during drains. A drain that misses one waits a second for its repetition.
 */
const MAX_NODES_ALWAYS_SUBSCRIBED = 20;
/** A review reads all nodes and endpoints, so in larger clusters one covers the acknowledgements of this period. */
const REVIEW_BATCH_MS = 50;

export interface DrainerOptions {
  /** Name of this node. */
  readonly node: string;
  readonly slices: Pick<Informer<EndpointSlice>, "hasSynced" | "list" | "onChange">;
  readonly nodes: Pick<Informer<Node>, "get" | "list" | "onChange">;
  readonly bus: Bus;
  /** Fallback that exchanges acknowledgements through Leases while the bus is disconnected. */
  readonly acks: Pick<LeaseAcks, "write" | "follow" | "stop">;
  readonly metrics: Pick<AgentMetrics, "podDrain">;
  readonly clock: Clock;
  readonly log: Logger;
  readonly registry?: Registry;
}

interface DrainingPod {
  readonly name: string;
  drain: Drain;
  /** Time at which all slices that contain the pod had marked it as terminating. */
  markedAt?: number;
  readonly resolve: () => void;
}

interface ProxyAcks {
  lastSeenAt: number;
  readonly applied: Map<string, number>;
}

/** Maximum number of acknowledged slices tracked per node. Drains wait only for recent changes. */
const MAX_APPLIED = 2000;

/**
 * Removes terminating pods from the Service proxies of all nodes before their containers stop. Each proxy acknowledges
 * the EndpointSlice revisions that it has applied.
 */
export class Drainer {
  private readonly options: DrainerOptions;
  private readonly own = new AppliedSlices();
  private readonly proxies = new Map<string, ProxyAcks>();
  private readonly pods = new Map<string, DrainingPod>();
  private readonly stops: (() => unknown)[] = [];
  private hasHeartbeat = false;
  private cancelHeartbeat = (): void => undefined;
  private cancelDeadline = (): void => undefined;
  private cancelReview: (() => void) | undefined;
  private subscription: Subscription | undefined;
  private isSmallCluster = true;
  private isOnlyNode = false;
  private unfollow: (() => void) | undefined;

  constructor(options: DrainerOptions) {
    this.options = options;
  }

  start(): void {
    const { bus, nodes, slices } = this.options;
    this.updateSubscription();
    this.stops.push(
      () => this.subscription?.unsubscribe(),
      slices.onChange(({ type, object }) => {
        if (type === "deleted") for (const { applied } of this.proxies.values()) applied.delete(keyOf(object));
        this.review();
      }),
      nodes.onChange(({ type, object }) => {
        if (type === "deleted") this.proxies.delete(object.metadata.name);
        if (type !== "modified") {
          this.isSmallCluster = nodes.list().length <= MAX_NODES_ALWAYS_SUBSCRIBED;
          this.isOnlyNode = nodes.list().length === 1;
          this.updateSubscription();
        }
        this.review();
      }),
      bus.onStatus((status) => {
        // The last acknowledgement may have been lost.
        if (status === "disconnected") this.writeToApi();
        this.review();
      }),
    );
  }

  stop(): void {
    this.cancelHeartbeat();
    this.cancelDeadline();
    this.cancelReview?.();
    this.unfollow?.();
    this.options.acks.stop();
    for (const stop of this.stops) stop();
  }

  /** Resolves when no proxy sends new connections to the pod, or after a timeout. */
  drain(pod: Pod): Promise<void> {
    const { namespace, name, uid = "" } = pod.metadata;
    return new Promise((resolve) => {
      // If the pod's actor was restarted, resume the existing drain.
      const known = this.pods.get(uid);
      const drain =
        known?.drain ?? startDrain(uid, this.options.clock.monotonic(), pod.metadata.deletionTimestamp !== undefined);
      const resolveAll = (): void => {
        known?.resolve();
        resolve();
      };
      this.pods.set(uid, { name: `${namespace}/${name}`, drain, resolve: resolveAll });
      this.review();
    });
  }

  /** Acknowledges the slices that this node's proxy has applied. */
  applied(slices: readonly EndpointSlice[]): void {
    const { bus, clock, node } = this.options;
    const changed = this.own.update(slices, clock.monotonic());
    const hasChanged = Object.keys(changed).length > 0;
    if (!this.hasHeartbeat) {
      this.hasHeartbeat = true;
      this.heartbeat();
    } else if (hasChanged) {
      this.publish();
    }
    if (hasChanged && bus.status() === "disconnected") this.writeToApi();
    this.record(node, changed);
  }

  private updateSubscription(): void {
    const { bus, log, node, registry } = this.options;
    if (!this.isSmallCluster && this.pods.size === 0) {
      this.subscription?.unsubscribe();
      this.subscription = undefined;
      return;
    }
    this.subscription ??= listen(bus, acksOfTopic(TOPIC), ackCodec, (ack, subject) => this.onAck(ack, subject), {
      ...(registry === undefined ? {} : { registry }),
      onInvalid: (err) => log.warn("invalid acknowledgement dropped", { err }),
      onPermissionViolation: () =>
        log.warn("not permitted to receive acknowledgements, drains will time out", { node }),
    });
  }

  private heartbeat(): void {
    if (!this.isOnlyNode) this.publish();
    this.record(this.options.node, {});
    this.cancelHeartbeat = this.options.clock.after(untilNextPeriod(this.options.clock, HEARTBEAT_MS), () =>
      this.heartbeat(),
    );
  }

  private publish(): void {
    const { bus, clock, node } = this.options;
    const applied = this.own.acknowledgement(clock.monotonic());
    bus.publish(ackSubject(TOPIC, node), ackCodec.encode({ v: 1, node, applied }));
  }

  /** Acknowledges through the node's Lease. Includes only slices with terminating pods, to reduce API writes. */
  private writeToApi(): void {
    const applied = this.own.terminating(this.options.clock.monotonic());
    if (Object.keys(applied).length > 0) this.options.acks.write(applied);
  }

  /**
   * Handles a peer's acknowledgement. The subject identifies the sender: a node may publish only on its own subject.
   */
  private onAck(ack: Ack, subject: string): void {
    const { node, nodes } = this.options;
    if (ackSubject(TOPIC, ack.node) !== subject || ack.node === node) return;
    if (nodes.get("", ack.node) !== undefined) this.record(ack.node, ack.applied);
  }

  private record(node: string, applied: Readonly<Record<string, number>>): void {
    const proxy = this.proxies.get(node) ?? { lastSeenAt: 0, applied: new BoundedMap<string, number>(MAX_APPLIED) };
    this.proxies.set(node, proxy);
    proxy.lastSeenAt = this.options.clock.monotonic();
    for (const [key, revision] of Object.entries(applied)) {
      proxy.applied.set(key, Math.max(revision, proxy.applied.get(key) ?? 0));
    }
    if (this.isSmallCluster || this.pods.size === 0) return this.review(node);
    this.cancelReview ??= this.options.clock.after(REVIEW_BATCH_MS, () => {
      this.cancelReview = undefined;
      this.review();
    });
  }

  /** Resolves completed drains. `lastAck` names the node whose acknowledgement triggered this call. */
  private review(lastAck?: string): void {
    if (this.pods.size === 0) return;
    const { clock, slices } = this.options;
    this.cancelDeadline();
    const now = clock.monotonic();
    const proxies = this.readyProxies();
    const seen = { slices: slices.hasSynced ? slices.list() : undefined, proxies, now };
    let deadline = Number.POSITIVE_INFINITY;
    for (const [uid, pod] of this.pods) {
      const { drain, result } = drainStep(pod.drain, seen);
      pod.drain = drain;
      if (Object.values(drain.slices).every((revision) => revision !== undefined)) pod.markedAt ??= now;
      if (result.type === "wait") {
        deadline = Math.min(deadline, result.until);
        continue;
      }
      this.pods.delete(uid);
      this.report(pod, result.outcome, result.behind, now, lastAck);
      pod.resolve();
    }
    if (Number.isFinite(deadline)) {
      this.cancelDeadline = clock.after(Math.max(0, deadline - now), () => this.review());
    }
    this.updateSubscription();
    this.followApiIfNeeded(proxies, now);
  }

  private readyProxies(): ProxyState[] {
    const ready = this.options.nodes.list().filter(isNodeReady);
    return ready.map(({ metadata: { name } }) => {
      const { lastSeenAt = Number.NEGATIVE_INFINITY, applied = new Map<string, number>() } =
        this.proxies.get(name) ?? {};
      return { node: name, lastSeenAt, applied };
    });
  }

  private report(
    { name, drain, markedAt }: DrainingPod,
    outcome: string,
    behind: readonly string[],
    now: number,
    lastAck: string | undefined,
  ): void {
    const { log, metrics } = this.options;
    const ms = Math.round(now - drain.since);
    // Distinguishes a slow EndpointSlice controller from a slow proxy.
    const markedMs = markedAt === undefined ? undefined : Math.round(markedAt - drain.since);
    const keys = { pod: name, ms, markedMs };
    if (outcome === "late") log.warn("drain timed out, stopping pod", { ...keys, behind });
    else if (outcome === "acknowledged") log.info("pod drained", { ...keys, last: lastAck });
    metrics.podDrain(ms / 1000, outcome);
  }

  /** Watches Leases for acknowledgements during a drain if the bus is disconnected or any proxy is stale. */
  private followApiIfNeeded(proxies: readonly ProxyState[], now: number): void {
    const { acks, bus, node, nodes } = this.options;
    // In a large cluster, all proxies appear stale at the start of a drain.
    const isAnyStale = this.isSmallCluster && proxies.some(({ lastSeenAt }) => now - lastSeenAt > STALE_AFTER_MS);
    if (this.pods.size === 0) {
      this.unfollow?.();
      this.unfollow = undefined;
    } else if (bus.status() === "disconnected" || isAnyStale) {
      this.unfollow ??= acks.follow((from, applied) => {
        if (from !== node && nodes.get("", from) !== undefined) this.record(from, applied);
      });
    }
  }
}
