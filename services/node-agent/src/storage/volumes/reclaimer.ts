import { existsSync } from "node:fs";
import { lstat } from "node:fs/promises";
import { dirname } from "node:path";
import { PERSISTENTVOLUMES, type PersistentVolume } from "@trireme/api";
import {
  AssertionError,
  type Clock,
  TriremeError,
  assert,
  backoffDelay,
  errorFrom,
  hasCode,
  ignoring,
} from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import type { Informer } from "@trireme/controller";
import { LOCAL_PATH_FINALIZER, VOLUME_DISCARDED, homeOf, isKeptForUndo, mayBeBoundAgain } from "@trireme/contracts";
import { mountsBelow } from "@trireme/machine";
import { syncDirectory } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";
import type { Stock, StockItem } from "../../runtime/disk-owner.ts";
import { localPathOf, readVolume } from "./claims.ts";
import { diskUsage } from "./disk-usage.ts";
import { removeTree } from "./mounts.ts";
import type { Volumes } from "./volumes.ts";

/** Finalizer that blocks deletion of a volume while it is bound. */
const VOLUME_PROTECTION = "kubernetes.io/pv-protection";
/** Backoff while a pod uses the volume or the API is unavailable. */
const RETRY_BACKOFF = { baseMs: 500, maxMs: 30_000 };

export interface ReclaimerOptions {
  readonly client: ApiClient;
  readonly informer: Informer<PersistentVolume>;
  readonly volumes: Pick<Volumes, "pathsInUse" | "onRemove">;
  /** Name of this node. */
  readonly node: string;
  readonly localPathRoot: string;
  /** Reports that a volume was removed before the end of its undo. */
  readonly onDiscarded: (volume: string, data: "deleted") => void;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * Decides how to reclaim a volume. `remove` deletes the directory and the local-path finalizer; `release` removes only
 * the finalizer. Both wait until the pv-protection finalizer is gone, which follows deletion of the claim. Pure.
 */
export function reclaimStep(volume: PersistentVolume, node: string): "nothing" | "release" | "remove" {
  const { deletionTimestamp, finalizers = [] } = volume.metadata;
  if (homeOf(volume) !== node || deletionTimestamp === undefined) return "nothing";
  if (!finalizers.includes(LOCAL_PATH_FINALIZER) || finalizers.includes(VOLUME_PROTECTION)) return "nothing";
  return volume.spec.persistentVolumeReclaimPolicy === "Delete" ? "remove" : "release";
}

function assertRemovable({ metadata, spec, status }: PersistentVolume): void {
  const isUnprotected = metadata.deletionTimestamp !== undefined && !metadata.finalizers?.includes(VOLUME_PROTECTION);
  assert(status?.phase === "Released" || isUnprotected, "the folder of a volume outlasts its claim");
  assert(spec.persistentVolumeReclaimPolicy === "Delete", "only the reclaim policy Delete removes a folder");
}

/**
 * Removes a deleted local-path volume's directory and then its finalizer. Waits until no container uses the directory,
 * even if the pods have already been deleted from the API.
 */
export class Reclaimer {
  private readonly options: ReclaimerOptions;
  private readonly retries = new Map<string, () => void>();
  private readonly busy = new Set<string>();
  private unsubscribe: (() => void) | undefined;
  private stopped = false;

  constructor(options: ReclaimerOptions) {
    this.options = options;
  }

  start(): void {
    const { informer, volumes } = this.options;
    volumes.onRemove(() => {
      for (const name of [...this.retries.keys()]) this.check(name, 0);
    });
    this.unsubscribe = informer.onChange(({ object }) => this.check(object.metadata.name, 0));
  }

  stop(): void {
    this.stopped = true;
    this.unsubscribe?.();
    for (const cancel of this.retries.values()) cancel();
  }

  /**
   * Returns the volumes that are kept for an undo, for the owner of the disk. The largest comes first, so that a tenant
   * who fills the disk loses its own volumes before others do.
   */
  stock(): Stock {
    const { informer, localPathRoot, node } = this.options;
    const list = async (): Promise<StockItem[]> => {
      const items: StockItem[] = [];
      for (const volume of informer.list().filter(isKeptForUndo)) {
        const path = localPathOf(volume, localPathRoot, node);
        if (path === undefined || this.isBorrowed(path) || !existsSync(path)) continue;
        const bytes = await diskUsage([path], "bytes").catch(() => 0);
        items.push({ kind: "DeletedVolume", bytes, remove: () => this.discard(volume, path) });
      }
      return items.toSorted((a, b) => b.bytes - a.bytes);
    };
    return { kind: "DeletedVolume", folder: () => localPathRoot, list };
  }

  /** Skips a volume that has come into use. Throws the other errors of the API. */
  private async discard(volume: PersistentVolume, path: string): Promise<void> {
    const { client, log, onDiscarded } = this.options;
    const { name, uid, resourceVersion } = volume.metadata;
    // The precondition excludes a concurrent undo, and the annotation a later one.
    const body = { metadata: { uid, resourceVersion, annotations: { [VOLUME_DISCARDED]: "true" } } };
    try {
      // The cache may be from before a restore of the cluster's state.
      const live = await readVolume(client, name);
      if (live === undefined || mayBeBoundAgain(volume, live.revision)) return;
      assertRemovable(volume);
      await client.resource<PersistentVolume>(PERSISTENTVOLUMES).patch(name, { type: "merge", body });
      await this.removeDirectory(volume, path);
      onDiscarded(name, "deleted");
    } catch (thrown) {
      if (!hasCode(thrown, "Conflict") && !hasCode(thrown, "NotFound")) throw thrown;
      log.warn("failed to discard deleted volume", { volume: name, err: errorFrom(thrown) });
    }
  }

  private check(name: string, failures: number): void {
    const { clock, informer, log, node } = this.options;
    this.retries.get(name)?.();
    this.retries.delete(name);
    const volume = informer.get("", name);
    if (this.stopped || this.busy.has(name) || volume === undefined) return;
    if (reclaimStep(volume, node) === "nothing") return;
    this.busy.add(name);
    void this.reclaim(volume)
      .catch((thrown: unknown) => {
        const level = thrown instanceof AssertionError ? "error" : "info";
        if (failures === 0) log[level]("volume not reclaimed yet", { volume: name, err: errorFrom(thrown) });
        if (this.stopped) return;
        const backoff = backoffDelay(RETRY_BACKOFF, failures);
        this.retries.set(
          name,
          clock.after(backoff, () => this.check(name, failures + 1)),
        );
      })
      .finally(() => this.busy.delete(name));
  }

  private async reclaim(volume: PersistentVolume): Promise<void> {
    const { client, localPathRoot, log, node } = this.options;
    const { name, uid, resourceVersion, finalizers = [] } = volume.metadata;
    const path = localPathOf(volume, localPathRoot, node);
    if (path !== undefined && reclaimStep(volume, node) === "remove") await this.removeDirectory(volume, path);
    const remaining = finalizers.filter((finalizer) => finalizer !== LOCAL_PATH_FINALIZER);
    const body = { metadata: { uid, resourceVersion, finalizers: remaining } };
    await ignoring(
      "NotFound",
      client.resource<PersistentVolume>(PERSISTENTVOLUMES).patch(name, { type: "merge", body }),
    );
    log.info("volume reclaimed", { volume: name, path });
  }

  /** Whether another project mounts the folder as its named volume. */
  private isBorrowed(path: string): boolean {
    return this.options.informer
      .list()
      .some(({ spec, status }) => spec.hostPath?.path === path && status?.phase !== "Released");
  }

  private async removeDirectory(volume: PersistentVolume, path: string): Promise<void> {
    const found = await lstat(path).catch(() => undefined);
    if (found === undefined) return;
    const inUse = await this.options.volumes.pathsInUse();
    if (inUse.has(path)) throw new TriremeError("Conflict", `${path} may still be in use by a pod`);
    if (this.isBorrowed(path)) throw new TriremeError("Conflict", `another project still has a claim for ${path}`);
    const mounts = mountsBelow(path);
    if (mounts.length > 0)
      throw new TriremeError("Conflict", `the volume still contains mount points: ${mounts.join(", ")}`);
    if (!found.isDirectory()) {
      throw new TriremeError("Invalid", `${path} is not a directory: remove it manually`);
    }
    assertRemovable(volume);
    await removeTree(path);
    // Otherwise a power cut could bring the folder back once its volume is gone.
    await syncDirectory(dirname(path));
  }
}
