import { lstat, readFile } from "node:fs/promises";
import { confined, runTool } from "@trireme/machine";

/** First quota project ID used for volumes. High enough to avoid the IDs that administrators usually choose. */
const FIRST_PROJECT = 2 ** 31;

/** Returns the mount that contains `path`. See proc(5) for `mountinfo`. Pure. */
export function mountOf(
  mountinfo: string,
  path: string,
): { point: string; type: string; options: string[] } | undefined {
  const mounts = mountinfo.split("\n").flatMap((line) => {
    const [mount = "", source = ""] = line.split(" - ");
    const point = (mount.split(" ")[4] ?? "").replaceAll(/\\(\d{3})/g, (_, octal: string) =>
      String.fromCharCode(parseInt(octal, 8)),
    );
    const isParent = point === "/" || path === point || path.startsWith(`${point}/`);
    const [type = "", , options = ""] = source.split(" ");
    return point !== "" && isParent ? [{ point, type, options: options.split(",") }] : [];
  });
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
