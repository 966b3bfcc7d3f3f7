import { fstatSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import type { PersistentVolume } from "@trireme/api";
import { TriremeError, hasCode, sleep } from "@trireme/base";
import { STANDBY_SIGNAL, generationOf } from "@trireme/contracts";
import type { PodPauses } from "../../runtime/pod-pauses.ts";
import type { SaveOptions, SavedSnapshot, SnapshotSource, SnapshotStore } from "../repositories/snapshot-store.ts";
import type { CopierRequest, PassResult } from "./copier/main.ts";
import { Copier, type Source } from "./copier.ts";
import { mappedFiles } from "./mappings.ts";
import type { Staging } from "./staging.ts";
import { VolumeError, blaming, claimOf } from "./volume-error.ts";
import { unlessStuck } from "../volumes/driver-mounts.ts";

/** Covers timestamps of whole seconds, and the completion of asynchronous writes. */
const SLACK_MS = 2000;
/** A larger step of the wall clock to the past would give new writes a ctime before `since`. */
const MAX_STEP_MS = SLACK_MS / 2;
/** Two ticks of the slowest kernel clock. */
const TICK_MS = 20;
/** A round that takes longer is repeated, since the pause must copy what has changed during the last one. */
const SHORT_ROUND_MS = 1000;
const MAX_ROUNDS = 3;
/** A pause is repeated if a process outside of it has written, such as a pod that has just started. */
const MAX_PAUSES = 4;
/** The copiers that keep running between two passes. Each further volume starts its copier for one pass. */
const MAX_RESIDENT = 4;

export interface InstantOptions {
  readonly store: Pick<SnapshotStore, "save" | "publish">;
  readonly staging: Staging;
  /** Ends the names of the staging folders, which two instants of a volume must not share. */
  readonly stagingSuffix?: string;
  readonly pauses: PodPauses;
  /** Returns the UIDs of the pods that can write the volumes now. */
  readonly writers: () => readonly string[];
  /** Returns the UIDs of the pods whose mappings are not read. */
  readonly unrelated: () => readonly string[];
  /** The limit for the sum of all pauses. */
  readonly maxPauseMs: number;
  readonly isScheduled: boolean;
  /** The date of the drafts, which restic uses as parents only if they are not newer than the instant. */
  readonly startedAt: number;
  readonly signal: AbortSignal;
}

/** Reports that this node has paused, and waits until all nodes have. Returns false if that takes too long. */
export type Barrier = (signal: AbortSignal) => Promise<boolean>;

interface Member extends Source {
  readonly volume: PersistentVolume;
  /** The staging folder. Undefined if the disk has no room for a copy. */
  dir: string | undefined;
  copier?: Copier | undefined;
  isOutOfSpace?: boolean;
  result: PassResult;
  /** The time that its passes have added to the pauses. */
  pausedMs: number;
  /** Without a copy: the latest upload. */
  draft?: SavedSnapshot;
}

/** The capture of a node's volumes: `add` each, `prepare`, `finish`, `rest`, `upload` each, and `close`. See DESIGN.md. */
export class Instant {
  pausedMs = 0;
  /** The copies have all changes with a ctime before this time, and each later change gets a newer ctime. */
  since = 0;
  private readonly options: InstantOptions;
  private readonly members: Member[] = [];
  private at: number;
  /** The lead of the wall clock over the monotonic clock when `since` was set. */
  private clockLeadMs = -Infinity;
  private pauses = 0;

  constructor(options: InstantOptions) {
    this.options = options;
    this.at = options.startedAt;
  }

  async add(volume: PersistentVolume, source: Source): Promise<void> {
    const dir = await this.options.staging.acquire(this.stagingOf(volume));
    this.members.push({ ...source, volume, dir, result: { bytes: 0 }, pausedMs: 0 });
  }

  /** Copies the volumes while the pods run. */
  async prepare(signal: AbortSignal): Promise<void> {
    await this.copyLive(signal).catch((error: unknown) => this.prepareWithoutCopy(error, signal));
  }

  /**
   * Pauses the writers and completes the copies, which get the date `at`. Returns true if they hold the state of the
   * volumes throughout `barrier`, and false if the pause must be repeated.
   */
  async finish(at: number, barrier: Barrier, signal: AbortSignal): Promise<boolean> {
    this.at = at;
    // A volume without recent writes needs only a check that it still has none, which can follow the pause.
    const idle = this.pauses++ > 0 ? [] : this.members.filter(({ dir, result }) => dir && result.changed === undefined);
    const busy = this.members.filter((one) => !idle.includes(one));
    let hasMet = false;
    try {
      await this.pause(signal, async (thawed, writers) => {
        hasMet = await this.whileFrozen(busy, barrier, thawed, writers);
      });
      for (const member of idle)
        member.result = await this.request(member, { type: "copy", since: this.since }, signal);
    } catch (error) {
      await this.prepareWithoutCopy(error, signal);
      return false;
    }
    if (Date.now() - performance.now() < this.clockLeadMs - MAX_STEP_MS) {
      await this.prepare(signal);
      return false;
    }
    const { changed } = this;
    if (!hasMet || changed === undefined || this.pauses < MAX_PAUSES) return hasMet && changed === undefined;
    const file = JSON.stringify(join(dirname(changed.path), changed.result.changed!));
    const message =
      `${file} is written by a process that this node cannot pause, so a backup would be inconsistent; ` +
      "stop that process, or run all services that write the folder on one node";
    throw new VolumeError([claimOf(changed.volume)], new TriremeError("Invalid", message));
  }

  /** Ends the copiers, and keeps their indexes for the next ones. */
  async rest(signal: AbortSignal): Promise<void> {
    for (const member of this.members) await this.retire(member, signal);
  }

  async upload(volume: PersistentVolume): Promise<SavedSnapshot> {
    const { isScheduled, signal, staging, store } = this.options;
    const member = this.members.find((one) => one.volume === volume)!;
    const { bytes, hasUnsettled } = member.result;
    if (member.draft === undefined)
      return store.save(volume, sourceOf(member), { at: this.at, bytes, isScheduled, signal, ...omitted(volume) });
    const snapshot = await store.publish(member.draft);
    staging.unstaged.set(this.stagingOf(volume), { bytes, settledIn: hasUnsettled ? [] : snapshot.places });
    return snapshot;
  }

  async close(): Promise<void> {
    for (const { copier, volume } of this.members) {
      await copier?.close();
      this.options.staging.release(this.stagingOf(volume));
    }
  }

  private stagingOf({ metadata }: PersistentVolume): string {
    return metadata.name + (this.options.stagingSuffix ?? "");
  }

  private get unstaged(): readonly Member[] {
    return this.members.filter(({ dir }) => dir === undefined);
  }

  private get changed(): Member | undefined {
    return this.members.find(({ result }) => result.changed !== undefined);
  }

  private async request(member: Member, request: CopierRequest, signal: AbortSignal): Promise<PassResult> {
    const run = async (): Promise<PassResult> => {
      const copier = (member.copier ??= new Copier(member, member.dir, await this.options.staging.reserve()));
      return copier.request(request, signal).finally(() => (member.isOutOfSpace = copier.isOutOfSpace));
    };
    const result = await blaming(member.volume, run());
    if (this.members.indexOf(member) >= MAX_RESIDENT) await this.retire(member, signal);
    return result;
  }

  private async retire(member: Member, signal: AbortSignal): Promise<void> {
    const { copier, dir, volume } = member;
    if (copier === undefined) return;
    member.copier = undefined;
    try {
      if (dir) await blaming(volume, copier.request({ type: "saveIndex" }, signal));
    } catch (error) {
      // Without an index, the next pass compares all files.
      if (!copier.isOutOfSpace) throw error;
    } finally {
      await copier.close();
    }
  }

  /** Continues without the copy that has filled the disk. Throws any other error. */
  private async prepareWithoutCopy(error: unknown, signal: AbortSignal): Promise<void> {
    const { staging } = this.options;
    const full = this.members.find(({ dir, isOutOfSpace }) => dir !== undefined && isOutOfSpace);
    if (full === undefined) throw error;
    const name = this.stagingOf(full.volume);
    staging.release(name);
    await staging.discard((other) => other !== name);
    full.dir = undefined;
    full.copier = undefined;
    await this.prepare(signal);
  }

  private async copyLive(signal: AbortSignal): Promise<void> {
    for (let round = 0, lastMs = Infinity; round < MAX_ROUNDS; round++) {
      const began = Date.now();
      this.since = began - SLACK_MS;
      this.clockLeadMs = began - performance.now();
      // A write() sets the ctime when it begins. Those that are under way have returned once their process is frozen.
      await this.pause(signal, async () => {});
      for (const member of this.members) {
        await this.request(member, { type: "flush" }, signal);
        member.result = await this.request(member, { type: member.dir ? "copy" : "check", since: this.since }, signal);
      }
      const tookMs = Date.now() - began;
      if (this.changed === undefined || tookMs < SHORT_ROUND_MS || tookMs > lastMs / 2) break;
      lastMs = tookMs;
    }
    for (const member of this.unstaged) {
      const { unstaged } = this.options.staging;
      const name = this.stagingOf(member.volume);
      const settledIn = unstaged.get(name)?.settledIn ?? [];
      unstaged.set(name, { bytes: member.result.bytes, settledIn: [] });
      await this.saveDraft(member, settledIn, { mayBeIncomplete: true, signal });
    }
  }

  private async whileFrozen(
    members: readonly Member[],
    barrier: Barrier,
    signal: AbortSignal,
    writers: readonly string[],
  ): Promise<boolean> {
    const { since } = this;
    const { pauses } = this.options;
    // restic skips a file with the ctime that it had in the draft, which proves nothing for an unsettled one.
    for (const member of this.unstaged) await this.request(member, { type: "touch", since }, signal);
    let isCoarse = false;
    // A network file system sets the ctime when cached writes reach its server.
    for (const member of members) {
      if (member.descriptor !== undefined) isCoarse ||= fstatSync(member.descriptor).ctimeMs % 1000 === 0;
      else if ((await this.request(member, { type: "flush" }, signal)).isCoarse) isCoarse = true;
    }
    // Earlier writes have a ctime before `at`, and those after the wait have none.
    const at = Date.now() + 1;
    await sleep(TICK_MS + (isCoarse ? 1000 : 0));
    // The passes follow the barrier, so that they detect each write from before it until after it.
    if (!(await barrier(signal))) return false;
    const isShared = members.some(({ volume }) => volume.spec.hostPath !== undefined);
    const hasJoined = this.options.writers().some((uid) => !writers.includes(uid));
    const ignored = (): ReadonlySet<number> => pauses.processesOf([...writers, ...this.options.unrelated()]);
    const frozen = { at, mapped: isShared || hasJoined ? await mappedFiles(ignored) : [] };
    for (const member of members) {
      const { dir, draft } = member;
      const began = performance.now();
      try {
        if (draft !== undefined) await this.saveDraft(member, draft.places, { signal });
        member.result = await this.request(member, { type: dir ? "copy" : "check", since, frozen }, signal);
      } finally {
        member.pausedMs += performance.now() - began;
      }
    }
    return true;
  }

  /** Uploads the live volume. restic may skip files by their ctime only in the destinations `trusted`. */
  private async saveDraft(
    member: Member,
    trusted: readonly string[],
    more: Partial<SaveOptions> & { signal: AbortSignal },
  ): Promise<void> {
    const { isScheduled, store } = this.options;
    const rereadsAll = trusted.length === 0;
    const options = { ...more, at: this.at, bytes: member.result.bytes, isDraft: true, isScheduled, rereadsAll };
    const upload = unlessStuck(
      store.save(member.volume, sourceOf(member), { ...options, ...omitted(member.volume) }),
      more.signal,
    );
    member.draft = await blaming(member.volume, upload);
    if (!rereadsAll && member.draft.places.some((place) => !trusted.includes(place)))
      await this.saveDraft(member, [], more);
  }

  private async pause(
    signal: AbortSignal,
    work: (signal: AbortSignal, writers: readonly string[]) => Promise<void>,
  ): Promise<void> {
    const { maxPauseMs, pauses } = this.options;
    const writers = this.options.writers();
    signal.throwIfAborted();
    try {
      const run = (thawed: AbortSignal): Promise<void> => work(AbortSignal.any([signal, thawed]), writers);
      await pauses.during(writers, maxPauseMs - this.pausedMs, run, (ms) => (this.pausedMs += ms));
    } catch (cause) {
      if (!hasCode(cause, "Timeout")) throw cause;
      const { descriptor, dir, result, volume } = this.members.reduce((a, b) => (b.pausedMs > a.pausedMs ? b : a));
      const fix =
        dir === undefined
          ? `free ${Math.ceil(result.bytes / 2 ** 20)} MiB on the node's disk for a copy`
          : descriptor === undefined
            ? "exclude the CSI or NFS volume and use the snapshots of its storage"
            : "keep the node's data on a file system with reflinks, such as XFS";
      const problem = `a consistent backup needs a pause of more than ${maxPauseMs / 1000} s`;
      const message = `${problem}; ${fix}, or raise the setting with \`tri cluster set backup.max-pause-seconds=N\``;
      throw new VolumeError([claimOf(volume)], new TriremeError("Timeout", message, { cause, reason: "PauseTooLong" }));
    }
  }
}

function sourceOf({ descriptor, dir, path }: Member): SnapshotSource {
  const name = basename(path);
  return dir === undefined ? { parent: dirname(path), name, descriptor } : { parent: join(dir, "data"), name };
}

/** A plain PostgreSQL must start writable on each backup. */
const omitted = (volume: PersistentVolume) => ({ omits: generationOf(volume) && STANDBY_SIGNAL });
