import type { FileHandle } from "node:fs/promises";
import { dirname, join } from "node:path";
import {
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  isMultiNode,
  parseCronSchedule,
} from "@trireme/api";
import { type Clock, TriremeError, backoffDelay, errorFrom, hasCode, ignoring, reasonOf } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import type { EventDetails, EventRecorder, Informer } from "@trireme/controller";
import {
  BACKUP_FAILURE,
  BACKUP_PROBLEM,
  BACKUP_REASON,
  type ClusterSettings,
  SNAPSHOTS,
  VOLUME_TASK,
  VOLUME_TASK_DONE,
  type VolumeSnapshot,
  backupTask,
  formatSnapshots,
  hasBackups,
  hasHadData,
  isDriverVolume,
  isSavedDriverVolume,
  mayBackUp,
  savedFolderOf,
  snapshotsOf,
} from "@trireme/extensions";
import { runTool } from "@trireme/machine";
import { Shares } from "@trireme/overload";
import type { Logger } from "@trireme/telemetry";
import { localPathOf, makeLocalPath } from "../volumes/claims.ts";
import type { SavedSnapshot, SnapshotStore } from "../repositories/snapshot-store.ts";
import { openFolder, resolveFolder } from "../volumes/folders.ts";
import { dueTask, isRequested, isSavedBy } from "./due-task.ts";
import type { BackupHooks } from "./hooks.ts";
import type { PodPauses } from "../../runtime/pod-pauses.ts";
import { groupOf, mounts, unrelatedPods, writersOf } from "./groups.ts";
import { Instant } from "./instant.ts";
import type { Staging } from "./staging.ts";
import type { DriverMounts } from "../volumes/driver-mounts.ts";

/** Schedules are checked at each multiple of this on the wall clock, and so at the start of each minute. */
const CHECK_MS = 30_000;
/** Backoff after a failed backup, per volume. */
const RETRY_BACKOFF = { baseMs: 1_000, maxMs: 600_000 };
/** A retry also waits this multiple of the failed backup's pause, so that retries pause a pod 2% of the time at most. */
const RETRY_PER_PAUSE = 50;
/** Retry interval for a backup that cannot start yet, and the number of attempts before it counts as failed. */
const START_CHECK_MS = 1_000;
const CHECKS_BEFORE_EVENT = 30;
/** Retries before an unavailable holder counts as a failure: about half a minute, in which an agent can restart. */
const HOLDER_RETRIES = 5;
/** Maximum number of snapshots listed in a volume's annotation. Unlisted snapshots remain in the repository. */
const MAX_LISTED = 200;
/** Concurrent backups of groups. Each runs one restic, and no project can occupy them all. */
const MAX_RUNNING = { total: 4, perGroup: 2 };
const TIMEOUT_MS = 24 * 3600_000;
/** Scheduled backups that keep succeeding have one event in this period. */
const EVENT_MS = 3600_000;
const MAX_FAILURE_LENGTH = 500;

export interface VolumeBackupsOptions {
  readonly client: ApiClient;
  readonly informer: Pick<Informer<PersistentVolume>, "hasSynced" | "list" | "onChange">;
  /** The pods that are bound to this node. */
  readonly pods: Pick<Informer<Pod>, "hasSynced" | "list" | "onChange">;
  readonly drivers: DriverMounts;
  readonly pauses: PodPauses;
  readonly staging: Staging;
  readonly hooks: BackupHooks;
  readonly settings: () => ClusterSettings;
  readonly store: SnapshotStore;
  readonly events: Pick<EventRecorder, "normal" | "warning">;
  /** Name of this node. */
  readonly node: string;
  readonly localPathRoot: string;
  readonly clock: Clock;
  readonly log: Logger;
}

interface Retry {
  readonly failures: number;
  /** Earliest time of the next attempt, on the monotonic clock. */
  readonly notBefore: number;
}

/** Backs up a node's local-path volumes, folders and driver volumes, in groups that share an instant. */
export class VolumeBackups {
  private readonly options: VolumeBackupsOptions;
  private readonly retries = new Map<string, Retry>();
  /** Volumes updated by this agent, cached until the informer observes the update. */
  private readonly written = new Map<string, PersistentVolume>();
  private readonly running = new Set<readonly PersistentVolume[]>();
  private readonly slots = new Shares(MAX_RUNNING);
  private readonly stopping = new AbortController();
  private readonly subscriptions: (() => void)[] = [];
  private cancel: (() => void) | undefined;
  private isSweeping = false;

  constructor(options: VolumeBackupsOptions) {
    this.options = options;
  }

  start(): void {
    const { informer, pauses, pods } = this.options;
    pauses.thawAll();
    this.subscriptions.push(
      informer.onChange(({ type, object, old }) => {
        const { annotations, name } = object.metadata;
        if (type === "deleted") this.written.delete(name);
        // A new request resets the backoff.
        const task = annotations?.[VOLUME_TASK];
        const isNew = task !== undefined && task !== old?.metadata.annotations?.[VOLUME_TASK];
        if (isNew || type === "deleted") this.retries.delete(name);
        this.wake(0);
      }),
      pods.onChange(({ type, object: { metadata } }) => {
        if (type === "deleted" || metadata.deletionTimestamp !== undefined) pauses.interrupt(metadata.uid ?? "");
      }),
    );
    this.wake(0);
  }

  stop(): void {
    this.stopping.abort();
    for (const unsubscribe of this.subscriptions) unsubscribe();
    this.cancel?.();
  }

  /** Whether a backup of the volume is running. */
  isSaving(volume: string): boolean {
    return [...this.running].flat().some(({ metadata }) => metadata.name === volume);
  }

  private wake(delayMs: number): void {
    this.cancel?.();
    if (!this.stopping.signal.aborted) this.cancel = this.options.clock.after(delayMs, () => this.run());
  }

  private run(): void {
    const { clock, informer, localPathRoot, node, pods, settings } = this.options;
    // Groups and writers are derived from the complete lists.
    if (!informer.hasSynced || !pods.hasSynced) return this.wake(START_CHECK_MS);
    const now = clock.monotonic();
    const own = informer
      .list()
      .map((cached) => this.newest(cached))
      .filter(
        (one) =>
          isSavedBy(one, node) &&
          (savedFolderOf(one) ?? localPathOf(one, localPathRoot, node) ?? isSavedDriverVolume(one)),
      );
    this.sweep(hasBackups(settings()) ? own : []);
    // For a request, the controller mounts a driver volume that no pod uses.
    const saved = own.filter((one) => !isDriverVolume(one) || isRequested(one) || this.usersOf([one]).length > 0);
    for (const volume of this.due(saved)) {
      if (this.running.size >= MAX_RUNNING.total) break;
      if ((this.retries.get(volume.metadata.name)?.notBefore ?? 0) > now) continue;
      const group = groupOf(volume, saved, pods.list());
      if (!group.every((one) => mayBackUp(one) && !this.isSaving(one.metadata.name))) continue;
      const release = this.slots.tryAcquire(volume.spec.claimRef?.namespace ?? "");
      if (release === undefined) continue;
      this.running.add(group);
      void this.attempt(group).finally(() => {
        release();
        this.running.delete(group);
        this.wake(0);
      });
    }
    const delays = [...this.retries.values()].map(({ notBefore }) => notBefore - now).filter((ms) => ms > 0);
    this.wake(Math.min(CHECK_MS - (clock.now() % CHECK_MS), ...delays));
  }

  /** Returns the volumes whose backup is due: the requested ones, and then those with the oldest backups. */
  private due(saved: readonly PersistentVolume[]): PersistentVolume[] {
    const { clock, node, settings } = this.options;
    const text = settings()["backup.schedule"];
    const parsed = !hasBackups(settings()) || text === "none" ? undefined : parseCronSchedule(text);
    const schedule = typeof parsed === "string" ? undefined : parsed;
    const rank = (volume: PersistentVolume): number => (isRequested(volume) ? -1 : (snapshotsOf(volume)[0]?.at ?? 0));
    return saved.filter((one) => dueTask(one, node, schedule, clock.now())).toSorted((a, b) => rank(a) - rank(b));
  }

  /** Removes the staging copies of all other volumes. */
  private sweep(saved: readonly PersistentVolume[]): void {
    const { log, staging } = this.options;
    if (this.isSweeping) return;
    this.isSweeping = true;
    void staging
      .discard((name) => saved.some(({ metadata }) => metadata.name === name))
      .catch((err: unknown) => log.warn("failed to remove staging copy", { err }))
      .finally(() => (this.isSweeping = false));
  }

  private newest(cached: PersistentVolume): PersistentVolume {
    const { name, resourceVersion = "0" } = cached.metadata;
    const own = this.written.get(name);
    if (own !== undefined && BigInt(own.metadata.resourceVersion ?? "0") > BigInt(resourceVersion)) return own;
    this.written.delete(name);
    return cached;
  }

  private async attempt(group: readonly PersistentVolume[]): Promise<void> {
    const { clock, informer, pods, settings } = this.options;
    const timeout = new AbortController();
    const late = new TriremeError("InternalError", "the backup has not ended within a day");
    const cancel = clock.after(TIMEOUT_MS, () => timeout.abort(late));
    const signal = AbortSignal.any([this.stopping.signal, timeout.signal]);
    const instant = new Instant({
      ...this.options,
      writers: () => writersOf(group, informer.list(), pods.list()).map(({ metadata }) => metadata.uid ?? ""),
      unrelated: () => unrelatedPods(group, informer.list(), pods.list()).map(({ metadata }) => metadata.uid ?? ""),
      maxPauseMs: settings()["backup.max-pause-seconds"] * 1000,
      isScheduled: !group.some(isRequested),
      signal,
    });
    try {
      await this.save(group, instant, signal);
    } catch (error) {
      if (!this.stopping.signal.aborted)
        for (const volume of group) this.fail(volume, errorFrom(error), instant.pausedMs);
    } finally {
      cancel();
    }
  }

  private usersOf(group: readonly PersistentVolume[]): Pod[] {
    return this.options.pods.list().filter((pod) => {
      const isRunning = pod.status?.phase === "Running" && pod.metadata.deletionTimestamp === undefined;
      return isRunning && group.some((volume) => mounts(pod, volume));
    });
  }

  private async save(group: readonly PersistentVolume[], instant: Instant, outer: AbortSignal): Promise<void> {
    const { drivers, events, hooks, settings } = this.options;
    if (!hasBackups(settings()))
      throw new TriremeError("Invalid", "the cluster setting backup.repository is not set", {
        reason: "BackupsDisabled",
      });
    const warn = ({ message }: Error): void => events.warning(claimOf(group[0]!), "BackupHookFailed", message);
    const handles: FileHandle[] = [];
    const snapshots = new Map<PersistentVolume, SavedSnapshot>();
    const capture = async ([volume, ...rest]: readonly PersistentVolume[], signal: AbortSignal): Promise<void> => {
      if (volume === undefined) return hooks.around(this.usersOf(group), () => instant.capture(signal), warn);
      if (isDriverVolume(volume))
        return drivers.use(volume, signal, (path, mounted) =>
          instant.add(volume, { path }).then(() => capture(rest, mounted)),
        );
      const { path, handle } = await this.open(volume);
      handles.push(handle);
      await instant.add(volume, { path, descriptor: handle.fd });
      return capture(rest, signal);
    };
    try {
      await capture(group, outer);
      for (const volume of group) snapshots.set(volume, await instant.upload(volume));
    } finally {
      await instant.close();
      for (const handle of handles) await handle.close();
    }
    // The first volume is reported last, so that its request completes when the whole set is listed.
    for (const [volume, snapshot] of [...snapshots].toReversed())
      await this.succeed(volume, snapshot, instant.pausedMs);
  }

  /** Opens the files that pods see, which may be behind an administrator's link. */
  private async open(volume: PersistentVolume): Promise<{ path: string; handle: FileHandle }> {
    const { informer, localPathRoot, node, settings } = this.options;
    const path = savedFolderOf(volume) ?? localPathOf(volume, localPathRoot, node)!;
    if (volume.spec.hostPath === undefined && !hasHadData(volume)) await makeLocalPath(path);
    const folder = await resolveFolder(path, informer.list());
    const own = { "the backup repository": settings()["backup.repository"], "the node's data": dirname(localPathRoot) };
    for (const [what, dir] of Object.entries(own)) {
      if (volume.spec.hostPath === undefined || !dir.startsWith("/")) continue;
      // In a process, since a dead network file system blocks its caller. The upload reports that failure.
      const real = await runTool("realpath", ["-m", dir]).catch(() => dir);
      if (`${real.trimEnd()}/`.startsWith(join(folder.path, "/"))) {
        throw new TriremeError("Invalid", `${path} contains ${what}; mount it with :ro`);
      }
    }
    const handle = await openFolder(folder).catch((cause: unknown) => {
      throw hasCode(cause, "NotFound") ? new TriremeError("NotFound", `${path} does not exist`, { cause }) : cause;
    });
    return { path: folder.path, handle };
  }

  private async succeed(volume: PersistentVolume, saved: SavedSnapshot, pausedMs: number): Promise<void> {
    const { id, at, places, problem } = saved;
    const { events, log, node, store } = this.options;
    const { name } = volume.metadata;
    const isNews = isRequested(volume) || Math.floor(at / EVENT_MS) > (snapshotsOf(volume)[0]?.at ?? 0) / EVENT_MS;
    // The snapshot is recorded even if the listing fails or lacks it. Otherwise the backup would be repeated.
    // The snapshots of a destination that cannot be read stay listed.
    let earlier: readonly VolumeSnapshot[] = [];
    const keepEarlier = (err: unknown): [] => {
      log.warn("failed to list all snapshots", { volume: name, err });
      earlier = snapshotsOf(volume);
      return [];
    };
    const listed = await store.list(volume, keepEarlier).catch(keepEarlier);
    const others = new Map([...earlier, ...listed].map((one) => [one.id, one]));
    others.delete(id);
    await this.report(volume, [saved, ...[...others.values()].toSorted((a, b) => b.at - a.at)], problem);
    log.info("volume backed up", { volume: name, snapshot: id, pausedMs: Math.ceil(pausedMs) });
    const scope = isDriverVolume(volume) && isMultiNode(volume.spec.accessModes) ? ` on ${node} only` : "";
    const message = `saved the volume to ${places.join(" and ")}, with a pause of ${Math.ceil(pausedMs)} ms${scope}: snapshot ${id}`;
    const hadFailed = this.retries.delete(name);
    if (problem !== undefined)
      events.warning(
        claimOf(volume),
        "VolumeCopyFailed",
        `${message}. The second copy failed: ${problem.message}`,
        detailsOf(volume),
      );
    else if (hadFailed || isNews) events.normal(claimOf(volume), "VolumeBackedUp", message, detailsOf(volume));
  }

  private fail(volume: PersistentVolume, error: Error, pausedMs: number): void {
    const { clock, events, informer, log } = this.options;
    const { name } = volume.metadata;
    const failures = (this.retries.get(name)?.failures ?? 0) + 1;
    // Conflict: a paused pod was deleted. Forbidden: the apiserver has not observed the new volume yet and denies
    // access to the backup credentials.
    const isEarly = (hasCode(error, "Conflict") || hasCode(error, "Forbidden")) && failures < CHECKS_BEFORE_EVENT;
    const backoff = Math.max(backoffDelay(RETRY_BACKOFF, failures - 1), pausedMs * RETRY_PER_PAUSE);
    const latest = informer.list().find(({ metadata }) => metadata.name === name) ?? volume;
    // A request that has arrived during the attempt has no backoff.
    if (!isRequested(latest) || detailsOf(latest).action === detailsOf(volume).action)
      this.retries.set(name, { failures, notBefore: clock.monotonic() + (isEarly ? START_CHECK_MS : backoff) });
    const reason = reasonOf(error);
    if (isEarly || (reason === "HolderUnavailable" && failures <= HOLDER_RETRIES)) return;
    log.warn("failed to back up volume", { volume: name, err: error });
    const eventReason = reason === "BackupsDisabled" ? reason : "VolumeBackupFailed";
    events.warning(claimOf(volume), eventReason, error.message, detailsOf(volume));
    const failure = error.message.slice(0, MAX_FAILURE_LENGTH);
    const { annotations = {} } = volume.metadata;
    if (annotations[BACKUP_FAILURE] === failure && annotations[BACKUP_REASON] === reason) return;
    this.annotate(volume, { [BACKUP_FAILURE]: failure, [BACKUP_REASON]: reason ?? null }).catch((err: unknown) =>
      log.warn("failed to record backup failure", { volume: name, err }),
    );
  }

  /** Records the snapshots and marks the task as done. */
  private async report(volume: PersistentVolume, snapshots: readonly VolumeSnapshot[], problem?: Error): Promise<void> {
    await this.annotate(volume, {
      [SNAPSHOTS]: formatSnapshots(snapshots.slice(0, MAX_LISTED)),
      [BACKUP_PROBLEM]: problem?.message ?? null,
      [BACKUP_REASON]: (problem && reasonOf(problem)) ?? null,
      [BACKUP_FAILURE]: null,
      ...(isRequested(volume) && { [VOLUME_TASK_DONE]: volume.metadata.annotations?.[VOLUME_TASK] }),
    });
  }

  private async annotate({ metadata: { name, uid } }: PersistentVolume, annotations: object): Promise<void> {
    const body = { metadata: { uid, annotations } };
    const api = this.options.client.resource<PersistentVolume>(PERSISTENTVOLUMES);
    const written = await ignoring("NotFound", api.patch(name, { type: "merge", body }));
    if (written !== undefined) this.written.set(name, written);
  }
}

/** Returns the details of the events about an attempt. `volume` is the volume at the start of that attempt. */
function detailsOf(volume: PersistentVolume): EventDetails {
  return { action: isRequested(volume) ? volume.metadata.annotations![VOLUME_TASK]! : backupTask() };
}

/** Returns a stub of the volume's claim, for use as the `involvedObject` of events. */
function claimOf({ spec: { claimRef } }: PersistentVolume): PersistentVolumeClaim {
  const { name = "", namespace = "", uid = "" } = claimRef ?? {};
  const { version: apiVersion, kind } = PERSISTENTVOLUMECLAIMS;
  return { apiVersion, kind, metadata: { name, namespace, uid } } as PersistentVolumeClaim;
}
