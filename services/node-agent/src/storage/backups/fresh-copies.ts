import type { FileHandle } from "node:fs/promises";
import { type Node, type PersistentVolume, isNodeReady, isPodTerminal } from "@trireme/api";
import { TriremeError, errorFrom, pollUntil } from "@trireme/base";
import type { Informer } from "@trireme/controller";
import {
  type FreshCopy,
  backupNodeOf,
  copyRecordOf,
  isNodeLocal,
  isOnAllNodes,
  isSingleWriter,
  maxLossOf,
  mayBackUp,
} from "@trireme/contracts";
import { Shares } from "@trireme/overload";
import { boundVolumesOf, groupByPods } from "@trireme/scheduling";
import type { SnapshotStore } from "../repositories/snapshot-store.ts";
import { Copier, type Source } from "./copier.ts";
import { mounts } from "./groups.ts";
import { Instant } from "./instant.ts";
import { type NodeBackupOptions, openVolume, podsOfInstant } from "./node-backup.ts";

/** Ends the name of the staging folder. A backup of the project can hold its own for longer than `max_loss`. */
export const FRESH_STAGING = "_fresh";

const TICK_MS = 1000;
/** A copy starts when the previous one has this part of `max_loss`. The rest outlasts an outage of the control plane. */
const REFRESH_SHARE = 1 / 8;
/** The time after a failure. It doubles up to the time between two copies. */
const RETRY_MS = 2000;
/** A copy is followed by this multiple of its pause, so that pods are paused for a tenth of the time at most. */
const REST_PER_PAUSE = 9;
/** Each copy takes the memory of one restic. */
const MAX_COPIES = { total: 4, perGroup: 2 };
/** The difference between the wall clock and the uptime up to which the clock counts as not set. */
const DRIFT_MS = 1000;
const MAX_PROBLEM_LENGTH = 300;

export interface FreshCopiesOptions extends Omit<NodeBackupOptions, "store"> {
  readonly store: Pick<SnapshotStore, "holdersOf" | "save">;
  readonly nodes: Pick<Informer<Node>, "get" | "hasSynced">;
  readonly fences: {
    extend(volume: PersistentVolume, copy: FreshCopy, takenAt: number): Promise<void>;
    fail(volume: PersistentVolume, problem: string): Promise<void>;
  };
  /** Runs a job whose programs count for the project of a namespace. */
  readonly runFor: <T>(namespace: string, job: () => Promise<T>) => Promise<T>;
  /** Returns the milliseconds since boot. */
  readonly uptime: () => number;
}

/** The state of one volume. Times are milliseconds since boot. */
interface Progress {
  /** When the last successful copy began. */
  copiedAt: number;
  /** When the last failed copy began. */
  failedAt?: number;
  /** No copy starts before, even if it is due. */
  restsUntil: number;
  failures: number;
  /** The last copy. It has all entries with a ctime before `since`, which is on a wall clock that was `offsetMs` ahead. */
  last?: { readonly copy: FreshCopy; readonly since: number; readonly offsetMs: number; readonly boot: string };
  running?: { readonly abort: AbortController; readonly holder: string | undefined } | undefined;
}

const periodOf = (group: readonly PersistentVolume[]): number =>
  Math.min(...group.map((one) => maxLossOf(one)!)) * REFRESH_SHARE;

/** Keeps the copies of this node's volumes with `max_loss`. Volumes that pods mount together share an instant. */
export class FreshCopies {
  private readonly options: FreshCopiesOptions;
  /** By the name of the volume. */
  private readonly progress = new Map<string, Progress>();
  private readonly shares = new Shares(MAX_COPIES);
  private unsubscribe: (() => void) | undefined;
  private cancel: (() => void) | undefined;
  /** A copy that began until this uptime is due, whatever its period. */
  private outdatedUntil = -Infinity;

  constructor(options: FreshCopiesOptions) {
    this.options = options;
  }

  start(): void {
    this.unsubscribe = this.options.informer.onChange(({ object }) => this.isOwn(object) && this.schedule());
    this.schedule();
  }

  stop(): void {
    this.unsubscribe?.();
    this.cancel?.();
    for (const { running } of this.progress.values()) running?.abort.abort();
  }

  private isOwn(volume: PersistentVolume): boolean {
    return backupNodeOf(volume) === this.options.node && maxLossOf(volume) !== undefined;
  }

  isCopying(volume: string): boolean {
    return this.progress.get(volume)?.running !== undefined;
  }

  /** Makes one more attempt to copy each volume. Returns whether all have succeeded within the timeout. */
  async copyAll(timeoutMs: number): Promise<boolean> {
    const { clock, informer, uptime } = this.options;
    const since = uptime();
    this.outdatedUntil = since;
    const states = (): Progress[] => informer.list().flatMap((one) => (this.isOwn(one) ? this.progressOf(one) : []));
    const hasEnded = ({ copiedAt, failedAt = -Infinity }: Progress): boolean => Math.max(copiedAt, failedAt) > since;
    await pollUntil(() => states().every(hasEnded), { intervalMs: TICK_MS / 4, timeoutMs, clock });
    return states().every(({ copiedAt }) => copiedAt > since);
  }

  private schedule(): void {
    this.cancel ??= this.options.clock.after(TICK_MS, () => {
      this.cancel = undefined;
      this.check();
    });
  }

  private check(): void {
    const { informer, nodes, pods, uptime } = this.options;
    const own = informer.list().filter((one) => this.isOwn(one) && mayBackUp(one));
    for (const [name, { running }] of this.progress) {
      const isWanted = own.some(({ metadata }) => metadata.name === name);
      // A frozen holder would stall the upload for minutes.
      if (!isWanted || (running?.holder && !this.isReady(running.holder))) running?.abort.abort();
      if (!isWanted && running === undefined) this.progress.delete(name);
    }
    if (own.length + this.progress.size > 0) this.schedule();
    if (!informer.hasSynced || !nodes.hasSynced || !pods.hasSynced) return;
    for (const group of groupByPods(own, pods.list())) {
      const states = group.map((volume) => this.progressOf(volume));
      const isDue = ({ copiedAt, last }: Progress): boolean =>
        uptime() >= copiedAt + periodOf(group) || copiedAt <= this.outdatedUntil || !this.isReady(last?.copy.holder);
      if (states.some(isDue) && states.every((one) => one.running === undefined && uptime() >= one.restsUntil))
        void this.refresh(group, states);
    }
  }

  private progressOf({ metadata: { name } }: PersistentVolume): Progress {
    if (!this.progress.has(name)) this.progress.set(name, { copiedAt: -Infinity, restsUntil: 0, failures: 0 });
    return this.progress.get(name)!;
  }

  private isReady(name = ""): boolean {
    const node = this.options.nodes.get("", name);
    return node !== undefined && isNodeReady(node);
  }

  private bootOf(name: string): string {
    const { metadata, status } = this.options.nodes.get("", name) ?? {};
    return `${metadata?.uid} ${status?.nodeInfo?.bootID}`;
  }

  /** Does not throw. */
  private async refresh(group: readonly PersistentVolume[], states: readonly Progress[]): Promise<void> {
    const { fences, log, runFor, store, uptime } = this.options;
    const namespace = group[0]!.spec.claimRef!.namespace!;
    const periodMs = periodOf(group);
    const abort = new AbortController();
    const startedAt = uptime();
    try {
      const running = { abort, holder: store.holdersOf(group[0]!, true)[0]?.node };
      for (const state of states) state.running = running;
      const obstacle = running.holder ? this.obstacleOf(group) : "no other node is ready to hold a copy";
      if (obstacle !== undefined) throw new TriremeError("Invalid", obstacle);
      await this.shares.run(namespace, () => runFor(namespace, () => this.copy(group, abort.signal)), abort.signal);
      for (const state of states) Object.assign(state, { copiedAt: startedAt, failures: 0 });
    } catch (err) {
      for (const state of states) {
        state.failedAt = startedAt;
        state.restsUntil = Math.max(state.restsUntil, uptime() + Math.min(periodMs, RETRY_MS * 2 ** state.failures++));
      }
      if (states[0]!.failures === 1) log.warn("failed to copy volume", { volume: group[0]!.metadata.name, err });
      const problem = errorFrom(err).message.slice(0, MAX_PROBLEM_LENGTH).toWellFormed();
      for (const volume of abort.signal.aborted ? [] : group)
        await fences.fail(volume, problem).catch((error) => log.warn("failed to report failed copy", { err: error }));
    }
    for (const state of states) state.running = undefined;
  }

  /** A fence would kill a pod in vain if another of its volumes keeps it on this node. */
  private obstacleOf(group: readonly PersistentVolume[]): string | undefined {
    const { informer, pods } = this.options;
    const users = pods.list().filter((pod) => !isPodTerminal(pod) && group.some((one) => mounts(pod, one)));
    const stays = (one: PersistentVolume): boolean =>
      isNodeLocal(one) ? !isOnAllNodes(one) && maxLossOf(one) === undefined : isSingleWriter(one);
    const other = users.flatMap((pod) => boundVolumesOf(pod, informer.list())).find(stays);
    return other && `its pods also mount ${other.spec.claimRef?.name}, which has no max_loss`;
  }

  private async copy(group: readonly PersistentVolume[], signal: AbortSignal): Promise<void> {
    const { clock, fences, uptime } = this.options;
    const handles: FileHandle[] = [];
    const sources: Source[] = [];
    try {
      for (const volume of group) {
        const { path, handle } = await openVolume(this.options, volume);
        handles.push(handle);
        sources.push({ path, descriptor: handle.fd });
      }
      const checkedAt = uptime();
      const at = clock.now();
      let isUnchanged = true;
      for (const [i, volume] of group.entries()) isUnchanged &&= await this.isUnchanged(volume, sources[i]!, signal);
      if (!isUnchanged) return await this.capture(group, sources, signal);
      for (const volume of group) await fences.extend(volume, { ...this.progressOf(volume).last!.copy, at }, checkedAt);
    } finally {
      for (const handle of handles) await handle.close();
    }
  }

  /** Whether the recorded copy is still complete. An idle volume then needs neither a pause nor an upload. */
  private async isUnchanged(volume: PersistentVolume, source: Source, signal: AbortSignal): Promise<boolean> {
    const { clock, staging, uptime } = this.options;
    const { last } = this.progressOf(volume);
    if (last === undefined || last.copy.id !== copyRecordOf(volume).copy?.id || !this.isReady(last.copy.holder))
      return false;
    // A machine may return with an empty disk.
    if (last.boot !== this.bootOf(last.copy.holder)) return false;
    if (Math.abs(clock.now() - uptime() - last.offsetMs) > DRIFT_MS) return false;
    const copier = new Copier(source, undefined, await staging.reserve());
    const pass = copier.request({ type: "check", since: last.since }, signal).finally(() => copier.close());
    return (await pass).changed === undefined;
  }

  private async capture(group: readonly PersistentVolume[], sources: Source[], signal: AbortSignal): Promise<void> {
    const { clock, fences, settings, store, uptime } = this.options;
    const instant = new Instant({
      ...this.options,
      ...podsOfInstant(this.options, group),
      // Without a staging copy, the last draft is the copy.
      store: {
        save: (volume, source, options) => store.save(volume, source, { ...options, isFresh: true }),
        publish: async (draft) => draft,
      },
      stagingSuffix: FRESH_STAGING,
      maxPauseMs: settings()["backup.max-pause-seconds"] * 1000,
      isScheduled: true,
      startedAt: clock.now(),
      signal,
    });
    try {
      for (const [index, volume] of group.entries()) await instant.add(volume, sources[index]!);
      await instant.prepare(signal);
      let takenAt: number, at: number;
      do {
        takenAt = uptime();
        at = clock.now();
      } while (!(await instant.finish(at, async () => true, signal)));
      await instant.rest(signal);
      for (const volume of group) {
        const { bytes = 0, holder, id } = await instant.upload(volume);
        const copy = { id, at, bytes, holder: holder! };
        this.progressOf(volume).last = {
          copy,
          since: instant.since,
          offsetMs: at - takenAt,
          boot: this.bootOf(copy.holder),
        };
      }
      for (const volume of group) await fences.extend(volume, this.progressOf(volume).last!.copy, takenAt);
    } finally {
      for (const volume of group) this.progressOf(volume).restsUntil = uptime() + instant.pausedMs * REST_PER_PAUSE;
      await instant.close();
    }
  }
}
