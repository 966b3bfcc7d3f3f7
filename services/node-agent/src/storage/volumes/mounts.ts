import { mkdir, realpath } from "node:fs/promises";
import { TriremeError } from "@trireme/base";
import { mountPoints, mountsBelow } from "@trireme/machine";
import { runProgram } from "@trireme/system";

export interface TmpfsOptions {
  /** Size limit. Defaults to the kernel's default of half the machine's memory. */
  readonly sizeBytes?: number | bigint;
  /** Prevents the contents from being swapped to disk. Used for Secrets. */
  readonly noSwap?: boolean;
}

/** Mounts a tmpfs on a directory, unless it is a mount point already. */
export async function mountTmpfs(dir: string, { sizeBytes, noSwap = false }: TmpfsOptions = {}): Promise<void> {
  await mkdir(dir, { recursive: true });
  if (await isMountPoint(dir)) return;
  const options = ["mode=1777", ...(sizeBytes === undefined ? [] : [`size=${sizeBytes}`])];
  const mount = (more: readonly string[]): Promise<unknown> =>
    runProgram(["mount", "-t", "tmpfs", "-o", [...options, ...more].join(), "tmpfs", dir]);
  if (!noSwap) return void (await mount([]));
  // Kernels before 6.4 do not support `noswap`. On those, Secrets may be swapped to disk, as with kubelet.
  await mount(["noswap"]).catch(() => mount([]));
}

/** Bind-mounts an open file or directory on an existing target, even if its path has changed. */
export async function bindDescriptor(fd: number, target: string): Promise<void> {
  await runProgram(["mount", "--no-canonicalize", "--bind", `/proc/${process.pid}/fd/${fd}`, target]);
}

/** Unmounts a directory and everything below it. */
export async function unmountAll(dir: string): Promise<void> {
  for (const mount of mountsBelow(dir)) await runProgram(["umount", mount]);
  while (await isMountPoint(dir)) await runProgram(["umount", dir]);
}

async function isMountPoint(dir: string): Promise<boolean> {
  return mountPoints().includes(await canonical(dir));
}

/** Resolves symlinks, since the kernel's mount table lists canonical paths. */
function canonical(path: string): Promise<string> {
  return realpath(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "ENOENT") throw error;
    return path;
  });
}

/** Removes a directory tree. Unmounts everything below it first, so that data in mounted volumes is not deleted. */
export async function removeTree(dir: string): Promise<void> {
  await unmountAll(dir);
  const left = mountsBelow(dir);
  if (left.length > 0) throw new TriremeError("InternalError", `failed to unmount ${left.join(", ")}`);
  // `fs.rm` uses full paths, so it fails for trees deeper than PATH_MAX, which containers can create.
  await runProgram(["rm", "-rf", "--one-file-system", dir]);
}
