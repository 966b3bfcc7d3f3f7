import { join } from "node:path";
import {
  PERSISTENTVOLUMECLAIMS,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  parseQuantity,
} from "@trireme/api";
import { type Clock, errorFrom } from "@trireme/base";
import type { EventRecorder, Informer } from "@trireme/controller";
import type { Logger } from "@trireme/telemetry";
import { localPathOf } from "./claims.ts";
import { diskUsage } from "./disk-usage.ts";
import { limitSize } from "./quotas.ts";
import type { Volumes } from "./volumes.ts";

/** Minimum interval between measurements, as in kubelet. */
const PAUSE_MS = 60_000;
/** Wait at least this multiple of the last scan's duration, to limit the load that large volumes cause. */
const PAUSE_PER_DURATION = 20;

export interface SizeLimitsOptions {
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

/** A directory with a size limit. */
interface Limited {
  readonly path: string;
  readonly maxBytes: number;
  /** Called when the directory exceeds its limit. */
  readonly exceeded: () => void;
}

/**
 * Monitors volume disk usage. Evicts a pod whose emptyDir exceeds its `sizeLimit`, as kubelet does. A claim that
 * exceeds its requested size only triggers a Warning event. Raises the quota of a mounted volume that is expanded.
 */
export class SizeLimits {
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
    const path = localPathOf(volume, localPathRoot, node);
    try {
      if (path === undefined || !(await volumes.pathsInUse()).has(path)) return;
      await limitSize(path, parseQuantity(volume.spec.capacity?.["storage"] ?? "0").value);
    } catch (error) {
      log.warn("failed to set volume quota", { path, err: errorFrom(error) });
    }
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
    for (const { path, maxBytes, exceeded } of [...this.emptyDirs(), ...this.claims()]) {
      try {
        if ((await diskUsage([path], "bytes")) > maxBytes) exceeded();
        else this.reported.delete(path);
      } catch (error) {
        this.options.log.warn("failed to measure volume", { path, err: errorFrom(error) });
      }
    }
  }

  private emptyDirs(): Limited[] {
    const { evict, podsRoot, pods } = this.options;
    return pods.list().flatMap((pod) =>
      limitedEmptyDirs(pod).map(({ name, limit }) => ({
        path: join(podsRoot, pod.metadata.uid ?? "", "volumes", name),
        maxBytes: parseQuantity(limit).value,
        exceeded: () => evict(pod, `Usage of EmptyDir volume "${name}" exceeds the limit "${limit}". `),
      })),
    );
  }

  private claims(): Limited[] {
    const { events, informer, localPathRoot, node } = this.options;
    return informer.list().flatMap((volume) => {
      const path = localPathOf(volume, localPathRoot, node);
      const size = volume.spec.capacity?.["storage"];
      const { name = "", namespace = "", uid } = volume.spec.claimRef ?? {};
      if (path === undefined || size === undefined || uid === undefined) return [];
      const { version: apiVersion, kind } = PERSISTENTVOLUMECLAIMS;
      const claim = { apiVersion, kind, metadata: { name, namespace, uid } } as PersistentVolumeClaim;
      const exceeded = (): void => {
        if (this.reported.has(path)) return;
        this.reported.add(path);
        const message = `the volume uses more than the requested ${size}; the local-path storage class does not enforce the size`;
        events.warning(claim, "VolumeSizeExceeded", message);
      };
      return [{ path, maxBytes: parseQuantity(size).value, exceeded }];
    });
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
