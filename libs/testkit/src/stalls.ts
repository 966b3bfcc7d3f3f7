import { existsSync, statfsSync } from "node:fs";
import { tmpdir } from "node:os";
import { ManualClock } from "@trireme/base";

const TICK_MS = 10;
const SHARED_MEMORY = "/dev/shm";
/** Enough for the WAL segments of three stores. */
const MIN_FREE_BYTES = 1024 ** 3;

/**
 * Returns a clock that follows real time, but advances by at most one tick per event-loop iteration. A stall of the
 * process therefore causes no timeouts. It runs until the process exits.
 */
export function startTickingClock(): ManualClock {
  const clock = new ManualClock(Date.now());
  setInterval(() => clock.advance(TICK_MS), TICK_MS).unref();
  return clock;
}

/**
 * Returns a temporary directory, memory-backed if there is enough space. On disk, writes by other processes can stall
 * fsync for seconds, causing the store leader to step down.
 */
export function memoryTmpdir(): string {
  if (!existsSync(SHARED_MEMORY)) return tmpdir();
  const { bavail, bsize } = statfsSync(SHARED_MEMORY);
  return bavail * bsize >= MIN_FREE_BYTES ? SHARED_MEMORY : tmpdir();
}
