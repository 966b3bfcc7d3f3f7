import { join } from "node:path";
import { TriremeError, untilAborted } from "@trireme/base";
import { type BackupOwner, mayRestoreFrom } from "@trireme/contracts";
import type { HeldOptions, HeldSnapshot, Holder, Repository } from "@trireme/machine";
import { currentProcess } from "../machine/globals.ts";
import { type Inode, rowsIn } from "../machine/disk.ts";
import { disk } from "../machine/fs.ts";
import { describeRows } from "../machine/rows.ts";

/** As in the real holder, a snapshot that is dated later than this after its arrival gets the time of its arrival. */
const SKEW_MS = 5 * 60_000;

/** A node's agent, or the gateway to the bucket. */
export interface Destination {
  readonly name: string;
  now(): number;
  /** Returns the owners whose repositories a node may use. Undefined while the destination does not respond. */
  ownersOn(node: string): readonly BackupOwner[] | undefined;
}

export interface StoredSnapshot extends HeldSnapshot {
  readonly destination: string;
  /** Begins with `NAMESPACE/CLAIM/`. */
  readonly path: string;
  readonly folder: Inode;
  tags: readonly string[];
}

/** A model of restic and of all repositories. No snapshot expires. */
export class Repositories {
  readonly snapshots: StoredSnapshot[] = [];
  /** The share of the calls that fail. */
  failureRate = 0;

  connect(to: Destination): Holder {
    const held = (): StoredSnapshot[] => this.snapshots.filter(({ destination }) => destination === to.name);
    const holder: Pick<Holder, "node" | "repositories" | "restore" | "snapshots" | "write"> = {
      node: to.name,
      repositories: async (claim) => {
        await this.call(to, 20);
        return held().flatMap(({ path }) => (path.startsWith(`${claim}/`) ? { path, usedAt: 0 } : []));
      },
      snapshots: async (options) => {
        await this.call(to, 200, options);
        return held()
          .filter(({ path }) => path === options.path)
          .map((one) =>
            one.at <= one.arrivedAt + SKEW_MS ? one : { ...one, at: one.arrivedAt - (one.arrivedAt % 1000) },
          );
      },
      restore: async (options, { id }, target) => {
        // An interrupted download leaves an incomplete folder.
        disk().makeFolders(join(target, "data"));
        await this.call(to, 2000, options);
        disk().put(
          join(target, "data"),
          held()
            .find((one) => one.id === id)!
            .folder.copy(),
        );
      },
      write: (options, work) => work(this.open(to, options) as Repository),
    };
    return holder as Holder;
  }

  private open(to: Destination, held: HeldOptions): Pick<Repository, "retag" | "save"> {
    return {
      save: async (parent, name, options) => {
        const { at = Date.now(), omits, tags = [] } = options ?? {};
        await this.call(to, 300, held);
        const folder = disk().get(join(parent, name)).copy(omits);
        await this.call(to, 1200, held);
        const id = crypto.randomUUID().slice(0, 8);
        const { path } = held;
        this.snapshots.push({ id, fullId: id, at, arrivedAt: to.now(), tags, destination: to.name, path, folder });
        const claim = path.split("/", 2).join("/");
        currentProcess().machine.note(`uploads ${claim} to ${to.name} as ${id}, with ${describeRows(rowsIn(folder))}`);
        return id;
      },
      retag: async (id, tags) => {
        await this.call(to, 300, held);
        this.snapshots.find((one) => one.id === id)!.tags = tags;
      },
    };
  }

  /** Takes up to `maxMs`, and throws unless the destination serves the caller at the end. */
  private async call(to: Destination, maxMs: number, { path, signal }: Partial<HeldOptions> = {}): Promise<void> {
    const process = currentProcess();
    const { machine } = process;
    await untilAborted(process.work(maxMs / 10, maxMs), signal);
    const owners = machine.isReachable ? to.ownersOn(machine.name) : undefined;
    if (owners === undefined) {
      await untilAborted(process.work(1, 10_000), signal);
      throw new TriremeError("ServiceUnavailable", "no response", { reason: "HolderUnavailable" });
    }
    if (machine.context.prng.next() < this.failureRate) throw new TriremeError("InternalError", "restic failed");
    const isAllowed = (owner: BackupOwner): boolean => path === `${owner.claim}/` || mayRestoreFrom(owner, path!);
    if (path !== undefined && !owners.some(isAllowed)) throw new TriremeError("Forbidden", `no access to ${path}`);
  }
}
