import { type FileHandle, mkdir, open, rename, stat } from "node:fs/promises";
import { join } from "node:path";
import { type Clock, errorFrom } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";

/** Lines are written in batches at this interval. A killed process loses at most the last batch. */
const FLUSH_MS = 200;

/** Delay after a failed write, as on a full disk. */
const RETRY_MS = 5000;

/** Memory for lines that are not written yet: about 5,000 events. Further lines are dropped. */
const MAX_QUEUED_BYTES = 4 * 1024 * 1024;

export interface LogFilesOptions {
  readonly dir: string;
  /** Name of the newest file. Older ones have the suffixes `.1`, `.2` and so on. */
  readonly name: string;
  readonly files: number;
  readonly fileBytes: number;
  readonly onDropped: () => void;
  readonly clock: Clock;
  readonly log: Logger;
}

/** A rotated log of lines. Appending never blocks or throws. */
export class LogFiles {
  private readonly options: LogFilesOptions;
  private readonly queue: string[] = [];
  private queuedBytes = 0;
  private dropped = 0;
  private failure: string | undefined;
  private writing: Promise<void> = Promise.resolve();
  private cancelFlush: (() => void) | undefined;
  private isClosed = false;

  constructor(options: LogFilesOptions) {
    this.options = options;
  }

  append(line: string): void {
    const bytes = Buffer.byteLength(line) + 1;
    if (this.queuedBytes + bytes > MAX_QUEUED_BYTES) {
      if (this.dropped++ === 0) this.options.log.error("audit queue is full, dropping events");
      return this.options.onDropped();
    }
    this.queue.push(line);
    this.queuedBytes += bytes;
    this.flushAfter(FLUSH_MS);
  }

  /** Returns the reasons why the files lack lines. */
  problems(): string[] {
    return [
      ...(this.failure === undefined ? [] : [`cannot write its audit log: ${this.failure}`]),
      ...(this.dropped === 0 ? [] : [`has dropped ${this.dropped} audit events since its start`]),
    ];
  }

  /** Writes the queued lines. Never rejects: after a failure the lines stay queued. */
  flush(): Promise<void> {
    return this.exclusively(() => this.writeQueue());
  }

  close(): Promise<void> {
    this.isClosed = true;
    this.cancelFlush?.();
    return this.flush();
  }

  /** Yields the lines of each file, newest file first. The last line of a file may be incomplete. */
  async *read(): AsyncGenerator<AsyncIterable<string>> {
    const handles: FileHandle[] = [];
    try {
      // Open all files between two writes, so that a rotation cannot skip or repeat one.
      await this.exclusively(async () => {
        await this.writeQueue();
        for (let age = 0; age < this.options.files; age++) {
          const handle = await unlessMissing(open(this.pathOf(age)));
          if (handle !== undefined) handles.push(handle);
        }
      });
      for (const handle of handles) yield handle.readLines();
    } finally {
      await Promise.all(handles.map((handle) => handle.close()));
    }
  }

  private exclusively(run: () => Promise<void>): Promise<void> {
    const done = this.writing.then(run);
    // The caller receives the error through `done`.
    this.writing = done.catch(() => undefined);
    return done;
  }

  private flushAfter(ms: number): void {
    if (this.isClosed) return;
    this.cancelFlush ??= this.options.clock.after(ms, () => void this.flushAndRepeat());
  }

  private async flushAndRepeat(): Promise<void> {
    await this.flush();
    this.cancelFlush = undefined;
    if (this.queue.length > 0) this.flushAfter(this.failure === undefined ? FLUSH_MS : RETRY_MS);
  }

  private async writeQueue(): Promise<void> {
    const { log } = this.options;
    const count = this.queue.length;
    if (count === 0) return;
    const batch = Buffer.from(`${this.queue.join("\n")}\n`);
    try {
      await this.write(batch);
    } catch (err) {
      if (this.failure === undefined) log.error("failed to write audit log, retrying", { err });
      this.failure = errorFrom(err).message;
      return;
    }
    if (this.failure !== undefined) log.info("resumed writing audit log", { dropped: this.dropped });
    this.failure = undefined;
    this.queue.splice(0, count);
    this.queuedBytes -= batch.length;
  }

  private async write(batch: Buffer): Promise<void> {
    const { dir, files, fileBytes } = this.options;
    await mkdir(dir, { recursive: true, mode: 0o700 });
    const size = (await unlessMissing(stat(this.pathOf(0))))?.size ?? 0;
    if (size > 0 && size + batch.length > fileBytes) {
      for (let age = files - 1; age > 0; age--) await unlessMissing(rename(this.pathOf(age - 1), this.pathOf(age)));
    }
    const file = await open(this.pathOf(0), "a+", 0o600);
    await appendLines(file, batch).finally(() => file.close());
  }

  private pathOf(age: number): string {
    const { dir, name } = this.options;
    return join(dir, age === 0 ? name : `${name}.${age}`);
  }
}

async function unlessMissing<T>(operation: Promise<T>): Promise<T | undefined> {
  try {
    return await operation;
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code !== "ENOENT") throw thrown;
    return undefined;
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
