import { existsSync, realpathSync } from "node:fs";
import { join } from "node:path";
import type { Pod } from "@trireme/api";
import { type Clock, KeyedMutex, TriremeError, errorFrom } from "@trireme/base";
import { KUBELET_DIR, mapKubeletPath } from "@trireme/machine";
import type { Logger } from "@trireme/telemetry";
import type { PodEvents } from "../../model/lifecycle/messages.ts";
import type { PreparedVolume, VolumePlugin, VolumeRequest, VolumeStats } from "../volumes/plugin.ts";
import { findMount, readStats, removeSubPaths, runHelper, unmount } from "./mount-points.ts";
import type { Records } from "./records.ts";
import { Operations, Tasks } from "./tasks.ts";

/** Time that a pod's step waits for an operation. It then reports the delay, and can react to a deletion. */
export const WAIT_MS = 10_000;
const EXIT_MS = 1000;
const STATS_MS = 30_000;

/** The record of one volume of one pod. It exists from before the first call until nothing is mounted. */
export interface PodMount {
  /** Names the server or the driver in messages. */
  readonly source: string;
  /** The mount point, as drivers see it. */
  readonly target: string;
  readonly readOnly: boolean;
  readonly isBlock: boolean;
  /** `reserved`: nothing is mounted. `uncertain`: a call has begun. `ready`: it has succeeded, perhaps before a reboot. */
  readonly state: "reserved" | "uncertain" | "ready";
}

export interface MountedOptions<M extends PodMount> {
  readonly mounts: Records<M>;
  /** The machine's path of /var/lib/kubelet. */
  readonly kubeletDir: string;
  readonly pods: () => readonly Pod[];
  /** Whether a pod is gone from both the API and the runtime. False until both have been listed. */
  readonly isOrphan: (uid: string) => boolean;
  readonly events: PodEvents;
  readonly clock: Clock;
  readonly log: Logger;
}

const keyOf = (uid: string, volume: string): string => `${uid}.${volume}`;
export const uidOf = (key: string): string => key.split(".")[0]!;
export const volumeOf = (key: string): string => key.split(".")[1]!;

/** The common part of NFS and CSI: records, timeouts, subPaths, statistics and the cleanup of orphans. */
export abstract class MountedPlugin<M extends PodMount, O extends MountedOptions<M>> implements VolumePlugin {
  protected readonly options: O;
  protected readonly tasks: Tasks;
  private readonly mutex = new KeyedMutex();
  private readonly setUps: Operations<void>;
  private readonly operations: Operations<void>;
  private readonly probes: Operations<VolumeStats | undefined>;
  /** The volumes that this process has set up or found. Some drivers only write files, and mount nothing. */
  private readonly active = new Map<string, { readonly isMount: boolean; stats?: VolumeStats | undefined }>();
  private readonly children = new Map<string, AbortController>();

  constructor(options: O) {
    this.options = options;
    this.tasks = new Tasks(options.clock, options.log);
    this.setUps = new Operations(options.clock);
    this.operations = new Operations(options.clock);
    this.probes = new Operations(options.clock);
  }

  abstract supports(request: VolumeRequest): boolean;
  /** Returns the record of a request in the state `reserved`. */
  protected abstract plan(request: VolumeRequest): M;
  /** Writes the record, then mounts the volume. */
  protected abstract mount(key: string, mount: M, request: VolumeRequest): Promise<void>;
  /** Unmounts the volume, then deletes the record. */
  protected abstract unmount(key: string, mount: M): Promise<void>;
  /** Throws if the node has lost its access to the volume. */
  protected checkAccess?(mount: M): void;
  /** Returns statistics that replace those of the file system. */
  protected measure?(mount: M): Promise<VolumeStats | undefined>;
  /** Starts the periodic tasks of a volume that is set up. */
  protected maintain?(key: string, mount: M, pod: Pod): Promise<unknown>;

  async setUp(request: VolumeRequest): Promise<PreparedVolume> {
    const { log, mounts } = this.options;
    const key = keyOf(request.pod.metadata.uid ?? "", request.volume.name);
    const mount = this.plan(request);
    const start = async (): Promise<void> => {
      if (this.keysOf(uidOf(key)).some((other) => other !== key && mounts.get(other)?.target === mount.target)) {
        throw new TriremeError("Invalid", "an inline volume has the name of a PersistentVolume of the pod: rename it");
      }
      await this.mount(key, mount, request).catch((err: unknown) => {
        // The pod may no longer wait for this result.
        log.info("failed to mount volume", { volume: key, err });
        throw err;
      });
      await mounts.set(key, { ...mounts.get(key)!, state: "ready" });
      this.active.set(key, { isMount: this.isMounted(mount.target) });
    };
    await this.setUps.run(key, mount.source, WAIT_MS, () => this.mutex.run(key, start));
    return this.prepared(key, mount);
  }

  async find(uid: string, volume: string): Promise<PreparedVolume | undefined> {
    const key = keyOf(uid, volume);
    const mount = this.options.mounts.get(key);
    if (mount?.state !== "ready") return undefined;
    if (!this.active.has(key)) {
      if (!this.isMounted(mount.target)) return undefined;
      this.active.set(key, { isMount: true });
    }
    return this.prepared(key, mount);
  }

  async tearDown(uid: string): Promise<void> {
    await Promise.all(this.keysOf(uid).map((key) => this.remove(key)));
  }

  /** Returns the last measurement, so that unreachable storage does not delay a scrape. */
  async stats(uid: string, volume: string): Promise<VolumeStats | undefined> {
    return this.active.get(keyOf(uid, volume))?.stats;
  }

  /** Starts the background tasks that are due, and resolves when they have ended. Calls may overlap. */
  async sync(): Promise<void> {
    const { isOrphan, mounts, pods } = this.options;
    const syncOne = async (key: string): Promise<unknown> => {
      if (isOrphan(uidOf(key))) return this.tasks.run(`unmount ${key}`, () => this.remove(key));
      const pod = pods().find(({ metadata }) => metadata.uid === uidOf(key));
      const mount = this.active.has(key) ? mounts.get(key) : undefined;
      if (pod === undefined || mount === undefined) return undefined;
      const monitored = this.tasks.run(`measure ${key}`, () => this.monitor(key, mount, pod), STATS_MS);
      return Promise.all([monitored, this.maintain?.(key, mount, pod)]);
    };
    await Promise.all(mounts.keys().map(syncOne));
  }

  /** Runs a job unless the volume's teardown has begun, and delays the teardown until the job has ended. */
  protected whileSetUp(key: string, job: () => Promise<void>): Promise<void> {
    return this.mutex.run(key, async () => (this.active.has(key) ? job() : undefined));
  }

  /** Returns the signal that kills a volume's child processes at its teardown. They would keep its mount busy. */
  protected signalOf(key: string): AbortSignal {
    if (!this.children.has(key)) this.children.set(key, new AbortController());
    return this.children.get(key)!.signal;
  }

  /** Returns the machine's canonical path for a path of a driver. */
  protected hostPath(path: string): string {
    const { kubeletDir } = this.options;
    return mapKubeletPath(path, existsSync(kubeletDir) ? realpathSync(kubeletDir) : kubeletDir);
  }

  protected isMounted(path: string): boolean {
    return findMount(this.hostPath(path)) !== undefined;
  }

  /** Includes setups that have not written their record yet. */
  private keysOf(uid: string): string[] {
    return [...new Set([...this.options.mounts.keys(), ...this.setUps.keys()])].filter((key) => uidOf(key) === uid);
  }

  private subPathsOf(key: string): string {
    return this.hostPath(join(KUBELET_DIR, "pods", uidOf(key), "volume-subpaths", volumeOf(key)));
  }

  private async remove(key: string): Promise<void> {
    const { mounts } = this.options;
    const start = async (): Promise<void> => {
      this.active.delete(key);
      this.children.delete(key);
      // Joins the killed probe. If it cannot exit, the driver may still unmount by force.
      await Promise.allSettled([this.probes.run(key, source, EXIT_MS, async () => undefined)]);
      const mount = mounts.get(key);
      if (mount === undefined) return;
      await removeSubPaths(this.subPathsOf(key));
      await this.unmount(key, mount);
    };
    const source = mounts.get(key)?.source ?? "its setup";
    this.children.get(key)?.abort();
    await this.operations
      .run(key, source, WAIT_MS, () => this.mutex.run(key, start))
      .catch(rethrow(`UnmountVolume.TearDown failed for volume "${volumeOf(key)}" `));
  }

  private prepared(key: string, mount: M): PreparedVolume {
    const volume = { path: this.hostPath(mount.target), readOnly: mount.readOnly };
    const check = async (): Promise<void> =>
      void (await this.probe(key, mount).catch(rethrow(`Volume ${volumeOf(key)}`)));
    const bindSubPath = async (subPath: string, container: string, index: number): Promise<string> => {
      const target = join(this.subPathsOf(key), container, String(index));
      const bind = async (): Promise<void> => {
        await unmount(target);
        await runHelper({ type: "subPath", ...volume, subPath, target }, this.signalOf(key));
      };
      await this.operations
        .run(target, mount.source, WAIT_MS, () => this.whileSetUp(key, bind))
        .catch((cause: unknown) => {
          const message = `failed to prepare subPath of volume "${volumeOf(key)}": ${errorFrom(cause).message}`;
          throw new TriremeError("Invalid", message, { cause });
        });
      return target;
    };
    return { ...volume, isBlock: mount.isBlock, remote: { check, bindSubPath } };
  }

  /** Throws if the volume is unusable. The runtime would block on a dead mount, and a lost one is an empty folder. */
  private async probe(key: string, mount: M): Promise<VolumeStats | undefined> {
    const { isBlock, source, target } = mount;
    this.checkAccess?.(mount);
    if (this.active.get(key)?.isMount === false) return undefined;
    if (!this.isMounted(target)) throw new TriremeError("Conflict", `the mount of ${source} is gone: delete the pod`);
    if (isBlock || !this.active.has(key)) return undefined;
    return this.probes.run(key, source, WAIT_MS, () =>
      readStats(this.hostPath(target), this.signalOf(key)).catch(rethrow(source)),
    );
  }

  private async monitor(key: string, mount: M, pod: Pod): Promise<void> {
    const entry = this.active.get(key)!;
    try {
      const probed = await this.probe(key, mount);
      entry.stats =
        (await this.probes.run(`measure ${key}`, mount.source, WAIT_MS, async () => this.measure?.(mount))) ?? probed;
    } catch (error) {
      entry.stats = undefined;
      const message = `Volume ${volumeOf(key)}: ${errorFrom(error).message}`;
      if (this.active.has(key)) this.options.events.warning(pod, "VolumeConditionAbnormal", message);
    }
  }
}

/** Returns an error handler that prefixes the message. */
export function rethrow(subject: string): (thrown: unknown) => never {
  return (thrown) => {
    const cause = errorFrom(thrown);
    throw new TriremeError(cause.code, `${subject}: ${cause.message}`, { cause });
  };
}
