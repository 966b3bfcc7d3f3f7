import type { Pod } from "@trireme/api";
import type { Clock } from "@trireme/base";
import { CONFIG_CHECKSUM, FILES_CHECKSUM } from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";
import type { PodHost } from "../../runtime/pod-host.ts";
import type { ConfigRef, ConfigWatcher, WatchedConfig } from "../../cluster/config-watch.ts";
import { type ConfigLookup, configRefs, isProjected } from "./payload.ts";
import { hasTokens } from "./tokens.ts";
import type { Volumes } from "./volumes.ts";

/** Delay before a failed write is retried. */
const RETRY_MS = 5_000;

/** Interval between token renewal checks. Even the shortest-lived token is due two minutes before it expires. */
const TOKEN_CHECK_MS = 60_000;

export interface LiveFilesOptions {
  readonly watcher: ConfigWatcher;
  readonly volumes: Pick<Volumes, "refresh">;
  readonly host: Pick<PodHost, "environmentSources">;
  readonly clock: Clock;
  readonly log: Logger;
}

interface FollowedPod {
  pod: Pod;
  /** Keys of the ConfigMaps and Secrets that the pod's volumes reference. */
  readonly keys: ReadonlySet<string>;
  /** The write in progress. */
  writing: Promise<void> | undefined;
  /** Whether something changed during the write. */
  isStale: boolean;
  cancelRetry: (() => void) | undefined;
  cancelTokenCheck: (() => void) | undefined;
}

interface SharedWatch {
  readonly object: WatchedConfig;
  readonly uids: Set<string>;
}

/**
 * Keeps ConfigMap, Secret, projected and downwardAPI volumes up to date. Each referenced ConfigMap or Secret has one
 * watch, shared by all pods that use it, so a node never lists a whole namespace.
 */
export class LiveFiles {
  private readonly options: LiveFilesOptions;
  private readonly pods = new Map<string, FollowedPod>();
  private readonly watches = new Map<string, SharedWatch>();

  constructor(options: LiveFilesOptions) {
    this.options = options;
  }

  /** Registers a pod and keeps its volume files up to date. */
  follow(pod: Pod): void {
    const { uid = "", namespace = "default" } = pod.metadata;
    if (this.pods.has(uid)) return this.update(pod);
    if (!(pod.spec.volumes ?? []).some(isProjected)) return;
    const needs = configRefs(pod);
    const entry: FollowedPod = {
      pod,
      keys: new Set(needs.map((need) => keyOf(need, namespace))),
      writing: undefined,
      isStale: false,
      cancelRetry: undefined,
      cancelTokenCheck: undefined,
    };
    this.pods.set(uid, entry);
    this.scheduleTokenCheck(uid, entry);
    for (const need of needs) this.watch(need, namespace, uid);
    this.write(uid);
  }

  /** Refreshes downward API files if the pod's labels or annotations changed. Ignores unregistered pods. */
  update(pod: Pod): void {
    const { uid = "" } = pod.metadata;
    const entry = this.pods.get(uid);
    if (entry === undefined) return;
    const before = entry.pod.metadata;
    entry.pod = pod;
    const view = ({ labels, annotations }: Pod["metadata"]): string => JSON.stringify([labels, annotations]);
    if (view(before) !== view(pod.metadata)) this.write(uid);
  }

  /** Unregisters a pod. Resolves once any write in progress has finished. */
  async drop(uid: string): Promise<void> {
    const entry = this.pods.get(uid);
    if (entry === undefined) return;
    this.pods.delete(uid);
    entry.cancelRetry?.();
    entry.cancelTokenCheck?.();
    for (const key of entry.keys) this.unwatch(key, uid);
    await entry.writing;
  }

  stop(): void {
    for (const { cancelRetry, cancelTokenCheck } of this.pods.values()) {
      cancelRetry?.();
      cancelTokenCheck?.();
    }
    this.pods.clear();
    for (const { object } of this.watches.values()) object.stop();
    this.watches.clear();
  }

  private watch(need: ConfigRef, namespace: string, uid: string): void {
    const key = keyOf(need, namespace);
    const known = this.watches.get(key);
    if (known !== undefined) {
      known.uids.add(uid);
      return;
    }
    const uids = new Set([uid]);
    const onChange = (): void => uids.forEach((one) => this.write(one));
    this.watches.set(key, { object: this.options.watcher.watch(need, namespace, onChange), uids });
  }

  private unwatch(key: string, uid: string): void {
    const watch = this.watches.get(key);
    watch?.uids.delete(uid);
    if (watch === undefined || watch.uids.size > 0) return;
    this.watches.delete(key);
    watch.object.stop();
  }

  private write(uid: string): void {
    const { clock, host, log, volumes } = this.options;
    const entry = this.pods.get(uid);
    if (entry === undefined) return;
    entry.cancelRetry?.();
    entry.cancelRetry = undefined;
    if (entry.writing !== undefined) {
      entry.isStale = true;
      return;
    }
    // An unsynced watch would make its object look missing. This method runs again once the watch syncs.
    const objects = [...entry.keys].flatMap((key) => this.watches.get(key)?.object ?? []);
    if (objects.some((object) => !object.hasSynced || isOfOtherRelease(object, entry.pod))) return;
    entry.isStale = false;
    const { pod } = entry;
    const { namespace = "default", name } = pod.metadata;
    const lookup: ConfigLookup = (need) => this.watches.get(keyOf(need, namespace))?.object.data;
    entry.writing = volumes
      .refresh(pod, host.environmentSources(pod, ""), lookup)
      .catch((error: unknown) => {
        // As in kubelet, keep the existing files if the ConfigMap or Secret was deleted.
        log.info("failed to update pod volume files", { pod: `${namespace}/${name}`, err: error });
        if (this.pods.get(uid) === entry) entry.cancelRetry = clock.after(RETRY_MS, () => this.write(uid));
      })
      .finally(() => {
        entry.writing = undefined;
        if (entry.isStale) this.write(uid);
      });
  }

  private scheduleTokenCheck(uid: string, entry: FollowedPod): void {
    if (!hasTokens(entry.pod)) return;
    entry.cancelTokenCheck = this.options.clock.after(TOKEN_CHECK_MS, () => {
      if (this.pods.get(uid) !== entry) return;
      this.write(uid);
      this.scheduleTokenCheck(uid, entry);
    });
  }
}

/** Whether the object holds the files of another release, which must not reach a pod that still serves. */
function isOfOtherRelease({ checksum }: WatchedConfig, { metadata: { annotations = {} } }: Pod): boolean {
  if (checksum === undefined || !(CONFIG_CHECKSUM in annotations)) return false;
  return !(annotations[FILES_CHECKSUM] ?? "").split(",").includes(checksum);
}

function keyOf({ kind, name }: ConfigRef, namespace: string): string {
  return `${kind}/${namespace}/${name}`;
}
