import { type FileHandle, open } from "node:fs/promises";
import { ignoring } from "@trireme/base";
import { type LogLine, MAX_RECORD_BYTES } from "@trireme/history";
import { parseLogLine } from "../../runtime/logs/cri-log.ts";

/** Parsing a chunk takes about a millisecond, after which the event loop runs. Entries have at most 16 KiB. */
const CHUNK_BYTES = 64 * 1024;
/** The first read is small, since most queries need only the last lines. */
const FIRST_CHUNK_BYTES = 8 * 1024;
/** Longer lines are cut. */
const MAX_LINE_BYTES = 64 * 1024;
const NEWLINE = 10;
/** Matches the header of an entry that is continued by the next one. */
const PARTIAL = / std(?:out|err) P/;

/** A line without its origin. */
export type Line = Pick<LogLine, "stream" | "text" | "time">;

/** The paths at which a log file may be, in the order in which it moves between them. */
export type LogFile = readonly string[];

export interface LineFilter {
  /** Inclusive bounds, in the format of {@link LogLine.time}. */
  readonly since: string;
  readonly until: string;
  /** In lower case. */
  readonly include: string;
  readonly limit: number;
  /** Checked before each read. Ends the search if it returns true. */
  readonly isCancelled: () => boolean;
}

/** Matches all lines. "~" sorts after every time. */
export const ALL_LINES: LineFilter = { since: "", until: "~", include: "", limit: Infinity, isCancelled: () => false };

/** Returns the newest matching lines of a container's log, newest first. `files` are sorted newest first as well. */
export async function searchLog(
  files: readonly LogFile[],
  filter: LineFilter,
): Promise<{ lines: Line[]; isTruncated: boolean }> {
  const lines: Line[] = [];
  let bytes = 0;
  for (const file of files) {
    for await (const batch of linesBackwards(file, filter)) {
      for (const line of batch) {
        if (line.time < filter.since || line.time > filter.until) continue;
        if (filter.include !== "" && !line.text.toLowerCase().includes(filter.include)) continue;
        if (lines.length >= filter.limit || bytes > MAX_RECORD_BYTES) return { lines, isTruncated: true };
        lines.push(line);
        bytes += line.text.length;
      }
    }
  }
  return { lines, isTruncated: false };
}

/** Yields the lines of a file in batches, newest first. Skips chunks in which no line can match. */
async function* linesBackwards(file: LogFile, filter: LineFilter): AsyncGenerator<Line[]> {
  /** The oldest line so far, whose beginning may be in earlier entries. */
  let pending: { time: string; stream: string; text: Buffer } | undefined;
  const complete = (): Line[] => {
    if (pending === undefined) return [];
    const { stream, text, time } = pending;
    pending = undefined;
    return [{ time: normalTime(time), stream: stream === "stderr" ? stream : "stdout", text: text.toString() }];
  };
  for await (const chunk of chunksBackwards(file, filter.isCancelled)) {
    const firstTime = normalTime(chunk.toString("latin1", 0, chunk.indexOf(" ")));
    const isSkipped = firstTime > filter.until || (filter.include !== "" && !mayInclude(chunk, filter.include));
    const batch = isSkipped ? complete() : [];
    // The first entry of a skipped chunk may be the end of a matching line.
    for (let end = isSkipped ? chunk.indexOf(NEWLINE) : chunk.length - 1; end > 0;) {
      const begin = chunk.lastIndexOf(NEWLINE, end - 1) + 1;
      const entry = parseLogLine(chunk.subarray(begin, end));
      end = begin - 1;
      if (entry === undefined) continue;
      if (entry.partial && entry.stream === pending?.stream) {
        pending = { ...entry, text: Buffer.concat([entry.text, pending.text]).subarray(0, MAX_LINE_BYTES) };
      } else {
        batch.push(...complete());
        pending = entry;
      }
    }
    yield batch;
    if (firstTime < filter.since) break;
  }
  yield complete();
}

function mayInclude(chunk: Buffer, include: string): boolean {
  const text = chunk.toString();
  return text.toLowerCase().includes(include) || PARTIAL.test(text);
}

/** Yields a file from its end, in chunks of whole entries. Omits a last entry that is still being written. */
async function* chunksBackwards(file: LogFile, isCancelled: () => boolean): AsyncGenerator<Buffer> {
  const handle = await openFirst(file);
  if (handle === undefined) return;
  try {
    let { size: end } = await handle.stat();
    for (let size = FIRST_CHUNK_BYTES; end > 0 && !isCancelled(); size = CHUNK_BYTES) {
      const begin = Math.max(0, end - size);
      const { buffer, bytesRead } = await handle.read(Buffer.allocUnsafe(end - begin), 0, end - begin, begin);
      const data = buffer.subarray(0, bytesRead);
      const from = begin === 0 ? 0 : data.indexOf(NEWLINE) + 1;
      const chunk = data.subarray(from, data.lastIndexOf(NEWLINE) + 1);
      if (chunk.length > 0) yield chunk;
      // An entry that exceeds the first chunk is read again. One that exceeds any chunk is skipped.
      if (chunk.length > 0) end = begin + from;
      else if (size === CHUNK_BYTES || begin === 0) end = begin;
    }
  } finally {
    await handle.close();
  }
}

async function openFirst(paths: LogFile): Promise<FileHandle | undefined> {
  for (const path of paths) {
    const file = await ignoring("ENOENT", open(path, "r"));
    if (file !== undefined) return file;
  }
  return undefined;
}

/** Converts the runtime's time, which is local and has no trailing zeros, to the format of {@link LogLine.time}. */
function normalTime(time: string): string {
  const [, seconds = "", fraction = "", zone = ""] = /^(.{19})(?:\.(\d{1,9}))?(Z|[+-]\d\d:\d\d)$/.exec(time) ?? [];
  const utc = zone === "Z" ? seconds : (new Date(seconds + zone).toJSON() ?? "1970-01-01T00:00:00").slice(0, 19);
  return `${utc}.${fraction.padEnd(9, "0")}Z`;
}
