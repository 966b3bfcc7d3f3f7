/** Folders of this machine as sources and destinations of a volume's content. */
import { createHash } from "node:crypto";
// oxlint-disable-next-line no-restricted-imports -- renames a folder
import * as fs from "node:fs";
import { basename, dirname, join } from "node:path";
import { pipeline } from "node:stream/promises";
import { TriremeError } from "@trireme/base";
import { cliError } from "../../shared/errors/problem.ts";
import { decodeName } from "../../shared/file-names.ts";
import { confinedFiles, openResolved } from "../../shared/project-files.ts";
import type { Entries, Entry, Warn } from "./entries.ts";

export interface Survey {
  /** The number of files, folders and links, without the root. */
  readonly count: number;
  readonly bytes: number;
  /** Changes with the name, size, time, owner or mode of any file. */
  readonly fingerprint: string;
}

/** Returns whether a path does not exist. Throws if a parent folder is unreadable. */
export function isMissing(path: string): boolean {
  try {
    return fs.statSync(path, { throwIfNoEntry: false }) === undefined;
  } catch (thrown) {
    throw unreadable(path, thrown);
  }
}

/** Measures a folder. Throws if any part of it is unreadable. */
export function surveyFolder(root: string, files = confinedFiles([])): Survey {
  const hash = createHash("sha256");
  let count = 0;
  let bytes = 0;
  for (const { path, type, size = 0, mtime, mode, uid, gid, target } of walk(root, files.resolve(root), () => {})) {
    hash.update(JSON.stringify([path, type, size, type === "file" && mtime, mode, uid, gid, target]));
    if (path !== "") count++;
    bytes += size;
  }
  return { count, bytes, fingerprint: hash.digest("hex").slice(0, 16) };
}

/** Each apply reads this much of a writable folder at most. */
const MAX_DIGESTED_BYTES = 64 * 1024 * 1024;

/**
 * Returns a checksum that is the same in each checkout of a folder: it ignores times, owners, modes and `.git`. A folder
 * that is too large to read has its fingerprint instead.
 */
export async function digestFolder(root: string, files = confinedFiles([])): Promise<string> {
  const hash = createHash("sha256");
  let bytes = 0;
  for (const { content = [], path, size = 0, target, type } of walk(root, files.resolve(root), () => {})) {
    if (path.split("/").includes(".git")) continue;
    if ((bytes += size) > MAX_DIGESTED_BYTES) return surveyFolder(root, files).fingerprint;
    hash.update(JSON.stringify([path, type, size, target]));
    for await (const chunk of content) hash.update(chunk);
  }
  return hash.digest("hex").slice(0, 16);
}

/** Returns the content of a folder. Throws if a file is unreadable, or changes while it is read. */
export async function* readFolder(root: string, warn: Warn, files = confinedFiles([])): Entries {
  yield* walk(root, files.resolve(root), warn);
}

const { O_DIRECTORY, O_NOFOLLOW } = fs.constants;

/** A pod may replace a folder by a link during the walk, so each name is resolved in its parent's descriptor. */
function* walk(root: string, real: string, warn: Warn): Generator<Entry> {
  /** The first path of each inode that has several. */
  const linked = new Map<string, string>();
  function* visit(path: string, at: string): Generator<Entry> {
    const file = join(real, path);
    try {
      const stats = fs.lstatSync(at, { bigint: true });
      const mode = Number(stats.mode) & 0o7777;
      const uid = Number(stats.uid);
      const gid = Number(stats.gid);
      const entry = { path, mode, uid, gid, mtime: new Date(Math.max(0, Number(stats.mtimeMs))) };
      const inode = `${stats.dev}:${stats.ino}`;
      const original = linked.get(inode);
      if (stats.isDirectory()) {
        const fd = at === file ? openResolved(file, O_DIRECTORY) : fs.openSync(at, O_DIRECTORY | O_NOFOLLOW);
        try {
          yield { ...entry, type: "directory" };
          const opened = process.platform === "linux" ? `/proc/self/fd/${fd}` : file;
          const prefix = Buffer.from(`${file}/`);
          const paths = fs.readdirSync(opened, "buffer").map((name) => decodeName(Buffer.concat([prefix, name])));
          for (const name of paths.map((one) => basename(one)).toSorted())
            yield* visit(join(path, name), join(opened, name));
        } finally {
          fs.closeSync(fd);
        }
      } else if (stats.isSymbolicLink())
        yield { ...entry, type: "symlink", target: decodeName(fs.readlinkSync(at, "buffer")) };
      else if (stats.isFIFO()) yield { ...entry, type: "fifo" };
      else if (!stats.isFile()) warn(`skipped ${stats.isSocket() ? "socket" : "device"} ${file}`);
      else if (original !== undefined) yield { ...entry, type: "link", target: original };
      else {
        fs.accessSync(at, fs.constants.R_OK);
        if (stats.nlink > 1) linked.set(inode, path);
        yield { ...entry, type: "file", size: Number(stats.size), content: contentOf(file, stats) };
      }
    } catch (thrown) {
      throw unreadable(file, thrown);
    }
  }
  if (fs.statSync(real).isDirectory()) return yield* visit("", real);
  // A single file becomes the only entry of the volume.
  const name = basename(root);
  for (const entry of visit("", real)) yield { ...entry, path: name };
}

async function* contentOf(file: string, before: fs.BigIntStats): AsyncGenerator<Buffer> {
  let stream: fs.ReadStream | undefined;
  try {
    // The path may lead to another file by now.
    const fd = openResolved(file);
    stream = fs.createReadStream(file, { fd, end: Math.max(0, Number(before.size) - 1) });
    const check = (now: fs.BigIntStats): void => {
      if ((["dev", "ino", "size", "mtimeNs"] as const).some((key) => now[key] !== before[key])) throw changed(file);
    };
    check(fs.fstatSync(fd, { bigint: true }));
    if (before.size > 0) yield* stream;
    check(fs.statSync(file, { bigint: true }));
  } catch (thrown) {
    throw unreadable(file, thrown);
  } finally {
    stream?.destroy();
  }
}

function changed(place: string): Error {
  const fix = "stop the program that writes to the folder, and run this command again";
  return cliError("copy-failed", `${place} changed while it was copied`, { place, fix });
}

function unreadable(place: string, cause: unknown): unknown {
  if (cause instanceof TriremeError) return cause;
  const { code } = cause as NodeJS.ErrnoException;
  if (code === "ENOENT" || code === "ENOTDIR" || code === "ELOOP") return changed(place);
  if (code !== "EACCES" && code !== "EPERM") return cause;
  const fix =
    "run this command with `sudo --preserve-env=HOME,KUBECONFIG`; a container's files often belong to another user";
  return cliError("needs-root", `${place} is not readable`, { place, fix, cause });
}

/**
 * Creates a folder from untrusted entries. It appears under its name only when it is complete. Follows no link,
 * overwrites nothing, and drops the set-user-ID and set-group-ID bits of files. Sets owners only as root.
 */
export async function writeFolder(entries: Entries, destination: string, warn: Warn): Promise<void> {
  // Only this user can enter the outer folder, so no other can replace a path between its check and its use.
  const outer = fs.mkdtempSync(join(dirname(destination), `.${basename(destination)}.partial-`));
  const root = join(outer, "root");
  const isRoot = process.getuid?.() === 0;
  const locate = (path: string): string => {
    const parts = path.split("/");
    for (const depth of parts.keys()) ensureFolder(join(root, ...parts.slice(0, depth)), path);
    return join(root, path);
  };
  const setAttributes = (file: string, { type, mode, uid, gid, mtime }: Entry): void => {
    if (isRoot) fs.lchownSync(file, uid, gid);
    if (type !== "symlink") fs.chmodSync(file, type === "file" ? mode & 0o777 : mode);
    fs.lutimesSync(file, mtime, mtime);
  };
  try {
    fs.mkdirSync(root);
    const folders: Entry[] = [];
    let losesOwners = false;
    for await (const entry of entries) {
      const { path, type, target = "", content = [] } = entry;
      const file = locate(path);
      losesOwners ||= !isRoot && entry.uid !== process.getuid?.();
      if (type === "directory") {
        ensureFolder(file, path);
        folders.push(entry);
      } else if (type === "fifo") warn(`skipped fifo ${path}`);
      else if (type === "link") {
        if (!fs.lstatSync(locate(target), { throwIfNoEntry: false })?.isFile()) throw malformed(path);
        fs.linkSync(join(root, target), file);
      } else {
        if (type === "symlink") fs.symlinkSync(target, file);
        else await pipeline(content, fs.createWriteStream(file, { flags: "wx", mode: 0o600 }));
        setAttributes(file, entry);
      }
    }
    for (const entry of folders.toReversed()) setAttributes(join(root, entry.path), entry);
    fs.renameSync(root, destination);
    if (losesOwners) warn("the files now belong to you; to keep their owners, use sudo or export to an archive");
  } finally {
    fs.rmSync(outer, { recursive: true, force: true });
  }
}

function ensureFolder(folder: string, entryPath: string): void {
  const existing = fs.lstatSync(folder, { throwIfNoEntry: false });
  if (existing === undefined) fs.mkdirSync(folder);
  else if (!existing.isDirectory()) throw malformed(entryPath);
}

function malformed(path: string): Error {
  return cliError("copy-failed", `the entry ${JSON.stringify(path)} leads out of the destination through a link`, {
    fix: "inspect the volume and its node; a regular volume does not produce such an archive",
  });
}
