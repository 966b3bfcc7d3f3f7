import type { ProjectRevision } from "@trireme/api";
import { USAGE_PATH, type UsageHistory, type UsageQuery } from "@trireme/history";
import { useSeries } from "../api/records.ts";
import { type Amounts, MEASURES } from "../model/amounts.ts";
import { formatBytes } from "../model/format.ts";
import type { Bounds, Range } from "../model/range.ts";
import { type Line, aligned, combined, highest, mean, replicasOf } from "../model/series.ts";
import type { ChartLine, ChartProps } from "./chart.tsx";
import { Chart } from "./deferred.tsx";
import { Empty, Loading, Problems } from "./page.tsx";

/** The axis of time that the charts of a page share. */
export interface TimeAxis {
  readonly range: Range;
  readonly releases?: readonly ProjectRevision[];
  readonly onSelect?: (bounds: Bounds, container: string | undefined) => void;
}

export interface Figure extends Pick<ChartProps, "label" | "format" | "least"> {
  readonly lines: readonly (Line & ChartLine)[];
  /** Horizontal lines, such as a limit. */
  readonly marks?: readonly { readonly name: string; readonly value: number }[];
  /** The container whose log explains a spike. All containers if unset. */
  readonly container?: string;
}

/** Returns undefined if there are too few values for a line. */
export function chartOf({ lines, marks = [], container, ...figure }: Figure, { releases, onSelect }: TimeAxis) {
  const { times, columns } = aligned(lines);
  if (times.length === 0) return undefined;
  const horizontal = marks.map(({ name, value }): ChartLine => ({
    name,
    values: times.map(() => value),
    style: "dashed",
    colour: name === "limit" ? "failed" : "muted",
  }));
  return (
    <Chart
      {...figure}
      times={times}
      lines={[...lines.map((line, i) => ({ ...line, values: columns[i]! })), ...horizontal]}
      binary={figure.format === formatBytes}
      releases={releases}
      onSelect={onSelect && ((bounds) => onSelect(bounds, container))}
    />
  );
}

/** Returns the charts side by side, or undefined if none has enough values. */
export function chartsOf(figures: readonly Figure[], axis: TimeAxis) {
  const charts = figures.flatMap((figure) => {
    const chart = chartOf(figure, axis);
    if (chart === undefined) return [];
    return (
      <div key={figure.label}>
        <h3>{figure.label}</h3>
        {chart}
      </div>
    );
  });
  return charts.length > 0 ? <div className="charts">{charts}</div> : undefined;
}

export const NO_USAGE = <Empty title="No usage was measured in this period." />;

interface UsageProps {
  /** Selects a node, a pod, or the replicas of one workload. */
  readonly query: UsageQuery;
  readonly axis: TimeAxis;
  /** Lines to compare with, by name. Zero is left out. */
  readonly marks: Readonly<Record<string, Amounts>>;
}

/** Charts of CPU and memory. Of several replicas they show the highest, since a limit applies to each. */
export function UsageCharts({ query, axis, marks }: UsageProps) {
  const { data, error, isLoading } = useSeries<UsageHistory>(USAGE_PATH, { ...query, range: axis.range });
  if (isLoading) return <Loading />;
  if (data === undefined)
    return error ? <Problems error={error} /> : <Empty title="You have no permission to read usage." />;
  const { start, stepMs, series, problems } = data;
  const hasReplicas = replicasOf(data).values.some((count) => count !== null && count > 1);
  const reducers = hasReplicas ? { "highest replica": highest, "mean of replicas": mean } : { used: highest };
  const figures = MEASURES.map(({ key, field, name: label, format }): Figure => {
    const columns = series.map((one) => one[field]);
    return {
      label,
      format,
      lines: Object.entries(reducers).map(([name, reduce]) => ({
        name,
        start,
        stepMs,
        values: combined(columns, reduce),
      })),
      marks: Object.entries(marks).flatMap(([name, { [key]: value }]) => (value > 0 ? { name, value } : [])),
    };
  });
  return (
    <>
      <Problems problems={problems} />
      {chartsOf(figures, axis) ?? NO_USAGE}
    </>
  );
}
