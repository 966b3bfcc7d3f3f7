import { join } from "node:path";
import {
  HOSTNAME_LABEL,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  parseQuantity,
} from "@trireme/api";
import { type Clock, errorFrom, ignoring } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import type { EventRecorder, Informer } from "@trireme/controller";
import { USED_BYTES, generationOf, placeOn, savedFolderOf, usedBytesOf } from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";
import { localPathOf } from "./claims.ts";
import { diskUsage } from "./disk-usage.ts";
import { resolveFolder } from "./folders.ts";
import { limitSize } from "./quotas.ts";
import type { Volumes } from "./volumes.ts";

/** Minimum interval between measurements, as in kubelet. */
const PAUSE_MS = 60_000;
/** Wait at least this multiple of the last scan's duration, to limit the load that large volumes cause. */
const PAUSE_PER_DURATION = 20;
/** A smaller relative change of a volume's size is not worth a write. */
const REPORTED_CHANGE = 0.02;

export interface SizeLimitsOptions {
  readonly client: ApiClient;
  /** The pods that are bound to this node. */
  readonly pods: Pick<Informer<Pod>, "list">;
  readonly informer: Pick<Informer<PersistentVolume>, "list" | "onChange">;
  readonly volumes: Pick<Volumes, "pathsInUse">;
  readonly evict: (pod: Pod, message: string) => void;
  readonly events: Pick<EventRecorder, "warning">;
  readonly node: string;
  /** Root directory that contains the per-pod directories. */
  readonly podsRoot: string;
  readonly localPathRoot: string;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * Reports volume disk usage. Evicts a pod whose emptyDir exceeds its `sizeLimit`, as kubelet does. A claim that
 * exceeds its requested size only triggers a Warning event. Raises the quota of a mounted volume that is expanded.
 */
export class SizeLimits {
  /** The sizes of the standbys' folders on this node, by volume. Only the home reports its size to the API. */
  readonly standbyBytes = new Map<string, number>();
  private readonly options: SizeLimitsOptions;
  /** Volume paths for which a VolumeSizeExceeded event was already emitted. */
  private readonly reported = new Set<string>();
  private cancel: (() => void) | undefined;
  private unsubscribe: (() => void) | undefined;
  private stopped = false;

  constructor(options: SizeLimitsOptions) {
    this.options = options;
  }

  start(): void {
    this.schedule(PAUSE_MS);
    // The first event of each volume covers an expansion while the agent was down.
    this.unsubscribe = this.options.informer.onChange(({ type, object, old }) => {
      const isResized = object.spec.capacity?.["storage"] !== old?.spec.capacity?.["storage"];
      if (type !== "deleted" && isResized) void this.applyQuota(object);
    });
  }

  stop(): void {
    this.stopped = true;
    this.cancel?.();
    this.unsubscribe?.();
  }

  /** A volume that is not in use gets its quota when it is mounted. */
  private async applyQuota(volume: PersistentVolume): Promise<void> {
    const { localPathRoot, log, node, volumes } = this.options;
    const path = localPathOf(volume, localPathRoot, node) ?? this.standbyPathOf(volume);
    try {
      if (path === undefined || !(await volumes.pathsInUse()).has(path)) return;
      await limitSize(path, parseQuantity(volume.spec.capacity?.["storage"] ?? "0").value);
    } catch (error) {
      log.warn("failed to set volume quota", { path, err: errorFrom(error) });
    }
  }

  private standbyPathOf(volume: PersistentVolume): string | undefined {
    const { localPathRoot, node } = this.options;
    const isStandby = placeOn(generationOf(volume), node) && volume.metadata.labels?.[HOSTNAME_LABEL] !== node;
    return isStandby ? join(localPathRoot, volume.metadata.name) : undefined;
  }

  private schedule(pauseMs: number): void {
    const { clock } = this.options;
    if (this.stopped) return;
    this.cancel = clock.after(pauseMs, () => {
      const started = clock.monotonic();
      void this.check().then(() =>
        this.schedule(Math.max(PAUSE_MS, PAUSE_PER_DURATION * (clock.monotonic() - started))),
      );
    });
  }

  private async check(): Promise<void> {
    const { informer, log, pods } = this.options;
    const warn = (volume: string) => (error: unknown) =>
      log.warn("failed to measure volume", { volume, err: errorFrom(error) });
    for (const pod of pods.list())
      for (const { name, limit } of limitedEmptyDirs(pod))
        await this.checkEmptyDir(pod, name, limit).catch(warn(`${pod.metadata.uid}/${name}`));
    for (const name of this.standbyBytes.keys())
      if (!informer.list().some((one) => one.metadata.name === name && this.standbyPathOf(one)))
        this.standbyBytes.delete(name);
    for (const volume of informer.list()) await this.checkVolume(volume).catch(warn(volume.metadata.name));
  }

  private async checkEmptyDir(pod: Pod, name: string, limit: string): Promise<void> {
    const { evict, podsRoot } = this.options;
    const bytes = await diskUsage([join(podsRoot, pod.metadata.uid ?? "", "volumes", name)], "bytes");
    if (bytes > parseQuantity(limit).value)
      evict(pod, `Usage of EmptyDir volume "${name}" exceeds the limit "${limit}". `);
  }

  private async checkVolume(volume: PersistentVolume): Promise<void> {
    const { client, events, informer, localPathRoot, node } = this.options;
    const { metadata, spec } = volume;
    const { name = "", namespace = "", uid } = spec.claimRef ?? {};
    const standby = this.standbyPathOf(volume);
    if (standby !== undefined) this.standbyBytes.set(metadata.name, await diskUsage([standby], "bytes"));
    if (metadata.labels?.[HOSTNAME_LABEL] !== node || uid === undefined) return;
    const folder = savedFolderOf(volume);
    const path = folder
      ? (await resolveFolder(folder, informer.list())).path
      : localPathOf(volume, localPathRoot, node);
    if (path === undefined) return;
    const bytes = await diskUsage([path], "bytes");
    const size = spec.capacity?.["storage"];
    if (folder || size === undefined || bytes <= parseQuantity(size).value) this.reported.delete(path);
    else if (!this.reported.has(path)) {
      this.reported.add(path);
      const { version: apiVersion, kind } = PERSISTENTVOLUMECLAIMS;
      const claim = { apiVersion, kind, metadata: { name, namespace, uid } } as PersistentVolumeClaim;
      const message = `the volume uses more than the requested ${size}; the local-path storage class does not enforce the size`;
      events.warning(claim, "VolumeSizeExceeded", message);
    }
    if (Math.abs(bytes - (usedBytesOf(volume) ?? Infinity)) <= bytes * REPORTED_CHANGE) return;
    const body = { metadata: { uid: metadata.uid, annotations: { [USED_BYTES]: String(bytes) } } };
    await ignoring(
      "NotFound",
      client.resource<PersistentVolume>(PERSISTENTVOLUMES).patch(metadata.name, { type: "merge", body }),
    );
  }
}

/** Returns the disk-backed emptyDirs with a `sizeLimit`. For memory-backed emptyDirs, tmpfs enforces the limit. */
export function limitedEmptyDirs({ spec, status }: Pod): { readonly name: string; readonly limit: string }[] {
  if (status?.phase !== "Running") return [];
  return (spec.volumes ?? []).flatMap(({ name, emptyDir }) => {
    const limit = emptyDir?.medium === "Memory" ? undefined : emptyDir?.sizeLimit;
    return limit === undefined || parseQuantity(limit).value === 0 ? [] : [{ name, limit }];
  });
}
