/** Draws a timeline as SVG. Pure. */
import { HOSTS, describeFault, hostsOf, isDamage } from "./plan.ts";
import { type Attempt, type Span, type Timeline, textOf } from "./timeline.ts";

const WIDTH = 960;
const LEFT = 90;
const RIGHT = 20;
const TOP = 44;
const ROW = 26;
const ROWS = ["commands", ...HOSTS, "visitors", "API writes", "verdict"];
const COLOURS = { good: "#8fd19e", bad: "#f1959b", partial: "#ffd56b", unknown: "#c9ced6", command: "#a9cbf5" };
const STATES: Readonly<Record<string, string>> = { Healthy: COLOURS.good, Down: COLOURS.bad, Unknown: COLOURS.unknown };
const LEGEND =
  "Writes: green is acknowledged, red has failed. Verdict: red is Down, grey is Unknown, yellow is in between.";
/** The average width of a character, in pixels. */
const CHARACTER = 6.5;

interface Bar extends Span {
  readonly row: string;
  readonly colour: string;
  readonly label?: string;
  /** Shown under the pointer. */
  readonly detail?: string | undefined;
}

export function drawTimeline(title: string, timeline: Timeline): string {
  const bars = barsOf(timeline);
  const seconds = Math.max(1, ...bars.map(({ to }) => (to - timeline.start) / 1000));
  const x = (at: number): number =>
    Math.round(LEFT + ((at - timeline.start) / 1000 / seconds) * (WIDTH - LEFT - RIGHT));
  const y = (row: string): number => TOP + ROWS.indexOf(row) * ROW;
  const bottom = TOP + ROWS.length * ROW;
  const step = 10 * Math.ceil(seconds / 150);
  const ticks = Array.from({ length: Math.floor(seconds / step) + 1 }, (_, i) => {
    const at = x(timeline.start + i * step * 1000);
    return `<path d="M${at} ${TOP}V${bottom}" stroke="#e3e6ea"/><text x="${at}" y="${bottom + 14}" text-anchor="middle">${i * step} s</text>`;
  });
  const drawn = bars.map(({ row, from, to, colour, label = "", detail }) => {
    const width = Math.max(2, x(to) - x(from));
    const rect = `<rect x="${x(from)}" y="${y(row) + 3}" width="${width}" height="${ROW - 6}" fill="${colour}"`;
    const fits = label !== "" && (row !== "verdict" || label.length * CHARACTER < width);
    return [
      detail === undefined ? `${rect}/>` : `${rect}><title>${escape(detail)}</title></rect>`,
      fits ? `<text x="${x(from) + 4}" y="${y(row) + 17}">${escape(label)}</text>` : "",
    ].join("");
  });
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${bottom + 44}" font-family="sans-serif" font-size="12">`,
    `<rect width="100%" height="100%" fill="#fff"/><text x="8" y="24" font-size="14">${escape(title)}</text>`,
    `<text x="8" y="${bottom + 34}" fill="#57606a">${LEGEND}</text>`,
    ...ticks,
    ...ROWS.map((row) => `<text x="8" y="${y(row) + 17}">${row}</text>`),
    ...drawn,
    "</svg>\n",
  ].join("\n");
}

function barsOf({ commands, faults, visits, apiWrites, verdicts }: Timeline): Bar[] {
  const writes = (row: string, attempts: readonly Attempt[]): Bar[] =>
    attempts.map(({ from, error }) => ({ row, from, to: from + 500, colour: error ? COLOURS.bad : COLOURS.good }));
  // A verdict lasts until the next one that differs.
  const changes = verdicts.filter((one, i) => i === 0 || one.summary !== verdicts[i - 1]!.summary);
  return [
    ...commands.map(({ text, error, ...span }) => {
      const colour = error === undefined ? COLOURS.command : COLOURS.bad;
      return { ...span, row: "commands", colour, label: text, detail: error };
    }),
    ...faults.flatMap(({ fault, from, to }) =>
      (fault.kind === "blackout" ? HOSTS : [fault.host]).map((row) => {
        const label = hostsOf(fault).length === 2 ? describeFault(fault) : fault.kind;
        return { row, from, to: isDamage(fault.kind) ? from + 500 : to, colour: COLOURS.partial, label };
      }),
    ),
    ...writes("visitors", visits),
    ...writes("API writes", apiWrites),
    ...changes.map((one, i) => ({
      row: "verdict",
      from: one.to,
      to: (changes[i + 1] ?? verdicts.at(-1)!).to,
      colour: STATES[one.state] ?? COLOURS.partial,
      label: one.state === "Healthy" ? one.state : one.summary,
      detail: textOf(one),
    })),
  ];
}

function escape(text: string): string {
  return text.replaceAll("&", "&amp;").replaceAll("<", "&lt;");
}
