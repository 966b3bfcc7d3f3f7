import type { ProjectRevision } from "@trireme/api";
import { useEffect, useRef } from "react";
import uPlot from "uplot";
import { useStore } from "../api/store.ts";
import { formatMoment, printable } from "../model/format.ts";
import { type Bounds, PERIODS, spikeNear } from "../model/range.ts";
import type { Series } from "../model/series.ts";
import { isDark } from "./theme.ts";

interface ChartProps {
  readonly label: string;
  /** Milliseconds since the epoch. */
  readonly times: readonly number[];
  readonly series: readonly Series[];
  /** Horizontal lines, such as a limit. */
  readonly marks: readonly { readonly name: string; readonly value: number }[];
  readonly format: (value: number) => string;
  /** The least value at the top of the axis. */
  readonly least?: number | undefined;
  /** Whether ticks are powers of two. */
  readonly binary: boolean;
  /** Vertical lines. */
  readonly releases?: readonly ProjectRevision[] | undefined;
  /** Receives the time of a click. */
  readonly onSelect?: ((bounds: Bounds) => void) | undefined;
}

const HEIGHT_PX = 200;
const CLICK_TOLERANCE_PX = 6;
const COLOURS = 6;
const POWERS_OF_TWO = Array.from({ length: 44 }, (_, i) => 2 ** i);

export function Chart(props: ChartProps) {
  const { label, times, series, marks } = props;
  const parent = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(undefined);
  const data = [times, ...series.map(({ values }) => values), ...marks.map(({ value }) => times.map(() => value))];
  const names = [...series, ...marks].map(({ name }) => name).join();
  const dark = useStore(isDark);
  // The plot outlives the properties that it was created with.
  const latest = useRef(props);
  latest.current = props;
  useEffect(() => {
    const element = parent.current!;
    const options = optionsOf(props, element);
    options.hooks = {
      draw: [(drawn) => drawReleases(drawn, latest.current.releases ?? [], colourOf(element, "ending"))],
    };
    const own = (plot.current = new uPlot(options, data as uPlot.AlignedData, element));
    own.over.addEventListener("click", (event) => select(own, latest.current, event));
    const observer = new ResizeObserver(() => own.setSize({ width: element.clientWidth, height: HEIGHT_PX }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      own.destroy();
    };
  }, [names, dark]);
  useEffect(() => plot.current?.setData(data as uPlot.AlignedData));
  return <div className={props.onSelect ? "chart selectable" : "chart"} ref={parent} role="img" aria-label={label} />;
}

function select(plot: uPlot, { onSelect, series, times }: ChartProps, { clientX }: MouseEvent): void {
  const left = clientX - plot.over.getBoundingClientRect().left;
  const time = plot.posToVal(left, "x");
  const values = series.map((one) => one.values);
  onSelect?.(spikeNear(times, values, time, plot.posToVal(left + CLICK_TOLERANCE_PX, "x") - time));
}

/** Draws a line for each release. Its label stands in the time in which the release ran, if there is room. */
function drawReleases(plot: uPlot, releases: readonly ProjectRevision[], colour: string): void {
  const { bbox, ctx } = plot;
  const { pxRatio } = uPlot;
  let nextX = Infinity;
  for (const { commit = "", revision, rollback, time } of releases.toReversed()) {
    const x = Math.round(plot.valToPos(Date.parse(time), "x", true));
    if (x < bbox.left || x > bbox.left + bbox.width) continue;
    ctx.save();
    ctx.fillStyle = colour;
    ctx.fillRect(x, bbox.top, pxRatio, bbox.height);
    if (nextX - x > 12 * pxRatio) {
      ctx.font = `${11 * pxRatio}px Inter, sans-serif`;
      ctx.textAlign = "right";
      ctx.textBaseline = "top";
      ctx.translate(x + 2 * pxRatio, bbox.top);
      ctx.rotate(-Math.PI / 2);
      ctx.fillText(`${rollback ? "rollback to" : "revision"} ${revision}  ${printable(commit.slice(0, 7))}`, 0, 0);
    }
    ctx.restore();
    nextX = x;
  }
}

/** A canvas does not resolve variables. */
function colourOf(element: HTMLElement, name: string): string {
  element.style.outlineColor = `var(--${name})`;
  return getComputedStyle(element).outlineColor;
}

/** Returns the day for a tick at midnight, and otherwise the time. */
function formatTick(time: number, stepMs: number): string {
  const date = new Date(time);
  if (stepMs >= PERIODS["1h"] && date.getHours() === 0)
    return date.toLocaleDateString([], { weekday: "short", day: "numeric" });
  return date.toLocaleTimeString([], { timeStyle: stepMs < 60_000 ? "medium" : "short", hourCycle: "h23" });
}

function optionsOf({ series, marks, format, least = 4, binary }: ChartProps, element: HTMLElement): uPlot.Options {
  const colour = (name: string): string => colourOf(element, name);
  const axis = { stroke: colour("muted"), font: "11px Inter, sans-serif", ticks: { show: false } };
  const value = (plot: uPlot, at: number | null, index: number, cursor: number | null): string => {
    const shown = cursor === null ? [...plot.data[index]!].findLast((one) => one !== null) : at;
    return shown === null || shown === undefined ? "–" : format(shown);
  };
  return {
    ms: 1,
    width: element.clientWidth,
    height: HEIGHT_PX,
    cursor: { y: false, drag: { x: false } },
    scales: { y: { range: (_, __, max) => [0, Math.max(max ?? 0, least) * 1.1] } },
    axes: [
      {
        ...axis,
        size: 28,
        space: 80,
        grid: { show: false },
        values: (_, ticks, __, ___, step) => ticks.map((one) => formatTick(one, step)),
      },
      {
        ...axis,
        size: 84,
        grid: { stroke: colour("line"), width: 1 },
        values: (_, ticks) => ticks.map(format),
        ...(binary && { incrs: POWERS_OF_TWO }),
      },
    ],
    series: [
      { label: "Time", value: (_, at) => (at === null ? "latest" : formatMoment(at)) },
      ...series.map(({ name }, i) => ({
        label: name,
        value,
        width: 1.5,
        stroke: colour(`series-${i % COLOURS}`),
        points: { show: false },
      })),
      ...marks.map(({ name }) => ({
        label: name,
        value,
        dash: [5, 4],
        stroke: colour(name === "limit" ? "failed" : "muted"),
        points: { show: false },
      })),
    ],
  };
}
