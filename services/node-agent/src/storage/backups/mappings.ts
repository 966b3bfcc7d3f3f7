import { stat } from "node:fs/promises";
import { runTool } from "@trireme/machine";

/** grep exits with 1 without a match, and with 2 if a process has ended meanwhile. */
const SCRIPT = "LC_ALL=C grep -asHE '^[^ ]+ .w.s ' /proc/[0-9]*/maps; [ $? -le 2 ]";

/** Returns `DEVICE:INODE` of the files that processes other than `frozen` can write through a shared mapping. */
export async function mappedFiles(frozen: ReadonlySet<number>): Promise<string[]> {
  const files = new Set<string>();
  const lines = (await runTool("sh", ["-c", SCRIPT])).matchAll(/^\/proc\/(\d+)\/maps:0*(\w+)-0*(\w+) /gm);
  for (const [, pid, start, end] of lines) {
    if (frozen.has(Number(pid))) continue;
    try {
      // On Btrfs, the device in `maps` is not the one that stat returns.
      const { dev, ino } = await stat(`/proc/${pid}/map_files/${start}-${end}`, { bigint: true });
      files.add(`${dev}:${ino}`);
    } catch (error) {
      // EACCES: the process is exiting, or the file is in a FUSE mount that root cannot read.
      if (!["ENOENT", "ESRCH", "EACCES"].includes((error as NodeJS.ErrnoException).code ?? "")) throw error;
    }
  }
  return [...files];
}
