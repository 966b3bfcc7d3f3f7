import { randomBytes } from "node:crypto";
import { type FileHandle, mkdir, open, readFile, readdir, rm, stat } from "node:fs/promises";
import { join } from "node:path";
import { formatTime } from "@trireme/api";
import { type Clock, Semaphore, ignoring } from "@trireme/base";
import { replaceFile } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";
import { type Line, LineQueue } from "./line-queue.ts";
import { type Charged, ShareTree } from "./shares.ts";

const FLUSH_MS = 200;

/** A share starts a new file at this size. */
const FILE_BYTES = 256 * 1024;

/** Each file is charged this much in addition to its content, which bounds their number. */
const OVERHEAD_BYTES = 16 * 1024;

/** Older files are deleted first, whatever their share, and their deletion is not reported as a loss. */
const RETENTION_MS = 30 * 24 * 60 * 60_000;

const MAX_OPEN_FILES = 16;

/** Has a line `SHARE TIME` with the newest lost event of each share. */
const LOSSES_FILE = "losses";
const MAX_LOSSES = 20;

/** Matches `SHARE.ID.log`. */
const FILE_NAME = /^((?:[^.]+\.){2}[^.]+)\.\w+\.log$/;

export interface LogFilesOptions {
  readonly dir: string;
  readonly maxBytes: number;
  readonly onDropped: () => void;
  readonly clock: Clock;
  readonly log: Logger;
}

interface LogFile extends Charged {
  readonly name: string;
  /** The time of its newest line. */
  readonly time: number;
}

/** A series of files for each share. At the limit of bytes, the largest share loses its oldest file. */
export class LogFiles {
  readonly queue: LineQueue;
  private readonly options: LogFilesOptions;
  private readonly files = new ShareTree<LogFile>();
  /** The newest file of each share. */
  private readonly current = new Map<string, LogFile>();
  private readonly losses = new Map<string, number>();
  private savedLosses = "";
  private isLoaded = false;

  constructor(options: LogFilesOptions) {
    this.options = options;
    const onDropped = (line: Line): void => {
      this.recordLoss(line);
      options.onDropped();
    };
    this.queue = new LineQueue({ ...options, flushMs: FLUSH_MS, deliver: (lines) => this.write(lines), onDropped });
  }

  /** Returns the reasons why the files lack lines since a time. */
  problems(since: number): string[] {
    const { failure } = this.queue;
    const from = Math.max(since, this.options.clock.now() - RETENTION_MS);
    const lost = [...this.losses].filter(([, time]) => time >= from);
    return [
      ...(failure === undefined ? [] : [`cannot write its audit log: ${failure}`]),
      ...lost.map(([share, time]) => `had no room for the events of ${share} before ${formatTime(time + 1000)}`),
    ];
  }

  /** Returns the files, the one with the newest line first. The last line of a file may be incomplete. */
  async list(): Promise<{ readonly time: number; read(): Promise<string[]> }[]> {
    await this.queue.flush();
    const files = [...this.files.items].toSorted((a, b) => a.time - b.time).toReversed();
    return files.map(({ name, time }) => ({ time, read: () => this.linesOf(name) }));
  }

  private async write(lines: readonly Line[]): Promise<void> {
    await mkdir(this.options.dir, { recursive: true, mode: 0o700 });
    if (!this.isLoaded) await this.load();
    const slots = new Semaphore(MAX_OPEN_FILES);
    const batches = [...Map.groupBy(lines, ({ share }) => share).values()];
    const results = await Promise.allSettled(batches.map((batch) => slots.run(() => this.append(batch))));
    await this.evict();
    for (const result of results) if (result.status === "rejected") throw result.reason;
  }

  /** Appends lines of one share. */
  private async append(lines: readonly Line[]): Promise<void> {
    const { share, time } = lines.at(-1)!;
    let file = this.current.get(share);
    if (file === undefined || file.bytes >= FILE_BYTES) {
      file = { share, time, name: `${share}.${randomBytes(6).toString("hex")}.log`, bytes: OVERHEAD_BYTES };
      // Before the write, so that each retry does not leave another empty file.
      this.track(file);
    }
    const batch = Buffer.from(lines.map(({ text }) => `${text}\n`).join(""));
    const handle = await open(this.pathOf(file.name), "a+", 0o600);
    await appendLines(handle, batch).finally(() => handle.close());
    this.queue.acknowledge(lines);
    this.files.delete(file);
    this.track({ ...file, time: Math.max(time, file.time), bytes: file.bytes + batch.length });
  }

  private async evict(): Promise<void> {
    const { clock, maxBytes } = this.options;
    while (this.files.bytes > maxBytes) {
      const [oldest] = this.files.items;
      const isExpired = oldest!.time < clock.now() - RETENTION_MS;
      const file = isExpired ? oldest! : this.files.victim();
      if (!isExpired) this.recordLoss(file);
      await rm(this.pathOf(file.name), { force: true });
      this.files.delete(file);
      if (this.current.get(file.share) === file) this.current.delete(file.share);
    }
    const losses = [...this.losses].map(([share, time]) => `${share} ${time}\n`).join("");
    if (losses === this.savedLosses) return;
    await replaceFile(this.pathOf(LOSSES_FILE), losses);
    this.savedLosses = losses;
  }

  private async load(): Promise<void> {
    const found: LogFile[] = [];
    for (const name of await readdir(this.options.dir)) {
      const match = FILE_NAME.exec(name);
      if (match === null) continue;
      const { size, mtimeMs } = await stat(this.pathOf(name));
      found.push({ name, share: match[1]!, bytes: size + OVERHEAD_BYTES, time: Math.ceil(mtimeMs) });
    }
    for (const line of await this.linesOf(LOSSES_FILE)) {
      const [share = "", time] = line.split(" ");
      if (Number(time) > 0) this.recordLoss({ share, time: Number(time) });
    }
    for (const file of found.toSorted((a, b) => a.time - b.time)) this.track(file);
    this.isLoaded = true;
  }

  private track(file: LogFile): void {
    this.files.add(file);
    this.current.set(file.share, file);
  }

  /** Beyond {@link MAX_LOSSES} shares, losses are recorded without a name. */
  private recordLoss({ share, time }: Pick<Line, "share" | "time">): void {
    const expired = this.options.clock.now() - RETENTION_MS;
    for (const [other, lostAt] of this.losses) if (lostAt < expired) this.losses.delete(other);
    const key = this.losses.has(share) || this.losses.size < MAX_LOSSES ? share : "others";
    this.losses.set(key, Math.max(time, this.losses.get(key) ?? 0));
  }

  private async linesOf(name: string): Promise<string[]> {
    return (await ignoring("ENOENT", readFile(this.pathOf(name), "utf8")))?.split("\n").filter(Boolean) ?? [];
  }

  private pathOf(name: string): string {
    return join(this.options.dir, name);
  }
}

/** Appends all lines or none. */
async function appendLines(file: FileHandle, lines: Buffer): Promise<void> {
  const { size } = await file.stat();
  try {
    // A power failure may have left an incomplete line.
    const last = size === 0 ? "\n" : (await file.read(Buffer.alloc(1), 0, 1, size - 1)).buffer.toString();
    if (last !== "\n") await file.appendFile("\n");
    await file.appendFile(lines);
  } catch (thrown) {
    if ((await file.stat()).size > size) await file.truncate(size);
    throw thrown;
  }
}
