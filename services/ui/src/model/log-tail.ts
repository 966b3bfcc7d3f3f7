import type { LogLine } from "@trireme/history";

/** The most lines that a page keeps. */
export const MAX_LINES = 10_000;

/** Lines may be written this much later than a line with a later time, because the clocks of nodes differ. */
const OVERLAP_MS = 3000;

/** Returns the time from which to request the next lines. */
export function resumeTime(lines: readonly LogLine[]): number | undefined {
  return lines.length === 0 ? undefined : Date.parse(lines.at(-1)!.time) - OVERLAP_MS;
}

/** Adds the lines that are new, in the order of time. Returns `lines` itself if none is. */
export function withLines(lines: readonly LogLine[], received: readonly LogLine[]): readonly LogLine[] {
  const keyOf = ({ time, pod, container, text }: LogLine): string => `${time} ${pod} ${container} ${text}`;
  const start = lines.findLastIndex(({ time }) => time < (received[0]?.time ?? "~")) + 1;
  const known = new Set(lines.slice(start).map(keyOf));
  const added = received.filter((line) => !known.has(keyOf(line)));
  if (added.length === 0) return lines;
  const tail = [...lines.slice(start), ...added].toSorted((a, b) => (a.time < b.time ? -1 : Number(a.time > b.time)));
  return [...lines.slice(0, start), ...tail].slice(-MAX_LINES);
}
