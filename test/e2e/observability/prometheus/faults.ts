import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { must, run } from "../../process.ts";

/** Size of the tmpfs, small enough to fill quickly. */
const TINY = "256k";

/** Mounts a small, full file system over a directory. Returns a function that unmounts it. */
export async function fillVolume(path: string): Promise<() => Promise<void>> {
  await must("mount", ["-t", "tmpfs", "-o", `size=${TINY}`, "full", path]);
  const { bavail, bsize } = statfsSync(path);
  writeFileSync(join(path, "everything"), Buffer.alloc(bavail * bsize));
  return async () => {
    await must("umount", [path]);
  };
}

/** Delays all syncs of a process by `seconds` with strace. Returns a function that removes the delay. */
export async function slowSyncs(pid: number, seconds: number): Promise<() => Promise<void>> {
  const inject = `inject=fsync,fdatasync:delay_enter=${Math.round(seconds * 1e6)}`;
  const strace: ChildProcess = spawn(
    "strace",
    ["-f", "-p", String(pid), "-e", "trace=fsync,fdatasync", "-e", inject, "-o", "/dev/null"],
    {
      stdio: ["ignore", "ignore", "pipe"],
    },
  );
  await once(strace.stderr!, "data");
  strace.stderr!.resume();
  return async () => {
    const ended = once(strace, "exit");
    strace.kill("SIGTERM");
    await ended;
  };
}

/** Stops a process with SIGSTOP. Returns a function that resumes it, if it still exists. */
export async function freeze(pid: number): Promise<() => Promise<void>> {
  process.kill(pid, "SIGSTOP");
  return async () => {
    await run("kill", ["-CONT", String(pid)]);
  };
}
