// oxlint-disable-next-line no-restricted-imports -- replaces a symbolic link
import { chmod, chown, lstat, mkdir, readFile, readdir, rename, rm, stat, symlink, writeFile } from "node:fs/promises";
import { dirname, join, normalize } from "node:path";
import { TriremeError, ignoring } from "@trireme/base";
import type { ProjectedFile } from "./payload.ts";

const DATA = "..data";

/**
 * Atomically replaces a directory's files, using the layout of kubelet's AtomicWriter, which applications watch. Files
 * are written to a new directory, the `..data` symlink is swapped by rename, and the visible paths link through it.
 * `prepare` is called on the new directory before the swap. Returns false if nothing changed. Not safe for concurrent
 * writers.
 */
export async function writeAtomically(
  dir: string,
  files: readonly ProjectedFile[],
  prepare: (fresh: string) => Promise<void> = async () => {},
): Promise<boolean> {
  const wanted = new Map<string, ProjectedFile>();
  for (const file of files) {
    const path = normalize(file.path);
    if (path.startsWith("..") || path.startsWith("/")) {
      throw new TriremeError("Invalid", `path "${file.path}" escapes its volume`);
    }
    // If several sources project the same path, the last one wins.
    wanted.set(path, file);
  }
  await mkdir(dir, { recursive: true });
  if (await isUpToDate(join(dir, DATA), wanted)) return false;
  const version = `..${process.hrtime.bigint()}`;
  const fresh = join(dir, version);
  await mkdir(fresh);
  for (const [path, { data, mode, owner }] of wanted) {
    await mkdir(dirname(join(fresh, path)), { recursive: true });
    await writeFile(join(fresh, path), data, { mode });
    if (owner !== undefined) await chown(join(fresh, path), owner, -1);
    // The umask may have removed permissions.
    await chmod(join(fresh, path), mode);
  }
  await chmod(fresh, 0o755);
  await prepare(fresh);
  const link = join(dir, "..data_tmp");
  await rm(link, { force: true });
  await symlink(version, link);
  await rename(link, join(dir, DATA));
  const tops = new Set([...wanted.keys()].map((path) => path.split("/")[0]!));
  for (const name of tops) {
    await ignoring("EEXIST", symlink(join(DATA, name), join(dir, name)));
  }
  for (const entry of await readdir(dir)) {
    const stale = entry.startsWith("..") ? entry !== DATA && entry !== version : !tops.has(entry);
    if (stale) await rm(join(dir, entry), { recursive: true, force: true });
  }
  return true;
}

/** Whether {@link writeAtomically} has written files in the directory. */
export async function isWritten(dir: string): Promise<boolean> {
  return (await lstat(join(dir, DATA)).catch(() => undefined)) !== undefined;
}

/** Whether the files on disk already have the wanted contents and permissions. */
async function isUpToDate(data: string, wanted: ReadonlyMap<string, ProjectedFile>): Promise<boolean> {
  if ((await lstat(data).catch(() => undefined)) === undefined) return false;
  const present = await readdir(data, { recursive: true, withFileTypes: true }).catch(() => []);
  if (present.filter((entry) => entry.isFile()).length !== wanted.size) return false;
  for (const [path, file] of wanted) {
    const found = await stat(join(data, path)).catch(() => undefined);
    if (found === undefined || !found.isFile() || found.size !== file.data.length) return false;
    // The files may have additional permissions for the fsGroup.
    if ((found.mode & file.mode) !== file.mode) return false;
    if (!(await readFile(join(data, path))).equals(file.data)) return false;
  }
  return true;
}
