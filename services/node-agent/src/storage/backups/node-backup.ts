import type { FileHandle } from "node:fs/promises";
import { dirname, join } from "node:path";
import {
  ENDPOINTS,
  type Endpoints,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  type Pod,
  type ProjectBackupNode,
  type ProjectBackupStatus,
  parseTime,
} from "@trireme/api";
import { type Clock, TriremeError, errorFrom, hasCode, ignoring, pollUntil, reasonOf, sleep } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import type { EventRecorder, Informer } from "@trireme/controller";
import {
  BACKUP_PROBLEM,
  BACKUP_TIMEOUT_MS,
  type ClusterSettings,
  type VolumeSnapshot,
  activeNodes,
  backupNodeOf,
  claimKeyOf,
  classifyFolder,
  generationOf,
  hasHadData,
  isDriverVolume,
  isSavedVolume,
  leadingPlace,
  mayBackUp,
  recordPatch,
  savedFolderOf,
  scopeOf,
  snapshotsOf,
} from "@trireme/contracts";
import { runTool } from "@trireme/machine";
import type { Logger } from "@trireme/telemetry";
import type { PodPauses } from "../../runtime/pod-pauses.ts";
import type { SavedSnapshot, SnapshotStore } from "../repositories/snapshot-store.ts";
import { localPathOf, makeLocalPath } from "../volumes/claims.ts";
import type { DriverMounts } from "../volumes/driver-mounts.ts";
import { openFolder, resolveFolder } from "../volumes/folders.ts";
import { mounts, unrelatedPods, writersOf } from "./groups.ts";
import type { BackupHooks } from "./hooks.ts";
import { Instant, type InstantOptions } from "./instant.ts";
import type { Participant } from "./participant.ts";
import type { Staging } from "./staging.ts";
import { VolumeError, blaming, claimOf } from "./volume-error.ts";
import { readStamp } from "../volumes/stamps.ts";

/** A node starts again without the volumes that have failed, or after the deletion of a pod has disturbed it. */
const MAX_TRIES = 5;
/** How long paused pods wait for the other nodes. After that they continue, and the pause is repeated. */
const BARRIER_MS = 5000;
/** How long a node waits between its hooks, the first of which may have locked an application. */
const WAIT_MS = 15 * 60_000;
/** How long the agent's cache may lack a volume, or a holder's agent may take to restart. */
const CATCH_UP_MS = 30_000;
const RETRY_MS = 1000;
const PATIENCE = { intervalMs: RETRY_MS, timeoutMs: CATCH_UP_MS, message: "the upload has timed out" };
/** Maximum number of snapshots listed in a volume's annotation. Unlisted snapshots remain in the repository. */
const MAX_LISTED = 200;
const MAX_FAILURE_LENGTH = 500;

export interface NodeBackupOptions {
  readonly client: Pick<ApiClient, "resource">;
  readonly informer: Pick<Informer<PersistentVolume>, "hasSynced" | "list" | "onChange">;
  /** The pods that are bound to this node. */
  readonly pods: Pick<Informer<Pod>, "hasSynced" | "list" | "onChange">;
  readonly drivers: DriverMounts;
  readonly pauses: PodPauses;
  readonly staging: Staging;
  readonly hooks: BackupHooks;
  readonly settings: () => ClusterSettings;
  readonly store: Pick<SnapshotStore, "list" | "publish" | "save">;
  readonly events: Pick<EventRecorder, "warning">;
  /** Name of this node. */
  readonly node: string;
  readonly localPathRoot: string;
  readonly clock: Clock;
  readonly log: Logger;
}

/** This node's part of one ProjectBackup. DESIGN.md describes the protocol. */
export class NodeBackup {
  /** The volumes that are being saved. */
  volumes: readonly PersistentVolume[] = [];
  private readonly options: NodeBackupOptions;
  private readonly participant: Participant;
  private pausedMs = 0;

  constructor(options: NodeBackupOptions, participant: Participant) {
    this.options = options;
    this.participant = participant;
  }

  /** Resolves once the status has the outcome of each volume. Rejects if the backup ends before that. */
  async run(): Promise<void> {
    const { participant } = this;
    try {
      await this.findVolumes();
      if (!participant.entry.phase || participant.entry.phase === "Copied") await this.saveAll();
      else {
        await this.options.hooks.after(this.users, this.warn);
        const message = `the agent of node "${this.options.node}" has restarted`;
        this.fail(this.volumes.map(claimOf), new TriremeError("InternalError", message, { reason: "AgentRestarted" }));
      }
    } finally {
      this.volumes = [];
    }
    await participant.report({ phase: "Finished", pauseMilliseconds: Math.ceil(this.pausedMs) });
  }

  private async findVolumes(): Promise<void> {
    const { informer, node, pods } = this.options;
    const { backup, signal, status } = this.participant;
    const names = status.volumes!.flatMap((one) => (one.node === node && !one.message ? one.name : []));
    const keys = names.map((name) => `${backup.metadata.namespace}/${name}`);
    const isOwn = (one: PersistentVolume): boolean =>
      keys.includes(claimKeyOf(one)) && isSavedVolume(one) && backupNodeOf(one) === node && mayBackUp(one);
    const hasAll = (): boolean => {
      // The writers are derived from the complete lists.
      this.volumes = informer.hasSynced && pods.hasSynced ? informer.list().filter(isOwn) : [];
      return this.volumes.length === names.length;
    };
    await pollUntil(hasAll, { intervalMs: RETRY_MS, timeoutMs: CATCH_UP_MS, signal });
    const missing = names.filter((name) => !this.volumes.map(claimOf).includes(name));
    this.fail(
      missing,
      new TriremeError("Conflict", "it is being replaced, moved or deleted", { reason: "VolumeBusy" }),
    );
  }

  private async saveAll(): Promise<void> {
    const { participant } = this;
    for (let tries = 1; this.volumes.length > 0; tries++) {
      try {
        return await this.save();
      } catch (error) {
        participant.signal.throwIfAborted();
        const all = this.volumes.map(claimOf);
        const blamed = all.filter((name) => error instanceof VolumeError && error.claims.includes(name));
        // Once this node has captured its volumes, the others may be uploading theirs.
        const isFinal = tries === MAX_TRIES || participant.entry.phase === "Captured";
        if (isFinal || !hasCode(error, "Conflict")) this.fail(isFinal || blamed.length === 0 ? all : blamed, error);
        if (this.volumes.length === 0) return;
        // This releases the nodes that wait for this one in a pause.
        await participant.report({
          phase: "Copied",
          ...(participant.status.pause && { pause: participant.status.pause }),
        });
        await sleep(RETRY_MS, participant.signal);
      }
    }
  }

  private async save(): Promise<void> {
    const { drivers, settings } = this.options;
    const { backup, signal, status } = this.participant;
    const { volumes } = this;
    const instant = new Instant({
      ...this.options,
      ...podsOfInstant(this.options, volumes),
      maxPauseMs: settings()["backup.max-pause-seconds"] * 1000,
      isScheduled: backup.spec.cause === "Schedule",
      startedAt: parseTime(status.startTime!)!,
      signal,
    });
    const handles: FileHandle[] = [];
    const mount = async ([volume, ...rest]: readonly PersistentVolume[], outer: AbortSignal): Promise<void> => {
      if (volume === undefined) return this.capture(instant, outer);
      if (isDriverVolume(volume)) {
        const add = (path: string, mounted: AbortSignal) =>
          instant.add(volume, { path }).then(() => mount(rest, mounted));
        return blaming(volume, drivers.use(volume, outer, add));
      }
      const { path, handle } = await blaming(volume, openVolume(this.options, volume));
      handles.push(handle);
      await instant.add(volume, { path, descriptor: handle.fd });
      return mount(rest, outer);
    };
    try {
      await mount(volumes, signal);
      await this.uploadAll(instant);
    } finally {
      this.pausedMs += instant.pausedMs;
      await instant.close();
      for (const handle of handles) await handle.close();
    }
  }

  private async capture(instant: Instant, signal: AbortSignal): Promise<void> {
    const { participant } = this;
    if (activeNodes(participant.status).length > 1 && !participant.entry.phase) {
      // The pause must copy all changes since the last pass, so that pass follows the first copies of all nodes.
      await instant.prepare(signal);
      await instant.rest(signal);
      const haveCopied = (status: ProjectBackupStatus): boolean => activeNodes(status).every(({ phase }) => phase);
      await participant.exchange({ phase: "Copied" }, haveCopied, BACKUP_TIMEOUT_MS, signal);
    }
    await this.options.hooks.around(this.users, () => this.pauseWithOthers(instant, signal), this.warn);
    await instant.rest(signal);
  }

  /** Takes part in pauses until all nodes have captured their volumes in the same one. */
  private async pauseWithOthers(instant: Instant, signal: AbortSignal): Promise<void> {
    const { participant } = this;
    await instant.prepare(signal);
    for (let state: Partial<ProjectBackupNode> = { phase: "Prepared" }; ;) {
      const joined = state.pause ?? participant.entry.pause;
      const isDone = (status: ProjectBackupStatus): boolean =>
        activeNodes(status).every((one) => one.phase === "Captured" && one.pause === status.pause);
      if (!(await participant.exchange(state, (status) => status.pause !== joined || isDone(status), WAIT_MS, signal)))
        throw new TriremeError("Timeout", `the controller or another node has not continued for ${WAIT_MS / 1000} s`);
      if (isDone(participant.status)) return;
      const pause = participant.status.pause!;
      const at = parseTime(participant.status.time!)!;
      const havePaused = (status: ProjectBackupStatus): boolean =>
        activeNodes(status).every((one) => one.pause === pause);
      const barrier = async (thawed: AbortSignal): Promise<boolean> => {
        for (const volume of this.volumes) await blaming(volume, this.checkCounts(volume));
        const isAlone = activeNodes(participant.status).length === 1;
        return isAlone || participant.exchange({ phase: "Paused", pause }, havePaused, BARRIER_MS, thawed);
      };
      state = { phase: (await instant.finish(at, barrier, signal)) ? "Captured" : "Prepared", pause };
    }
  }

  /**
   * Throws unless the folder is of the volume's epoch, and its member, if any, holds the lock. The member is frozen, and
   * it rewinds or empties its folder only while another one has the lock. The home follows the lock only with a delay.
   */
  private async checkCounts(volume: PersistentVolume): Promise<void> {
    const { client, localPathRoot, node } = this.options;
    const generation = generationOf(volume);
    const stamp = await readStamp(localPathRoot, volume.metadata.name);
    const view = { volume, revision: Number(volume.metadata.resourceVersion) };
    if (stamp !== undefined && classifyFolder(view, node, stamp).type !== "Current")
      throw new TriremeError("ServiceUnavailable", "its folder is not of its current epoch", { reason: "VolumeBusy" });
    if (stamp?.member === undefined && generation?.phase !== "Running") return;
    if (generation !== undefined && stamp?.member !== undefined) {
      const locks = client.resource<Endpoints>(ENDPOINTS, volume.spec.claimRef?.namespace);
      if (leadingPlace(generation, await ignoring("NotFound", locks.get(scopeOf(generation))))?.node === node) return;
    }
    throw new TriremeError("ServiceUnavailable", "its database is changing its primary", { reason: "VolumeBusy" });
  }

  /** Uploads one volume at a time. A listing needs another start of restic, so it runs beside the next upload. */
  private async uploadAll(instant: Instant): Promise<void> {
    let recording: Promise<void> | undefined;
    for (const volume of this.volumes) {
      const fail = (error: unknown): void => this.fail([claimOf(volume)], error);
      const saved = await pollUntil(() => instant.upload(volume), {
        ...PATIENCE,
        signal: this.participant.signal,
        retryIf: (error) => reasonOf(error) === "HolderUnavailable",
      }).catch(fail);
      await recording;
      if (saved) recording = this.record(instant, volume, saved).catch(fail);
    }
    await recording;
  }

  /** Lists the snapshots of a volume in its record. */
  private async record(instant: Instant, volume: PersistentVolume, saved: SavedSnapshot): Promise<void> {
    const { client, log, store } = this.options;
    const { outcomes, signal } = this.participant;
    const { name, uid } = volume.metadata;
    // The snapshot is recorded even if the listing fails or lacks it. Those of an unreadable destination stay listed.
    let earlier: readonly VolumeSnapshot[] = [];
    const keepEarlier = (err: unknown): [] => {
      log.warn("failed to list all snapshots", { volume: name, err });
      earlier = snapshotsOf(this.options.informer.list().find(({ metadata }) => metadata.uid === uid) ?? volume);
      return [];
    };
    const listed = await store.list(volume, keepEarlier).catch(keepEarlier);
    const others = new Map([...listed, ...earlier].map((one) => [one.id, one]));
    others.delete(saved.id);
    const snapshots = [saved, ...[...others.values()].toSorted((a, b) => b.at - a.at)]
      .slice(0, MAX_LISTED)
      .map(({ at, bytes, holder, id }) => ({ id, at, bytes, holder }));
    const { bytes = 0, id: snapshot, problem } = saved;
    const annotations = { [BACKUP_PROBLEM]: problem?.message ?? null };
    const patch = recordPatch({ uid, annotations }, { copies: { snapshots } });
    await pollUntil(() => client.resource(PERSISTENTVOLUMES).patch(name, patch), {
      ...PATIENCE,
      signal,
      retryIf: (error) => error.retryable || error.code === "Unknown",
    });
    outcomes.set(claimOf(volume), { name: claimOf(volume), snapshot, bytes, ...(problem && describe(problem)) });
    log.info("volume backed up", { volume: name, snapshot, pausedMs: Math.ceil(instant.pausedMs) });
  }

  /** Records the failure of claims, which take no further part. */
  private fail(claims: readonly string[], err: unknown): void {
    const { backup, outcomes } = this.participant;
    for (const name of claims) {
      this.options.log.warn("failed to back up volume", { claim: `${backup.metadata.namespace}/${name}`, err });
      outcomes.set(name, { name, ...describe(err) });
    }
    this.volumes = this.volumes.filter((one) => !claims.includes(claimOf(one)));
  }

  /** The pods whose hooks run. */
  private get users(): Pod[] {
    return this.options.pods.list().filter((pod) => {
      const isRunning = pod.status?.phase === "Running" && pod.metadata.deletionTimestamp === undefined;
      return isRunning && this.volumes.some((volume) => mounts(pod, volume));
    });
  }

  private readonly warn = ({ message }: Error): void => {
    const backup = { ...this.participant.backup, apiVersion: "trireme.dev/v1", kind: "ProjectBackup" };
    this.options.events.warning(backup, "BackupHookFailed", message);
  };
}

/** Opens the files that pods see, which may be behind an administrator's link. */
export async function openVolume(
  options: Omit<NodeBackupOptions, "store">,
  volume: PersistentVolume,
): Promise<{ path: string; handle: FileHandle }> {
  const { informer, localPathRoot, node, settings } = options;
  const path = savedFolderOf(volume) ?? localPathOf(volume, localPathRoot, node);
  if (path === undefined) throw new TriremeError("Invalid", "its folder is not a local-path volume of this node");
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

/** Returns the options of an instant that select its pods. */
export function podsOfInstant(
  { informer, pods }: Pick<NodeBackupOptions, "informer" | "pods">,
  volumes: readonly PersistentVolume[],
): Pick<InstantOptions, "unrelated" | "writers"> {
  return {
    writers: () => writersOf(volumes, informer.list(), pods.list()).map(({ metadata }) => metadata.uid ?? ""),
    unrelated: () => unrelatedPods(volumes, informer.list(), pods.list()).map(({ metadata }) => metadata.uid ?? ""),
  };
}

function describe(error: unknown): { message: string; reason?: string } {
  const reason = reasonOf(error);
  return { message: errorFrom(error).message.slice(0, MAX_FAILURE_LENGTH).toWellFormed(), ...(reason && { reason }) };
}
