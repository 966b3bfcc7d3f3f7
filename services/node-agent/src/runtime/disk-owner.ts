import { stat } from "node:fs/promises";
import { Semaphore, errorFrom, ignoring } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";
import {
  type Disk,
  type Kind,
  type Need,
  type Purpose,
  type Removable,
  isUndoData,
  mayReach,
  needOf,
  planRoom,
} from "../model/room.ts";

export interface StockItem extends Removable {
  /** Deletes the item, unless it has come into use since it was listed. `lacking` is the number of bytes to free. */
  readonly remove: (lacking: number) => Promise<void>;
}

/** The removable items in one folder. */
export interface Stock {
  /** The kind of its items, or the first of their kinds. */
  readonly kind: Kind;
  readonly folder: () => string | Promise<string>;
  readonly list: () => Promise<readonly StockItem[]>;
}

export interface DiskOwnerOptions {
  readonly stocks: () => readonly Stock[];
  readonly readDisk: (path: string) => Promise<Disk & { readonly lacksInodes?: boolean }>;
  readonly log: Logger;
}

/** The only component that deletes something because a disk is short. `model/room.ts` has its rules. */
export class DiskOwner {
  readonly readDisk: DiskOwnerOptions["readDisk"];
  private readonly options: DiskOwnerOptions;
  /** Concurrent requests would each delete an item, where one is enough. */
  private readonly lock = new Semaphore(1);

  constructor(options: DiskOwnerOptions) {
    this.options = options;
    this.readDisk = options.readDisk;
  }

  /** Makes room for `bytes` on the disk of `path`, and returns whether they fit. */
  async makeRoom(path: string, bytes: number, purpose: Purpose): Promise<boolean> {
    const need = needOf(purpose, bytes, await this.readDisk(path));
    // Only the periodic check searches for garbage on a disk that has room.
    if (purpose !== "check" && (await this.freeFor(need, path)) >= need.wanted) return true;
    return this.lock.run(() => this.free(need, path));
  }

  /** Measures the disk again after each deletion, since the sizes of items are estimates. */
  private async free(need: Need, path: string): Promise<boolean> {
    const { log, stocks } = this.options;
    const { dev } = await stat(path);
    let free = await this.freeFor(need, path);
    let items: (StockItem & { readonly stock: Stock })[] = [];
    let keepsUndoData = false;
    const skip = (stock: Stock, thrown: unknown): void => {
      log.warn("failed to make room on disk", { kind: stock.kind, path, err: errorFrom(thrown) });
      items = items.filter((one) => one.stock !== stock);
      // The stock might have sufficed. Under pressure, the cause of the failure may be the full disk itself.
      keepsUndoData = need.purpose !== "pressure";
    };
    for (const stock of stocks().filter(({ kind }) => mayReach(need, free, kind))) {
      try {
        if ((await ignoring("ENOENT", stat(await stock.folder())))?.dev !== dev) continue;
        for (const item of await stock.list()) items.push({ ...item, stock });
      } catch (thrown) {
        skip(stock, thrown);
      }
    }
    for (;;) {
      free = await this.freeFor(need, path);
      if (keepsUndoData) items = items.filter((one) => !isUndoData(one));
      const [next] = planRoom(need, free, items);
      if (next === undefined) return free >= need.least;
      items = items.filter((one) => one !== next);
      await next.remove(need.least - free).catch((thrown: unknown) => skip(next.stock, thrown));
    }
  }

  /** No number of bytes ends a shortage of inodes. */
  private async freeFor({ purpose }: Need, path: string): Promise<number> {
    const { free, lacksInodes } = await this.readDisk(path);
    return purpose === "pressure" && lacksInodes ? -Infinity : free;
  }
}
