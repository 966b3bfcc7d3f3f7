import type { FileHandle } from "node:fs/promises";
import { open, readdir, stat } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { TriremeError, sleep } from "@trireme/base";
import { LineSplitter, parseLogLine } from "./cri-log.ts";

/** Parameters of `kubectl logs`. */
export interface LogOptions {
  readonly follow: boolean;
  readonly tailLines?: number;
  readonly sinceMs?: number;
  readonly timestamps: boolean;
  readonly limitBytes?: number;
}

const CHUNK_BYTES = 64 * 1024;
/** Poll interval when following a log. */
const POLL_MS = 100;

/**
 * Streams a container's log, including rotated files. With `follow`, keeps streaming until `hasExited` returns true or
 * `signal` aborts, and throws Gone if rotation removes a file that it has not finished.
 */
export async function* readLog(
  path: string,
  options: LogOptions,
  hasExited: () => Promise<boolean> | boolean,
  signal: AbortSignal,
): AsyncGenerator<Buffer> {
  let left = options.limitBytes ?? Number.POSITIVE_INFINITY;
  for await (const chunk of chunks(path, options, hasExited, signal)) {
    const cut = chunk.length > left ? chunk.subarray(0, left) : chunk;
    left -= cut.length;
    if (cut.length > 0) yield cut;
    if (left <= 0) return;
  }
}

async function* chunks(
  path: string,
  options: LogOptions,
  hasExited: () => Promise<boolean> | boolean,
  signal: AbortSignal,
): AsyncGenerator<Buffer> {
  const render = renderer(options);
  const old = await rotated(path);
  const { size } = await stat(path);
  const start = await startOf([...old, path], size, options.tailLines);
  for (const [index, file] of [...old, path].entries()) {
    if (index < start.file) continue;
    let handle: FileHandle | undefined = await open(file, "r");
    let position = index === start.file ? start.offset : 0;
    // Without `follow`, later lines would exceed `tailLines`, and a fast writer would never let the request end.
    const end = file === path && !options.follow ? size : Infinity;
    let lines = new LineSplitter();
    const buffer = Buffer.alloc(CHUNK_BYTES);
    try {
      for (;;) {
        // Check for exit and rotation before reading, so that the final lines of the file are not missed.
        const follows = options.follow && !signal.aborted;
        const isLast = !follows || (await hasExited());
        const isRotated = follows && (await isReplaced(path, handle));
        // The runtime creates the new file before it has flushed the old one.
        if (isRotated) await sleep(POLL_MS);
        for (;;) {
          const { bytesRead } = await handle.read(buffer, 0, Math.min(CHUNK_BYTES, end - position), position);
          if (bytesRead === 0) break;
          position += bytesRead;
          const out = lines.push(Buffer.from(buffer.subarray(0, bytesRead))).flatMap(render);
          if (out.length > 0) yield Buffer.concat(out);
        }
        if (isRotated) {
          const next = await successorOf(path, handle);
          await handle.close();
          handle = await open(next, "r");
          position = 0;
          lines = new LineSplitter();
          continue;
        }
        if (isLast) break;
        // The next iteration handles an abort.
        await sleep(POLL_MS, signal).catch(() => undefined);
      }
    } finally {
      await handle.close();
    }
    // A follower has read the later files as successors.
    if (options.follow) return;
  }
}

/** Returns the file that continues an open, rotated one. A slow reader may be several files behind. */
async function successorOf(path: string, handle: FileHandle): Promise<string> {
  const files = await rotated(path);
  for (const [index, file] of files.entries()) {
    if ((await stat(file).catch(() => undefined))?.ino === (await handle.stat()).ino) return files[index + 1] ?? path;
  }
  throw new TriremeError("Gone", "the log was written faster than it was read, and its older lines were removed");
}

/** Whether `path` names another file than the open one. */
async function isReplaced(path: string, handle: FileHandle): Promise<boolean> {
  const now = await stat(path).catch(() => undefined);
  return now !== undefined && now.ino !== (await handle.stat()).ino;
}

function renderer(options: LogOptions): (line: Buffer) => Buffer[] {
  let continued = false;
  return (line) => {
    const entry = parseLogLine(line);
    if (entry === undefined) return [];
    if (options.sinceMs !== undefined && Date.parse(entry.time) < options.sinceMs) return [];
    const stamp = options.timestamps && !continued ? [Buffer.from(`${entry.time} `)] : [];
    continued = entry.partial;
    return [...stamp, entry.text, ...(entry.partial ? [] : [Buffer.from("\n")])];
  };
}

/** Returns the rotated files of a log, such as `0.log.20260101-000000`, oldest first. */
async function rotated(path: string): Promise<string[]> {
  const names = await readdir(dirname(path)).catch(() => []);
  return names
    .filter((name) => name.startsWith(`${basename(path)}.`))
    .toSorted()
    .map((name) => join(dirname(path), name));
}

/**
 * Finds the start of the last `lines` lines, in at most `liveBytes` of the last file. Reads backwards, so that the tail
 * of a large log is fast.
 */
async function startOf(files: readonly string[], liveBytes: number, lines: number | undefined) {
  if (lines === undefined) return { file: 0, offset: 0 };
  let wanted = lines;
  for (let index = files.length - 1; index >= 0; index--) {
    const handle = await open(files[index]!, "r");
    try {
      const size = Math.min((await handle.stat()).size, index === files.length - 1 ? liveBytes : Infinity);
      const buffer = Buffer.alloc(CHUNK_BYTES);
      for (let end = size; end > 0;) {
        const begin = Math.max(0, end - CHUNK_BYTES);
        await handle.read(buffer, 0, end - begin, begin);
        for (let at = end - begin - 1; at >= 0; at--) {
          // Skip the newline at the end of the file.
          if (buffer[at] !== 10 || begin + at === size - 1) continue;
          if (wanted <= 1) return { file: index, offset: wanted === 1 ? begin + at + 1 : size };
          wanted -= 1;
        }
        end = begin;
      }
      if (size > 0) wanted -= 1;
      if (wanted <= 0) return { file: index, offset: lines === 0 ? size : 0 };
    } finally {
      await handle.close();
    }
  }
  return { file: 0, offset: 0 };
}
