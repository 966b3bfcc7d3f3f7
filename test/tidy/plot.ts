/** Draws the output of `tri bench kubernetes save` in docs/data. `UPDATE=1 ./tri test tidy` writes the plot. */

const WIDTH = 690;
const ROW = 22;
const TOP = 44;
const [LEFT, RIGHT] = [260, 640];
const COLORS = { ahead: "#2b6cb0", behind: "#c05621" };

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

function rowsOf(title: string, text: string, unit: "1/s" | "s"): Row[] {
  const lines = text
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line) as Line);
  const { kubernetes, servers, isSmall } = lines[0]!.setup!;
  const size = `${servers} server${servers === 1 ? "" : "s"}${isSmall ? ", small run" : ""}`;
  return [
    { text: `${title} (${kubernetes}, ${size})` },
    ...lines
      .filter((line) => line.unit === unit)
      .map(({ figure, ratio }) => ({ text: figure, factor: unit === "s" ? 1 / ratio : ratio })),
  ];
}

const label = (x: number, y: number, anchor: string, text: string): string =>
  `<text x="${x}" y="${y}" text-anchor="${anchor}">${text}</text>`;

function bar(factor: number, y: number, xOf: (factor: number) => number): string[] {
  const isAhead = factor >= 1;
  const [from, to] = [xOf(1), xOf(factor)];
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
  const [low, high] = [Math.floor(Math.min(-1, ...exponents)), Math.ceil(Math.max(2, ...exponents))];
  const xOf = (factor: number): number =>
    Math.round(LEFT + ((RIGHT - LEFT) * (Math.log2(factor) - low)) / (high - low));
  const bottom = TOP + rows.length * ROW;
  const axis = Array.from({ length: high - low + 1 }, (_, i) => 2 ** (low + i)).flatMap((tick) => [
    `<path d="M${xOf(tick)} ${TOP - 8}V${bottom}" stroke="${tick === 1 ? "#333" : "#ddd"}"/>`,
    label(xOf(tick), bottom + 16, "middle", `${tick}×`),
  ]);
  const bars = rows.flatMap(({ text, factor }, row) => {
    const y = TOP + row * ROW;
    if (factor === undefined) return [`<text x="8" y="${y + 11}" font-weight="bold">${text}</text>`];
    return [label(LEFT - 40, y + 11, "end", text), ...bar(factor, y, xOf)];
  });
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${bottom + 28}" font-family="sans-serif" font-size="12">`,
    `<rect width="100%" height="100%" fill="#fff"/>`,
    label(xOf(1) - 10, 24, "end", "← Kubernetes is faster"),
    label(xOf(1) + 10, 24, "start", "Trireme is faster →"),
    ...axis,
    ...bars,
    "</svg>\n",
  ].join("\n");
}
