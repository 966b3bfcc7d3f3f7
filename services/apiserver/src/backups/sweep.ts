import { errorFrom, hasCode, sleep } from "@trireme/base";
import {
  type BackupOwner,
  type FindNamespace,
  mayRestoreFrom,
  namespaceIdentity,
  ownsSnapshot,
} from "@trireme/extensions";
import type { HeldOptions, HeldRepository, HeldSnapshot, Holder, Repository } from "@trireme/machine";
import { type Policy, expiredSnapshots, isExpired, isNewestCopy } from "./retention.ts";

/** A prune waits this often and this long for a gap between two backups. */
const BUSY = { attempts: 20, delayMs: 7_000 };

export interface SweepOptions extends Policy {
  /** The owners of all volumes. */
  readonly owners: readonly BackupOwner[];
  readonly namespace: FindNamespace;
  /** A repository with fewer expired snapshots is not pruned. */
  readonly minExpired: number;
  readonly signal: AbortSignal;
}

interface Listed {
  readonly place: string;
  readonly project: string;
  readonly snapshots: readonly HeldSnapshot[];
  readonly remove: (ids: readonly string[]) => Promise<void>;
}

/** One pass over the repositories that deletes expired backups. A failure in one does not stop the others. */
export class Sweep {
  readonly problems: string[] = [];
  private readonly options: SweepOptions;

  constructor(options: SweepOptions) {
    this.options = options;
  }

  /** A repository of a deleted project or a former holder is removed `keepDays` after it was last needed. */
  async peers(holders: readonly Holder[], open: (path: string) => Promise<HeldOptions>): Promise<void> {
    const all: (Listed & HeldRepository & { readonly holder: Holder })[] = [];
    for (const holder of holders) {
      for (const { path, usedAt } of (await this.attempt(`node ${holder.node}`, () => holder.repositories())) ?? []) {
        const [place, project] = [`${path} on node ${holder.node}`, path.split("/")[2]!];
        const held = await open(path);
        const snapshots = await this.attempt(place, () => holder.snapshots(held));
        const remove = (ids: readonly string[]) => holder.write(held, (repository) => repository.forget(ids));
        if (snapshots !== undefined) all.push({ place, project, snapshots, remove, holder, path, usedAt });
      }
    }
    const remaining: Listed[] = [];
    for (const copies of Map.groupBy(all, ({ path }) => path).values()) {
      for (const copy of copies) {
        const { holder, path, place, snapshots, usedAt } = copy;
        const isNeeded =
          this.hasOwner(path) &&
          isNewestCopy(
            snapshots,
            copies.map((one) => one.snapshots),
          );
        if (isNeeded) await this.attempt(place, () => holder.markUsed(path));
        if (isNeeded || !isExpired(usedAt, this.options)) remaining.push(copy);
        else await this.attempt(place, () => holder.remove(path));
      }
    }
    await this.thin(remaining);
  }

  /** Leaves the snapshots of all other projects, which may be the last copies of a lost cluster. */
  async offSite(open: (path: string) => Repository): Promise<void> {
    const all: Listed[] = [];
    for (const owner of this.options.owners) {
      const place = `volumes/${owner.claim}`;
      const listed = (await this.attempt(place, () => open(place).list())) ?? [];
      const snapshots = listed.filter((one) => ownsSnapshot(owner, one)).map((one) => ({ ...one, arrivedAt: one.at }));
      all.push({ place, project: owner.project, snapshots, remove: (ids) => open(place).forget(ids) });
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
      for (const [index, { remove, place }] of volumes.entries()) {
        const ids = expired[index]!.map(({ fullId }) => fullId);
        if (ids.length >= this.options.minExpired) await this.attempt(place, () => remove(ids));
      }
    }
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
