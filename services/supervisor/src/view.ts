/**
 * The folder that a sandboxed process sees as its data directory. Files are copied, not mounted, because they are
 * replaced by a rename, which a mount does not follow.
 */
import {
  chmodSync,
  chownSync,
  existsSync,
  fchmodSync,
  fchownSync,
  fstatSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  statSync,
  unlinkSync,
  utimesSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { type Sandbox, type SandboxMount, USERS, sandboxed } from "@trireme/machine";
import { replaceFileSync, withUntrustedFile } from "@trireme/system";

export function viewOf({ dir, user }: Sandbox): string {
  return `${dir}/run/views/${user}`;
}

/** Creates the folders of a sandbox, and returns the command line that runs `command` in it. */
export function prepareSandbox(command: readonly string[], sandbox: Sandbox): string[] {
  const { dir, user, outputs = [], owns = [], reads = [] } = sandbox;
  const view = viewOf(sandbox);
  const scratch = `${dir}/run/views/root`;
  for (const folder of [view, scratch]) createFolder(folder);
  for (const folder of outputs.map((file) => dirname(join(view, file)))) {
    createFolder(folder);
    chownSync(folder, user, user);
  }
  const readable = reads.map((name) => join(dir, name));
  const owned = owns.map((name) => join(dir, name));
  for (const folder of [...readable, ...owned]) mkdirSync(folder, { recursive: true, mode: 0o700 });
  for (const folder of readable) shareWithGroup(folder, user, owned);
  const mounts: SandboxMount[] = [
    [view, dir, "rw"],
    ...readable.map((folder) => [folder, folder, "ro"] as const),
    ...owned.map((folder) => [folder, folder, "owned"] as const),
    ...codeCacheOf(sandbox),
  ];
  return sandboxed(command, sandbox, mounts, scratch);
}

/** An intruder could outlast a reboot in a code cache. In these two processes, it has the whole cluster anyway. */
const CACHING_USERS: readonly number[] = [USERS.control, USERS.store];

/** Each user has its own code cache, since a cache contains executable code. */
function codeCacheOf({ bundles, user }: Sandbox): SandboxMount[] {
  if (bundles === undefined || !CACHING_USERS.includes(user)) return [];
  const own = `${bundles}/code-cache/${user}`;
  try {
    createFolder(own);
    chownSync(own, user, user);
    return [[own, dirname(own), "rw"]];
  } catch {
    return []; // A read-only installation. The process starts more slowly.
  }
}

function shareWithGroup(path: string, group: number, except: readonly string[]): void {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats === undefined || !(stats.isFile() || stats.isDirectory()) || except.includes(path)) return;
  chownSync(path, 0, group);
  const fileMode = (stats.mode & 0o100) === 0 ? 0o640 : 0o750;
  // With the setgid bit, new files inherit the group.
  chmodSync(path, stats.isFile() ? fileMode : 0o2750);
  if (stats.isDirectory()) for (const name of readdirSync(path)) shareWithGroup(join(path, name), group, except);
}

/** Returns the files whose changes need a {@link syncView}. */
export function syncedFiles(sandbox: Sandbox): string[] {
  const { dir, inputs = [], outputs = [] } = sandbox;
  return [
    ...[...inputs, ...outputs].map((file) => join(dir, file)),
    ...outputs.map((file) => join(viewOf(sandbox), file)),
  ];
}

/** Copies the changed outputs to the data directory, and its changed files to the view. A failure skips one file. */
export function syncView(sandbox: Sandbox, onError: (file: string, thrown: unknown) => void): void {
  const { dir, user, inputs = [], outputs = [] } = sandbox;
  const view = viewOf(sandbox);
  const attempt = <T>(file: string, step: (copy: string) => T): T | void => {
    try {
      return step(join(view, file));
    } catch (thrown) {
      onError(file, thrown);
    }
  };
  const sync = (file: string): boolean => attempt(file, (copy) => syncFile(join(dir, file), copy, user)) === true;
  for (const file of outputs) sync(file);
  if (!inputs.map(sync).includes(true)) return;
  // Processes reload all their files when the ctime of their certificate changes.
  for (const file of inputs) attempt(file, (copy) => existsSync(copy) && chmodSync(copy, 0o640));
}

/** A copy belongs to the user from its write until it is copied back. Returns whether the copy was changed. */
function syncFile(original: string, copy: string, user: number): boolean {
  const seen = withUntrustedFile(copy, (content, descriptor) => {
    const { uid, mtimeMs } = fstatSync(descriptor);
    if (uid !== user) return content;
    // While no supervisor ran, a command may have replaced the original. A time in the future is that of a wrong clock.
    const replacedAt = statSync(original, { throwIfNoEntry: false })?.mtimeMs ?? 0;
    if (replacedAt <= mtimeMs || replacedAt > Date.now() + 1) {
      createFolder(dirname(original));
      replaceFileSync(original, content);
      utimesSync(original, new Date(mtimeMs - 1), new Date(mtimeMs - 1));
    }
    fchmodSync(descriptor, 0o640);
    fchownSync(descriptor, 0, user);
    return content;
  });
  const wanted = withUntrustedFile(original, (content) => content);
  if (wanted === seen) return false;
  if (wanted === undefined) unlinkSync(copy);
  else {
    createFolder(dirname(copy));
    replaceFileSync(copy, wanted, { mode: 0o640, owner: { uid: 0, gid: user }, sync: "none" });
  }
  return true;
}

/** Creates a folder and its parents with mode 0755, under any umask. */
function createFolder(path: string): void {
  if (existsSync(path)) return;
  createFolder(dirname(path));
  mkdirSync(path, { recursive: true });
  chmodSync(path, 0o755);
}
