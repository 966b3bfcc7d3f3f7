/** Folders of the machine that PersistentVolumes refer to. If one contains another, pods can replace the inner one. */
import { type FileHandle, readlink, realpath, writeFile } from "node:fs/promises";
import { basename, dirname, join, relative } from "node:path";
import type { PersistentVolume } from "@trireme/api";
import { TriremeError, ignoring } from "@trireme/base";
import { MAX_LINKS, childOf, openInside } from "./safe-path.ts";

export interface Folder {
  /** The path without symlinks. */
  readonly path: string;
  /** The outermost other volume that contains it. */
  readonly outer: string | undefined;
}

export const isInside = (path: string, folder: string): boolean => join(path, "/").startsWith(join(folder, "/"));

/**
 * Resolves the symlinks in a volume's path, which need not exist. A symlink inside of one of `volumes` may have been
 * created by a pod, so it must not lead out of that volume. Other symlinks are the administrator's.
 */
export async function resolveFolder(wanted: string, volumes: readonly PersistentVolume[]): Promise<Folder> {
  const paths = volumes.flatMap(({ spec }) => spec.hostPath?.path ?? spec.local?.path ?? []);
  // A path that cannot be resolved is still a boundary.
  const resolved = await Promise.all(paths.map((one) => realpath(one).catch(() => one)));
  // A pod that can write to the root already controls the node.
  const folders = resolved.filter((folder) => folder !== "/");
  const links: string[] = [];
  const parts = wanted.split("/");
  let path = "/";
  while (parts.length > 0) {
    const next = join(path, parts.shift()!);
    const target = await ignoring(["EINVAL", "ENOENT"], readlink(next));
    if (target === undefined) {
      path = next;
      continue;
    }
    if (links.push(next) > MAX_LINKS) throw new TriremeError("Invalid", `${wanted} has too many levels of symlinks`);
    if (target.startsWith("/")) path = "/";
    parts.unshift(...target.split("/"));
  }
  for (const link of links) {
    const left = folders.find((folder) => isInside(link, folder) && !isInside(path, folder));
    if (left === undefined) continue;
    const reason = `the symlink ${link} leads out of the volume ${left}, where a pod may have created it`;
    throw new TriremeError("Invalid", reason, { fix: "remove it, or mount its target instead" });
  }
  const around = folders.filter((folder) => isInside(path, folder) && !isInside(folder, path));
  return { path, outer: around.toSorted((a, b) => a.length - b.length)[0] };
}

/** Opens a resolved folder, and throws if it has been replaced by a symlink. With `make`, creates missing directories. */
export async function openFolder({ path, outer = "/" }: Folder, make?: { readonly mode: number }): Promise<FileHandle> {
  const handle = await openInside(outer, relative(outer, path), make);
  if ((await readlink(`/proc/self/fd/${handle.fd}`)) === path) return handle;
  await handle.close();
  throw new TriremeError("Invalid", `${path} was replaced while it was opened`);
}

/** Creates an empty file at a resolved path, unless something exists there. Follows no symlink. */
export async function createFile({ path, outer }: Folder): Promise<void> {
  const parent = await openFolder({ path: dirname(path), outer });
  try {
    await ignoring("EEXIST", writeFile(childOf(parent, basename(path)), "", { flag: "wx", mode: 0o644 }));
  } finally {
    await parent.close();
  }
}
