import type { Prng } from "@trireme/base";

/** The smallest unit that a disk writes atomically. */
const SECTOR_BYTES = 512;
const PAGE_BYTES = 4096;

/** A file, with both the contents visible to processes and the contents that are durable on disk. */
export class Inode {
  data = Buffer.alloc(0);
  size = 0;
  /** Sectors written since the last sync. */
  private readonly dirty = new Set<number>();
  private durable = Buffer.alloc(0);
  private durableSize = 0;
  private written = 0;

  /** Allocated 512-byte blocks. Holes have none. */
  get blocks(): number {
    return (Math.ceil(this.written / PAGE_BYTES) * PAGE_BYTES) / SECTOR_BYTES;
  }

  write(bytes: Uint8Array, position: number): void {
    const end = position + bytes.length;
    if (end > this.data.length) this.grow(end);
    this.data.set(bytes, position);
    this.size = Math.max(this.size, end);
    this.written = Math.max(this.written, end);
    this.touch(position, end);
  }

  private touch(start: number, end: number): void {
    for (let sector = Math.floor(start / SECTOR_BYTES); sector * SECTOR_BYTES < end; sector++) this.dirty.add(sector);
  }

  truncate(size: number): void {
    // Mark the truncated range dirty, so that it reads as zeros from disk if the file grows again.
    this.touch(size, this.size);
    if (size > this.data.length) this.grow(size);
    else this.data.fill(0, size);
    this.size = size;
  }

  private grow(least: number): void {
    const larger = Buffer.alloc(Math.max(least, this.data.length * 2));
    this.data.copy(larger);
    this.data = larger;
  }

  /** Makes all written data durable. */
  sync(): void {
    this.reserve();
    for (const sector of this.dirty) this.store(sector);
    this.dirty.clear();
    this.durableSize = this.size;
  }

  durableCopy(): Inode {
    const copy = new Inode();
    copy.write(this.durable.subarray(0, this.durableSize), 0);
    copy.truncate(this.durableSize);
    copy.sync();
    return copy;
  }

  /** Fails a sync: the kernel drops the dirty pages, and later reads return what is on the disk. */
  failSync(): void {
    this.reserve();
    for (const sector of this.dirty) {
      const start = sector * SECTOR_BYTES;
      this.durable.copy(this.data, start, start, Math.min(start + SECTOR_BYTES, this.data.length));
    }
    this.dirty.clear();
  }

  private reserve(): void {
    if (this.durable.length >= this.data.length) return;
    const larger = Buffer.alloc(this.data.length);
    this.durable.copy(larger);
    this.durable = larger;
  }

  private store(sector: number): void {
    const start = sector * SECTOR_BYTES;
    this.data.copy(this.durable, start, start, Math.min(start + SECTOR_BYTES, this.data.length));
  }

  /** Simulates a power loss. Each unsynced sector survives with probability `keep`. */
  crash(prng: Prng, keep: number): void {
    this.reserve();
    let kept = 0;
    for (const sector of this.dirty) {
      if (prng.next() >= keep) continue;
      kept += 1;
      this.store(sector);
    }
    if (kept > 0) this.durableSize = Math.max(this.durableSize, this.size);
    this.dirty.clear();
    this.data = Buffer.from(this.durable);
    this.size = this.durableSize;
    this.written = this.size;
  }
}

interface NameChange {
  readonly dir: string;
  readonly name: string;
  readonly inode: Inode | undefined;
  /** For a rename, the old path, which is removed atomically. */
  readonly from?: string;
}

function dirOf(path: string): string {
  return path.slice(0, path.lastIndexOf("/"));
}

/**
 * A simulated disk and file system. File data is durable once the file is synced, and a directory entry once its
 * directory is. A power loss keeps a random subset of unsynced sectors and a random prefix of unsynced directory
 * changes, like a journaling file system.
 */
export class SimDisk {
  /** Median sync duration in milliseconds. */
  syncMs = 0.5;
  /** Simulates a hung disk: no operation completes before this time. */
  hungUntil = 0;
  failNextSync = false;
  private names = new Map<string, Inode>();
  private durableNames = new Map<string, Inode>();
  private pending: NameChange[] = [];
  private readonly dirs = new Set<string>();

  /** Also creates the parents. */
  mkdir(path: string): void {
    for (let dir = path; dir !== ""; dir = dirOf(dir)) this.dirs.add(dir);
  }

  isDir(path: string): boolean {
    return this.dirs.has(path);
  }

  lookup(path: string): Inode | undefined {
    return this.names.get(path);
  }

  list(dir: string): string[] {
    const found: string[] = [];
    for (const path of this.names.keys()) if (dirOf(path) === dir) found.push(path.slice(dir.length + 1));
    return found;
  }

  create(path: string): Inode {
    const inode = new Inode();
    this.names.set(path, inode);
    this.pending.push({ dir: dirOf(path), name: path, inode });
    return inode;
  }

  rename(from: string, to: string): void {
    const inode = this.names.get(from)!;
    this.names.delete(from);
    this.names.set(to, inode);
    this.pending.push({ dir: dirOf(to), name: to, inode, from });
  }

  unlink(path: string): void {
    this.names.delete(path);
    this.pending.push({ dir: dirOf(path), name: path, inode: undefined });
  }

  syncDir(dir: string): void {
    const rest: NameChange[] = [];
    for (const change of this.pending) {
      if (change.dir === dir) this.settle(change);
      else rest.push(change);
    }
    this.pending = rest;
  }

  private settle({ name, inode, from }: NameChange): void {
    if (from !== undefined) this.durableNames.delete(from);
    if (inode === undefined) this.durableNames.delete(name);
    else this.durableNames.set(name, inode);
  }

  /** Returns a copy of the files as a power loss would leave them if no unsynced data survived. */
  image(): Map<string, Inode> {
    return new Map([...this.durableNames].map(([path, inode]) => [path, inode.durableCopy()]));
  }

  /** Replaces all files. The machine must be off. */
  restore(image: ReadonlyMap<string, Inode>): void {
    this.pending = [];
    this.names = new Map(image);
    this.durableNames = new Map(image);
  }

  /** Simulates a power loss. */
  crash(prng: Prng): void {
    const survive = prng.int(0, this.pending.length);
    for (const change of this.pending.slice(0, survive)) this.settle(change);
    this.pending = [];
    this.names = new Map(this.durableNames);
    // Sometimes no unsynced data survives, sometimes nearly all, usually some.
    const luck = [0, 0, 0.5, 0.9, 1][prng.int(0, 4)]!;
    for (const inode of new Set(this.names.values())) inode.crash(prng, luck);
    this.hungUntil = 0;
    this.failNextSync = false;
  }
}
