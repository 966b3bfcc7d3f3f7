import { constants } from "node:fs";
import type { FileHandle } from "node:fs/promises";
import { chmod, lstat, mkdir, open, readlink } from "node:fs/promises";
import { TriremeError, ignoring } from "@trireme/base";

/** The Linux O_PATH flag, which Node does not export. Opening a pipe or device with it has no side effects. */
const O_PATH = 0o10000000;
/** Maximum number of symlinks to follow, as in the kernel. */
export const MAX_LINKS = 40;
/** Maximum path depth; each level holds an open descriptor. */
export const MAX_LEVELS = 256;

/**
 * Opens a path under `root`, rejecting `..` and symlinks that escape it, even if the tree is modified concurrently. The
 * caller must use the descriptor rather than the path, and close it. If `make` is set, missing directories are created
 * with `make.mode`.
 */
export async function openInside(root: string, path: string, make?: { readonly mode: number }): Promise<FileHandle> {
  const escape = (): TriremeError => new TriremeError("Invalid", `path "${path}" escapes its volume`);
  if (path.startsWith("/")) throw escape();
  const stack = [await open(root, O_PATH | constants.O_DIRECTORY)];
  const parts = path.split("/").filter((part) => part !== "" && part !== ".");
  let links = 0;
  let isNew = false;
  try {
    while (parts.length > 0) {
      if (stack.length > MAX_LEVELS) {
        throw new TriremeError("Invalid", `volume path exceeds the maximum depth of ${MAX_LEVELS}`);
      }
      const part = parts.shift()!;
      if (part === "..") {
        if (stack.length === 1) throw escape();
        await stack.pop()!.close();
        continue;
      }
      const at = childOf(stack.at(-1)!, part);
      const found = await ignoring("ENOENT", lstat(at));
      if (found === undefined) {
        if (make === undefined) throw new TriremeError("NotFound", `path "${path}" does not exist in its volume`);
        await ignoring("EEXIST", mkdir(at, { mode: make.mode }));
        isNew = true;
        parts.unshift(part);
        continue;
      }
      if (found.isSymbolicLink()) {
        const target = await readlink(at);
        if ((links += 1) > MAX_LINKS || target.startsWith("/")) throw escape();
        parts.unshift(...target.split("/").filter((one) => one !== "" && one !== "."));
        continue;
      }
      const next = await open(at, O_PATH | constants.O_NOFOLLOW);
      stack.push(next);
      // The path was replaced by a link after the check.
      if ((await next.stat()).isSymbolicLink()) throw escape();
      // The umask may have removed permissions.
      if (isNew) await chmod(`/proc/self/fd/${next.fd}`, make!.mode);
      isNew = false;
    }
    return stack.pop()!;
  } finally {
    for (const handle of stack) await handle.close();
  }
}

/** Returns the path of a child of an open directory. Stays valid if the directory is renamed. */
export function childOf(directory: FileHandle, name: string): string {
  return `/proc/self/fd/${directory.fd}/${name}`;
}
