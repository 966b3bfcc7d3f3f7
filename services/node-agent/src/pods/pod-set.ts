import type { ActorRef, ActorSystem } from "@trireme/actor";
import type { Pod } from "@trireme/api";
import { type Clock, sleepOn } from "@trireme/base";
import type { Change, Informer } from "@trireme/controller";
import type { RuntimeEvent } from "@trireme/cri";
import { isMemberHeartbeat } from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";
import type { AgentMetrics } from "../metrics.ts";
import type { Prober } from "./probes/prober.ts";
import type { PodArchive } from "./records/pod-archive.ts";
import type { PodRunner } from "./runner/pod-runner.ts";
import type { StatusSink } from "./status/status-writer.ts";
import { type EndFact, type NodeIdentity, type PodFacts, type RuntimePod, emptyRuntimePod } from "../model/facts.ts";
import type { ManifestStore } from "./manifest-store.ts";
import type { PodActor, PodEffect, PodEvents, PodMessage } from "../model/lifecycle/messages.ts";
import { type PodState, podBehaviour } from "../model/lifecycle/pod-behaviour.ts";
import type { Owner, RuntimeIndex } from "../runtime/runtime-index.ts";
import type { Step } from "../model/step.ts";

export interface PodSetOptions {
  readonly node: NodeIdentity;
  /** The pods that are bound to this node. */
  readonly source: Pick<Informer<Pod>, "synced" | "list" | "onChange">;
  readonly index: RuntimeIndex;
  readonly runner: PodRunner;
  readonly prober: Prober;
  readonly statuses: StatusSink;
  readonly manifests: ManifestStore;
  readonly archive: Pick<PodArchive, "addPostMortem" | "keepLogs" | "observe" | "release">;
  readonly actors: Pick<ActorSystem, "spawn">;
  readonly events: PodEvents;
  readonly metrics: AgentMetrics;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Interval between relists, which are needed because runtime events can be lost. */
const RELIST_MS = 10_000;
/** Minimum interval between relists triggered by failures or by events for unknown containers. */
const RELIST_GAP_MS = 100;
/** Timeout for the initial pod list, after which running pods are managed from cached manifests. */
const OFFLINE_AFTER_MS = 3000;
/** Backoff bounds for reading an exit status. containerd emits the exit event just before updating the status. */
const EXIT_FIRST_MS = 10;
const EXIT_LAST_MS = 640;
/** Mailbox capacity of a pod. Frequent messages are coalesced, so a full mailbox means that the actor is stuck. */
const MAILBOX = 256;

interface Entry {
  readonly ref: ActorRef<PodMessage>;
  readonly identity: RuntimePod;
  cancelWake: () => void;
}

/** Runs one actor per pod on the node and forwards API and container runtime events to it. */
export class PodSet {
  private readonly options: PodSetOptions;
  private readonly entries = new Map<string, Entry>();
  private readonly desired = new Map<string, Pod>();
  /** Containers that a `kill` step is stopping: the step reports their exit. */
  private readonly stopping = new Set<string>();
  private hasListedApi = false;
  private stopped = false;
  private relistRequested = false;
  private relisting: Promise<void> | undefined;
  private cancelRelist: (() => void) | undefined;
  private unsubscribe: (() => void) | undefined;

  constructor(options: PodSetOptions) {
    this.options = options;
  }

  get size(): number {
    return this.entries.size;
  }

  has(uid: string): boolean {
    return this.entries.has(uid);
  }

  /** Whether a pod needs nothing on this node any longer. False until the API and the runtime have been listed. */
  isGone(uid: string): boolean {
    return this.hasListedApi && !this.stopped && !this.has(uid) && this.options.index.get(uid) === undefined;
  }

  /** Adopts running pods, then watches the API. Resolves after the initial list. */
  async start(): Promise<void> {
    const { clock, log, manifests, source } = this.options;
    while (!this.stopped) {
      try {
        await this.readAll();
        break;
      } catch (error) {
        log.warn("waiting for the container runtime", { err: error });
        await sleepOn(this.options.clock, RELIST_GAP_MS);
      }
    }
    if (this.stopped) return;
    const cached = await manifests.list();
    this.unsubscribe = source.onChange(({ type, object, old }) => {
      if (isMemberHeartbeat(object, old)) return;
      // A relist reports a pod that was replaced under its name as modified.
      if (old !== undefined && old.metadata.uid !== object.metadata.uid) this.onPod("deleted", old);
      this.onPod(type, object);
    });
    const cancel = clock.after(OFFLINE_AFTER_MS, () => this.runOffline(cached));
    await source.synced;
    cancel();
    for (const pod of source.list()) if (this.desired.get(pod.metadata.uid ?? "") !== pod) this.onPod("added", pod);
    this.removeDeleted(cached);
    this.hasListedApi = true;
    await this.relistNow();
  }

  stop(): void {
    this.stopped = true;
    this.cancelRelist?.();
    this.unsubscribe?.();
    this.options.prober.stop();
    for (const { ref } of this.entries.values()) void ref.stop();
  }

  /** Terminates a pod's containers without deleting its API object. */
  end({ metadata }: Pod, end: EndFact): void {
    this.send(metadata.uid ?? "", { type: "end", end, at: this.options.clock.now() });
  }

  /** Handles a container runtime event. */
  onEvent(event: RuntimeEvent): void {
    const { clock, index, log } = this.options;
    if (event.type !== "exit" || this.stopping.has(event.containerId)) return;
    const owner = index.ownerOf(event.containerId);
    if (owner === undefined) return this.relist();
    if (owner.sandboxId === event.containerId) {
      this.send(owner.uid, { type: "sandboxDied", id: event.containerId, at: clock.now() });
      return;
    }
    void this.readExit(event.containerId, owner).catch((error: unknown) => {
      log.warn("failed to read exited container", { err: error });
      this.relist();
    });
  }

  /** Schedules a relist, since events may have been lost. */
  relist(): void {
    if (this.stopped || this.relistRequested) return;
    this.relistRequested = true;
    this.cancelRelist?.();
    this.cancelRelist = this.options.clock.after(RELIST_GAP_MS, () => void this.relistNow());
  }

  private async relistNow(): Promise<void> {
    const { clock, log } = this.options;
    // A list in progress may have been read before the change that this one is for.
    await this.relisting;
    if (this.stopped) return;
    this.cancelRelist?.();
    this.cancelRelist = undefined;
    this.relistRequested = false;
    this.relisting ??= this.readAll()
      .catch((error: unknown) => log.warn("failed to list pods in the container runtime", { err: error }))
      .finally(() => {
        this.relisting = undefined;
        if (!this.stopped) this.cancelRelist ??= clock.after(RELIST_MS, () => void this.relistNow());
      });
    await this.relisting;
  }

  private async readAll(): Promise<void> {
    const { clock, index, metrics } = this.options;
    const seenAt = clock.now();
    const started = clock.monotonic();
    const found = await index.relist();
    metrics.relist((clock.monotonic() - started) / 1000);
    for (const [uid, { identity }] of this.entries) {
      this.send(uid, { type: "runtime", runtime: found.get(uid) ?? identity, seenAt, at: clock.now() });
    }
    if (this.hasListedApi) this.adoptOrphans(found);
  }

  /** Terminates pods that exist in the runtime but not in the API. */
  private adoptOrphans(found: ReadonlyMap<string, RuntimePod>): void {
    for (const [uid, pod] of found) {
      if (this.desired.has(uid) || this.entries.has(uid)) continue;
      this.options.log.info("terminating orphaned pod", { pod: `${pod.namespace}/${pod.name}`, uid });
      this.spawn(emptyRuntimePod(uid, pod.namespace, pod.name));
      this.send(uid, { type: "gone", at: this.options.clock.now() });
    }
  }

  private onPod(type: Change<Pod>["type"], pod: Pod): void {
    const { clock, manifests, node } = this.options;
    const { uid = "", namespace = "default", name } = pod.metadata;
    if (type === "deleted" || pod.spec.nodeName !== node.name) {
      this.desired.delete(uid);
      this.send(uid, { type: "gone", at: clock.now() });
      return;
    }
    this.desired.set(uid, pod);
    if (!this.entries.has(uid) && this.options.index.get(uid) === undefined && isReleased(pod)) return;
    manifests.save(pod);
    this.options.archive.observe(pod);
    if (this.entries.has(uid)) this.send(uid, { type: "desired", pod, at: clock.now() });
    else this.spawn(emptyRuntimePod(uid, namespace, name));
  }

  /** Manages running pods from cached manifests while no apiserver is available. Starts no other pods. */
  private runOffline(cached: readonly Pod[]): void {
    if (this.stopped) return;
    const { index, log } = this.options;
    const running = cached.filter(({ metadata: { uid = "" } }) => index.get(uid) && !this.desired.has(uid));
    log.info("no apiserver available, using cached manifests", { pods: running.length });
    for (const pod of running) this.onPod("added", pod);
  }

  /** Removes cached pods that were deleted from the API while the agent was down. */
  private removeDeleted(cached: readonly Pod[]): void {
    const { archive, index, manifests, source } = this.options;
    const existing = new Set(source.list().map((pod) => pod.metadata.uid));
    for (const pod of cached) {
      const { uid = "" } = pod.metadata;
      if (existing.has(uid)) continue;
      if (this.entries.has(uid)) {
        this.onPod("deleted", pod);
        continue;
      }
      manifests.delete(uid);
      archive.observe(pod);
      // A pod with a sandbox is terminated as an orphan, which keeps its logs.
      if (index.get(uid) !== undefined) continue;
      void archive.keepLogs(uid);
      archive.release(uid);
    }
  }

  private async readExit(id: string, { uid, sandboxId }: Owner): Promise<void> {
    const { clock, index } = this.options;
    for (let delay = EXIT_FIRST_MS; delay <= EXIT_LAST_MS; delay *= 2) {
      const container = await index.readContainer(id, sandboxId);
      if (container === undefined) return;
      if (container.state === "exited") return this.send(uid, { type: "container", container, at: clock.now() });
      await sleepOn(this.options.clock, delay);
    }
    this.relist();
  }

  private send(uid: string, message: PodMessage): void {
    this.entries.get(uid)?.ref.send(message);
  }

  private spawn(identity: RuntimePod): void {
    if (this.stopped) return;
    const { actors, clock, index, node } = this.options;
    const { uid, namespace, name } = identity;
    let isFirst = true;
    const ref = actors.spawn<PodState, PodMessage, PodEffect>({
      id: `${namespace}/${name}/${uid}`,
      behaviour: podBehaviour({ uid, namespace, name, node }),
      mailbox: { capacity: MAILBOX, overflow: "coalesceByKey", keyOf: coalesceKey },
      execute: (effect, self) => this.execute(uid, effect, self),
      started: () => {
        // After an actor restart the last relist may be stale, so make the actor query the runtime instead.
        const runtime = isFirst ? (index.get(uid) ?? identity) : undefined;
        isFirst = false;
        return { type: "boot", pod: this.desired.get(uid), runtime, at: clock.now() };
      },
    });
    this.entries.set(uid, { ref, identity, cancelWake: () => undefined });
  }

  private execute(uid: string, effect: PodEffect, actor: PodActor): void | Promise<void> {
    const { archive, events, metrics, prober, statuses } = this.options;
    switch (effect.type) {
      case "step":
        return this.runStep(effect.step, effect.facts, actor);
      case "report":
        metrics.podStatus(effect.pod, effect.status);
        return statuses.report(effect.pod, effect.status);
      case "event":
        return events[effect.event.type](effect.pod, effect.event.reason, effect.event.message);
      case "probe":
        return prober.sync(effect.pod, effect.containers, effect.ip, actor);
      case "postMortem":
        return void archive.addPostMortem(effect.pod, effect.end, prober.failuresOf(effect.end.container.id));
      case "refresh":
        return this.refresh(uid, actor);
      case "wake":
        return this.wake(uid, effect.at, actor);
      case "stop":
        return this.remove(uid);
    }
  }

  private async runStep(step: Step, facts: PodFacts, actor: PodActor): Promise<void> {
    const ids = step.type === "kill" ? step.containers.map(({ id }) => id) : [];
    for (const id of ids) this.stopping.add(id);
    await this.options.runner.run(step, facts, actor);
    for (const id of ids) this.stopping.delete(id);
  }

  private async refresh(uid: string, actor: PodActor): Promise<void> {
    const { clock, index, log } = this.options;
    const seenAt = clock.now();
    try {
      const runtime = (await index.readPod(uid)) ?? this.entries.get(uid)?.identity ?? emptyRuntimePod(uid, "", "");
      actor.send({ type: "runtime", runtime, seenAt, at: clock.now() });
    } catch (error) {
      log.warn("failed to list pod sandboxes", { uid, err: error });
      this.relist();
    }
  }

  private wake(uid: string, at: number, actor: PodActor): void {
    const { clock } = this.options;
    const entry = this.entries.get(uid);
    if (entry === undefined) return;
    entry.cancelWake();
    entry.cancelWake = clock.after(Math.max(0, at - clock.now()), () => actor.send({ type: "tick", at: clock.now() }));
  }

  private remove(uid: string): void {
    const { archive, index, manifests, prober, statuses } = this.options;
    const entry = this.entries.get(uid);
    this.entries.delete(uid);
    index.delete(uid);
    prober.remove(uid);
    manifests.delete(uid);
    archive.release(uid);
    statuses.delete(uid);
    entry?.cancelWake();
    void entry?.ref.stop();
  }
}

/** Whether the node has finished with a deleted pod, so that only finalizers keep it in the API. */
function isReleased({ metadata, status }: Pod): boolean {
  const isDeleted = metadata.deletionTimestamp !== undefined && metadata.deletionGracePeriodSeconds === 0;
  return isDeleted && (status?.phase === "Succeeded" || status?.phase === "Failed");
}

function coalesceKey(message: PodMessage): string | undefined {
  switch (message.type) {
    case "desired":
    case "runtime":
    case "tick":
      return message.type;
    case "probe":
      return `probe ${message.containerId}`;
    default:
      return undefined;
  }
}
