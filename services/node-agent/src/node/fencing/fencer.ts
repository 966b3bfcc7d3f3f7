import { NODES, type Node, PODS, type Pod } from "@trireme/api";
import { type Clock, TriremeError, assert, errorFrom, sleepOn } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { FENCED_PODS, fencedPodsOf, fencedPodsValue, fencingPeriodOf, outageOf } from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";
import type { AgentInformers } from "../../cluster/informers.ts";
import type { PodCgroups } from "../../runtime/pod-cgroups.ts";
import { isCandidate, needsFencing } from "./policy.ts";
import type { Watchdog } from "./watchdog.ts";

const RENEW_MS = 1000;
/**
 * A read that succeeds slowly indicates an overloaded machine, whereas a cut fails reads. For `forMs` after such a read,
 * the agent announces a period that is longer by `factor`.
 */
const OVERLOAD = { readMs: 2000, forMs: 60_000, factor: 3 };
/** How long a stopping agent waits for the withdrawal of its announcement. */
const WITHDRAW_MS = 3000;

export interface FencerOptions {
  readonly node: string;
  readonly client: Pick<ApiClient, "resource">;
  readonly informers: Pick<AgentInformers, "pods" | "nodes" | "volumes">;
  /** Returns the configured period. */
  readonly periodMs: () => number;
  readonly cgroups: Pick<PodCgroups, "uids" | "directoriesOf">;
  readonly watchdog: Pick<Watchdog, "arm" | "disarm" | "revive">;
  /** Returns the milliseconds since boot. */
  readonly uptime: () => number;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * Ensures that the pods announced on the Node stop when the node is cut off, so that they can be replaced.
 *
 * Invariant: the watchdog guards every pod that is or may become announced, and its deadline is at most the
 * announced period after the sending of a read that showed the Node as reachable. Renewals are reads, so a store that
 * rejects writes kills nothing.
 */
export class Fencer {
  private readonly options: FencerOptions;
  /** UIDs of the pods that the watchdog kills. Undefined until the Node has been read. */
  private guarded: readonly string[] | undefined;
  /** When the latest read that showed the Node as reachable was sent. */
  private renewedAt = -Infinity;
  /** The shortest period that is or may become announced. */
  private periodMs = 0;
  private overloadedUntil = -Infinity;
  /** The Node's resourceVersion at the last announcement, which may still commit while the Node has that version. */
  private announcedAt: string | undefined;
  private isStopping = false;
  private isFailing = false;
  private renewal: Promise<void> | undefined;
  private cancel: (() => void) | undefined;

  constructor(options: FencerOptions) {
    this.options = options;
  }

  start(): void {
    this.cancel = this.options.clock.after(RENEW_MS, () => this.start());
    if (this.renewal === undefined) this.renewal = this.logFailure(this.renew()).then(() => (this.renewal = undefined));
    // A slow request must not delay the next extension. The client's timeout bounds the number of these reads.
    else if (this.guarded?.length) void this.logFailure(this.extend());
  }

  /** Withdraws the announcement, so that the pods outlive a stopped agent. If that fails, the watchdog stays armed. */
  async stop(): Promise<void> {
    this.isStopping = true;
    this.cancel?.();
    if (!this.guarded?.length) return;
    const withdrawal = Promise.resolve(this.renewal).then(() => this.logFailure(this.renew()));
    await Promise.race([withdrawal, sleepOn(this.options.clock, WITHDRAW_MS)]);
  }

  /** Throws if a container of the pod must not start, because the pod may have been replaced. */
  async permit(pod: Pod): Promise<void> {
    const { client, uptime } = this.options;
    const { name, namespace, uid = "" } = pod.metadata;
    if (!(this.guarded?.includes(uid) ?? isCandidate(pod))) return;
    if (uptime() >= this.deadline) {
      throw new TriremeError("ServiceUnavailable", "the pod is fenced until its node reaches the control plane");
    }
    // After a reboot, the cgroup of a tenant's pod gets its path only now.
    if (this.guarded?.includes(uid)) this.guard(this.guarded, this.periodMs);
    // The cache may be stale after an outage. Only a terminating pod is ever replaced.
    const { metadata } = await client.resource<Pod>(PODS, namespace).get(name);
    if (metadata.uid !== uid || metadata.deletionTimestamp !== undefined) {
      throw new TriremeError("Conflict", "the pod has been deleted");
    }
  }

  private get deadline(): number {
    return this.renewedAt + this.periodMs;
  }

  private async logFailure(attempt: Promise<void>): Promise<void> {
    try {
      await attempt;
      this.isFailing = false;
    } catch (thrown) {
      const keys = {
        pods: this.guarded?.length,
        leftMs: this.deadline - this.options.uptime(),
        err: errorFrom(thrown),
      };
      if (!this.isFailing && this.guarded?.length) this.options.log.warn("failed to extend fencing deadline", keys);
      this.isFailing = true;
    }
  }

  /** Reads the Node linearizably. */
  private async read(): Promise<Node> {
    const { client, node: name, uptime, watchdog } = this.options;
    watchdog.revive();
    const sentAt = uptime();
    const node = await client.resource<Node>(NODES).get(name);
    if (outageOf(node) !== undefined) return node;
    this.renewedAt = Math.max(this.renewedAt, sentAt);
    if (uptime() - sentAt >= OVERLOAD.readMs) this.overloadedUntil = uptime() + OVERLOAD.forMs;
    return node;
  }

  /** Extends the deadline only. May run concurrently with itself and with {@link renew}. */
  private async extend(): Promise<void> {
    if (outageOf(await this.read()) === undefined && this.guarded?.length) this.guard(this.guarded, this.periodMs);
  }

  /** Extends the deadline and updates the announcement. */
  private async renew(): Promise<void> {
    const { client, node: name, uptime } = this.options;
    if (this.guarded?.length === 0 && this.wanted([]).length === 0) return;
    const node = await this.read();
    const announced = fencedPodsOf(node);
    // The node controller's timer is running, and the failover of a volume also replaces a pod that is not announced.
    // The agent's next status update ends the outage.
    if (outageOf(node) !== undefined && (announced.length > 0 || this.guarded?.length)) return;
    const { resourceVersion } = node.metadata;
    const wanted = outageOf(node) === undefined ? this.wanted(announced) : [];
    const inDoubt = resourceVersion === this.announcedAt ? (this.guarded ?? []) : [];
    const periodMs = this.options.periodMs() * (uptime() < this.overloadedUntil ? OVERLOAD.factor : 1);
    const shortest = Math.min(periodMs, fencingPeriodOf(node), inDoubt.length > 0 ? this.periodMs : Infinity);
    this.guard([...new Set([...announced, ...wanted, ...inDoubt])], shortest);
    const value = fencedPodsValue(node, periodMs, wanted);
    if (value === (node.metadata.annotations?.[FENCED_PODS] ?? null)) return;
    this.announcedAt = resourceVersion;
    const metadata = { resourceVersion, annotations: { [FENCED_PODS]: value } };
    const stored = await client.resource<Node>(NODES).patch(name, { type: "merge", body: { metadata } });
    const dropped = fencedPodsOf(stored).filter((uid) => !wanted.includes(uid));
    assert(dropped.length === 0, "a pod stays fenced while its Node announces it");
    this.guard(wanted, periodMs);
  }

  /** Returns the sorted UIDs of the pods to announce. */
  private wanted(announced: readonly string[]): readonly string[] {
    const { cgroups, informers } = this.options;
    const { nodes, pods, volumes } = informers;
    if (this.isStopping) return [];
    if (![nodes, pods, volumes].every((informer) => informer.hasSynced)) return announced;
    const surroundings = { nodes: nodes.list().length, volumes: volumes.list() };
    const uids = pods.list().flatMap((pod) => (needsFencing(pod, surroundings) ? [pod.metadata.uid ?? ""] : []));
    // The watchdog can kill only pods that have a cgroup of their own.
    const killable = new Set(uids.length === 0 ? [] : [...announced, ...cgroups.uids()]);
    return uids.filter((uid) => killable.has(uid)).toSorted();
  }

  private guard(uids: readonly string[], periodMs: number): void {
    const { cgroups, watchdog } = this.options;
    this.periodMs = periodMs;
    if (uids.length === 0) watchdog.disarm();
    else
      watchdog.arm(
        this.deadline,
        uids.flatMap((uid) => cgroups.directoriesOf(uid)),
      );
    this.guarded = uids;
  }
}
