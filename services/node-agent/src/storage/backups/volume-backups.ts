import { realpath } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import {
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  parseCronSchedule,
} from "@trireme/api";
import { type Clock, TriremeError, backoffDelay, errorFrom, hasCode } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import type { EventRecorder, Informer } from "@trireme/controller";
import {
  type ClusterSettings,
  SNAPSHOTS,
  VOLUME_TASK,
  VOLUME_TASK_DONE,
  type VolumeSnapshot,
  type VolumeTask,
  formatSnapshots,
  hasHadData,
  savedFolderOf,
} from "@trireme/extensions";
import { claimNamesOf } from "@trireme/scheduling";
import type { Logger } from "@trireme/telemetry";
import { localPathOf, makeLocalPath } from "../volumes/claims.ts";
import type { SnapshotStore } from "../repositories/snapshot-store.ts";
import { openFolder, resolveFolder } from "../volumes/folders.ts";
import { dueTask } from "./due-task.ts";
import type { BackupHooks } from "./hooks.ts";

/** Interval between checks for scheduled backups that are due. */
const CHECK_MS = 30_000;
/** Backoff after a failed task, per volume. */
const RETRY_BACKOFF = { baseMs: 1_000, maxMs: 600_000 };
/** Retry interval for a task that cannot start yet, and the number of attempts before a warning event is emitted. */
const START_CHECK_MS = 1_000;
const CHECKS_BEFORE_EVENT = 30;
/** Maximum number of snapshots listed in a volume's annotation. Unlisted snapshots remain in the repository. */
const MAX_LISTED = 20;

export interface VolumeBackupsOptions {
  readonly client: ApiClient;
  readonly informer: Pick<Informer<PersistentVolume>, "get" | "list" | "onChange">;
  /** The pods that are bound to this node. */
  readonly pods: Pick<Informer<Pod>, "list">;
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

interface ClaimName {
  readonly namespace: string;
  readonly name: string;
}

interface Retry {
  readonly failures: number;
  /** Earliest time of the next attempt, on the monotonic clock. */
  readonly notBefore: number;
}

/** Backs up a node's local-path volumes and folders, one at a time. */
export class VolumeBackups {
  private readonly options: VolumeBackupsOptions;
  private readonly retries = new Map<string, Retry>();
  /** Volumes updated by this agent, cached until the informer observes the update. */
  private readonly written = new Map<string, PersistentVolume>();
  private unsubscribe: (() => void) | undefined;
  private cancel: (() => void) | undefined;
  private isBusy = false;
  private stopped = false;

  constructor(options: VolumeBackupsOptions) {
    this.options = options;
  }

  start(): void {
    this.unsubscribe = this.options.informer.onChange(({ type, object, old }) => {
      const { annotations, name } = object.metadata;
      if (type === "deleted") this.written.delete(name);
      // Reset the backoff when the task changes.
      const isNew = annotations?.[VOLUME_TASK] !== old?.metadata.annotations?.[VOLUME_TASK];
      if (isNew || type === "deleted") this.retries.delete(name);
      this.wake(0);
    });
  }

  stop(): void {
    this.stopped = true;
    this.unsubscribe?.();
    this.cancel?.();
  }

  /** Whether a backup of the volume may be running. */
  isSaving(_volume: string): boolean {
    return this.isBusy;
  }

  private wake(delayMs: number): void {
    this.cancel?.();
    if (this.stopped || this.isBusy) return;
    this.cancel = this.options.clock.after(delayMs, () => void this.run());
  }

  private async run(): Promise<void> {
    this.isBusy = true;
    for (let next = this.next(); next !== undefined && !this.stopped; next = this.next()) {
      await this.attempt(next.volume, next.task);
    }
    this.isBusy = false;
    const now = this.options.clock.monotonic();
    const delays = [...this.retries.values()].map(({ notBefore }) => Math.max(0, notBefore - now));
    this.wake(Math.min(CHECK_MS, ...delays));
  }

  /** Returns the next task. Explicit requests take priority over scheduled backups. */
  private next(): { readonly volume: PersistentVolume; readonly task: VolumeTask } | undefined {
    const { clock, informer, node, settings } = this.options;
    const { "backup.repository": repository, "backup.schedule": text } = settings();
    const parsed = repository === "" || text === "none" ? undefined : parseCronSchedule(text);
    const schedule = typeof parsed === "string" ? undefined : parsed;
    let scheduled: { volume: PersistentVolume; task: VolumeTask } | undefined;
    for (const cached of informer.list()) {
      const volume = this.newest(cached);
      const task = dueTask(volume, node, schedule, clock.now());
      if (task === undefined) {
        this.retries.delete(volume.metadata.name);
        continue;
      }
      if ((this.retries.get(volume.metadata.name)?.notBefore ?? 0) > clock.monotonic()) continue;
      if (task.type !== "backup" || task.request !== "") return { volume, task };
      scheduled ??= { volume, task };
    }
    return scheduled;
  }

  private newest(cached: PersistentVolume): PersistentVolume {
    const { name, resourceVersion = "0" } = cached.metadata;
    const own = this.written.get(name);
    if (own !== undefined && BigInt(own.metadata.resourceVersion ?? "0") > BigInt(resourceVersion)) return own;
    this.written.delete(name);
    return cached;
  }

  private async attempt(volume: PersistentVolume, task: VolumeTask): Promise<void> {
    const { clock, events, log } = this.options;
    const { name } = volume.metadata;
    const claim = claimOf(volume);
    try {
      const message = await this.execute(volume);
      this.retries.delete(name);
      log.info("volume task completed", { volume: name, task: task.type });
      events.normal(claim, "VolumeBackedUp", message);
    } catch (thrown) {
      const error = errorFrom(thrown);
      const failures = (this.retries.get(name)?.failures ?? 0) + 1;
      // Conflict: pods still use the volume. Forbidden: the apiserver has not observed the new volume yet and denies
      // access to the backup credentials.
      const isEarly = hasCode(error, "Conflict") || hasCode(error, "Forbidden");
      const backoff = backoffDelay(RETRY_BACKOFF, failures - 1);
      this.retries.set(name, { failures, notBefore: clock.monotonic() + (isEarly ? START_CHECK_MS : backoff) });
      if (isEarly && failures !== CHECKS_BEFORE_EVENT) return;
      log.warn("volume task failed", { volume: name, task: task.type, err: error });
      events.warning(claim, "VolumeBackupFailed", error.message);
    }
  }

  /** Runs a task and returns the message for its success event. */
  private async execute(volume: PersistentVolume): Promise<string> {
    const { localPathRoot, node, settings } = this.options;
    const folder = savedFolderOf(volume);
    const path = folder ?? localPathOf(volume, localPathRoot, node);
    if (path === undefined) throw new TriremeError("Invalid", "only local-path volumes can be backed up");
    if (folder === undefined) {
      if (!hasHadData(volume)) await makeLocalPath(path);
      await this.save(volume, path);
    } else await this.saveFolder(volume, folder);
    const snapshots = await this.options.store.list(volume);
    await this.report(volume, snapshots);
    return `saved the volume to ${settings()["backup.repository"]}: snapshot ${snapshots[0]?.id}`;
  }

  /** Saves the files that pods see. restic follows no link, so it would save only the link to a folder on another disk. */
  private async saveFolder(volume: PersistentVolume, path: string): Promise<void> {
    const { informer, settings } = this.options;
    const folder = await resolveFolder(path, informer.list());
    const root = settings()["backup.repository"];
    if (root.startsWith("/") && `${await realpath(root)}/`.startsWith(join(folder.path, "/"))) {
      throw new TriremeError("Invalid", `${path} contains the backup repository; mount it with :ro`);
    }
    const handle = await openFolder(folder).catch((cause: unknown) => {
      throw hasCode(cause, "NotFound") ? new TriremeError("NotFound", `${path} does not exist`, { cause }) : cause;
    });
    await this.save(volume, folder.path, handle.fd).finally(() => handle.close());
  }

  private async save(volume: PersistentVolume, path: string, descriptor?: number): Promise<void> {
    const { events, pods } = this.options;
    const { namespace, name } = claimNameOf(volume);
    const save = async (): Promise<void> => {
      const at = Math.floor(this.options.clock.now() / 1000) * 1000;
      await this.options.store.save(
        volume,
        { parent: dirname(path), name: basename(path), descriptor },
        { at, bytes: 0 },
      );
    };
    const users = pods.list().filter((pod) => {
      const isRunning = pod.status?.phase === "Running" && pod.metadata.deletionTimestamp === undefined;
      return isRunning && pod.metadata.namespace === namespace && claimNamesOf(pod).includes(name);
    });
    await this.options.hooks.around(users, save, ({ message }) => {
      events.warning(claimOf(volume), "BackupHookFailed", message);
    });
  }

  /** Records the snapshots and marks the task as done. */
  private async report(volume: PersistentVolume, snapshots: readonly VolumeSnapshot[]): Promise<void> {
    const { name, uid, annotations } = volume.metadata;
    const changes = {
      [SNAPSHOTS]: formatSnapshots(snapshots.slice(0, MAX_LISTED)),
      [VOLUME_TASK_DONE]: annotations?.[VOLUME_TASK] ?? null,
    };
    const body = { metadata: { uid, annotations: changes } };
    try {
      const api = this.options.client.resource<PersistentVolume>(PERSISTENTVOLUMES);
      this.written.set(name, await api.patch(name, { type: "merge", body }));
    } catch (error) {
      if (!hasCode(error, "NotFound")) throw error;
    }
  }
}

function claimNameOf({ spec: { claimRef } }: PersistentVolume): ClaimName {
  return { namespace: claimRef?.namespace ?? "", name: claimRef?.name ?? "" };
}

/** Returns a stub of the volume's claim, for use as the `involvedObject` of events. */
function claimOf({ spec: { claimRef } }: PersistentVolume): PersistentVolumeClaim {
  const { name = "", namespace = "", uid = "" } = claimRef ?? {};
  const { version: apiVersion, kind } = PERSISTENTVOLUMECLAIMS;
  return { apiVersion, kind, metadata: { name, namespace, uid } } as PersistentVolumeClaim;
}
