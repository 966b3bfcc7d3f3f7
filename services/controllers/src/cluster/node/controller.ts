import {
  CSIDRIVERS,
  NODES,
  type Node,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  PODS,
  type Pod,
  type Taint,
  VOLUMEATTACHMENTS,
  findCondition,
  formatTime,
  isNodeReady,
  isPodTerminal,
  splitKey,
} from "@trireme/api";
import { RunningClock, errorFrom, ignoring } from "@trireme/base";
import { ALL, type Bus, heartbeatCodec, nodeOfSubject } from "@trireme/bus";
import type { CachedResource } from "@trireme/controller";
import { isAgentRestarting } from "@trireme/contracts";
import { claimNamesOf } from "@trireme/scheduling";
import { BY_NODE, type ControllerContext, type Outcome, type ReconcilerSpec } from "../../shared/context.ts";
import { volumeFenceIn } from "../../shared/failover.ts";
import { Freshness, cacheOf } from "../../shared/freshness.ts";
import { withKind } from "../../shared/ownership.ts";
import { inParallel } from "../../shared/parallel.ts";
import { settingsIn } from "../../shared/settings.ts";
import { type NodeAction, decideNode, decideStranded, isShutdownLeftover } from "./decide.ts";
import { EvictionLimiter } from "./eviction.ts";
import { FenceTimers } from "./fencing.ts";
import { HEARTBEAT_GRACE_MS, MASS_LOSS_SHARE, NodeHealth } from "./health.ts";

const LEASE_NAMESPACE = "kube-node-lease";
// Delay before deleting pods bound to a missing node, in case the informer has not observed the Node yet.
const DELETE_STRANDED_AFTER_MS = 20_000;

export interface NodeControllerOptions {
  /** Source of node heartbeats. If undefined, health is based only on Leases and node status. */
  readonly bus: Bus | undefined;
  readonly defaultTolerationSeconds: number;
}

/** Detects unreachable nodes, taints them, evicts their pods, and deletes the pods of removed nodes. */
export class NodeController implements ReconcilerSpec {
  readonly name = "node";
  readonly workers = 4;
  private readonly context: ControllerContext;
  /** A stall of this process does not count as silence of the nodes. */
  private readonly clock: RunningClock;
  private readonly freshness: Freshness;
  private readonly options: NodeControllerOptions;
  private readonly health = new NodeHealth();
  private readonly fences = new FenceTimers();
  private readonly limiter = new EvictionLimiter();
  /** Local wall-clock time at which each NoExecute taint was first observed, keyed by `<node>/<taint key>`. */
  private readonly tainted = new Map<string, number>();
  private readonly strandedSince = new Map<string, number>();
  private termStart: number;
  private hadMassLoss = false;
  private hasWarned = false;
  private onRecovered: ((key: string) => void) | undefined;

  constructor(context: ControllerContext, options: NodeControllerOptions) {
    this.clock = new RunningClock(context.clock);
    this.context = { ...context, clock: this.clock };
    this.freshness = new Freshness(context);
    this.options = options;
    this.termStart = context.clock.now();
  }

  /** Starts tracking node health, whether or not this server is the leader. Returns a stop function. */
  trackHealth(): () => void {
    const { bus } = this.options;
    const now = (): number => this.context.clock.monotonic();
    const record = (node: string, update: () => void): void => {
      const wasLost = this.health.msUntilLost(node, now()) <= 0;
      update();
      if (wasLost) this.onRecovered?.(`/${node}`);
    };
    const heartbeats = bus?.subscribe(ALL.heartbeats, (payload, subject) => {
      const node = nodeOfSubject(subject);
      try {
        if (heartbeatCodec.decode(payload).node !== node) return;
      } catch (thrown) {
        this.context.log.debug("dropped malformed heartbeat", { node, err: errorFrom(thrown) });
        return;
      }
      record(node, () => this.health.heartbeat(node, now()));
    });
    this.clock.start();
    const stops = [
      () => this.clock.stop(),
      () => heartbeats?.unsubscribe(),
      bus?.onStatus((status) => {
        if (status === "disconnected") this.health.busDisconnected();
      }),
      this.context.caches.leases.onChange(({ object }) => {
        if (object.metadata.namespace !== LEASE_NAMESPACE) return;
        const node = object.metadata.name;
        record(node, () => this.health.lease(node, object.spec.renewTime, now()));
      }),
      this.context.caches.nodes.onChange(({ type, object }) => {
        const { name } = object.metadata;
        if (type === "deleted") return this.health.forget(name);
        this.health.status(name, statusTime(object), now());
        this.health.restarting(name, isAgentRestarting(object), now());
      }),
    ];
    return () => stops.forEach((stop) => stop?.());
  }

  watch(enqueue: (key: string) => void): () => void {
    this.onRecovered = enqueue;
    const stops = [
      this.context.caches.nodes.onChange(({ key }) => enqueue(key)),
      this.context.caches.attachments.onChange(({ type, object }) => {
        if (type === "deleted") enqueue(`/${object.spec.nodeName}`);
      }),
      this.context.caches.pods.onChange(({ object, old }) => {
        // Reconcile the node when a pod is bound to it, in case the node is tainted or does not exist.
        const node = object.spec.nodeName ?? "";
        if (node === "") return;
        // If the node is not ready, enqueue it on any pod change: it may be out of service.
        const known = this.context.caches.nodes.get("", node);
        const isNotReady = known === undefined || !isNodeReady(known);
        if (old?.spec.nodeName !== node || isNotReady || isShutdownLeftover(object)) enqueue(`/${node}`);
      }),
    ];
    return () => {
      this.onRecovered = undefined;
      stops.forEach((stop) => stop());
    };
  }

  reconcile(key: string): Promise<Outcome | void> {
    return this.freshness.run(key, () => this.reconcileOnce(key));
  }

  private async reconcileOnce(key: string): Promise<Outcome | void> {
    const { name } = splitKey(key);
    const node = this.context.caches.nodes.get("", name);
    const pods = this.context.caches.pods.byIndex(BY_NODE, name);
    const monotonic = this.context.clock.monotonic();
    const msUntilLost = this.health.msUntilLost(name, monotonic);
    const msUntilFenced = this.fences.observe(name, node, monotonic);
    const hasFailed = node !== undefined && (msUntilLost <= 0 || !isNodeReady(node));
    if (!hasFailed) this.limiter.remove(name);
    if (node === undefined) return await this.deleteStrandedPods(key, name, pods);
    this.strandedSince.delete(name);
    this.recordTaints(node);
    const decision = decideNode(
      {
        node,
        pods,
        msUntilLost,
        msUntilFenced,
        volumeFence: (pod) => volumeFenceIn(this.context.caches, pod),
        // Skip this check for healthy nodes, because it iterates over all nodes.
        massLoss: (hasFailed || this.hadMassLoss) && this.isMassLoss(),
        evictionDelayMs: this.limiter.delayOf(name, monotonic),
        taintedSince: (taint) =>
          Math.max(this.termStart, this.tainted.get(taintKey(name, taint)) ?? this.context.clock.now()),
        defaultTolerationSeconds: this.options.defaultTolerationSeconds,
      },
      this.context.clock.now(),
    );
    const deletes = decision.actions.some(({ type }) => type === "evict" || type === "forceDelete");
    const sources = [cacheOf(NODES, this.context.caches.nodes, node), ...this.storageBehind(decision.actions)];
    if (deletes && !this.freshness.allows(key, sources)) return;
    if (hasFailed && decision.actions.some(({ type }) => type === "evict")) this.limiter.admit(name, monotonic);
    if (decision.becameLost) {
      this.context.log.info("node is unreachable", { node: name });
      this.context.events.normal(withKind(NODES, node), "NodeNotReady", `Node ${name} status is now: NodeNotReady`);
    }
    let current = node;
    for (const action of decision.actions) {
      if (action.type === "conditions" || action.type === "taints") current = await this.change(current, action);
    }
    const unready = decision.actions.filter((action) => action.type === "unready");
    const [statusError] = await inParallel(unready, (action) => this.markUnready(action));
    const [failure = statusError] = await inParallel(decision.actions, async (action) => {
      if (action.type === "evict") await this.evict(action.pod);
      if (action.type !== "forceDelete") return;
      await this.forceDelete(action.pod, `PodGC: ${action.isFenced ? "pod is fenced" : "node is out of service"}`);
    });
    // Throw only now, so that a failed status update does not prevent evictions.
    if (failure !== undefined) throw failure;
    if (decision.requeueAfterMs === undefined) return;
    // Cap the delay: a node's first heartbeat shortens its grace period but does not enqueue the node.
    return { requeueAfterMs: Math.min(Math.ceil(decision.requeueAfterMs), HEARTBEAT_GRACE_MS) };
  }

  /** Returns the caches that justify the forced deletion of pods with volumes. */
  private storageBehind(actions: readonly NodeAction[]): CachedResource[] {
    if (!actions.some((one) => one.type === "forceDelete" && claimNamesOf(one.pod).length > 0)) return [];
    const { attachments, claims, drivers, volumes } = this.context.caches;
    return [
      { resource: VOLUMEATTACHMENTS, informer: attachments },
      { resource: PERSISTENTVOLUMECLAIMS, informer: claims },
      { resource: PERSISTENTVOLUMES, informer: volumes },
      { resource: CSIDRIVERS, informer: drivers },
    ];
  }

  private async markUnready({ pod, condition }: Extract<NodeAction, { type: "unready" }>): Promise<void> {
    const { name, namespace, uid, resourceVersion } = pod.metadata;
    const body = { metadata: { uid, resourceVersion }, status: { conditions: [condition] } };
    const pods = this.context.client.resource<Pod>(PODS, namespace);
    if (!(await ignoring("NotFound", pods.patch(name, { type: "strategic", subresource: "status", body })))) return;
    this.context.events.warning(withKind(PODS, pod), "NodeNotReady", "Node is not ready");
  }

  private async change(node: Node, action: Extract<NodeAction, { type: "conditions" | "taints" }>): Promise<Node> {
    const nodes = this.context.client.resource<Node>(NODES);
    const { name, uid, resourceVersion } = node.metadata;
    if (action.type === "conditions") {
      const body = { metadata: { uid, resourceVersion }, status: { conditions: action.conditions } };
      return await nodes.patch(name, { type: "strategic", subresource: "status", body });
    }
    // This replaces the whole taint list, so use the observed resourceVersion as a precondition.
    const taints = action.taints.length === 0 ? null : action.taints;
    return await nodes.patch(name, { type: "merge", body: { metadata: { uid, resourceVersion }, spec: { taints } } });
  }

  private async evict(pod: Pod): Promise<void> {
    const { name, namespace = "", uid } = pod.metadata;
    this.context.events.normal(
      withKind(PODS, pod),
      "TaintManagerEviction",
      `Marking for deletion Pod ${namespace}/${name}`,
    );
    await this.markDisrupted(pod, "DeletionByTaintManager", "Taint manager: deleting due to NoExecute taint");
    await this.remove(pod, uid === undefined ? {} : { preconditions: { uid } });
  }

  private async forceDelete(pod: Pod, message: string): Promise<void> {
    const { uid } = pod.metadata;
    if (!isPodTerminal(pod)) await this.markDisrupted(pod, "DeletionByPodGC", message, { phase: "Failed" });
    await this.remove(pod, { gracePeriodSeconds: 0, ...(uid === undefined ? {} : { preconditions: { uid } }) });
  }

  /** Adds the DisruptionTarget condition, by which a Job's `podFailurePolicy` recognizes that the pod is not at fault. */
  private async markDisrupted(pod: Pod, reason: string, message: string, status: Pod["status"] = {}): Promise<void> {
    const { client, clock } = this.context;
    const { name, namespace, uid } = pod.metadata;
    const condition = {
      type: "DisruptionTarget",
      status: "True",
      reason,
      message,
      lastTransitionTime: formatTime(clock.now()),
    };
    const body = { metadata: { uid }, status: { ...status, conditions: [condition] } };
    const pods = client.resource<Pod>(PODS, namespace);
    await ignoring("NotFound", pods.patch(name, { type: "strategic", subresource: "status", body }));
  }

  /** Deletes the pods of a node that no longer exists: no agent would confirm their termination. */
  private async deleteStrandedPods(key: string, name: string, pods: readonly Pod[]): Promise<Outcome | void> {
    if (pods.length === 0) {
      this.strandedSince.delete(name);
      return;
    }
    const since = this.strandedSince.get(name) ?? this.context.clock.monotonic();
    this.strandedSince.set(name, since);
    const wait = since + DELETE_STRANDED_AFTER_MS - this.context.clock.monotonic();
    if (wait > 0) return { requeueAfterMs: wait };
    const actions = decideStranded(pods, (pod) => volumeFenceIn(this.context.caches, pod));
    if (actions.length === 0 || !this.freshness.allows(key, this.storageBehind(actions))) return;
    const node = await ignoring("NotFound", this.context.client.resource<Node>(NODES).get(name));
    // The node exists but is not in the cache yet.
    if (node !== undefined) return { requeueAfterMs: DELETE_STRANDED_AFTER_MS };
    this.context.log.info("deleting pods of removed node", { node: name, pods: actions.length });
    const [failure] = await inParallel(actions, async (action) => {
      if (action.type === "evict") await this.evict(action.pod);
      if (action.type === "forceDelete") await this.forceDelete(action.pod, "PodGC: node no longer exists");
    });
    if (failure !== undefined) throw failure;
  }

  private async remove(
    pod: Pod,
    options: { gracePeriodSeconds?: number; preconditions?: { uid: string } },
  ): Promise<void> {
    const pods = this.context.client.resource<Pod>(PODS, pod.metadata.namespace);
    // The pod may already be deleted or recreated.
    await ignoring(["NotFound", "Conflict"], pods.delete(pod.metadata.name, options));
  }

  /** Records when each NoExecute taint was first observed. */
  private recordTaints(node: Node): void {
    const { name } = node.metadata;
    const present = new Set(
      (node.spec?.taints ?? []).filter(({ effect }) => effect === "NoExecute").map((taint) => taintKey(name, taint)),
    );
    for (const key of present) if (!this.tainted.has(key)) this.tainted.set(key, this.context.clock.now());
    for (const key of this.tainted.keys())
      if (key.startsWith(`${name}/`) && !present.has(key)) this.tainted.delete(key);
  }

  private isMassLoss(): boolean {
    const nodes = this.context.caches.nodes.list();
    const lost = this.health.silentNodes(this.context.clock.monotonic());
    const bad = nodes.filter((node) => lost.has(node.metadata.name) || !isNodeReady(node));
    const massLoss = nodes.length > 0 && bad.length / nodes.length >= MASS_LOSS_SHARE;
    if (this.hadMassLoss && !massLoss) {
      // Restart the toleration timers, since nodes had no chance to recover during the outage.
      for (const key of this.tainted.keys()) this.tainted.set(key, this.context.clock.now());
    }
    const keys = { lost: bad.length, of: nodes.length };
    const { caches, log } = this.context;
    const hasPods = ({ metadata }: Node): boolean => caches.pods.byIndex(BY_NODE, metadata.name).length > 0;
    // The nodes of a new cluster are not ready either, but have nothing to evict.
    const warns = massLoss && (this.hasWarned || bad.some(hasPods));
    if (warns && !this.hasWarned) log.warn("most nodes are unreachable, stopping evictions", keys);
    if (this.hasWarned && !warns) log.info("enough nodes are reachable, resuming evictions", keys);
    this.hasWarned = warns;
    this.hadMassLoss = massLoss;
    this.fences.observeMassLoss(massLoss, this.context.clock.monotonic());
    return massLoss;
  }

  /** Returns the milliseconds until the volumes with `max_loss` leave an unreachable node. */
  msUntilAbandoned(node: Node): number {
    const periodMs = settingsIn(this.context.caches)["nodes.fencing-seconds"] * 1000;
    if (this.isMassLoss()) return Infinity;
    return this.fences.msUntilAbandoned(
      node,
      periodMs,
      this.health.heardAt(node.metadata.name),
      this.context.clock.monotonic(),
    );
  }

  /** Restarts the grace periods. Must be called when the server becomes the leader. */
  startTerm(): void {
    this.termStart = this.context.clock.now();
    this.fences.startTerm(this.context.clock.monotonic());
    this.health.restartGracePeriods(this.context.clock.monotonic());
  }
}

function taintKey(node: string, taint: Taint): string {
  return `${node}/${taint.key}`;
}

/** Returns the Ready condition's lastHeartbeatTime. The controller preserves it when setting conditions to Unknown. */
function statusTime(node: Node): string | undefined {
  return findCondition(node.status, "Ready")?.lastHeartbeatTime;
}
