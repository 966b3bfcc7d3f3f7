import { type FileHandle, lstat, mkdir, rmdir, stat, unlink, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { PersistentVolume, Volume } from "@trireme/api";
import { createFile, openFolder, resolveFolder } from "./folders.ts";
import { hostPath } from "./host-path.ts";
import { bindDescriptor, unmountAll } from "./mounts.ts";
import type { PreparedVolume } from "./plugin.ts";
import { openInside } from "./safe-path.ts";

/**
 * Bind-mounts a subPath into the pod's directory by file descriptor. This prevents symlinks from escaping the volume,
 * and other pods from swapping the path before the container starts.
 */
export async function bindSubPath(volume: PreparedVolume, sub: string, target: string): Promise<void> {
  // Missing directories get the mode of the volume, as in kubelet.
  const make = volume.readOnly ? undefined : { mode: (await stat(volume.path)).mode & 0o7777 };
  await bindAndClose(await openInside(volume.path, sub, make), target);
}

/** Returns the mount point for a pod's volume that is inside of another one. No container has this name. */
export const folderTarget = (dir: string, volume: string): string => join(dir, "subpaths", volume, "_folder");

export async function bindHostPath(
  { path, type = "" }: NonNullable<Volume["hostPath"]>,
  volumes: readonly PersistentVolume[],
  target: string,
): Promise<string> {
  return hostPath(await bindIfNested(path, type, volumes, target), type);
}

/** Returns a path that no pod can redirect: `target` if `path`, of this hostPath type, is inside of one of `volumes`. */
export async function bindIfNested(
  path: string,
  type: string,
  volumes: readonly PersistentVolume[],
  target: string,
): Promise<string> {
  const folder = await resolveFolder(path, volumes);
  if (folder.outer === undefined) return folder.path;
  if (type === "FileOrCreate") await createFile(folder);
  const make = type === "" || type === "DirectoryOrCreate" ? { mode: 0o755 } : undefined;
  await bindAndClose(await openFolder(folder, make), target);
  return target;
}

async function bindAndClose(handle: FileHandle, target: string): Promise<void> {
  try {
    const isDirectory = (await handle.stat()).isDirectory();
    // Unmount the previous container instance's subPath, which may point to an outdated ConfigMap file.
    await unmountAll(target);
    const present = await lstat(target).catch(() => undefined);
    if (present !== undefined && present.isDirectory() !== isDirectory) {
      await (present.isDirectory() ? rmdir(target) : unlink(target));
    }
    await mkdir(isDirectory ? target : dirname(target), { recursive: true });
    if (!isDirectory) await writeFile(target, "", { flag: "a" });
    await bindDescriptor(handle.fd, target);
  } finally {
    await handle.close();
  }
}
