/** The lines of `tri bench events`, and their table in the README. Pure. */
import type { Tallies } from "../../e2e/blog-visitor.ts";

/** The events with their titles, in the order of the table. */
export const EVENTS = {
  release: "a release",
  restart: "a restart of the database",
  drain: "a drain",
  reboot: "a reboot",
  power: "a power cut",
  return: "the machine's return",
  link: "a broken link",
  move: "the move from Docker, 2 GB",
} as const;
export type Event = keyof typeof EVENTS;

/** How long a machine stays without power, or a link stays broken. It exceeds the visitor's timeout. */
export const OUTAGE_MS = 40_000;

/** Visits the blog at `url` from the start of `cause` until that has ended and the blog works. */
export type Measure = (event: Event, url: string, cause: () => Promise<unknown>) => Promise<void>;

/** One event of one round. */
export interface Line extends Tallies {
  readonly system: "trireme" | "compose";
  readonly event: Event;
  readonly load: number;
  readonly seconds: number;
  /** The acknowledged uploads and rows that the blog lacks afterwards. */
  readonly lost: { readonly upload: number; readonly article: number };
}

const KINDS = ["page", "upload", "article"] as const;
const HEAD = ["Event", "Trireme: failed", "longest wait", "lost", "Compose: failed", "longest wait", "lost"];

export function parseLines(text: string): Line[] {
  return text.split("\n").flatMap((line) => (line === "" ? [] : (JSON.parse(line) as Line)));
}

/** Each figure is that of its worst round, since a median would hide a failure. */
function cellsOf(rounds: readonly Line[]): string[] {
  if (rounds.length === 0) return ["", "", ""];
  const worst = (figureOf: (line: Line) => number): number => Math.max(...rounds.map(figureOf));
  const waitMs = worst((line) => Math.max(...KINDS.map((kind) => line[kind].longestWaitMs)));
  return [
    KINDS.map((kind) => worst((line) => line[kind].failed)).join(" / "),
    `${(Math.ceil(waitMs / 100) / 10).toFixed(1)} s`,
    `${worst(({ lost }) => lost.upload)} / ${worst(({ lost }) => lost.article)}`,
  ];
}

/** Returns the Markdown of the table and its caption, or nothing without a line. */
export function renderTable(lines: readonly Line[]): string {
  if (lines.length === 0) return "";
  const groups = Map.groupBy(lines, ({ event, system }) => `${event} ${system}`);
  const body = Object.entries(EVENTS)
    .filter(([event]) => lines.some((line) => line.event === event))
    .map(([event, title]) => [
      title,
      ...["trireme", "compose"].flatMap((system) => cellsOf(groups.get(`${event} ${system}`) ?? [])),
    ]);
  const widths = HEAD.map((_, i) => Math.max(...[HEAD, ...body].map((cells) => cells[i]!.length)));
  const rows = [HEAD, widths.map((width) => "-".repeat(width)), ...body].map(
    (cells) => `| ${cells.map((cell, i) => cell.padEnd(widths[i]!)).join(" | ")} |`,
  );
  const rounds = Math.min(...[...groups.values()].map(({ length }) => length));
  const basis =
    rounds === 1 ? "Some or all events ran only once" : `Each figure is the worst of ${rounds} rounds or more`;
  return `${rows.join("\n")}

Failed requests are pages / uploads / rows, of 4 / 2 / 2 per second. The longest wait is that of a request that has
succeeded. Lost writes are uploads / rows that had been acknowledged. ${basis}.

`;
}
