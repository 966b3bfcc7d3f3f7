import { hash } from "node:crypto";
import { rm } from "node:fs/promises";
import type { PersistentVolume } from "@trireme/api";
import { type ErrorReason, KeyedMutex, Semaphore, TriremeError, assert, hasCode, reasonOf } from "@trireme/base";
import {
  type BackupOwner,
  type ClusterSettings,
  type FindNamespace,
  RESTORE_SOURCE,
  SNAPSHOT_TAGS as TAGS,
  type VolumeSnapshot,
  backupOwnerOf,
  copyRecordOf,
  hasBackups,
  mayRestoreFrom,
  ownsSnapshot,
  peerPathOf,
  tagValue,
} from "@trireme/contracts";
import {
  type HeldOptions,
  type HeldSnapshot,
  type Holder,
  type OffSite,
  type Repository,
  type RestoreBase,
  STALE_LOCK_MS,
  SessionKeys,
  type Snapshot,
  runTool,
} from "@trireme/machine";
import type { Stock } from "../../runtime/disk-owner.ts";
import { diskUsage } from "../volumes/disk-usage.ts";
import { Failures } from "./failures.ts";
import { withPortAdvice } from "./port-advice.ts";

/** The number of nodes that a backup tries, and the number that a listing calls at once. */
const MAX_HOLDERS = 3;
const MAX_CALLS = 32;
/** How long a backup waits for a prune: longer than a stale lock lasts, unless another node already has the backup. */
const PRUNE_WAIT_MS = { first: STALE_LOCK_MS + 60_000, second: 60_000 };
/** How long scheduled backups skip a repository that has hung, so that it does not delay the copies between nodes. */
const HUNG_MS = 10 * 60_000;
/** The reasons of the failures that another server may not have. */
const FAILS_OVER: readonly (ErrorReason | undefined)[] = ["HolderUnavailable", "RepositoryUnusable"];

export type OpenOffSite = (claim: string, options: Omit<HeldOptions, "password" | "path">) => Promise<OffSite>;

export interface SnapshotStoreOptions {
  readonly node: string;
  readonly settings: () => ClusterSettings;
  /** Returns the servers, each as a function that requests the access to the repository of a NAMESPACE/CLAIM. */
  readonly gateways: () => readonly OpenOffSite[];
  readonly namespace: FindNamespace;
  /** Returns the ready nodes, including this one. */
  readonly holders: () => readonly Holder[];
  /** Returns the names of the other nodes. Their backups are unknown, not absent. */
  readonly unready: () => readonly string[];
  /** Returns the nodes that have a volume of the same namespace. */
  readonly homesOf: (volume: PersistentVolume) => readonly string[];
  /** Resolves once the destinations are known and trusted. Before that, none would have a snapshot. */
  readonly synced: () => Promise<unknown>;
  readonly passwordOf: (path: string) => Promise<string>;
  /** Reports a repository that cannot be read, while another one can. */
  readonly warn: (volume: PersistentVolume, message: string) => void;
  readonly cacheDir: string;
}

/** The file or directory `parent/name`. The upload fails if that path no longer refers to `descriptor`. */
export interface SnapshotSource {
  readonly parent: string;
  readonly name: string;
  readonly descriptor?: number | undefined;
}

export interface SaveOptions {
  /** The instant of the data. Volumes that are saved with the same instant form a set. */
  readonly at: number;
  readonly bytes: number;
  /** A draft only shortens the next upload. It is never listed. */
  readonly isDraft?: boolean;
  /** The copy of a volume with `max_loss`: a draft that goes only to another node, even while backups are off. */
  readonly isFresh?: boolean;
  /** Keeps restic from comparing the next fresh copy with a snapshot of another source. */
  readonly series?: string;
  /** Retention thins only scheduled backups. */
  readonly isScheduled?: boolean;
  /** Reads all files, also those whose size and times have not changed. */
  readonly rereadsAll?: boolean;
  /** Accepts that files vanish or cannot be read. */
  readonly mayBeIncomplete?: boolean;
  readonly omits?: string | undefined;
  readonly signal?: AbortSignal;
}

/** For a move, which restores a draft while the pods run, and then only the changes. */
export interface RestoreOptions {
  /** Restores the draft with this very id. Its copy in another destination was read at another time. */
  readonly isDraft?: boolean;
  /** As for {@link SaveOptions}. */
  readonly isFresh?: boolean;
  readonly base?: RestoreBase;
}

export interface SavedSnapshot extends VolumeSnapshot {
  /** The destinations that have it. */
  readonly places: readonly string[];
  /** Why one of two destinations lacks the snapshot. */
  readonly problem: TriremeError | undefined;
}

/** A snapshot in one repository. */
interface Copy extends HeldSnapshot {
  readonly place: string;
  readonly holder?: string;
  readonly restore: (target: string, base?: RestoreBase) => Promise<void>;
}

/** A snapshot that `save` has written to one destination. */
interface Upload {
  readonly id: string;
  readonly place: string;
  readonly holder?: string;
  readonly reopen: (work: (repository: Repository) => Promise<void>) => Promise<void>;
}

interface Search {
  readonly owner: BackupOwner;
  readonly signal: AbortSignal | undefined;
  readonly failures: Failures;
}

/** The snapshots of volumes: on other nodes, and in the cluster's directory or bucket. */
export class SnapshotStore {
  private readonly options: SnapshotStoreOptions;
  private readonly drafts = new WeakMap<
    VolumeSnapshot,
    { uploads: Upload[]; tags: string[]; failures: TriremeError[] }
  >();
  /** By repository. A holder lets the later of two writers end the earlier one. */
  private readonly writers = new KeyedMutex();
  private readonly sessionKeys = new SessionKeys();
  private hung: { readonly root: string; readonly until: number; readonly error: unknown } | undefined;

  constructor(options: SnapshotStoreOptions) {
    this.options = options;
  }

  /** Uploads to each destination. Throws if none has the snapshot. */
  async save(volume: PersistentVolume, source: SnapshotSource, options: SaveOptions): Promise<SavedSnapshot> {
    const { at, bytes, isDraft, isFresh, isScheduled, signal } = options;
    await this.options.synced();
    const { "backup.peers": peers, "backup.repository": root } = this.options.settings();
    const owner = this.ownerOf(volume, isFresh);
    const tags = [TAGS.project + owner.project, TAGS.bytes + bytes, ...(isScheduled ? [TAGS.scheduled] : [])];
    const uploads: Upload[] = [];
    const upload = (repository: Repository): Promise<string> => {
      const own = isFresh ? [TAGS.draft, TAGS.fresh] : isDraft ? [TAGS.draft] : tags;
      const more = { descriptor: source.descriptor, tags: [...own, ...uploads.map(({ id }) => TAGS.copyOf + id)] };
      return repository.save(source.parent, source.name, { ...(isFresh && { series: "fresh" }), ...options, ...more });
    };
    const failures = new Failures(signal);
    const onPeer =
      isFresh || peers === "on"
        ? await this.saveToPeer(this.holdersOf(volume, isFresh), { owner, signal, failures }, upload)
        : undefined;
    if (onPeer !== undefined) uploads.push(onPeer);
    if (root !== "" && !isFresh) {
      if (onPeer === undefined || !isScheduled) this.hung = undefined;
      const waitMs = onPeer === undefined ? PRUNE_WAIT_MS.first : PRUNE_WAIT_MS.second;
      const write = <T>(work: (repository: Repository) => Promise<T>, more: Partial<HeldOptions>): Promise<T> =>
        this.offSite(owner.claim, more.signal, ({ held, holder }) => holder.write({ ...held, ...more }, work));
      const id = await failures.attempt(root, () => write(upload, { signal }), waitMs);
      if (id !== undefined) uploads.push({ id, place: root, reopen: (work) => write(work, { keepsSnapshots: true }) });
    }
    const saved = { ...resultOf(uploads, failures), id: uploads[0]!.id, at, bytes };
    if (isDraft && !options.mayBeIncomplete) this.drafts.set(saved, { uploads, tags, failures: failures.all });
    return saved;
  }

  /** Makes a complete draft, as `save` returned it, a listed snapshot with the same id and instant. */
  async publish(draft: SavedSnapshot): Promise<SavedSnapshot> {
    const found = this.drafts.get(draft);
    assert(found !== undefined, "only a complete draft can be published");
    const failures = new Failures();
    failures.all.push(...found.failures);
    const published: Upload[] = [];
    for (const upload of found.uploads) {
      const retag = async (): Promise<void> => {
        await upload.reopen((repository) => repository.retag(upload.id, [...found.tags, TAGS.copyOf + draft.id]));
        published.push(upload);
      };
      await failures.attempt(upload.place, retag, PRUNE_WAIT_MS.second);
    }
    return { ...draft, ...resultOf(published, failures) };
  }

  /**
   * Returns the snapshots that the volume's project may restore, newest first. Throws if there is none and a
   * destination cannot be read. Otherwise `onPartial` receives that error.
   */
  async list(volume: PersistentVolume, onPartial?: (error: TriremeError) => void): Promise<readonly VolumeSnapshot[]> {
    await this.options.synced();
    const search = { owner: this.ownerOf(volume), signal: undefined, failures: new Failures() };
    const onPeers = await this.findOnPeers(search);
    if (onPeers.length === 0) this.hung = undefined;
    const copies = [...onPeers, ...(await this.findOffSite(search))].filter(isComplete);
    if (search.failures.all.length > 0) {
      if (copies.length === 0) throw search.failures.error();
      onPartial?.(search.failures.error());
      this.options.warn(volume, `some backups may not be listed: ${search.failures.error().message}`);
    }
    const snapshots = [...Map.groupBy(copies, idOf)].map(([id, all]) => {
      // The copy that `restore` takes. A node can append further ones with this id.
      const first = all.findLast((one) => one.holder !== undefined) ?? all.at(-1);
      const bytes = Number(tagValue(first!.tags, TAGS.bytes));
      return { id, at: first!.at, ...(Number.isSafeInteger(bytes) && { bytes }), ...onlyHolder(all) };
    });
    return snapshots.toSorted((a, b) => b.at - a.at);
  }

  /** Fills the new folder `target` and verifies it. Throws NotFound only if all destinations were read. */
  async restore(
    volume: PersistentVolume,
    id: string,
    target: string,
    signal?: AbortSignal,
    { base, isFresh, isDraft = isFresh }: RestoreOptions = {},
  ): Promise<void> {
    await this.options.synced();
    const failures = new Failures(signal);
    const search = { owner: this.ownerOf(volume, isFresh), signal, failures };
    this.hung = undefined;
    for (const find of [() => this.findOnPeers(search, isFresh), () => this.findOffSite(search)]) {
      // The oldest, since a node can append a snapshot whose id begins like that of another.
      const copy = (await find()).findLast((one) => (isDraft ? one.id === id : isComplete(one) && idOf(one) === id));
      if (copy === undefined) continue;
      if (await failures.attempt(copy.place, () => copy.restore(target, base).then(() => true))) return;
      await rm(target, { recursive: true, force: true });
    }
    if (failures.all.length > 0) throw failures.error();
    throw new TriremeError("NotFound", `volume ${search.owner.claim} has no snapshot "${id}". ${grantAdvice(volume)}`, {
      reason: "NoSnapshot",
    });
  }

  /** Returns restic's caches for the owner of the disk. The files that a running restic may be writing stay. */
  stock(): Stock {
    const { cacheDir } = this.options;
    const remove = async (): Promise<void> => {
      await runTool("find", [cacheDir, "-ignore_readdir_race", "-type", "f", "-mmin", "+10", "-delete"]);
    };
    const list: Stock["list"] = async () => [{ kind: "Cache", bytes: await diskUsage([cacheDir], "bytes"), remove }];
    return { kind: "Cache", folder: () => cacheDir, list };
  }

  /**
   * Returns the other ready nodes in the order in which backups try them. Rendezvous hashing of the project keeps that
   * stable, and a set together. The project's own nodes come last: the loss of such a node would cost both a volume and
   * a part of the set. A fresh copy stays with its holder, since a first upload may take longer than `max_loss`.
   */
  holdersOf(volume: PersistentVolume, isFresh = false): Holder[] {
    const { project } = this.ownerOf(volume, true);
    const homes = this.options.homesOf(volume);
    const last = isFresh ? copyRecordOf(volume).copy?.holder : undefined;
    const rank = ({ node }: Holder): string =>
      node === last ? "" : Number(homes.includes(node)) + hash("sha256", `${project} ${node}`);
    const others = this.options.holders().filter(({ node }) => node !== this.options.node);
    return others.toSorted((a, b) => (rank(a) < rank(b) ? -1 : 1));
  }

  private ownerOf(volume: PersistentVolume, isFresh = false): BackupOwner {
    const { namespace, settings } = this.options;
    if (!isFresh && !hasBackups(settings()))
      throw new TriremeError("Invalid", "the cluster setting backup.repository is not set", {
        reason: "BackupsDisabled",
      });
    const owner = backupOwnerOf(volume, namespace);
    if (owner === undefined)
      throw new TriremeError("Forbidden", `volume ${volume.metadata.name} belongs to no project`);
    return owner;
  }

  private async saveToPeer(
    others: readonly Holder[],
    { owner, signal, failures }: Search,
    upload: (repository: Repository) => Promise<string>,
  ): Promise<Upload | undefined> {
    const refusals = new Failures(signal);
    for (const holder of others.slice(0, MAX_HOLDERS)) {
      const place = `node ${holder.node}`;
      const save = async (): Promise<Upload> => {
        const held = await this.held(peerPathOf(owner), undefined);
        const write = <T>(work: (repository: Repository) => Promise<T>, more: Partial<HeldOptions>): Promise<T> =>
          this.writers.run(`${place} ${held.path}`, () => holder.write({ ...held, ...more }, work));
        const id = await write(upload, { signal });
        return { id, place, holder: holder.node, reopen: (work) => write(work, { keepsSnapshots: true }) };
      };
      const saved = await refusals.attempt(place, save, PRUNE_WAIT_MS.first);
      if (saved !== undefined) return saved;
    }
    const isAlone = others.length === 0;
    const reason = this.options.unready().length > 0 ? "HolderUnavailable" : "NoPeer";
    failures.all.push(
      isAlone
        ? new TriremeError("ServiceUnavailable", "no other node is ready to hold a copy", { reason })
        : refusals.error(),
    );
    return undefined;
  }

  /** Searches all nodes, since any may have been the holder once. Returns the last arrival first. */
  private async findOnPeers({ owner, signal, failures }: Search, isFresh = false): Promise<Copy[]> {
    if (!isFresh && this.options.settings()["backup.peers"] !== "on") return [];
    const calls = new Semaphore(MAX_CALLS);
    for (const node of this.options.unready()) {
      const message = `node ${node} is not ready, and may hold backups`;
      failures.all.push(new TriremeError("ServiceUnavailable", message, { reason: "HolderUnavailable" }));
    }
    const find = async (holder: Holder, place: string): Promise<Copy[]> => {
      const copies: Copy[][] = [];
      const all = await Promise.all(claimsOf(owner).map((claim) => holder.repositories(claim)));
      for (const path of new Set(all.flat().map((held) => held.path))) {
        if (!mayRestoreFrom(owner, path)) continue;
        const held = await this.held(path, signal);
        const snapshots = await holder.snapshots(held);
        copies.push(
          snapshots.map((one) => ({
            ...one,
            place,
            holder: holder.node,
            restore: (...to) => holder.restore(held, one, ...to),
          })),
        );
      }
      return copies.flat();
    };
    const found = this.options.holders().map((holder) => {
      const place = `node ${holder.node}`;
      return calls.run(() => failures.attempt(place, () => find(holder, place)));
    });
    return (await Promise.all(found)).flatMap((copies) => copies ?? []).toSorted(byLastArrival);
  }

  private async findOffSite({ owner, signal, failures }: Search): Promise<Copy[]> {
    const place = this.options.settings()["backup.repository"];
    const copies: Copy[] = [];
    for (const claim of place === "" ? [] : claimsOf(owner)) {
      const list = () => this.offSite(claim, signal, ({ held, holder }) => holder.snapshots(held));
      for (const snapshot of (await failures.attempt(place, list)) ?? []) {
        const restore = (target: string, base?: RestoreBase) =>
          this.offSite(claim, signal, async ({ held, holder }, isRetry) => {
            if (isRetry) await rm(target, { recursive: true, force: true });
            await holder.restore(held, snapshot, target, base);
          });
        if (claim === owner.granted || ownsSnapshot(owner, snapshot)) copies.push({ ...snapshot, place, restore });
      }
    }
    return copies.toSorted(byLastArrival);
  }

  private async held(path: string, signal: AbortSignal | undefined): Promise<HeldOptions> {
    const { cacheDir, passwordOf } = this.options;
    const password = await passwordOf(path);
    return { path, password, cacheDir: `${cacheDir}/peers`, isConfined: true, sessionKeys: this.sessionKeys, signal };
  }

  /** Runs `work` through a server, and again through the next one if that fails or lacks the directory or bucket. */
  private async offSite<T>(
    claim: string,
    signal: AbortSignal | undefined,
    work: (repository: OffSite, isRetry: boolean) => Promise<T>,
  ): Promise<T> {
    const { cacheDir, gateways, node, settings } = this.options;
    const root = settings()["backup.repository"];
    if (this.hung?.root === root && performance.now() < this.hung.until) throw this.hung.error;
    const errors: unknown[] = [];
    let attempts = 0;
    for (const open of gateways()) {
      const opened = await open(claim, { cacheDir, isConfined: true, sessionKeys: this.sessionKeys, signal }).catch(
        (error) => void errors.push(error),
      );
      if (opened === undefined) continue;
      try {
        return await work(opened, attempts++ > 0);
      } catch (error) {
        if (signal?.aborted || hasCode(error, "Conflict") || !FAILS_OVER.includes(reasonOf(error))) throw error;
        errors.unshift(withPortAdvice(error, opened.holder.node, node));
      }
    }
    if (hasCode(errors[0], "Timeout")) this.hung = { root, until: performance.now() + HUNG_MS, error: errors[0] };
    throw errors[0];
  }
}

/** Returns the sentence that completes an error about a missing snapshot. */
export function grantAdvice({ metadata, spec: { claimRef } }: PersistentVolume): string {
  const grant = `kubectl annotate pv ${metadata.name} ${RESTORE_SOURCE}=${claimRef?.namespace}/${claimRef?.name}`;
  return `An administrator can grant the backups of an earlier project of this name: ${grant}`;
}

/** Throws if no destination has the snapshot. */
function resultOf(
  uploads: readonly Upload[],
  failures: Failures,
): Pick<SavedSnapshot, "holder" | "places" | "problem"> {
  if (uploads.length === 0) throw failures.error();
  const problem = failures.all.length > 0 ? failures.error() : undefined;
  return { ...onlyHolder(uploads), places: uploads.map(({ place }) => place), problem };
}

function onlyHolder(copies: readonly { readonly holder?: string }[]): Pick<VolumeSnapshot, "holder"> {
  const { holder } = copies[0]!;
  return holder !== undefined && copies.every((one) => one.holder === holder) ? { holder } : {};
}

function byLastArrival(a: Copy, b: Copy): number {
  return b.arrivedAt - a.arrivedAt;
}

function claimsOf({ claim, granted = claim, sibling = claim }: BackupOwner): string[] {
  return [...new Set([claim, granted, sibling])];
}

function isComplete({ tags }: Snapshot): boolean {
  return !tags.includes(TAGS.draft);
}

/** Returns the id that a backup has in all its destinations. */
function idOf({ id, tags }: Snapshot): string {
  return /^[0-9a-f]{8}$/.exec(tagValue(tags, TAGS.copyOf) ?? "")?.[0] ?? id;
}
