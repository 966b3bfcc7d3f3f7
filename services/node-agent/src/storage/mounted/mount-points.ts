/** Operations on mounts whose storage may be unreachable. Only child processes access them. Paths must be canonical. */
import { mkdir, readdir, rmdir, unlink } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { TriremeError } from "@trireme/base";
import { dependent, mountPoints } from "@trireme/machine";
import { type RunOptions, runProgram } from "@trireme/system";
import { ifAbsent } from "../volumes/claim-links.ts";
import { isInside } from "../volumes/folders.ts";
import { type VolumeStats, statsOf } from "../volumes/plugin.ts";
import type { HelperRequest } from "./helper/main.ts";

/** Kubelet's timeout for a volume operation. */
export const OPERATION_MS = 120_000;
/** Enough for the fsGroup of millions of files. */
const GROUP_MS = 3600_000;

/** Runs a program, and kills it after the timeout. Settles only once it has exited, so that blocked ones never add up. */
export function runChild(command: readonly string[], signal?: AbortSignal, more: RunOptions = {}): Promise<string> {
  const options: RunOptions = {
    name: basename(command[0]!),
    signal,
    timeout: OPERATION_MS,
    killSignal: "SIGKILL",
    ...more,
  };
  return runProgram(dependent(command), options).catch((thrown: unknown) => {
    throw signal?.aborted ? new TriremeError("Cancelled", "the pod has ended") : thrown;
  });
}

export async function runHelper(request: HelperRequest, signal: AbortSignal): Promise<void> {
  const file = import.meta.url.endsWith(".ts") ? "./helper/main.ts" : "./volume-helper.mjs";
  const command = [process.execPath, fileURLToPath(new URL(file, import.meta.url)), JSON.stringify(request)];
  await runChild(command, signal, {
    name: "volume-helper",
    timeout: request.type === "group" ? GROUP_MS : OPERATION_MS,
  });
}

export async function readStats(path: string, signal: AbortSignal): Promise<VolumeStats> {
  // The image for nodes has BusyBox, which lacks the long options.
  const output = await runChild(["stat", "-f", "-c", "%S %b %f %a %c %d", path], signal);
  const [bsize = 0, blocks = 0, bfree = 0, bavail = 0, files = 0, ffree = 0] = output.split(" ").map(Number);
  return statsOf({ bsize, blocks, bfree, bavail, files, ffree });
}

/** Returns the newest mount on or below a path. */
export function findMount(path: string): string | undefined {
  return mountPoints().findLast((mount) => isInside(mount, path));
}

/** Unmounts everything on and below a path. Never lazily: a detached file system could still write. */
export async function unmount(path: string): Promise<void> {
  for (let mount = findMount(path); mount !== undefined; mount = findMount(path)) {
    await runChild(["umount", "--no-canonicalize", "--internal-only", mount]);
  }
}

/** Creates a directory. A recursive mkdir would access it if it exists. */
export async function makeMountPoint(path: string): Promise<void> {
  await mkdir(dirname(path), { recursive: true, mode: 0o750 });
  await mkdir(path, { mode: 0o750 }).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "EEXIST") throw error;
  });
}

/** Removes a former mount point, and up to `parents` levels above it. Directories with files stay. */
export async function removeMountPoint(path: string, parents = 0): Promise<void> {
  const mount = findMount(path);
  if (mount !== undefined) throw new TriremeError("Conflict", `${mount} is still mounted`);
  for (let level = 0, at = path; level <= parents; level++, at = dirname(at)) {
    try {
      await rmdir(at);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === "ENOTEMPTY") return;
      // Devices and single files are mounted on a file.
      if (code === "ENOTDIR") await unlink(at);
      else if (code !== "ENOENT") throw error;
    }
  }
}

/** Unmounts and removes the mount points `<dir>/<container>/<index>`. */
export async function removeSubPaths(dir: string): Promise<void> {
  await unmount(dir);
  for (const container of await readdir(dir).catch(ifAbsent([]))) {
    for (const index of await readdir(join(dir, container))) await removeMountPoint(join(dir, container, index));
    await removeMountPoint(join(dir, container));
  }
  await removeMountPoint(dir, 2);
}
