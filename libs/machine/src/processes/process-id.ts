import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { replaceFileSync } from "@trireme/system";
import type { ChildSpec, ProcessId } from "./supervisor-spec.ts";

/** Returns a process's pid and start time, or undefined once all of its threads have exited. */
export function processIdOf(pid: number): ProcessId | undefined {
  try {
    return parseStat(readFileSync(`/proc/${pid}/stat`, "latin1"));
  } catch {
    return undefined; // No such process.
  }
}

/** Parses the contents of /proc/PID/stat for {@link processIdOf}; see proc_pid_stat(5). */
export function parseStat(stat: string): ProcessId | undefined {
  // The command name may contain spaces and parentheses.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  const state = fields[0];
  const threads = Number(fields[17]);
  const startTime = fields[19];
  // The state is that of the main thread. Ports and locks are released only when the last thread exits.
  const hasExited = (state === "Z" || state === "X") && threads <= 1;
  return startTime === undefined || hasExited ? undefined : { pid: Number.parseInt(stat, 10), startTime };
}

/** Whether the process is still running. Compares start times to detect pid reuse. */
export function isAlive(id: ProcessId): boolean {
  return processIdOf(id.pid)?.startTime === id.startTime;
}

/** Returns a process's command line, which normally ends with an empty string. Returns none if it has exited. */
export function commandOf(pid: number): string[] {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0");
  } catch {
    return []; // No such process.
  }
}

/** Start times count from the boot, and two boots can start different processes with the same pid at the same time. */
const bootId = (): string => readFileSync("/proc/sys/kernel/random/boot_id", "latin1").slice(0, 8);

/** Reads a pid file; undefined if it does not exist, is incomplete, or is from an earlier boot. */
export function readPidFile(path: string): ProcessId | undefined {
  try {
    const parsed = JSON.parse(readFileSync(path, "utf8")) as Partial<ProcessId> & { boot?: string };
    if (parsed.boot !== undefined && parsed.boot !== bootId()) return undefined;
    if (typeof parsed.pid !== "number" || typeof parsed.startTime !== "string") return undefined;
    return { pid: parsed.pid, startTime: parsed.startTime };
  } catch {
    return undefined; // No such file, or not written by a supervisor.
  }
}

/** Returns the process recorded in a pid file if it is still running. */
export function readLivePid(path: string): ProcessId | undefined {
  const id = readPidFile(path);
  return id !== undefined && isAlive(id) ? id : undefined;
}

/** Whether a child should be running, according to the files of its spec. */
export function isWanted({ final, holdFile, needsFile, stopFile }: ChildSpec): boolean {
  const isHeld = [holdFile, stopFile, final?.file].some((file) => file !== undefined && existsSync(file));
  return !isHeld && (needsFile === undefined || existsSync(needsFile));
}

/** Pid files are padded to this length, so that one overwrites another completely. */
const PID_FILE_BYTES = 64;

/** Writes a pid file atomically. On a full disk, it overwrites the previous file, which needs no new block. */
export function writePidFile(path: string, id: ProcessId): void {
  const text = `${JSON.stringify({ ...id, boot: bootId() }).padEnd(PID_FILE_BYTES - 1)}\n`;
  try {
    // No process outlives a power failure.
    replaceFileSync(path, text, { sync: "none" });
  } catch (thrown) {
    if (!existsSync(path)) throw thrown;
    writeFileSync(path, text, { flag: "r+" });
  }
}
