/**
 * The folder of one request for one volume, which no pod can reach. Its entry `new` is complete and on disk, and `old`
 * is the data from before the switch. Both appear only by a rename. All other entries are temporary.
 */
import type { Stats } from "node:fs";
// oxlint-disable-next-line no-restricted-imports -- renames the folders of volumes
import { lstat, mkdtemp, readdir, readlink, realpath, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { TriremeError, assert } from "@trireme/base";
import { SET_ASIDE_DATA, isPermanentId } from "@trireme/contracts";
import { runProgram } from "@trireme/system";
import { workspacePath } from "../volumes/claims.ts";
import { removeTree } from "../volumes/mounts.ts";

export const NEW = "new";
export const OLD = SET_ASIDE_DATA;
/** Keeps a workspace inside of a project out of its commits. */
const IGNORE = ".gitignore";

/** Flushes the file system of a path. */
export const flush = (path: string): Promise<string> => runProgram(["sync", "-f", path]);

/** Returns the bytes that a tree occupies. If a file vanishes, du prints the total of the others and exits with 1. */
export async function sizeOf(path: string): Promise<number> {
  return Number.parseInt(await runProgram(["sh", "-c", 'du -sxB1 -- "$0" || [ -e "$0" ]', path]), 10);
}

/** Returns undefined only if the path does not exist. */
export function find(path: string): Promise<Stats | undefined> {
  return lstat(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "ENOENT") throw error;
    return undefined;
  });
}

export async function entriesOf(dir: string): Promise<string[]> {
  return (await find(dir)) === undefined ? [] : readdir(dir);
}

/** Returns the real path of a workspace. For a folder on another file system, a link leads to it. */
export async function workspaceOf(root: string, volume: string, id: string): Promise<string> {
  const path = workspacePath(root, volume, id);
  if (!(await find(path))?.isSymbolicLink()) return path;
  const target = await readlink(path);
  const found = await find(target);
  if (found === undefined || (found.uid === process.getuid?.() && (await realpath(target)) === target)) return target;
  throw new TriremeError("Invalid", `${target} was replaced by another folder: remove it`);
}

/** Returns a new folder for one attempt. A program that a killed agent has started may still write to an earlier one. */
export const scratchIn = (workspace: string): Promise<string> => mkdtemp(join(workspace, "tmp-"));

/** Makes a file or folder the new data. It is untrusted: a link would expose any path of the node to pods. */
export async function accept(workspace: string, path: string): Promise<void> {
  const unchecked = join(workspace, "unchecked");
  if ((await find(unchecked)) === undefined) await rename(path, unchecked);
  const found = await lstat(unchecked);
  if (!found.isDirectory() && !found.isFile()) throw new TriremeError("Invalid", "the source is not a volume's data");
  await flush(workspace);
  await rename(unchecked, join(workspace, NEW));
  await flush(workspace);
}

/** Removes a workspace, or with `keepsOld` its other entries. */
export async function clean(root: string, volume: string, id: string, keepsOld: boolean): Promise<void> {
  assert(!isPermanentId(id), "only an administrator deletes data that may exist nowhere else");
  const workspace = await workspaceOf(root, volume, id);
  const entries = await entriesOf(workspace);
  for (const name of entries.filter((one) => one !== OLD && one !== IGNORE)) await removeTree(join(workspace, name));
  if (entries.includes(OLD)) {
    const isBeside = workspace !== workspacePath(root, volume, id);
    if (keepsOld && isBeside && !entries.includes(IGNORE))
      await writeFile(join(workspace, IGNORE), "*\n", { flag: "wx" });
    if (keepsOld) return;
    // An undo must not return to a half-deleted folder.
    await rename(join(workspace, OLD), join(workspace, "expired"));
  }
  await removeTree(workspace);
  await rm(workspacePath(root, volume, id), { force: true });
}
