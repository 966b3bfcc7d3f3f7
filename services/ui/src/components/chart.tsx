import { Tooltip } from "@base-ui/react/tooltip";
import type { ProjectRevision } from "@trireme/api";
import { useEffect, useRef, useState } from "react";
import uPlot from "uplot";
import { useStore } from "../api/store.ts";
import { counted, formatMoment } from "../model/format.ts";
import { type Bounds, PERIODS, around, spikeNear, ticksOf } from "../model/range.ts";
import type { Values } from "../model/series.ts";
import { Release } from "./range.tsx";
import { isDark } from "./theme.ts";

export interface ChartLine {
  readonly name: string;
  readonly values: Values;
  /**
   * An `area` is filled, and its shortfall from the line before it is shaded. `replicas` have a scale of their own, in a
   * lane below the other lines.
   */
  readonly style?: "area" | "dashed" | "replicas" | undefined;
  /** The name of a variable of the style sheet. By default, each line has the next colour. */
  readonly colour?: string | undefined;
}

export interface ChartProps {
  readonly label: string;
  /** Milliseconds since the epoch. */
  readonly times: readonly number[];
  readonly lines: readonly ChartLine[];
  readonly format: (value: number) => string;
  /** The least value at the top of the axis. */
  readonly least?: number | undefined;
  /** Whether ticks are powers of two. */
  readonly binary: boolean;
  readonly releases?: readonly ProjectRevision[] | undefined;
  /** Receives the time of a click. */
  readonly onSelect?: ((bounds: Bounds) => void) | undefined;
}

const HEIGHT_PX = 180;
const LANE_PX = 64;
/** The share of a plot's height that its lane takes, and the share that separates the lane from the other lines. */
const LANE = 0.22;
const GAP = 0.1;
const AXIS_PX = 72;
const RIGHT_PX = 24;
/** The side of the button of a release, as in the style sheet. */
const TICK_PX = 24;
const CLICK_TOLERANCE_PX = 6;
const COLOURS = 6;
const POWERS_OF_TWO = Array.from({ length: 44 }, (_, i) => 2 ** i);

export function Chart(props: ChartProps) {
  const { label, times, lines, releases = [], onSelect } = props;
  const parent = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(undefined);
  const [width, setWidth] = useState(0);
  const data = [times, ...lines.map(({ values }) => values)] as uPlot.AlignedData;
  const names = lines.map(({ name }) => name).join();
  const dark = useStore(isDark);
  // The plot outlives the properties that it was created with.
  const latest = useRef(props);
  latest.current = props;
  useEffect(() => {
    const element = parent.current!;
    const own = (plot.current = new uPlot(optionsOf(props, element), data, element));
    own.over.addEventListener("click", (event) => select(own, latest.current, event));
    const observer = new ResizeObserver(() => {
      own.setSize({ width: element.clientWidth, height: own.height });
      setWidth(element.clientWidth - AXIS_PX - RIGHT_PX);
    });
    observer.observe(element);
    return () => {
      observer.disconnect();
      own.destroy();
    };
  }, [names, dark]);
  useEffect(() => plot.current?.setData(data));
  return (
    <div className={onSelect ? "chart selectable" : "chart"}>
      <div ref={parent} role="img" aria-label={label} />
      {ticksOf(releases, times, width, TICK_PX).map((tick) => (
        <ReleaseTick key={tick.releases[0]!.time} {...tick} onSelect={onSelect} />
      ))}
    </div>
  );
}

function ReleaseTick({ left, releases, onSelect }: ReturnType<typeof ticksOf>[number] & Pick<ChartProps, "onSelect">) {
  return (
    <Tooltip.Root>
      <Tooltip.Trigger
        delay={0}
        className="release-tick"
        style={{ left: AXIS_PX + left }}
        onClick={() => onSelect?.(around(releases))}
      >
        <span className="visually-hidden">
          {releases.map((one, index) => (
            <Release key={index} of={one} />
          ))}
        </span>
      </Tooltip.Trigger>
      <Tooltip.Portal>
        <Tooltip.Positioner className="layer" sideOffset={2}>
          <Tooltip.Popup className="tooltip" aria-hidden="true">
            {releases.map((one, index) => (
              <p key={index}>
                <Release of={one} />
              </p>
            ))}
          </Tooltip.Popup>
        </Tooltip.Positioner>
      </Tooltip.Portal>
    </Tooltip.Root>
  );
}

function select(plot: uPlot, { onSelect, lines, times }: ChartProps, { clientX }: MouseEvent): void {
  const left = clientX - plot.over.getBoundingClientRect().left;
  const time = plot.posToVal(left, "x");
  const values = lines.filter(({ style }) => style === undefined).map((one) => one.values);
  onSelect?.(spikeNear(times, values, time, plot.posToVal(left + CLICK_TOLERANCE_PX, "x") - time));
}

/** A canvas does not resolve variables. */
function colourOf(element: HTMLElement, name: string, opacity = 1): string {
  element.style.outlineColor = `color-mix(in srgb, var(--${name}) ${100 * opacity}%, transparent)`;
  return getComputedStyle(element).outlineColor;
}

/** Returns the day for a tick at midnight, and otherwise the time. */
function formatTick(time: number, stepMs: number): string {
  const date = new Date(time);
  if (stepMs >= PERIODS["1h"] && date.getHours() === 0)
    return date.toLocaleDateString([], { weekday: "short", day: "numeric" });
  return date.toLocaleTimeString([], { timeStyle: stepMs < 60_000 ? "medium" : "short", hourCycle: "h23" });
}

function seriesOf(line: ChartLine, index: number, format: ChartProps["format"], element: HTMLElement): uPlot.Series {
  const { name, style, colour = `series-${index % COLOURS}` } = line;
  const isLane = style === "replicas";
  return {
    label: name,
    value(plot, at, own, cursor) {
      const shown = cursor === null ? [...plot.data[own]!].findLast((one) => one !== null) : at;
      return shown === null || shown === undefined ? "–" : (isLane ? String : format)(shown);
    },
    width: style === undefined ? 1.75 : 1,
    stroke: colourOf(element, colour),
    points: { show: false },
    ...(style === "dashed" && { dash: [5, 4] }),
    ...((style === "area" || isLane) && { fill: colourOf(element, colour, 0.18), fillTo: 0 }),
    ...(isLane && { scale: "lane", paths: uPlot.paths.stepped!({ align: 1 }) }),
  };
}

function optionsOf({ lines, format, least = 4, binary }: ChartProps, element: HTMLElement): uPlot.Options {
  const lane = lines.findIndex(({ style }) => style === "replicas");
  const area = lines.findIndex(({ style }) => style === "area");
  const hasLane = lane >= 0;
  const hasLines = lines.some(({ style }) => style !== "replicas");
  const axis = { stroke: colourOf(element, "muted"), font: "11px Inter, sans-serif", ticks: { show: false } };
  const grid = { stroke: colourOf(element, "line"), width: 1 };
  const range: uPlot.Range.Function = (_, __, max) => {
    const top = Math.max(max ?? 0, least) * 1.1;
    return [hasLane ? top - top / (1 - LANE - GAP) : 0, top];
  };
  const isShown = (_: uPlot, ticks: number[]) => ticks.map((one) => (one >= 0 ? one : null));
  return {
    ms: 1,
    width: element.clientWidth,
    height: hasLane && hasLines ? HEIGHT_PX + LANE_PX : HEIGHT_PX,
    padding: [TICK_PX - 6, RIGHT_PX, 0, 0],
    cursor: { y: false, drag: { x: false } },
    scales: { y: { range }, lane: { range: (_, __, max) => [0, (max ?? 1) / (hasLines ? LANE : 0.9)] } },
    axes: [
      {
        ...axis,
        size: 28,
        space: 80,
        grid: { show: false },
        values: (_, ticks, __, ___, step) => ticks.map((one) => formatTick(one, step)),
      },
      // Both vertical axes share one margin.
      {
        ...axis,
        show: hasLane,
        scale: "lane",
        size: hasLines ? 0 : AXIS_PX,
        grid,
        splits: (plot) => [0, Math.max(...[...plot.data[lane + 1]!].map(Number))],
        values: (_, ticks) => ticks.map((one) => (one > 0 ? counted(one, "replica") : null)),
      },
      {
        ...axis,
        show: hasLines,
        scale: "y",
        size: AXIS_PX,
        grid: { ...grid, filter: isShown },
        filter: isShown,
        values: (_, ticks) => ticks.map((one) => (one === null ? null : format(one))),
        ...(binary && { incrs: POWERS_OF_TWO }),
      },
    ],
    bands: area > 0 ? [{ series: [area, area + 1], fill: colourOf(element, "failed", 0.14) }] : [],
    series: [
      { label: "Time", value: (_, at) => (at === null ? "latest" : formatMoment(at)) },
      ...lines.map((line, index) => seriesOf(line, index, format, element)),
    ],
  };
}
