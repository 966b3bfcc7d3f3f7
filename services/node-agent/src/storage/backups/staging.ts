import { existsSync } from "node:fs";
import { mkdir, readdir, rm, statfs } from "node:fs/promises";
import { join } from "node:path";
import { Semaphore } from "@trireme/base";
import { HEADROOM } from "../../model/room.ts";
import type { Stock, StockItem } from "../../runtime/disk-owner.ts";
import { diskUsage } from "../volumes/disk-usage.ts";
import { removeTree } from "../volumes/mounts.ts";
import type { Reserve } from "./copier.ts";

/** Room for restic's temporary files, and for the writes between two checks of the copier. */
const MARGIN: Reserve = { bytes: 64 * 1024 * 1024, inodes: 1000 };

/** The result of the last backup of a volume that had no room for a copy. */
interface Unstaged {
  readonly bytes: number;
  /** Its destinations if all files were settled, so that restic finds each later change by its ctime. */
  readonly settledIn: readonly string[];
}

type MakeRoom = (path: string, bytes: number) => Promise<unknown>;

/** The staging copies of a node's volumes, by volume name. A copy is kept, so that the next backup copies only changes. */
export class Staging {
  readonly unstaged = new Map<string, Unstaged>();
  private readonly root: string;
  private readonly thresholds: () => Promise<Reserve>;
  private readonly makeRoom: MakeRoom | undefined;
  private readonly inUse = new Set<string>();
  private readonly lock = new Semaphore(1);

  /** `thresholds` returns the free space below which the node evicts pods. */
  constructor(root: string, thresholds: () => Promise<Reserve>, makeRoom?: MakeRoom) {
    this.root = root;
    this.thresholds = thresholds;
    this.makeRoom = makeRoom;
  }

  async reserve(): Promise<Reserve> {
    const { bytes, inodes } = await this.thresholds();
    return { bytes: bytes * HEADROOM + MARGIN.bytes, inodes: inodes * HEADROOM + MARGIN.inodes };
  }

  /** Returns a volume's folder, which is kept until {@link release}, or undefined if the copy still cannot fit. */
  async acquire(name: string): Promise<string | undefined> {
    // The size is known once a copy has not fitted. The owner of the disk may be waiting for the lock.
    const needed = this.unstaged.get(name)?.bytes;
    if (needed !== undefined)
      await this.makeRoom?.(this.root, needed + (await this.reserve()).bytes - (await this.thresholds()).bytes);
    return this.lock.run(async () => {
      const dir = join(this.root, name);
      // Only root may enter, since a copy has the setuid programs and devices of its volume.
      await mkdir(join(dir, "data"), { recursive: true, mode: 0o700 });
      const { bavail, bsize } = await statfs(dir);
      if (needed !== undefined && bavail * bsize - needed < (await this.reserve()).bytes) return undefined;
      this.unstaged.delete(name);
      this.inUse.add(name);
      return dir;
    });
  }

  release(name: string): void {
    this.inUse.delete(name);
  }

  /** Returns the copies that are not in use, for the owner of the disk. */
  stock(): Stock {
    const list = async (): Promise<StockItem[]> => {
      const items: StockItem[] = [];
      for (const name of (await readdir(this.root)).filter((one) => !this.inUse.has(one))) {
        const bytes = await diskUsage([join(this.root, name)], "bytes");
        items.push({ kind: "StagingCopy", bytes, remove: () => this.discard((other) => other !== name) });
      }
      return items;
    };
    return { kind: "StagingCopy", folder: () => this.root, list };
  }

  /** Removes the copies that are neither in use nor wanted. */
  discard(isWanted: (name: string) => boolean): Promise<void> {
    return this.lock.run(async () => {
      for (const name of existsSync(this.root) ? await readdir(this.root) : []) {
        if (this.inUse.has(name) || isWanted(name)) continue;
        // An interrupted removal must not leave an index of files that are gone.
        await rm(join(this.root, name, "index"), { force: true });
        await removeTree(join(this.root, name));
        this.unstaged.delete(name);
      }
    });
  }
}
