/**
 * The reader of a project's files. Pods write to the folders that a project mounts, and `tri` often runs as root, so a
 * symbolic link must not give a pod a file from elsewhere.
 */
import {
  accessSync,
  closeSync,
  constants,
  fstatSync,
  lstatSync,
  openSync,
  readFileSync,
  readdirSync,
  readlinkSync,
  statSync,
} from "node:fs";
import { dirname, isAbsolute, join, parse, relative, resolve, sep } from "node:path";
import type { FileInfo, Files } from "@trireme/compose";
import { printable } from "./colour.ts";
import { cliError } from "./errors/problem.ts";
import { readInput } from "./stdin.ts";

/** The kernel's limit for the links in one path. */
const MAX_LINKS = 40;
/** macOS: fail if any part of the path is a link. Node has no constant for it. */
const O_NOFOLLOW_ANY = 0x2000_0000;
/** Input that the shell provides, as with `<(command)`. */
const INHERITED = /^\/(?:dev\/(?:null|stdin)|(?:dev|proc\/self)\/fd\/\d+)$/;

const SPECIAL: FileInfo = { type: "other", bytes: 0, mode: 0, uid: 0, gid: 0 };

/** The content of pipes, which can be read only once. A project is loaded several times. */
const pipes = new Map<string, Buffer>();

export interface ProjectFiles extends Files {
  read(path: string): Buffer;
  /** Returns the path without links, for {@link openResolved}. Throws if a link leads out of its folder. */
  resolve(path: string): string;
}

/**
 * Returns a reader that follows a link only within the innermost of `folders` that contains the link. A link outside
 * of all of them, such as /etc/localtime, belongs to the machine and is followed. `-` is stdin.
 */
export function confinedFiles(folders: readonly string[]): ProjectFiles {
  const confined = folders.map((folder) => follow(folder, []).real).toSorted((a, b) => b.length - a.length);
  const isStdin = (path: string): boolean => resolve(path) === resolve("-");
  const contents = new Map<string, Buffer>();
  const files: ProjectFiles = {
    list: (path) => readdirSync(path),
    realPath,
    resolve(path) {
      const { real, refusal } = follow(path, confined);
      if (refusal !== undefined) throw refusal;
      return real;
    },
    stat(path) {
      const info = isStdin(path) ? SPECIAL : stat(path);
      const { real, refusal } = follow(path, confined);
      return info && { ...info, refusal: refusal ?? mismatchOf(path, real) };
    },
    read(path) {
      if (isStdin(path)) return readInput("-");
      const cache = stat(path)?.type === "file" ? contents : pipes;
      const content =
        cache.get(path) ??
        (INHERITED.test(path) ? readInput(path) : readResolved(files.resolve(path), cache === pipes));
      cache.set(path, content);
      return content;
    },
  };
  return files;
}

/** Resolves the links in a path, which need not exist, except those in /proc. */
export const realPath = (path: string): string => follow(path, [], true).real;

/** Reads a manifest or compose file, which may be a link within its own folder. */
export function readInFolder(path: string): Buffer {
  return confinedFiles([dirname(path)]).read(path);
}

/**
 * Resolves one link at a time, since a permitted link may lead to another. The path need not exist. With `stopsAtProc`,
 * the rest of a path in /proc stays as written: for a node's agent, /proc/self/cwd is not the project's folder.
 */
function follow(
  path: string,
  folders: readonly string[],
  stopsAtProc = false,
): { real: string; refusal: Error | undefined } {
  let refusal: Error | undefined;
  let links = 0;
  const walk = (from: string, text: string): string => {
    const { root } = parse(text);
    const names = text.slice(root.length).split(sep);
    return names.reduce(step, resolve(from, root));
  };
  const step = (parent: string, name: string): string => {
    if (stopsAtProc && `${parent}/`.startsWith("/proc/")) return `${parent}/${name}`;
    const own = join(parent, name);
    const text = linkText(own);
    if (text === undefined || ++links > MAX_LINKS) return own;
    const target = walk(parent, text);
    const folder = folders.find((one) => contains(one, parent));
    if (folder !== undefined && !contains(folder, target)) {
      const message = printable(`${own} is a link to ${target}, which is outside of ${folder}`);
      refusal ??= cliError("unsafe-file", message, { place: printable(own) });
    }
    return target;
  };
  return { real: walk(".", resolve(path)), refusal };
}

/**
 * Returns an error if the kernel, and so an image builder, resolves `path` to another file than `real`. That happens
 * with a link's target that is not UTF-8, resolves to more than PATH_MAX bytes, or passes through /proc/PID/root.
 */
function mismatchOf(path: string, real: string): Error | undefined {
  if (real === resolve(path) || INHERITED.test(path) || inodeOf(path) === inodeOf(real)) return undefined;
  const place = printable(path);
  return cliError("unsafe-file", `${place} has a link whose target cannot be checked`, { place });
}

function inodeOf(path: string): string | undefined {
  try {
    const { dev, ino } = statSync(path, { bigint: true });
    return `${dev}:${ino}`;
  } catch {
    return undefined; // Differs from that of any file.
  }
}

function linkText(path: string): string | undefined {
  try {
    return lstatSync(path).isSymbolicLink() ? readlinkSync(path) : undefined;
  } catch {
    return undefined; // Missing or unreadable, which opening it reports.
  }
}

function contains(folder: string, path: string): boolean {
  // macOS ignores case and Unicode forms in names. On Windows, `relative` ignores case.
  const fold = (text: string): string => (process.platform === "darwin" ? text.normalize().toLowerCase() : text);
  const rest = relative(fold(folder), fold(path));
  return rest.split(sep)[0] !== ".." && !isAbsolute(rest);
}

/** Opens a path that has no links, for reading. Throws if a part of it has been replaced by a link since. */
export function openResolved(real: string, flags = constants.O_NONBLOCK): number {
  const fd = openSync(real, flags | (process.platform === "darwin" ? O_NOFOLLOW_ANY : constants.O_NOFOLLOW));
  try {
    if (isOpenedAt(fd, real)) return fd;
    const fix = "stop the program that writes to the folder, and run this command again";
    throw cliError("unsafe-file", printable(`${real} changed while it was opened`), { fix });
  } catch (thrown) {
    closeSync(fd);
    throw thrown;
  }
}

function isOpenedAt(fd: number, real: string): boolean {
  const path = process.platform === "linux" ? linkText(`/proc/self/fd/${fd}`) : undefined;
  if (path !== undefined) return path === real || path === `${real} (deleted)`;
  // Only /proc has the path of a descriptor. Without O_NOFOLLOW_ANY, three timed swaps can pass this check.
  if (follow(real, []).real !== real) return false;
  const opened = fstatSync(fd, { bigint: true });
  const named = lstatSync(real, { bigint: true });
  return opened.dev === named.dev && opened.ino === named.ino;
}

/** Reads a path that has no links. Rejects devices, since a pod can create one for a disk of the machine. */
export function readResolved(real: string, isPipe = false): Buffer {
  const fd = openResolved(real, isPipe ? 0 : undefined);
  try {
    const info = fstatSync(fd);
    if (isPipe ? info.isFIFO() : info.isFile()) return readFileSync(fd);
    throw cliError("unsafe-file", printable(`${real} is not a regular file`), { fix: "replace it with a file" });
  } finally {
    closeSync(fd);
  }
}

/** Follows all links, and returns undefined if the path does not exist. */
export function stat(path: string): FileInfo | undefined {
  try {
    accessSync(path, constants.R_OK);
    const info = statSync(path);
    if (!info.isFile() && !info.isDirectory()) return SPECIAL;
    const { gid, mode, size: bytes, uid } = info;
    return { type: info.isFile() ? "file" : "folder", bytes, mode: mode & 0o777, uid, gid };
  } catch (thrown) {
    const { code } = thrown as NodeJS.ErrnoException;
    if (code === "ENOENT" || code === "ENOTDIR") return undefined;
    // Data folders written by containers often belong to another user.
    if (code === "EACCES" || code === "ELOOP") return SPECIAL;
    throw thrown;
  }
}
