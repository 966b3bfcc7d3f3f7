import { fstatSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import type { PersistentVolume } from "@trireme/api";
import { TriremeError, hasCode, sleep } from "@trireme/base";
import type { PodPauses } from "../../runtime/pod-pauses.ts";
import type { SaveOptions, SavedSnapshot, SnapshotSource, SnapshotStore } from "../repositories/snapshot-store.ts";
import type { PassResult } from "./copier/main.ts";
import { Copier, type Source } from "./copier.ts";
import { mappedFiles } from "./mappings.ts";
import type { Staging } from "./staging.ts";
import { unlessStuck } from "../volumes/driver-mounts.ts";

/** Covers timestamps of whole seconds, and the completion of asynchronous writes. */
const SLACK_MS = 2000;
/** Two ticks of the slowest kernel clock. */
const TICK_MS = 20;
/** A round that takes longer is repeated, since the pause must copy what has changed during the last one. */
const SHORT_ROUND_MS = 1000;
const MAX_ROUNDS = 3;
/** A pause is repeated if a process outside of it has written, such as a pod that has just started. */
const MAX_PAUSES = 3;

export interface InstantOptions {
  readonly store: Pick<SnapshotStore, "save" | "publish">;
  readonly staging: Staging;
  readonly pauses: PodPauses;
  /** Returns the UIDs of the pods that can write the volumes now. */
  readonly writers: () => readonly string[];
  /** Returns the UIDs of the pods whose mappings are not read. */
  readonly unrelated: () => readonly string[];
  /** The limit for the sum of all pauses. */
  readonly maxPauseMs: number;
  readonly isScheduled: boolean;
  readonly signal: AbortSignal;
}

interface Member extends Source {
  readonly volume: PersistentVolume;
  /** The staging folder. Undefined if the disk has no room for a copy. */
  dir: string | undefined;
  copier: Copier;
  result: PassResult;
  /** Without a copy: the latest upload. */
  draft?: SavedSnapshot;
}

/** One backup of a group of volumes: `add` each, `capture`, `upload` each, and `close`. See DESIGN.md. */
export class Instant {
  pausedMs = 0;
  private readonly options: InstantOptions;
  private readonly members: Member[] = [];
  private since = 0;
  private at = 0;

  constructor(options: InstantOptions) {
    this.options = options;
  }

  async add(volume: PersistentVolume, source: Source): Promise<void> {
    const { staging } = this.options;
    const dir = await staging.acquire(volume.metadata.name);
    try {
      const copier = new Copier(source, dir, await staging.reserve());
      this.members.push({ ...source, volume, dir, copier, result: { bytes: 0 } });
    } catch (error) {
      staging.release(volume.metadata.name);
      throw error;
    }
  }

  /** Captures the state of all volumes at one instant, or throws. */
  async capture(signal = this.options.signal): Promise<void> {
    const { staging } = this.options;
    try {
      if (!(await this.prepare(signal))) await this.finish(signal);
      for (const { copier, dir } of this.members) if (dir) await copier.request({ type: "saveIndex" }, signal);
    } catch (error) {
      const full = this.members.find(({ copier, dir }) => dir !== undefined && copier.isOutOfSpace);
      if (full === undefined) throw error;
      const { name } = full.volume.metadata;
      staging.release(name);
      await staging.discard((other) => other !== name);
      full.dir = undefined;
      full.copier = new Copier(full, undefined, await staging.reserve());
      return this.capture(signal);
    }
    for (const { copier } of this.members) await copier.close();
  }

  async upload(volume: PersistentVolume): Promise<SavedSnapshot> {
    const { isScheduled, signal, staging, store } = this.options;
    const member = this.members.find((one) => one.volume === volume)!;
    const { bytes, hasUnsettled } = member.result;
    if (member.draft === undefined)
      return store.save(volume, sourceOf(member), { at: this.at, bytes, isScheduled, signal });
    const snapshot = await store.publish(member.draft);
    staging.unstaged.set(volume.metadata.name, { bytes, settledIn: hasUnsettled ? [] : snapshot.places });
    return snapshot;
  }

  async close(): Promise<void> {
    for (const { copier, volume } of this.members) {
      await copier.close();
      this.options.staging.release(volume.metadata.name);
    }
  }

  private get unstaged(): readonly Member[] {
    return this.members.filter(({ dir }) => dir === undefined);
  }

  private get changed(): Member | undefined {
    return this.members.find(({ result }) => result.changed !== undefined);
  }

  /** Copies while the pods run. Returns true if nothing was written meanwhile, so that the copies are complete. */
  private async prepare(signal: AbortSignal): Promise<boolean> {
    for (let round = 0, lastMs = Infinity; round < MAX_ROUNDS; round++) {
      const began = Date.now();
      this.since = began - SLACK_MS;
      // A write() sets the ctime when it begins. Those that are under way have returned once their process is frozen.
      await this.pause(signal, async () => {});
      for (const { copier } of this.members) await copier.request({ type: "flush" }, signal);
      this.at = wholeSeconds(Date.now());
      for (const member of this.members) {
        member.result = await member.copier.request({ type: member.dir ? "copy" : "check", since: this.since }, signal);
      }
      const tookMs = Date.now() - began;
      if (this.changed === undefined || tookMs < SHORT_ROUND_MS || tookMs > lastMs / 2) break;
      lastMs = tookMs;
    }
    for (const member of this.unstaged) {
      const [{ unstaged }, { name }] = [this.options.staging, member.volume.metadata];
      const settledIn = unstaged.get(name)?.settledIn ?? [];
      unstaged.set(name, { bytes: member.result.bytes, settledIn: [] });
      await this.saveDraft(member, settledIn, { mayBeIncomplete: true, signal });
    }
    return this.changed === undefined && this.unstaged.length === 0;
  }

  private async finish(signal: AbortSignal): Promise<void> {
    for (let pauses = 1; ; pauses++) {
      await this.pause(signal, (thawed, writers) => this.whileFrozen(thawed, writers));
      if (this.changed === undefined) return;
      if (pauses < MAX_PAUSES) continue;
      const file = JSON.stringify(join(dirname(this.changed.path), this.changed.result.changed!));
      throw new TriremeError(
        "Invalid",
        `${file} is written by a process that this node cannot pause, so a backup would be inconsistent; ` +
          "stop that process, or run all services that write the folder on one node",
      );
    }
  }

  private async whileFrozen(signal: AbortSignal, writers: readonly string[]): Promise<void> {
    const { members, since } = this;
    const { pauses } = this.options;
    // restic skips a file with the ctime that it had in the draft, which proves nothing for an unsettled one.
    for (const { copier } of this.unstaged) await copier.request({ type: "touch", since }, signal);
    let isCoarse = false;
    // A network file system sets the ctime when cached writes reach its server.
    for (const { copier, descriptor } of members) {
      if (descriptor !== undefined) isCoarse ||= fstatSync(descriptor).ctimeMs % 1000 === 0;
      else if ((await copier.request({ type: "flush" }, signal)).isCoarse) isCoarse = true;
    }
    // Earlier writes have a ctime before `at`, and those after the wait have none.
    const at = Date.now() + 1;
    await sleep(TICK_MS + (isCoarse ? 1000 : 0));
    const isShared = members.some(({ volume }) => volume.spec.hostPath !== undefined);
    const hasJoined = this.options.writers().some((uid) => !writers.includes(uid));
    const ignored = (): ReadonlySet<number> => pauses.processesOf([...writers, ...this.options.unrelated()]);
    const frozen = { at, mapped: isShared || hasJoined ? await mappedFiles(ignored) : [] };
    this.at = wholeSeconds(at);
    for (const member of members) {
      const { copier, dir, draft } = member;
      if (draft !== undefined) await this.saveDraft(member, draft.places, { signal });
      member.result = await copier.request({ type: dir ? "copy" : "check", since, frozen }, signal);
    }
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
    member.draft = await unlessStuck(store.save(member.volume, sourceOf(member), options), more.signal);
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
      const mib = Math.ceil(this.unstaged.reduce((sum, { result }) => sum + result.bytes, 0) / 2 ** 20);
      const fix =
        this.unstaged.length > 0
          ? `free ${mib} MiB on the node's disk for a copy`
          : this.members.some(({ descriptor }) => descriptor === undefined)
            ? "exclude the CSI or NFS volume and use the snapshots of its storage"
            : "keep the node's data on a file system with reflinks, such as XFS";
      const reason = `a consistent backup needs a pause of more than ${maxPauseMs / 1000} s`;
      throw new TriremeError("Timeout", `${reason}; ${fix}, or raise the setting backup.max-pause-seconds`, { cause });
    }
  }
}

function sourceOf({ descriptor, dir, path }: Member): SnapshotSource {
  const name = basename(path);
  return dir === undefined ? { parent: dirname(path), name, descriptor } : { parent: join(dir, "data"), name };
}

function wholeSeconds(time: number): number {
  return time - (time % 1000);
}
