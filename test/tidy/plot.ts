/** Draws the comparison with Kubernetes in docs/measurements.md. `UPDATE=1 ./tri test tidy` writes the plot. */

const WIDTH = 690;
const ROW = 34;
const TOP = 44;
const TICKS = [0.5, 1, 2, 4];
const COLORS = { ahead: "#2b6cb0", behind: "#c05621" };

/** Maps a ratio to a position. The scale is logarithmic, so that half and double have bars of equal length. */
const xOf = (ratio: number): number => Math.round(390 + 130 * Math.log2(ratio));

const label = (x: number, y: number, anchor: string, text: string): string =>
  `<text x="${x}" y="${y}" text-anchor="${anchor}">${text}</text>`;

function bar(ratio: number, y: number): string[] {
  const isAhead = ratio >= 1;
  const [from, to] = [xOf(1), xOf(ratio)];
  const fill = isAhead ? COLORS.ahead : COLORS.behind;
  return [
    `<rect x="${Math.min(from, to)}" y="${y}" width="${Math.abs(to - from)}" height="11" fill="${fill}"/>`,
    label(to + (isAhead ? 4 : -4), y + 10, isAhead ? "start" : "end", ratio.toFixed(2)),
  ];
}

/** Returns an SVG image with a bar for each ratio in the page's first table. */
export function renderPlot(page: string): string {
  const lines = /(?:^\|.*\n)+/m.exec(page)![0].trim().split("\n").slice(2);
  const bottom = TOP + lines.length * ROW;
  const axis = TICKS.flatMap((tick) => [
    `<path d="M${xOf(tick)} ${TOP - 8}V${bottom}" stroke="${tick === 1 ? "#333" : "#ddd"}"/>`,
    label(xOf(tick), bottom + 16, "middle", `${tick}×`),
  ]);
  const rows = lines.flatMap((line, row) => {
    const [name, , , ...ratios] = line.replaceAll("*", "").split("|").slice(1, -1);
    const y = TOP + row * ROW;
    return [
      label(210, y + 16, "end", name!.trim()),
      ...ratios.flatMap((ratio, run) => bar(Number(ratio), y + 13 * run)),
    ];
  });
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${bottom + 28}" font-family="sans-serif" font-size="12">`,
    `<rect width="100%" height="100%" fill="#fff"/>`,
    label(xOf(1) - 10, 24, "end", "← Kubernetes is faster"),
    label(xOf(1) + 10, 24, "start", "Trireme is faster → (two runs)"),
    ...axis,
    ...rows,
    "</svg>\n",
  ].join("\n");
}
