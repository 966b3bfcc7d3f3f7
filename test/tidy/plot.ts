/** Draws the output of `tri bench` in docs/data. `UPDATE=1 ./tri test tidy` writes the plots. */
import { type Figure, median } from "../bench/report/figures.ts";
import { ENOUGH, QUIET_RATE, QUIET_SECONDS, RUSH_RATE, type Round } from "../bench/rush/round.ts";
import type { Loss } from "../bench/swarm.ts";

export const WIDTH = 690;
const ROW = 22;
const TOP = 44;
const LEFT = 260;
const RIGHT = 640;
export const COLORS = { ahead: "#2b6cb0", behind: "#c05621" };

/** A line of the benchmark. The first line of a part has its setup, and the others have a figure. */
interface Line {
  readonly setup?: { readonly kubernetes: string; readonly servers: number; readonly isSmall: boolean };
  readonly figure: string;
  readonly unit: string;
  readonly ratio: number;
}

/** A heading, or a figure with the factor by which Trireme is faster. */
interface Row {
  readonly text: string;
  readonly factor?: number;
}

const parseLines = <T>(text: string): T[] =>
  text
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line) as T);

function rowsOf(title: string, text: string, unit: "1/s" | "s"): Row[] {
  const lines = parseLines<Line>(text);
  const { kubernetes, servers, isSmall } = lines[0]!.setup!;
  const size = `${servers} server${servers === 1 ? "" : "s"}${isSmall ? ", small run" : ""}`;
  return [
    { text: `${title} (${kubernetes}, ${size})` },
    ...lines
      .filter((line) => line.unit === unit)
      .map(({ figure, ratio }) => ({ text: figure, factor: unit === "s" ? 1 / ratio : ratio })),
  ];
}

export const label = (x: number, y: number, anchor: string, text: string): string =>
  `<text x="${x}" y="${y}" text-anchor="${anchor}">${text}</text>`;

export const heading = (y: number, text: string): string => `<text x="8" y="${y}" font-weight="bold">${text}</text>`;

/** The background is opaque, so that the image is also readable on a dark page. */
export const image = (height: number, elements: readonly string[]): string =>
  [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${height}" font-family="sans-serif" font-size="12">`,
    `<rect width="100%" height="100%" fill="#fff"/>`,
    ...elements,
    "</svg>\n",
  ].join("\n");

function bar(factor: number, y: number, xOf: (factor: number) => number): string[] {
  const isAhead = factor >= 1;
  const from = xOf(1);
  const to = xOf(factor);
  const fill = isAhead ? COLORS.ahead : COLORS.behind;
  return [
    `<rect x="${Math.min(from, to)}" y="${y}" width="${Math.abs(to - from)}" height="13" fill="${fill}"/>`,
    label(to + (isAhead ? 4 : -4), y + 11, isAhead ? "start" : "end", factor.toFixed(2)),
  ];
}

/** Returns an SVG image with a bar for each rate of the part `api`, and for each duration of the part `pods`. */
export function renderPlot(api: string, pods: string): string {
  const rows = [...rowsOf("API", api, "1/s"), ...rowsOf("Pods", pods, "s")];
  // The scale is logarithmic, so that half and double have bars of equal length.
  const exponents = rows.map(({ factor = 1 }) => Math.log2(factor));
  const low = Math.floor(Math.min(-1, ...exponents));
  const high = Math.ceil(Math.max(2, ...exponents));
  const xOf = (factor: number): number =>
    Math.round(LEFT + ((RIGHT - LEFT) * (Math.log2(factor) - low)) / (high - low));
  const bottom = TOP + rows.length * ROW;
  const axis = Array.from({ length: high - low + 1 }, (_, i) => 2 ** (low + i)).flatMap((tick) => [
    `<path d="M${xOf(tick)} ${TOP - 8}V${bottom}" stroke="${tick === 1 ? "#333" : "#ddd"}"/>`,
    label(xOf(tick), bottom + 16, "middle", `${tick}×`),
  ]);
  const bars = rows.flatMap(({ text, factor }, row) => {
    const y = TOP + row * ROW;
    if (factor === undefined) return [heading(y + 11, text)];
    return [label(LEFT - 40, y + 11, "end", text), ...bar(factor, y, xOf)];
  });
  return image(bottom + 28, [
    label(xOf(1) - 10, 24, "end", "← Kubernetes is faster"),
    label(xOf(1) + 10, 24, "start", "Trireme is faster →"),
    ...axis,
    ...bars,
  ]);
}

/** Returns an SVG image with a timeline for each loss of a machine. A failed request is two pixels high. */
export function renderLosses(text: string): string {
  const losses = parseLines<Loss>(text).filter((line) => "system" in line);
  const left = 170;
  const row = 28;
  const end = 10 * Math.ceil(Math.max(...losses.flatMap((loss) => [loss.replaced, loss.lastFailure + 1])) / 10);
  const xOf = (seconds: number): number => Math.round(left + ((RIGHT - left) * seconds) / end);
  const failures = (x: number, y: number, count: number): string =>
    `<path d="M${x} ${y}v${-2 * count}h${xOf(1) - left - 1}V${y}" fill="${COLORS.behind}"/>`;
  const dot = (x: number, y: number): string => `<circle cx="${x}" cy="${y}" r="5" fill="${COLORS.ahead}"/>`;
  const elements = [
    heading(20, "One of three machines loses power, while a client sends 20 requests per second"),
    failures(left, 44, 6),
    label(left + 16, 43, "start", "failed requests in each second"),
    dot(left + 235, 39),
    label(left + 246, 43, "start", "all three replicas respond again"),
  ];
  let y = 44;
  for (const [name, rounds] of Map.groupBy(losses, ({ system, version }) => `${system} ${version.split("+")[0]}`)) {
    const [last, replaced] = (["lastFailure", "replaced"] as const).map((key) => median(rounds.map((it) => it[key])));
    elements.push(
      heading((y += row), `${name}: requests fail for ${last} s, all replicas respond after ${replaced} s (medians)`),
    );
    for (const loss of rounds) {
      y += row;
      const total = loss.failed.reduce((sum, count) => sum + count, 0);
      elements.push(
        label(8, y, "start", `${loss.killed} lost`),
        label(left - 12, y, "end", `${total} failed`),
        `<path d="M${left} ${y}H${RIGHT}" stroke="#bbb"/>`,
        ...loss.failed.map((count, second) => failures(xOf(second), y, count)),
        dot(xOf(loss.replaced), y),
        label(xOf(loss.replaced) + 11, y - 4, "start", `${loss.replaced} s`),
      );
    }
  }
  for (let tick = 0; tick <= end; tick += 10) elements.push(label(xOf(tick), y + 22, "middle", `${tick} s`));
  const limit =
    "Replicas are found through DNS. Virtual IPs were not measured: Swarm's need IPVS, which this kernel lacks.";
  return image(y + 58, [
    ...elements,
    label(left - 24, y + 22, "end", "time since the loss"),
    label(8, y + 48, "start", limit),
  ]);
}

/** A line of `tri bench compose`. Its value is that of Trireme, and its baseline that of Compose. */
interface Everyday extends Figure {
  readonly swarm?: number;
  readonly docker: string;
}

const SYSTEMS = [
  { name: "Trireme", key: "value", fill: COLORS.ahead },
  { name: "Compose", key: "baseline", fill: "#718096" },
  { name: "Swarm", key: "swarm", fill: "#cbd5e0" },
] as const;

/** Returns an SVG image with a row for each figure, and a column for each system. Each row has its own scale. */
export function renderEveryday(text: string): string {
  const lines = parseLines<Everyday>(text);
  const xOf = (column: number): number => 280 + 136 * column;
  const longest = 90;
  const rows = lines.flatMap((line, row) => {
    const y = TOP + 14 + row * ROW;
    const largest = Math.max(...SYSTEMS.map(({ key }) => line[key] ?? 0));
    const bars = SYSTEMS.flatMap(({ fill, key }, column) => {
      const value = line[key];
      if (value === undefined) return [];
      const width = Math.max(1, Math.round((longest * value) / largest));
      return [
        `<rect x="${xOf(column)}" y="${y}" width="${width}" height="13" fill="${fill}"/>`,
        label(xOf(column) + width + 4, y + 11, "start", value.toFixed(value < 1 ? 2 : value < 100 ? 1 : 0)),
      ];
    });
    return [label(xOf(0) - 12, y + 11, "end", `${line.figure}, ${line.unit}`), ...bars];
  });
  return image(TOP + 20 + lines.length * ROW, [
    heading(
      20,
      `One machine, beside Docker ${lines[0]!.docker.split("+")[0]}: medians of three rounds; less is better`,
    ),
    ...SYSTEMS.map(({ name }, column) => label(xOf(column), TOP + 4, "start", name)),
    ...rows,
  ]);
}

const RUSH = { width: 290, requests: 120, replicas: 60, arrivals: "#333", ready: "#718096" };

/** Returns the elements of one system: its requests above its replicas. `most` has the tops of the two scales. */
function rushPanel(rounds: readonly Round[], left: number, most: { requests: number; replicas: number }): string[] {
  const seconds = median(rounds.map(({ secondsToEnough }) => secondsToEnough));
  const failedPercent = median(rounds.map((one) => one.failedPercent));
  const { answers, arrivals, failed, ready, system } = rounds.find((one) => one.secondsToEnough === seconds)!;
  const xOf = (second: number): number => Math.round(left + (RUSH.width * second) / arrivals.length);
  const chart = (bottom: number, height: number, top: number, step: number) => {
    const yOf = (value: number): number => Math.round(bottom - (height * value) / top);
    const steps = (values: readonly number[]): string => values.map((one, i) => `V${yOf(one)}H${xOf(i + 1)}`).join("");
    return {
      grid: Array.from({ length: top / step + 1 }, (_, i) => i * step).flatMap((tick) => [
        `<path d="M${left} ${yOf(tick)}h${RUSH.width}" stroke="#e2e2e2"/>`,
        label(left - 6, yOf(tick) + 4, "end", String(tick)),
      ]),
      area: (values: readonly number[], fill: string, opacity: number): string =>
        `<path d="M${left} ${bottom}${steps(values)}V${bottom}" fill="${fill}" opacity="${opacity}"/>`,
      line: (values: readonly number[], stroke: string): string =>
        `<path d="M${left} ${yOf(values[0]!)}${steps(values)}" fill="none" stroke="${stroke}" stroke-width="1.5"/>`,
    };
  };
  const requests = chart(240, RUSH.requests, most.requests, most.requests / 2);
  const replicas = chart(330, RUSH.replicas, most.replicas, most.replicas / 3);
  const rushSeconds = arrivals.length - QUIET_SECONDS;
  const when = seconds < rushSeconds ? `after ${seconds} s` : `not within ${rushSeconds} s`;
  const ticks = Array.from({ length: Math.floor(rushSeconds / 15) + 1 }, (_, i) => 15 * i);
  return [
    `<text x="${left}" y="74" font-weight="bold">${system}</text>`,
    label(left, 90, "start", `${ENOUGH} replicas ${when}, ${Number(failedPercent.toFixed(1))} % failed`),
    label(left, 113, "start", "requests per second"),
    ...requests.grid,
    requests.area(failed, COLORS.behind, 0.6),
    requests.line(arrivals, RUSH.arrivals),
    requests.line(answers, COLORS.ahead),
    label(left, 263, "start", "ready replicas"),
    ...replicas.grid,
    replicas.area(ready, RUSH.ready, 0.6),
    ...ticks.map((tick) => label(xOf(QUIET_SECONDS + tick), 347, "middle", `${tick} s`)),
  ];
}

/** Returns an SVG image with a panel for each system of `tri bench rush`. It shows the round of the median time. */
export function renderRush(text: string): string {
  const rounds = parseLines<Round>(text).filter((line) => "system" in line);
  const systems = [...Map.groupBy(rounds, ({ system }) => system).values()];
  const topOf = (values: readonly number[], step: number): number => step * Math.ceil(Math.max(...values) / step);
  const rates = rounds.flatMap(({ answers, arrivals }) => [...answers, ...arrivals]);
  const sizes = rounds.flatMap(({ ready }) => ready);
  const most = { requests: topOf(rates, RUSH_RATE), replicas: topOf(sizes, 12) };
  const key = (x: number, height: number, fill: string, name: string): string[] => [
    `<rect x="${x}" y="${39 - height / 2}" width="16" height="${height}" fill="${fill}"/>`,
    label(x + 21, 43, "start", name),
  ];
  const method = `Medians of ${systems[0]!.length} rounds on one Trireme cluster.`;
  return image(380, [
    heading(20, `The load steps from ${QUIET_RATE} to ${RUSH_RATE} requests per second, and a replica serves 10`),
    ...key(40, 2, RUSH.arrivals, "arrivals"),
    ...key(130, 2, COLORS.ahead, "answers"),
    ...key(225, 10, `${COLORS.behind}99`, "arrivals that fail: visitors leave after 5 to 15 s"),
    ...systems.flatMap((own, column) => rushPanel(own, 40 + 345 * column, most)),
    label(8, 371, "start", `${method} Kubernetes' rules are a hand-written autoscaler on the same metric.`),
  ]);
}
