// Process and file statistics from the kernel.
import { lstatSync, readFileSync, readdirSync } from "node:fs";
import { setPriority } from "node:os";
import { join } from "node:path";

const SECTOR_BYTES = 512;

/** Returns the resident memory of a process, current and peak, in bytes. */
export function residentBytes(pid: number): { now: number; peak: number } {
  const text = readFileSync(`/proc/${pid}/status`, "utf8");
  const field = (name: string): number => Number(new RegExp(`^${name}:\\s+(\\d+)`, "m").exec(text)?.[1] ?? 0) * 1024;
  return { now: field("VmRSS"), peak: field("VmHWM") };
}

/** Returns the allocated size of all files in a folder. */
export function diskBytes(dir: string): number {
  let bytes = 0;
  for (const entry of readdirSync(dir, { withFileTypes: true, recursive: true })) {
    try {
      bytes += lstatSync(join(entry.parentPath, entry.name)).blocks * SECTOR_BYTES;
    } catch (error) {
      // Ignore files that were removed after the directory was listed.
      if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
    }
  }
  return bytes;
}

/** Unit of CPU times in /proc, constant on Linux. */
const TICKS_PER_SECOND = 100;

/** Returns the CPU time of all threads of a process in seconds. */
export function cpuSeconds(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]!.split(" ");
  return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
}

/** Sets the nice value of all threads of a process. New threads inherit it from their creator. */
export function setNice(pid: number, nice: number): void {
  for (const thread of readdirSync(`/proc/${pid}/task`)) setPriority(Number(thread), nice);
}
