import { lstat, readFile } from "node:fs/promises";
import { confined, runTool } from "@trireme/machine";

/** First quota project ID used for volumes. High enough to avoid the IDs that administrators usually choose. */
const FIRST_PROJECT = 2 ** 31;

export interface Mount {
  readonly point: string;
  /** The device numbers of the file system, and the folder in it that is mounted. */
  readonly device: string;
  readonly root: string;
  readonly isWritable: boolean;
  readonly type: string;
  /** Those of the file system. */
  readonly options: string[];
}

const unescaped = (path: string): string =>
  path.replaceAll(/\\(\d{3})/g, (_, octal: string) => String.fromCharCode(parseInt(octal, 8)));

/** See proc(5) for `mountinfo`. Pure. */
export function parseMounts(mountinfo: string): Mount[] {
  return mountinfo.split("\n").flatMap((line) => {
    const [mount = "", source = ""] = line.split(" - ");
    const [device = "", root = "", point = "", flags = ""] = mount.split(" ").slice(2).map(unescaped);
    const [type = "", , options = ""] = source.split(" ");
    const isWritable = flags.startsWith("rw");
    return point === "" ? [] : { point, device, root, isWritable, type, options: options.split(",") };
  });
}

/** Returns the mount that contains `path`. Pure. */
export function mountOf(mountinfo: string, path: string): Mount | undefined {
  const mounts = parseMounts(mountinfo).filter(({ point }) => point === "/" || `${path}/`.startsWith(`${point}/`));
  // The longest mount point wins. Among mounts on the same directory, the last shadows the rest.
  return mounts.toSorted((a, b) => a.point.length - b.point.length).at(-1);
}

/** Returns the mount point that contains `path`, if it enforces project quotas. Pure. */
export function quotaMountOf(mountinfo: string, path: string): string | undefined {
  const found = mountOf(mountinfo, path);
  return found?.options.includes("prjquota") ? found.point : undefined;
}

/**
 * Limits the size of a directory, if its file system enforces project quotas (ext4 and xfs, mounted with `prjquota`).
 */
export async function limitSize(path: string, maxBytes: number): Promise<void> {
  const mount = quotaMountOf(await readFile("/proc/self/mountinfo", "utf8"), path);
  if (mount === undefined) return;
  // Derive the project ID from the inode number, which is unique in the file system while the directory exists.
  const project = String(FIRST_PROJECT + ((await lstat(path)).ino % FIRST_PROJECT));
  // The block limit is in KiB. Inodes are not limited.
  const limit = String(Math.ceil(maxBytes / 1024));
  await runTool("setquota", ["-P", project, "0", limit, "0", "0", mount]);
  const present = (await runTool("lsattr", ["-pd", path])).trim().split(/\s+/)[0];
  if (present === project) return;
  // Apply the project recursively, since a restored volume already has files. New files inherit it.
  const confinement = { mounts: [{ source: path, isWritable: true }] };
  await runTool(...confined("chattr", ["-R", "-p", project, path], confinement));
  const inherit = [path, "-type", "d", "-exec", "/bin/chattr", "+P", "{}", "+"];
  await runTool(...confined("find", inherit, { ...confinement, programs: ["chattr"] }));
}
