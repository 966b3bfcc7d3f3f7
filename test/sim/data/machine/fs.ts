/** Replaces node:fs with the disk of the running process. */
import { currentProcess, notSimulated } from "./globals.ts";
import { type Disk, Inode, fileError } from "./disk.ts";

export { constants } from "node:fs";
export { notSimulated as statSync };

export const disk = (): Disk => currentProcess().machine.disk;

export const existsSync = (path: string): boolean => disk().find(path) !== undefined;
export const fstatSync = (descriptor: number): Inode => disk().opened[descriptor]!.inode;

export function readdirSync(path: string): string[] {
  return path === "/proc" ? [] : [...disk().get(path).entries.keys()].toSorted();
}

/** The tables in /proc are empty, so the machine has one file system without quotas. */
export function readFileSync(path: string): string {
  return path.startsWith("/proc/") ? "" : disk().get(path).text;
}

export function realpathSync(path: string): string {
  const inode = disk().get(path);
  return inode.isSymbolicLink() ? realpathSync(inode.text) : path;
}

export function mkdirSync(path: string, { recursive = false } = {}): void {
  if (recursive) disk().makeFolders(path);
  else if (existsSync(path)) throw fileError("EEXIST", path);
  else disk().put(path, new Inode("folder"));
}

export function rmSync(path: string, { force = false, recursive = false } = {}): void {
  if (force && !existsSync(path)) return;
  if (disk().get(path).isDirectory() && !recursive) throw fileError("ERR_FS_EISDIR", path);
  disk().remove(path);
}

export function writeFileSync(path: string, text: string): void {
  disk().put(path, Object.assign(new Inode("file"), { text }));
}
