import { constants } from "node:fs";
import type { FileHandle } from "node:fs/promises";
import { chmod, chown, lchown, open, readdir } from "node:fs/promises";
import type { Pod } from "@trireme/api";
import { TriremeError, ignoring } from "@trireme/base";
import { MAX_LEVELS, childOf } from "./safe-path.ts";

const SETGID = 0o2000;
const O_PATH = 0o10000000;

export interface GroupOptions {
  /** Do not add write permission. */
  readonly readOnly?: boolean;
  /** `fsGroupChangePolicy: OnRootMismatch`: skip volumes whose root directory has the right group and mode. */
  readonly onRootMismatch?: boolean;
}

/**
 * Applies a pod's fsGroup to a volume recursively, as kubelet does. The setgid bit makes new files inherit the group.
 * Uses file descriptors and never follows symlinks, since other pods may modify the volume concurrently.
 */
export async function giveToGroup(root: string, gid: number, options: GroupOptions = {}): Promise<void> {
  const top = await open(root, O_PATH | constants.O_DIRECTORY);
  try {
    const { gid: group, mode } = await top.stat();
    const wanted = modeFor(mode, true, options.readOnly ?? false);
    if (options.onRootMismatch && group === gid && (mode & 0o7777) === wanted) return;
    await giveTree(top, gid, options.readOnly ?? false);
  } finally {
    await top.close();
  }
}

export async function setGroup(pod: Pod, path: string): Promise<void> {
  const { fsGroup, fsGroupChangePolicy } = pod.spec.securityContext ?? {};
  if (fsGroup === undefined) return;
  await giveToGroup(path, fsGroup, { onRootMismatch: fsGroupChangePolicy === "OnRootMismatch" });
}

async function giveTree(directory: FileHandle, gid: number, readOnly: boolean, level = 0): Promise<void> {
  if (level > MAX_LEVELS) {
    throw new TriremeError("Invalid", `fsGroup: volume path exceeds the maximum depth of ${MAX_LEVELS}`);
  }
  for (const name of await readdir(`/proc/self/fd/${directory.fd}`)) {
    const at = childOf(directory, name);
    const child = await ignoring("ENOENT", open(at, O_PATH | constants.O_NOFOLLOW));
    // The file was deleted concurrently.
    if (child === undefined) continue;
    try {
      const found = await child.stat();
      if (found.isSymbolicLink()) await lchown(at, found.uid, gid);
      else if (found.isDirectory()) await giveTree(child, gid, readOnly, level + 1);
      else await give(child, gid, readOnly);
    } finally {
      await child.close();
    }
  }
  // Update the directory last, so that OnRootMismatch does not skip a volume that was only partly updated.
  await give(directory, gid, readOnly);
}

async function give(handle: FileHandle, gid: number, readOnly: boolean): Promise<void> {
  const found = await handle.stat();
  const path = `/proc/self/fd/${handle.fd}`;
  if (found.gid !== gid) await chown(path, found.uid, gid);
  const mode = modeFor(found.mode, found.isDirectory(), readOnly);
  if (mode !== (found.mode & 0o7777)) await chmod(path, mode);
}

function modeFor(mode: number, isDirectory: boolean, readOnly: boolean): number {
  return (mode & 0o7777) | (readOnly ? 0o440 : 0o660) | (isDirectory ? SETGID | 0o110 : 0);
}
