import { readFileSync } from "node:fs";
import { statfs } from "node:fs/promises";
import { type ClusterSettings, type EvictionSignal, evictionThresholds } from "@trireme/contracts";
import { type Signals, shortagesOf } from "../../model/pressure.ts";
import type { Disk } from "../../model/room.ts";

/** Reads the node's eviction signals, omitting any that are unavailable. `dir` is a path on nodefs. */
export async function readSignals(dir: string): Promise<Signals> {
  const disk = await statfs(dir).catch(() => undefined);
  const meminfo = textOf("/proc/meminfo");
  const load = textOf("/proc/loadavg");
  const pidMax = textOf("/proc/sys/kernel/pid_max");
  const threadsMax = textOf("/proc/sys/kernel/threads-max");
  const bytes = (name: string): number => Number(new RegExp(`^${name}:\\s+(\\d+) kB$`, "m").exec(meminfo)?.[1]) * 1024;
  const pids = Math.min(Number(pidMax), Number(threadsMax));
  // The fourth field is runnable/total threads, such as 2/345.
  const threads = Number(load.split(" ")[3]?.split("/")[1]);
  const all: Signals = {
    "memory.available": { available: bytes("MemAvailable"), capacity: bytes("MemTotal") },
    "pid.available": { available: pids - threads, capacity: pids },
    ...(disk === undefined
      ? {}
      : {
          "nodefs.available": { available: disk.bavail * disk.bsize, capacity: disk.blocks * disk.bsize },
          "nodefs.inodesFree": { available: disk.ffree, capacity: disk.files },
        }),
  };
  // Some file systems have no inode limit and report 0.
  return Object.fromEntries(
    Object.entries(all).filter(([, { available, capacity }]) => Number.isFinite(available) && capacity > 0),
  );
}

/** Returns the free space of the disk of `dir` below which the node evicts pods. */
export async function diskThresholds(
  dir: string,
  settings: ClusterSettings,
): Promise<{ bytes: number; inodes: number }> {
  const { blocks, bsize, files } = await statfs(dir);
  const thresholds = evictionThresholds(settings["nodes.eviction-hard"]);
  const of = (signal: EvictionSignal, capacity: number): number =>
    shortagesOf(thresholds, { [signal]: { available: 0, capacity } })[0]?.threshold ?? 0;
  return { bytes: of("nodefs.available", blocks * bsize), inodes: of("nodefs.inodesFree", files) };
}

/** Measures the disk of `dir` for its owner. */
export async function readDisk(dir: string, settings: ClusterSettings): Promise<Disk & { lacksInodes: boolean }> {
  const [{ bavail, blocks, bsize, ffree, files }, least] = await Promise.all([
    statfs(dir),
    diskThresholds(dir, settings),
  ]);
  const lacksInodes = files > 0 && ffree < least.inodes;
  return { total: blocks * bsize, free: bavail * bsize, reserve: least.bytes, lacksInodes };
}

/** Whether the disk of `dir` stays above its eviction thresholds with `bytes` more, in files of 1 MiB. */
export async function hasRoom(dir: string, settings: ClusterSettings, bytes: number): Promise<boolean> {
  const [{ bavail, bsize, ffree, files }, least] = await Promise.all([statfs(dir), diskThresholds(dir, settings)]);
  return bavail * bsize - bytes >= least.bytes && (files === 0 || ffree - bytes / 2 ** 20 >= least.inodes);
}

/** Synchronous, because procfs does not block and each asynchronous read takes five trips to the thread pool. */
function textOf(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}
