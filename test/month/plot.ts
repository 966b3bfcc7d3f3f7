/** Draws the month: one column for each event, and one chart for each figure. Pure. */
import { MB } from "../bounds/report.ts";
import { COLORS, WIDTH, heading, image, label } from "../tidy/plot.ts";
import type { Outcome } from "./judge.ts";
import type { Usage } from "./site.ts";

export type Day = Outcome & Usage;

const LEFT = 50;
const CHART = { height: 70, spacing: 110 };
/** The room for the names of the events, which are written upwards. */
const NAMES_HEIGHT = 130;

const CHARTS: readonly { readonly title: string; readonly fill: string; readonly valueOf: (day: Day) => number }[] = [
  {
    title: "Failed requests",
    fill: COLORS.behind,
    valueOf: ({ tallies }) => Object.values(tallies).reduce((sum, { failed }) => sum + failed, 0),
  },
  {
    title: "Longest wait of a request that has succeeded, in seconds",
    fill: COLORS.ahead,
    valueOf: ({ tallies }) => Math.max(...Object.values(tallies).map(({ longestWaitMs }) => longestWaitMs)) / 1000,
  },
  { title: "Memory of Trireme on three machines, in MB", fill: COLORS.ahead, valueOf: ({ memory }) => memory / MB },
  { title: "Used disk space of three machines, in MB", fill: COLORS.ahead, valueOf: ({ disk }) => disk / MB },
];

/** Returns an SVG image. */
export function renderMonth(days: readonly Day[]): string {
  const column = (WIDTH - LEFT - 10) / days.length;
  const xOf = (position: number): string => (LEFT + column * position).toFixed(1);
  const bottomOf = (chart: number): number => CHART.spacing * (chart + 1) - 10;
  const charts = CHARTS.flatMap(({ fill, title, valueOf }, chart) => {
    const bottom = bottomOf(chart);
    const top = Math.ceil(Math.max(1, ...days.map(valueOf)));
    const bars = days.map((day, position) => {
      const height = Math.ceil((CHART.height * valueOf(day)) / top);
      return `<path d="M${xOf(position + 0.1)} ${bottom}v${-height}H${xOf(position + 0.9)}V${bottom}" fill="${fill}"/>`;
    });
    return [
      heading(bottom - CHART.height - 12, title),
      `<path d="M${LEFT} ${bottom}H${xOf(days.length)}m0 ${-CHART.height}H${LEFT}" stroke="#ddd"/>`,
      label(LEFT - 6, bottom + 4, "end", "0"),
      label(LEFT - 6, bottom - CHART.height + 4, "end", String(top)),
      ...bars,
    ];
  });
  const namesTop = bottomOf(CHARTS.length - 1) + 8;
  const size = Math.min(11, Math.floor(column));
  const names = days.map(({ event }, position) => {
    const transform = `translate(${xOf(position + 0.5)} ${namesTop}) rotate(-90)`;
    return `<text transform="${transform}" dy="0.3em" font-size="${size}" text-anchor="end">${event}</text>`;
  });
  return image(namesTop + NAMES_HEIGHT, [...charts, ...names]);
}
