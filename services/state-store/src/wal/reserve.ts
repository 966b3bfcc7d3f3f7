import { randomBytes } from "node:crypto";
import { appendFile, readFile, stat, statfs, truncate } from "node:fs/promises";
import path from "node:path";
import { errorFrom } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";

/** The unit in which the reserve is released. Other processes compete for the space, so the WAL gets no surplus. */
const BLOCK_BYTES = 4096;
/** The unit in which the reserve is written. */
const CHUNK_BYTES = 1024 * 1024;
/** Free space that refilling leaves to other files. */
const HEADROOM_BYTES = 4 * 1024 * 1024;
/** Interval between attempts on a full disk. */
const RETRY_MS = 1000;

/**
 * A file that holds disk space for the WAL. On a full disk it shrinks by the size of each write, and it grows again when
 * there is room.
 */
export class Reserve {
  /** True from a write that found no space until the reserve is complete again. */
  isDiskFull = false;
  private readonly file: string;
  private readonly bytes: number;
  private readonly log: Logger;
  /** Serializes the changes of the file. */
  private turn: Promise<unknown> = Promise.resolve();
  private timer: NodeJS.Timeout | undefined;
  private isExhausted = false;
  private closed = false;

  constructor(dataDir: string, bytes: number, log: Logger) {
    this.file = path.join(dataDir, "reserve");
    this.bytes = bytes;
    this.log = log;
  }

  /** Creates or completes the file in the background. */
  start(): void {
    if (this.bytes > 0) this.refillAfter(0);
  }

  /** Frees space for a write of `bytes` that has failed, or pauses if the reserve is used up. The caller then retries. */
  async makeRoom(bytes: number): Promise<void> {
    if (!this.isDiskFull) this.log.error("disk is full, writing the WAL to the reserve", { file: this.file });
    this.isDiskFull = true;
    this.refillAfter(RETRY_MS);
    if (await this.inTurn(() => this.shrink(bytes))) return;
    if (!this.isExhausted) this.log.error("disk is full and the reserve is used up, waiting for free space");
    this.isExhausted = true;
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }

  async close(): Promise<void> {
    this.closed = true;
    clearTimeout(this.timer);
    await this.turn;
  }

  private inTurn(change: () => Promise<boolean>): Promise<boolean> {
    const done = this.turn.then(change).catch((error: unknown) => {
      if (!isNoSpace(error)) this.log.warn("failed to resize the reserve", { err: errorFrom(error) });
      return false;
    });
    this.turn = done;
    return done;
  }

  private refillAfter(ms: number): void {
    if (this.timer !== undefined || this.closed) return;
    this.timer = setTimeout(async () => {
      const isComplete = await this.inTurn(() => this.grow());
      this.timer = undefined;
      if (!isComplete) return this.refillAfter(RETRY_MS);
      if (this.isDiskFull) this.log.info("disk is no longer full");
      this.isDiskFull = this.isExhausted = false;
    }, ms).unref();
  }

  /** Returns whether any space was freed. */
  private async shrink(bytes: number): Promise<boolean> {
    const size = await this.size();
    if (size > 0) await truncate(this.file, Math.max(0, Math.floor((size - bytes) / BLOCK_BYTES) * BLOCK_BYTES));
    return size > 0;
  }

  /** Completes the file if it fits. Returns whether it is complete, with space left beside it. */
  private async grow(): Promise<boolean> {
    const missing = Math.max(0, this.bytes - (await this.size()));
    const { bavail, bfree, bsize } = await statfs(path.dirname(this.file));
    if (((await mayUseReservedBlocks()) ? bfree : bavail) * bsize < missing + HEADROOM_BYTES) return false;
    if (missing === 0) return true;
    // Zeros would take no space on a file system that compresses.
    const chunk = randomBytes(CHUNK_BYTES);
    for (let left = missing; left > 0; left -= CHUNK_BYTES) {
      // Without a sync, a power cut would free the space.
      await appendFile(this.file, chunk.subarray(0, left), { mode: 0o600, flush: left <= CHUNK_BYTES });
    }
    return true;
  }

  private async size(): Promise<number> {
    try {
      return (await stat(this.file)).size;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return 0;
      throw error;
    }
  }
}

/** Whether this process is root or has CAP_SYS_RESOURCE, which is bit 24. */
async function mayUseReservedBlocks(): Promise<boolean> {
  if (process.getuid?.() === 0) return true;
  return (
    process.platform === "linux" && /^CapEff:\t\w+[13579bdf]\w{6}$/m.test(await readFile("/proc/self/status", "utf8"))
  );
}

/** Whether a file operation failed because the disk or the user's quota is full. */
export function isNoSpace(error: unknown): boolean {
  return ["ENOSPC", "EDQUOT"].includes((error as NodeJS.ErrnoException).code ?? "");
}
