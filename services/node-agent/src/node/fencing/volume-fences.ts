import { existsSync, mkdirSync, readdirSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { CopyRecord, PERSISTENTVOLUMES, type PersistentVolume, type Pod, jsonEqual } from "@trireme/api";
import { type Clock, KeyedMutex, TriremeError, assert, pollUntil, within } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import {
  type FreshCopy,
  activeReplacementOf,
  copyRecordOf,
  epochOf,
  isConfirmed,
  isPinnedElsewhere,
  isShuttingDown,
  maxLossOf,
  recordPatch,
  replacementOf,
  replacing,
} from "@trireme/contracts";
import { boundVolumesOf, claimNamesOf } from "@trireme/scheduling";
import { syncDirectory } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";
import type { AgentInformers } from "../../cluster/informers.ts";
import type { PodCgroups } from "../../runtime/pod-cgroups.ts";
import { writersOf } from "../../storage/backups/groups.ts";
import { readVolume } from "../../storage/volumes/claims.ts";
import type { Watchdog } from "./watchdog.ts";

const TICK_MS = 1000;
/** The watchdog wakes up every second. */
const KILL_MS = 2000;
/** The part of `max_loss` before the deadline in which the node withdraws a fence that no copy has extended. */
const WITHDRAW_SHARE = 1 / 6;
/**
 * A tick or a request that takes `slowMs` indicates an overloaded machine, whose withdrawal may take long. For `forMs`
 * after it, `share` replaces {@link WITHDRAW_SHARE}.
 */
const OVERLOAD = { slowMs: 3000, forMs: 120_000, share: 1 / 2 };
/** How long a stopping agent, or the start of a container, waits for a withdrawal. */
const WITHDRAW_MS = 3000;

export interface VolumeFencesOptions {
  readonly node: string;
  /** Has a folder for each fence, which outlives the agent and a reboot. */
  readonly root: string;
  readonly client: Pick<ApiClient, "resource">;
  readonly informers: Pick<AgentInformers, "pods" | "nodes" | "volumes">;
  readonly cgroups: Pick<PodCgroups, "directoriesOf">;
  readonly watchdog: (file: string) => Pick<Watchdog, "arm" | "disarm" | "groups" | "revive">;
  /** Returns the milliseconds since boot. */
  readonly uptime: () => number;
  readonly clock: Clock;
  readonly log: Logger;
}

interface Fence {
  /** `VOLUME_NAMESPACE_CLAIM`. */
  readonly folder: string;
  readonly watchdog: ReturnType<VolumeFencesOptions["watchdog"]>;
  /** `deadline` counts from the boot. Undefined for the fence of an earlier agent, which is only withdrawn. */
  times?: { readonly deadline: number; readonly fenceMs: number };
  isWithdrawing?: boolean;
}

/**
 * Writes the {@link CopyRecord} of the volumes with `max_loss`, and keeps its guarantee.
 *
 * Invariant: while a record with `fenceMs` is or may become stored, the volume has a fence, whose deadline is at most
 * `fenceMs` after the instant of that record's copy. No writer runs after the deadline.
 */
export class VolumeFences {
  private readonly options: VolumeFencesOptions;
  /** By the name of the volume. */
  private readonly fences = new Map<string, Fence>();
  private readonly writes = new KeyedMutex();
  private cancel: (() => void) | undefined;
  private isStopping = false;
  private overloadedUntil = -Infinity;

  constructor(options: VolumeFencesOptions) {
    this.options = options;
  }

  start(): void {
    const { root } = this.options;
    for (const folder of existsSync(root) ? readdirSync(root) : []) this.add(folder);
  }

  /** Withdraws the fences, so that the pods outlive a stopped agent. A node that shuts down has ended its pods. */
  async stop(): Promise<void> {
    const { clock, informers, node } = this.options;
    this.isStopping = true;
    this.cancel?.();
    const own = informers.nodes.get("", node);
    if (own !== undefined && isShuttingDown(own)) return;
    await within(clock, WITHDRAW_MS, Promise.all([...this.fences].map((entry) => this.withdraw(...entry))));
  }

  /**
   * Records a copy that has all writes before `takenAt`, in milliseconds since boot. Throws Conflict if `volume`, as it
   * was before the copy, has been replaced since.
   */
  extend(volume: PersistentVolume, copy: FreshCopy, takenAt: number): Promise<void> {
    const { name } = volume.metadata;
    return this.writes.run(name, async () => {
      const live = await this.read(name);
      const isSame = epochOf(live) === epochOf(volume) && jsonEqual(replacementOf(live), replacementOf(volume));
      const fenceMs = maxLossOf(live);
      if (!isSame || fenceMs === undefined || this.isStopping)
        throw new TriremeError("Conflict", "the volume has changed during the copy");
      const deadline = takenAt + fenceMs - KILL_MS;
      const times = { deadline, fenceMs };
      if (this.isDue({ times })) return this.writeUnfenced(live, { copy, problem: "a copy takes too long" });
      const fence = this.fences.get(name) ?? (await this.create(live, times));
      if (fence.times === undefined) throw new TriremeError("Conflict", "the fence of an earlier agent still stands");
      if (deadline < fence.times.deadline) fence.times = times;
      this.arm(fence, live);
      const stored = await this.write(live, { copy, fenceMs });
      assert(stored.copy?.id === copy.id && stored.copy.at === copy.at, "only a stored copy extends a fence");
      fence.times = times;
      this.arm(fence, live);
    });
  }

  /** Records why a copy has failed, unless the previous one is still fresh. */
  fail({ metadata: { name } }: PersistentVolume, problem: string): Promise<void> {
    return this.writes.run(name, async () => {
      const cached = this.options.informers.volumes.get("", name);
      if (this.fences.has(name) || cached === undefined || copyRecordOf(cached).problem === problem) return;
      const live = await this.read(name);
      await this.write(live, { copy: copyRecordOf(live).copy, problem });
    });
  }

  /** Throws if a container of the pod must not start, because its volume may have continued on another node. */
  async permit(pod: Pod): Promise<void> {
    const isFree = (): boolean => !this.isFenced(pod);
    const patience = { intervalMs: 100, timeoutMs: WITHDRAW_MS, clock: this.options.clock };
    if (claimNamesOf(pod).length === 0 || (await pollUntil(isFree, patience))) return;
    throw new TriremeError("ServiceUnavailable", "the pod's volume is fenced until its node reaches the control plane");
  }

  /** Adds the pod to the fences that let it start. */
  private isFenced(pod: Pod): boolean {
    const { informers, node } = this.options;
    const all = informers.volumes.list();
    if (boundVolumesOf(pod, all).some((one) => maxLossOf(one) && isPinnedElsewhere(one, node))) return true;
    return [...this.fences].some(([name, fence]) => {
      const volume = informers.volumes.get("", name);
      // After a reboot, pods start from their cached manifests.
      if (volume === undefined)
        return claimNamesOf(pod).some((claim) => fence.folder === `${name}_${pod.metadata.namespace}_${claim}`);
      if (writersOf([volume], all, [pod]).length === 0) return false;
      this.arm(fence, volume, [pod]);
      return this.hasExpired(fence);
    });
  }

  private add(folder: string): Fence {
    const { root, watchdog } = this.options;
    const fence = { folder, watchdog: watchdog(join(root, folder, "fence")) };
    this.fences.set(folder.split("_")[0]!, fence);
    this.schedule();
    return fence;
  }

  private async create({ metadata, spec }: PersistentVolume, times: NonNullable<Fence["times"]>): Promise<Fence> {
    const { root } = this.options;
    const folder = `${metadata.name}_${spec.claimRef?.namespace}_${spec.claimRef?.name}`;
    mkdirSync(join(root, folder), { recursive: true });
    for (const dir of [root, dirname(root)]) await syncDirectory(dir);
    return Object.assign(this.add(folder), { times });
  }

  private remove(name: string): void {
    const fence = this.fences.get(name);
    if (fence === undefined) return;
    fence.watchdog.disarm();
    rmSync(join(this.options.root, fence.folder), { recursive: true, force: true });
    this.fences.delete(name);
  }

  /** A pod that was deleted by force stays guarded until its cgroup is gone. */
  private arm({ times, watchdog }: Fence, volume: PersistentVolume, starting: readonly Pod[] = []): void {
    const { cgroups, informers, uptime } = this.options;
    const pods = writersOf([volume], informers.volumes.list(), [...informers.pods.list(), ...starting]);
    const known = watchdog.groups().filter((group) => existsSync(group));
    const groups = new Set([...known, ...pods.flatMap(({ metadata }) => cgroups.directoriesOf(metadata.uid ?? ""))]);
    if (times === undefined || uptime() >= times.deadline) watchdog.revive();
    else watchdog.arm(times.deadline, [...groups].toSorted());
  }

  private schedule(): void {
    if (this.isStopping || this.fences.size === 0) return;
    const scheduledAt = this.options.uptime();
    this.cancel ??= this.options.clock.after(TICK_MS, () => {
      this.cancel = undefined;
      this.noteDelay(scheduledAt);
      for (const [name, fence] of this.fences) {
        try {
          this.check(name, fence);
        } catch (err) {
          this.options.log.error("failed to maintain volume fence", { volume: name, err });
        }
      }
      this.schedule();
    });
  }

  private check(name: string, fence: Fence): void {
    const { informers, node } = this.options;
    if (!informers.volumes.hasSynced || !informers.pods.hasSynced) return fence.watchdog.revive();
    const volume = informers.volumes.get("", name);
    if (volume === undefined || isPinnedElsewhere(volume, node)) {
      // The volume has left, so each further write would be lost.
      fence.watchdog.arm(0, fence.watchdog.groups());
      return this.remove(name);
    }
    this.arm(fence, volume);
    if (this.isDue(fence) || maxLossOf(volume) === undefined) void this.withdraw(name, fence);
  }

  private hasExpired({ times }: Fence): boolean {
    return this.options.uptime() >= (times?.deadline ?? -Infinity);
  }

  private isDue({ times }: Pick<Fence, "times">): boolean {
    if (this.isStopping || times === undefined) return true;
    const now = this.options.uptime();
    return now >= times.deadline - times.fenceMs * (now < this.overloadedUntil ? OVERLOAD.share : WITHDRAW_SHARE);
  }

  private noteDelay(startedAt: number): void {
    const now = this.options.uptime();
    if (now - startedAt >= OVERLOAD.slowMs) this.overloadedUntil = now + OVERLOAD.forMs;
  }

  private timed<T>(request: Promise<T>): Promise<T> {
    const sentAt = this.options.uptime();
    return request.finally(() => this.noteDelay(sentAt));
  }

  /** Does not throw. The next check repeats a failed attempt. */
  private async withdraw(name: string, fence: Fence): Promise<void> {
    if (fence.isWithdrawing) return;
    fence.isWithdrawing = true;
    const attempt = async (): Promise<void> => {
      const live = await this.read(name);
      // A copy may have extended the fence meanwhile.
      if (this.isDue(fence) || maxLossOf(live) === undefined)
        await this.writeUnfenced(live, { copy: copyRecordOf(live).copy });
    };
    await this.writes
      .run(name, attempt)
      .catch((err: unknown) => this.options.log.warn("failed to withdraw volume fence", { volume: name, err }));
    fence.isWithdrawing = false;
  }

  /** Reads a volume whose record this node may change. A failover relies on the record until it has ended. */
  private async read(name: string): Promise<PersistentVolume> {
    const { client, node } = this.options;
    const view = await this.timed(readVolume(client, name));
    if (view === undefined) throw new TriremeError("NotFound", "the volume was deleted");
    if (isPinnedElsewhere(view.volume, node) || activeReplacementOf(view.volume)?.isFailover)
      throw new TriremeError("Conflict", "the volume is continuing on another node");
    const fence = this.fences.get(name);
    // A restored record may lack the failover that followed the deadline.
    if (fence !== undefined && this.hasExpired(fence) && !isConfirmed(view))
      throw new TriremeError("Conflict", "the volume may have continued on another node");
    return view.volume;
  }

  private async writeUnfenced(live: PersistentVolume, record: CopyRecord): Promise<void> {
    const stored = await this.write(live, record);
    assert(stored.fenceMs === undefined, "a fence ends only once the stored record permits no failover");
    this.remove(live.metadata.name);
  }

  /**
   * Returns the stored record. The revision makes each record differ from the previous one, so no earlier write can
   * commit after this one.
   */
  private async write({ metadata }: PersistentVolume, record: CopyRecord): Promise<CopyRecord> {
    const { name, resourceVersion } = metadata;
    const fresh = replacing(CopyRecord, { ...record, revision: Number(resourceVersion) });
    const patch = recordPatch({ resourceVersion }, { copies: { fresh } });
    const api = this.options.client.resource<PersistentVolume>(PERSISTENTVOLUMES);
    return copyRecordOf(await this.timed(api.patch(name, patch)));
  }
}
