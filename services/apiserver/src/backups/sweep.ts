import { TriremeError, errorFrom, hasCode, sleep } from "@trireme/base";
import {
  type BackupOwner,
  type FindNamespace,
  mayRestoreFrom,
  namespaceIdentity,
  ownsSnapshot,
  peerPathOf,
} from "@trireme/contracts";
import type { HeldOptions, HeldRepository, HeldSnapshot, Holder, OffSite } from "@trireme/machine";
import { type Policy, expiredSnapshots, isDraft, isExpired, isFresh, isInUse, isNewestCopy } from "./retention.ts";

/** A prune waits this often and this long for a gap between two backups. */
const BUSY = { attempts: 20, delayMs: 7_000 };
const IN_USE = "a move or a restore needs the repository";

export interface SweepOptions extends Policy {
  /** The owners of all volumes. */
  readonly owners: readonly BackupOwner[];
  /** Returns the owners of the volumes that are being moved or restored. */
  readonly replacing: () => readonly BackupOwner[];
  readonly namespace: FindNamespace;
  /** A project is pruned once one of its repositories has this many expired snapshots. */
  readonly minExpired: number;
  readonly signal: AbortSignal;
}

export interface SweepResult {
  readonly problems: readonly string[];
  /** The deleted backups: their NAMESPACE/CLAIM/PROJECT, and their instant in milliseconds since the epoch. */
  readonly removed: readonly { readonly path: string; readonly at: number }[];
}

interface Listed {
  readonly path: string;
  readonly place: string;
  readonly project: string;
  readonly snapshots: readonly HeldSnapshot[];
  readonly remove: (ids: readonly string[]) => Promise<void>;
}

/** One pass over the repositories that deletes expired backups. A failure in one does not stop the others. */
export class Sweep implements SweepResult {
  readonly problems: string[] = [];
  readonly removed: SweepResult["removed"][number][] = [];
  /** Whether a node has held the copy of a volume with `max_loss`. */
  hasSeenFresh = false;
  private readonly options: SweepOptions;

  constructor(options: SweepOptions) {
    this.options = options;
  }

  /** A repository of a deleted project or a former holder is removed `keepDays` after it was last needed. */
  async peers(holders: readonly Holder[], open: (path: string) => Promise<HeldOptions>): Promise<void> {
    const all: (Listed & HeldRepository & { readonly holder: Holder })[] = [];
    for (const holder of holders) {
      for (const { path, usedAt } of (await this.attempt(`node ${holder.node}`, () => holder.repositories())) ?? []) {
        const place = `${path} on node ${holder.node}`;
        const project = path.split("/")[2]!;
        const held = await open(path);
        const snapshots = await this.attempt(place, () => holder.snapshots(held));
        const remove = (ids: readonly string[]) => holder.write(held, (repository) => repository.forget(ids));
        if (snapshots !== undefined) all.push({ place, project, snapshots, remove, holder, path, usedAt });
      }
    }
    this.hasSeenFresh = all.some(({ snapshots }) => snapshots.some(isFresh));
    const remaining: Listed[] = [];
    for (const copies of Map.groupBy(all, ({ path }) => path).values()) {
      for (const copy of copies) {
        const { holder, path, place, snapshots, usedAt } = copy;
        const lists = copies.map((one) => one.snapshots);
        const isWanted = isNewestCopy(snapshots, lists) || snapshots.some((one) => isInUse(one, this.options));
        const isNeeded = this.hasOwner(path) && isWanted;
        if (isNeeded) await this.attempt(place, () => holder.markUsed(path));
        if (isNeeded || !isExpired(usedAt, this.options)) remaining.push(copy);
        else await this.attempt(place, () => holder.remove(path).then(() => this.record(path, snapshots)));
      }
    }
    await this.thin(remaining);
  }

  /** Leaves the snapshots of all other projects, which may be the last copies of a lost cluster. */
  async offSite(open: (claim: string) => OffSite): Promise<void> {
    const all: Listed[] = [];
    for (const owner of this.options.owners) {
      const { held, holder } = open(owner.claim);
      const listed = (await this.attempt(held.path, () => holder.snapshots(held))) ?? [];
      // A snapshot that is dated after its arrival is forged, or the clock of a file server was behind.
      const snapshots = listed.filter(
        (one) => ownsSnapshot(owner, one) && isExpired(one.claimedAt ?? -1, this.options),
      );
      const remove = (ids: readonly string[]) => holder.write(held, (repository) => repository.forget(ids));
      all.push({ path: peerPathOf(owner), place: held.path, project: owner.project, snapshots, remove });
    }
    await this.thin(all);
  }

  private hasOwner(path: string): boolean {
    const [name = "", , project] = path.split("/");
    const namespace = this.options.namespace(name);
    if (namespace !== undefined && namespaceIdentity(namespace) === project) return true;
    return this.options.owners.some((owner) => mayRestoreFrom(owner, path));
  }

  private async thin(all: readonly Listed[]): Promise<void> {
    for (const volumes of Map.groupBy(all, ({ project }) => project).values()) {
      const expired = expiredSnapshots(
        volumes.map(({ snapshots }) => snapshots),
        this.options,
      );
      // A set expires in all its repositories at once.
      if (expired.every(({ length }) => length < this.options.minExpired)) continue;
      const used = volumes.find(({ path }) => this.isBeingUsed(path));
      if (used !== undefined) {
        // A move that never ends must not hide that nothing is deleted.
        this.problems.push(`${used.place}: ${IN_USE}`);
        continue;
      }
      for (const [index, { path, place, remove }] of volumes.entries()) {
        const own = expired[index]!;
        const ids = own.map(({ fullId }) => fullId);
        if (ids.length === 0) continue;
        await this.attempt(place, async () => {
          // A move may have begun during the prune of the previous repository.
          if (this.isBeingUsed(path)) throw new TriremeError("Conflict", IN_USE);
          await remove(ids);
          this.record(path, own);
        });
      }
    }
  }

  /**
   * Whether a move or a restore needs the repository, also between its transfers. Its next upload would
   * wait for the prune while the pods are stopped, and a download could lose the files that the prune repacks.
   */
  private isBeingUsed(path: string): boolean {
    return this.options.replacing().some((owner) => mayRestoreFrom(owner, path));
  }

  private record(path: string, snapshots: readonly HeldSnapshot[]): void {
    for (const one of snapshots) if (!isDraft(one)) this.removed.push({ path, at: one.at });
  }

  private async attempt<T>(place: string, work: () => Promise<T>): Promise<T | undefined> {
    for (let attempts = 1; ; attempts++) {
      this.options.signal.throwIfAborted();
      try {
        return await work();
      } catch (thrown) {
        if (!hasCode(thrown, "Conflict") || attempts === BUSY.attempts) {
          this.problems.push(`${place}: ${errorFrom(thrown).message}`);
          return undefined;
        }
      }
      await sleep(BUSY.delayMs, this.options.signal);
    }
  }
}
