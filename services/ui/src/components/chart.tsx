import { useEffect, useRef } from "react";
import uPlot from "uplot";
import { useStore } from "../api/store.ts";
import { isDark } from "./theme.ts";

interface ChartProps {
  readonly label: string;
  /** Milliseconds since the epoch. */
  readonly times: readonly number[];
  readonly series: readonly { readonly name: string; readonly values: readonly (number | null)[] }[];
  /** Horizontal lines, such as a limit. */
  readonly marks: readonly { readonly name: string; readonly value: number }[];
  readonly format: (value: number) => string;
  /** The least value at the top of the axis. */
  readonly least?: number | undefined;
  /** Whether ticks are powers of two. */
  readonly binary: boolean;
}

const HEIGHT_PX = 200;
const COLOURS = 6;
const POWERS_OF_TWO = Array.from({ length: 44 }, (_, i) => 2 ** i);

export function Chart(props: ChartProps) {
  const { label, times, series, marks } = props;
  const parent = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(undefined);
  const data = [times, ...series.map(({ values }) => values), ...marks.map(({ value }) => times.map(() => value))];
  const names = [...series, ...marks].map(({ name }) => name).join();
  const dark = useStore(isDark);
  useEffect(() => {
    const element = parent.current!;
    const own = (plot.current = new uPlot(optionsOf(props, element), data as uPlot.AlignedData, element));
    const observer = new ResizeObserver(() => own.setSize({ width: element.clientWidth, height: HEIGHT_PX }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      own.destroy();
    };
  }, [names, dark]);
  useEffect(() => plot.current?.setData(data as uPlot.AlignedData));
  return <div className="chart" ref={parent} role="img" aria-label={label} />;
}

function optionsOf({ series, marks, format, least = 4, binary }: ChartProps, element: HTMLElement): uPlot.Options {
  // A canvas does not resolve variables.
  const colour = (name: string): string => {
    element.style.outlineColor = `var(--${name})`;
    return getComputedStyle(element).outlineColor;
  };
  const axis = { stroke: colour("muted"), font: "11px Inter, sans-serif", ticks: { show: false } };
  const value = (plot: uPlot, at: number | null, index: number, cursor: number | null): string => {
    const shown = cursor === null ? [...plot.data[index]!].findLast((one) => one !== null) : at;
    return shown === null || shown === undefined ? "–" : format(shown);
  };
  const clock = (time: number, seconds: boolean): string =>
    new Date(time).toLocaleTimeString([], { timeStyle: seconds ? "medium" : "short", hourCycle: "h23" });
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
        values: (_, ticks, __, ___, step) => ticks.map((one) => clock(one, step < 60_000)),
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
      { label: "Time", value: (_, at) => (at === null ? "latest" : clock(at, true)) },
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
