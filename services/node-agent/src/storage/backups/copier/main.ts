/**
 * The program that keeps the staging copy of one volume. It runs confined, and imports only Node's modules. Each line of
 * input is a request, and each line of output a result. DESIGN.md has the argument for its correctness.
 *
 * Paths are relative, and hold one byte per character, since names need not be UTF-8.
 */
/* oxlint-disable no-restricted-imports -- its sandbox has no library */
import { spawnSync } from "node:child_process";
import fs, { type BigIntStats as Stats } from "node:fs";
import { createInterface } from "node:readline";
import { promisify } from "node:util";
import { deserialize, serialize } from "node:v8";

export interface CopierConfig {
  /** The volume is /source/NAME, and its copy /staging/data/NAME. */
  readonly name: string;
  /** The copy is not flushed to disk, so its index is valid until the machine restarts. */
  readonly bootId: string;
  /** The space that must stay free. */
  readonly reserve: { readonly bytes: number; readonly inodes: number };
}

export interface PassRequest {
  /** `check` only reads. `touch` gives unsettled files a new ctime. */
  readonly type: "copy" | "check" | "touch";
  /** An entry with an older ctime is settled: it cannot change without getting a new one. */
  readonly since: number;
  /** Set while the writers are frozen. `mapped` has `DEVICE:INODE` of the files that other processes map for writing. */
  readonly frozen?: { readonly at: number; readonly mapped: readonly string[] };
}

export type CopierRequest = PassRequest | { readonly type: "flush" | "saveIndex" };

export interface PassResult {
  bytes: number;
  /** A path that may have changed during the pass. Without one, the pass has seen a single state. */
  changed?: string;
  hasUnsettled?: boolean;
  /** After a flush: whether the file system may have timestamps of whole seconds. */
  isCoarse?: boolean;
}

const INDEX = "/staging/index";
const CLONE = "/staging/clone";
const CHUNK_BYTES = 512 * 1024;
/** The unit of comparison, and so of holes. */
const BLOCK_BYTES = 16 * 1024;
/** Concurrent reads of a large file, one per thread of Node's pool. */
const READERS = 4;
const PATHS_PER_RSYNC = 10_000;
/** A ctime further in the future dates from before a step of the clock. */
const FUTURE_MS = 60_000;
/** ext4, XFS, Btrfs, F2FS and ZFS set the ctime at the first write to a mapped page after a flush. tmpfs does not. */
const TRACKS_MAPPINGS = [0xef53, 0x58465342, 0x9123683e, 0xf2f52010, 0x2fc12fc1];
/** The errors of a path that was removed or replaced. */
const RACES = ["ENOENT", "ENOTDIR", "ELOOP", "ENXIO", "ESTALE"];
const { COPYFILE_FICLONE_FORCE, O_CREAT, O_NOFOLLOW, O_NONBLOCK, O_RDONLY, O_RDWR } = fs.constants;

const config = JSON.parse(process.argv[2]!) as CopierConfig;
const root = Buffer.from(config.name).toString("latin1");
const source = (path: string): Buffer => Buffer.from(`/source/${path}`, "latin1");
const copy = (path: string): Buffer => Buffer.from(`/staging/data/${path}`, "latin1");
const lstat = (path: Buffer): Stats | undefined => unlessGone(() => fs.lstatSync(path, STAT_OPTIONS));
const STAT_OPTIONS = { bigint: true, throwIfNoEntry: false } as const;
const stampOf = (stats: Stats | undefined): string => [stats?.dev, stats?.ino, stats?.ctimeNs, stats?.size].join(":");
const isAfter = ({ ctimeMs }: Stats, time: number): boolean => ctimeMs >= time && ctimeMs < Date.now() + FUTURE_MS;
const trackedDevice = TRACKS_MAPPINGS.includes(fs.statfsSync(source(root)).type) ? lstat(source(root))?.dev : undefined;
const buffers = Array.from({ length: READERS }, () => [Buffer.alloc(CHUNK_BYTES), Buffer.alloc(CHUNK_BYTES)] as const);
const readAsync = promisify(fs.read);

/** Invariant: the copy of a path equals the entry with this stamp, which was settled when it was read. */
let index = takeIndex();
let uncheckedBytes = Infinity;

/** One walk of the volume. */
class Pass {
  private readonly request: PassRequest;
  private readonly result: PassResult = { bytes: 0 };
  private readonly stamps = new Map<string, string>();
  /** The first copied name of each file with hard links, by stamp. */
  private readonly links = new Map<string, string>();
  /** Entries whose copies lack only their attributes. */
  private readonly pending: { path: string; stats: Stats; inode: bigint | undefined }[] = [];

  constructor(request: PassRequest) {
    this.request = request;
  }

  async run(): Promise<PassResult> {
    await this.visit(root);
    this.copyAttributes();
    index = this.stamps;
    return this.result;
  }

  private isSettled(stats: Stats): boolean {
    return stats.dev === trackedDevice && !isAfter(stats, this.request.since);
  }

  /** Records `path` as changed unless `isSame`, which it returns. */
  private expect(path: string, isSame: boolean): boolean {
    if (!isSame) this.result.changed ??= Buffer.from(path, "latin1").toString();
    return isSame;
  }

  /** Returns whether the copy may have been written. */
  private async visit(path: string): Promise<boolean> {
    const { frozen, type } = this.request;
    const stats = lstat(source(path));
    if (stats === undefined) return this.expect(path, false);
    const stamp = stampOf(stats);
    const isSettled = this.isSettled(stats);
    if (stats.isFile()) this.result.bytes += bytesOf(stats);
    if (!isSettled) {
      this.result.hasUnsettled = true;
      const isMapped = frozen?.mapped.includes(`${stats.dev}:${stats.ino}`);
      this.expect(path, frozen !== undefined && !isAfter(stats, frozen.at) && !isMapped);
      if (type === "touch" && stats.isFile()) await this.read(path, stamp, (fd) => touch(fd));
    }
    let isStale = !isSettled || index.get(path) !== stamp;
    if (stats.isDirectory()) isStale = (await this.visitChildren(path, stamp)) || isStale;
    if (type !== "copy") return false;
    if (stats.isFile()) {
      const first = this.links.get(stamp);
      if (first !== undefined) isStale = link(first, path) || isStale;
      else if (isStale && !(await this.read(path, stamp, (fd) => copyFile(fd, path, stats, isSettled)))) return true;
      if (first === undefined && stats.nlink > 1) this.links.set(stamp, path);
    } else if (isStale && !stats.isDirectory()) remove(path);
    if (!isStale) this.stamps.set(path, stamp);
    // An unsettled entry is copied again during the pause. restic saves no sockets.
    else if ((isSettled || frozen !== undefined) && !stats.isSocket()) {
      reserve(BLOCK_BYTES);
      if (this.pending.push({ path, stats, inode: lstat(copy(path))?.ino }) >= PATHS_PER_RSYNC) this.copyAttributes();
    }
    return isStale;
  }

  private async visitChildren(path: string, stamp: string): Promise<boolean> {
    const names = new Set(unlessGone(() => fs.readdirSync(source(path), "latin1")));
    let isWritten = false;
    if (this.request.type === "copy") {
      if (!lstat(copy(path))?.isDirectory()) {
        remove(path);
        reserve(BLOCK_BYTES);
        fs.mkdirSync(copy(path));
      }
      const removed = fs.readdirSync(copy(path), "latin1").filter((name) => !names.has(name));
      for (const name of removed) remove(`${path}/${name}`);
      isWritten = removed.length > 0;
    }
    for (const name of names) isWritten = (await this.visit(`${path}/${name}`)) || isWritten;
    // The paths of the children were valid only if the directory has not changed meanwhile.
    this.expect(path, stampOf(lstat(source(path))) === stamp);
    return isWritten;
  }

  /** Calls `use` with the open file. Returns whether the file had the stamp throughout, and `use` has succeeded. */
  private async read(path: string, stamp: string, use: (fd: number) => Promise<boolean> | boolean): Promise<boolean> {
    const fd = unlessGone(() => fs.openSync(source(path), O_RDONLY | O_NOFOLLOW | O_NONBLOCK));
    if (fd === undefined) return this.expect(path, false);
    const isComplete = fs.fstatSync(fd).isFile() && (await use(fd));
    const isSame = stampOf(fs.fstatSync(fd, { bigint: true })) === stamp;
    fs.closeSync(fd);
    return this.expect(path, isComplete && isSame);
  }

  /** Copies owners, modes, times, ACLs and extended attributes, and creates symlinks and special files. */
  private copyAttributes(): void {
    const entries = this.pending.splice(0);
    if (entries.length === 0) return;
    const list = Buffer.from(entries.map(({ path }) => `./${path}\0`).join(""), "latin1");
    const what = ["-lptgoDAX", "--numeric-ids", "--size-only", "--modify-window=-1", "--sparse"];
    const which = ["--files-from=-", "--from0", "--no-implied-dirs", "--ignore-missing-args"];
    const failure = run("rsync", [...what, ...which, "/source/", "/staging/data/"], list);
    const unchanged = entries.filter(({ path, stats }) => {
      return this.expect(path, stampOf(lstat(source(path))) === stampOf(stats));
    });
    if (failure !== undefined && unchanged.length === entries.length) throw failure;
    for (const { path, stats, inode } of failure === undefined ? unchanged : []) {
      // rsync opens by path. If it has found another file there, it has replaced the copy.
      const made = lstat(copy(path));
      // A symlink in a folder that macOS shares has a mode, which Linux cannot set.
      const hasMode = stats.isSymbolicLink() ? made?.isSymbolicLink() === true : made?.mode === stats.mode;
      const isRight = hasMode && made?.uid === stats.uid && made.ino === (inode ?? made.ino);
      if (this.expect(path, isRight) && this.isSettled(stats)) this.stamps.set(path, stampOf(stats));
    }
  }
}

/** Returns the room that a file needs, without its holes. A small file may have data but no block. */
function bytesOf({ blocks, size }: Stats): number {
  return Math.min(Number(size), Math.max(Number(blocks) * 512, BLOCK_BYTES));
}

/** Makes the content of the copy equal to the open file. Returns false if that has become shorter. */
async function copyFile(from: number, path: string, stats: Stats, isSettled: boolean): Promise<boolean> {
  const size = Number(stats.size);
  const isLarge = size > CHUNK_BYTES;
  const old = lstat(copy(path));
  // Another name of the old copy may belong to another file by now.
  if (old !== undefined && (!old.isFile() || old.nlink > 1)) remove(path);
  reserve(BLOCK_BYTES);
  // A clone is made by path, so it is compared with the open file before it enters the index.
  if (isLarge && clone(path) && !isSettled) return true;
  const to = fs.openSync(copy(path), O_RDWR | O_CREAT | O_NOFOLLOW, 0o600);
  fs.ftruncateSync(to, size);
  const fill = async (fd: number, buffer: Buffer, length: number, at: number): Promise<number> =>
    isLarge ? (await readAsync(fd, buffer, 0, length, at)).bytesRead : fs.readSync(fd, buffer, 0, length, at);
  let next = 0;
  const readers = buffers.slice(0, isLarge ? READERS : 1).map(async ([wanted, present]) => {
    while (next < size) {
      const at = next;
      const length = Math.min(CHUNK_BYTES, size - next);
      next += length;
      const lengths = await Promise.all([fill(from, wanted, length, at), fill(to, present, length, at)]);
      if (Math.min(...lengths) < length) return false;
      writeDifferences(to, at, wanted.subarray(0, length), present);
    }
    return true;
  });
  const results = await Promise.all(readers);
  fs.closeSync(to);
  return !results.includes(false);
}

function writeDifferences(fd: number, position: number, wanted: Buffer, present: Buffer): void {
  for (let start = 0; start < wanted.length; start += BLOCK_BYTES) {
    const end = Math.min(wanted.length, start + BLOCK_BYTES);
    if (wanted.compare(present, start, end, start, end) === 0) continue;
    reserve(end - start);
    for (let at = start; at < end;) at += fs.writeSync(fd, wanted, at, end - at, position + at);
  }
}

function clone(path: string): boolean {
  try {
    fs.copyFileSync(source(path), CLONE, COPYFILE_FICLONE_FORCE);
  } catch {
    return false; // No reflinks here. The ordinary copy reports any other error.
  }
  fs.renameSync(CLONE, copy(path));
  return true;
}

/** Makes `path` a hard link to `first`. Returns false if it is one already. */
function link(first: string, path: string): boolean {
  if (lstat(copy(path))?.ino === lstat(copy(first))?.ino) return false;
  remove(path);
  fs.linkSync(copy(first), copy(path));
  return true;
}

function touch(fd: number): boolean {
  fs.fchmodSync(fd, fs.fstatSync(fd).mode);
  return true;
}

function remove(path: string): void {
  const stats = lstat(copy(path));
  if (stats === undefined) return;
  if (!stats.isDirectory()) return fs.unlinkSync(copy(path));
  for (const name of fs.readdirSync(copy(path), "latin1")) remove(`${path}/${name}`);
  fs.rmdirSync(copy(path));
}

/** Accounts for a write, and throws once the disk is down to the reserve. */
function reserve(bytes: number): void {
  if ((uncheckedBytes += bytes) < CHUNK_BYTES) return;
  uncheckedBytes = 0;
  const { bavail, bsize, ffree, files } = fs.statfsSync("/staging");
  const isShort = bavail * bsize < config.reserve.bytes || (files > 0 && ffree < config.reserve.inodes);
  if (isShort) throw new Error("no space left on device");
}

function unlessGone<T>(access: () => T): T | undefined {
  try {
    return access();
  } catch (error) {
    if (RACES.includes((error as NodeJS.ErrnoException).code ?? "")) return undefined;
    throw error;
  }
}

/** Runs a program, and returns its failure. */
function run(program: string, args: readonly string[], input = Buffer.alloc(0)): Error | undefined {
  const { status, stderr, error } = spawnSync(`/bin/${program}`, args, { input });
  return status === 0 ? undefined : new Error(`${program} failed: ${stderr?.toString() || error?.message}`);
}

/** Removes the index from the disk, so that a copier that is killed leaves none. */
function takeIndex(): Map<string, string> {
  if (!fs.existsSync(INDEX)) return new Map();
  const saved = fs.readFileSync(INDEX);
  fs.unlinkSync(INDEX);
  const header = indexHeader();
  return header.equals(saved.subarray(0, header.length)) ? deserialize(saved.subarray(header.length)) : new Map();
}

function indexHeader(): Buffer {
  return Buffer.from(`${config.bootId} ${process.version}\n`);
}

async function handle(request: CopierRequest): Promise<PassResult> {
  if ("since" in request) return new Pass(request).run();
  if (request.type === "flush") {
    const failure = run("sync", ["--file-system", `/source/${config.name}`]);
    if (failure !== undefined) throw failure;
    return { bytes: 0, isCoarse: fs.lstatSync(source(root)).ctimeMs % 1000 === 0 };
  }
  fs.writeFileSync(`${INDEX}.new`, Buffer.concat([indexHeader(), serialize(index)]));
  fs.renameSync(`${INDEX}.new`, INDEX);
  return { bytes: 0 };
}

try {
  for await (const line of createInterface({ input: process.stdin })) {
    process.stdout.write(`${JSON.stringify(await handle(JSON.parse(line) as CopierRequest))}\n`);
  }
} catch (error) {
  process.stderr.write((error as Error).message, () => process.exit(1));
}
