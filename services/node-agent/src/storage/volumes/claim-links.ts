/** The symlinks in a pod's directory that record which persistent volumes it uses. */
import { mkdir, readdir, readlink, rm, symlink } from "node:fs/promises";
import { dirname, join } from "node:path";

/** Has the paths that the pod mounts again if it restarts without an apiserver. */
export const CLAIMS = "claims";
/** Has the resolved path of each volume, including those that pods can redirect. They are compared, never mounted. */
export const FOLDERS = "folders";

export async function writeLink(dir: string, kind: string, volume: string, path: string): Promise<void> {
  const link = join(dir, kind, volume);
  if ((await readlink(link).catch(ifAbsent(undefined))) === path) return;
  await mkdir(dirname(link), { recursive: true });
  await rm(link, { force: true });
  await symlink(path, link);
}

export function readClaimLink(dir: string, volume: string): Promise<string | undefined> {
  return readlink(join(dir, CLAIMS, volume)).catch(ifAbsent(undefined));
}

export async function linksOf(dir: string, kind: string): Promise<string[]> {
  const names = await readdir(join(dir, kind)).catch(ifAbsent([]));
  return (await Promise.all(names.map((name) => readlink(join(dir, kind, name)).catch(ifAbsent([]))))).flat();
}

/**
 * Returns an error handler that maps ENOENT to `value`. Other errors are rethrown, because treating an unreadable
 * directory as empty could delete data in use.
 */
export function ifAbsent<T>(value: T): (error: NodeJS.ErrnoException) => T {
  return (error) => {
    if (error.code !== "ENOENT") throw error;
    return value;
  };
}
