import type { LogLine, LogPage } from "@trireme/history";
import type { Bounds } from "./range.ts";

/** The most lines that a page keeps. */
export const MAX_LINES = 10_000;

/** Lines may be written this much later than a line with a later time, because the clocks of nodes differ. */
const OVERLAP_MS = 3000;

const keyOf = ({ time, pod, container, text }: LogLine): string => `${time} ${pod} ${container} ${text}`;

/** Returns the time from which to request the next lines. */
export function resumeTime(lines: readonly LogLine[]): number | undefined {
  return lines.length === 0 ? undefined : Date.parse(lines.at(-1)!.time) - OVERLAP_MS;
}

/** Adds the lines that are new, in the order of time. Returns `lines` itself if none is. */
export function withLines(lines: readonly LogLine[], received: readonly LogLine[]): readonly LogLine[] {
  const start = lines.findLastIndex(({ time }) => time < (received[0]?.time ?? "~")) + 1;
  const known = new Set(lines.slice(start).map(keyOf));
  const added = received.filter((line) => !known.has(keyOf(line)));
  if (added.length === 0) return lines;
  const tail = [...lines.slice(start), ...added].toSorted((a, b) => (a.time < b.time ? -1 : Number(a.time > b.time)));
  return [...lines.slice(0, start), ...tail].slice(-MAX_LINES);
}

/** The most lines on each side of a line's context. */
const CONTEXT_LINES = 200;
/** A search returns the newest lines, so a busy log needs a shorter time on each side. */
const CONTEXT_MS = [60_000, 3000, 100, 1];

interface LogContext extends Pick<LogPage, "problems"> {
  readonly before: readonly LogLine[];
  readonly after: readonly LogLine[];
}

/** Returns the lines before and after a line. */
export async function readContext(line: LogLine, search: (bounds: Bounds) => Promise<LogPage>): Promise<LogContext> {
  const time = Date.parse(line.time);
  for (const ms of CONTEXT_MS) {
    const page = await search({ since: time - ms, until: time + ms });
    if (page.truncated) continue;
    const lines = withLines(page.lines, [line]);
    const at = lines.map(keyOf).indexOf(keyOf(line));
    return {
      before: lines.slice(0, at).slice(-CONTEXT_LINES),
      after: lines.slice(at + 1, at + 1 + CONTEXT_LINES),
      problems: page.problems,
    };
  }
  return { before: [], after: [], problems: ["too many lines have the same time; read them with `tri logs`"] };
}
