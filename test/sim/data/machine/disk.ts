import { basename, dirname } from "node:path";
import type { Prng } from "@trireme/base";
import type { Rows } from "./rows.ts";

/** The file in which a pod keeps its rows. */
const ROWS_FILE = "rows";
const DESCRIPTOR_PATH = /^\/proc\/self\/fd\/(\d+)(.*)/;

/** A file, folder or symbolic link. It is also the result of `stat`. */
export class Inode {
  readonly dev = 1;
  readonly type: "file" | "folder" | "link";
  readonly entries = new Map<string, Inode>();
  /** The content of one of the agent's files, or the target of a link. */
  text = "";
  rows: Rows;
  ctimeMs = 0;

  constructor(type: Inode["type"]) {
    this.type = type;
  }

  isFile(): boolean {
    return this.type === "file";
  }

  isDirectory(): boolean {
    return this.type === "folder";
  }

  isSymbolicLink(): boolean {
    return this.type === "link";
  }

  /** Returns this inode and all below it. */
  tree(): Inode[] {
    return [this, ...[...this.entries.values()].flatMap((child) => child.tree())];
  }

  /** Returns a deep copy without the entries that are named `omitted`. */
  copy(omitted?: string): Inode {
    const copy = Object.assign(new Inode(this.type), { text: this.text, rows: this.rows });
    for (const [name, child] of this.entries) if (name !== omitted) copy.entries.set(name, child.copy(omitted));
    return copy;
  }
}

export const rowsIn = (folder: Inode): Rows => folder.entries.get(ROWS_FILE)?.rows;

export function fileError(code: string, path: string): Error {
  return Object.assign(new Error(`${code}: ${path}`), { code });
}

/**
 * A file system with a journal. Changes of folders become durable in their order, at the latest with the next sync of
 * anything. The content of a file becomes durable only with a sync of that file or of the whole disk.
 */
export class Disk {
  readonly root = new Inode("folder");
  /** By descriptor. */
  readonly opened: { readonly inode: Inode; readonly path: string }[] = [];
  /** Whether the free space is below the threshold of evictions. Small writes still succeed. */
  isFull = false;
  private readonly now: () => number;
  /** The functions that revert the changes of folders since the last sync. */
  private readonly journal: (() => void)[] = [];
  private readonly unsynced = new Set<Inode>();

  constructor(now: () => number) {
    this.now = now;
  }

  /** Follows no links. */
  find(path: string): Inode | undefined {
    const [, descriptor, rest = path] = DESCRIPTOR_PATH.exec(path) ?? [];
    let inode = descriptor === undefined ? this.root : this.opened[Number(descriptor)]?.inode;
    for (const name of rest.split("/")) if (name !== "" && name !== ".") inode = inode?.entries.get(name);
    return inode;
  }

  get(path: string): Inode {
    const inode = this.find(path);
    if (inode === undefined) throw fileError("ENOENT", path);
    return inode;
  }

  /** Replaces a descriptor in a path with the path that it was opened with. */
  resolve(path: string): string {
    return path.replace(DESCRIPTOR_PATH, (_, fd: string, rest: string) => this.opened[Number(fd)]!.path + rest);
  }

  makeFolders(path: string): Inode {
    const found = this.find(path);
    if (found !== undefined) return found;
    this.makeFolders(dirname(path));
    return this.put(path, new Inode("folder"));
  }

  /** Creates or replaces an entry, with all that is below it. */
  put(path: string, inode: Inode): Inode {
    this.journal.push(this.link(path, inode));
    for (const one of inode.tree()) {
      this.touch(one);
      if (one.isFile()) this.unsynced.add(one);
    }
    return inode;
  }

  remove(path: string): void {
    if (this.find(path) !== undefined) this.journal.push(this.link(path, undefined));
  }

  rename(from: string, to: string): void {
    const inode = this.get(from);
    if (this.find(to)?.entries.size) throw fileError("ENOTEMPTY", to);
    const reverts = [this.link(to, inode), this.link(from, undefined)];
    this.touch(inode);
    this.journal.push(() => reverts.forEach((revert) => revert()));
  }

  /** Writes durably, as a database does. Only the creation of the file commits the journal. */
  writeRows(folder: Inode, rows: Rows): void {
    const file = folder.entries.get(ROWS_FILE) ?? new Inode("file");
    if (!folder.entries.has(ROWS_FILE)) this.sync(file);
    folder.entries.set(ROWS_FILE, file);
    file.rows = rows;
    this.unsynced.delete(file);
    this.touch(file);
  }

  /** Syncs one inode, or the whole disk. */
  sync(inode?: Inode): void {
    this.journal.length = 0;
    if (inode === undefined) this.unsynced.clear();
    else this.unsynced.delete(inode);
  }

  /** Loses the end of the journal, and the content of unsynced files. Returns whether anything was lost. */
  cutPower(prng: Prng): boolean {
    const lost = this.journal.splice(prng.int(0, this.journal.length));
    const hasLost = lost.length + this.unsynced.size > 0;
    for (const revert of lost.toReversed()) revert();
    for (const file of this.unsynced) Object.assign(file, { text: "", rows: undefined });
    this.sync();
    return hasLost;
  }

  /** Sets or removes an entry, and returns the function that reverts that. */
  private link(path: string, inode: Inode | undefined): () => void {
    const parent = this.get(dirname(path));
    const name = basename(path);
    const set = (to: Inode | undefined): void => void (to ? parent.entries.set(name, to) : parent.entries.delete(name));
    const before = parent.entries.get(name);
    set(inode);
    this.touch(parent);
    return () => set(before);
  }

  private touch(inode: Inode): void {
    // The agent takes a whole second for the sign of coarse timestamps.
    inode.ctimeMs = this.now() + 0.5;
  }
}
