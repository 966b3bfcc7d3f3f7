import type { ProjectRevision } from "@trireme/api";
import {
  REQUEST_LOG,
  type SeriesHistory,
  TRAFFIC_PATH,
  type TrafficHistory,
  USAGE_PATH,
  type UsageHistory,
  type UsageQuery,
  VOLUME_USAGE_PATH,
  type VolumeHistory,
} from "@trireme/history";
import { useTraffic } from "../api/lists.ts";
import { useSeries } from "../api/records.ts";
import { type Amounts, MEASURES } from "../model/amounts.ts";
import { formatBytes } from "../model/format.ts";
import { type Workload, referencedNames } from "../model/projects.ts";
import type { Bounds, Range } from "../model/range.ts";
import { linesOf } from "../model/series.ts";
import { trafficTo } from "../model/traffic.ts";
import { Chart } from "./deferred.tsx";
import { Card, Empty, Loading, Problems } from "./page.tsx";

/** The axis of time that the charts of a page share. */
export interface TimeAxis {
  readonly range: Range;
  readonly releases?: readonly ProjectRevision[];
  readonly onSelect?: (bounds: Bounds, container: string | undefined) => void;
}

/** One chart, with a line for each series. */
interface Measure<F extends string> {
  readonly name: string;
  readonly field: F;
  readonly format: (value: number) => string;
  /** The least value at the top of the axis. */
  readonly least?: number;
  /** The container whose log explains a spike. All containers if unset. */
  readonly container?: string;
  readonly marks?: readonly { readonly name: string; readonly value: number }[];
}

const short = (value: number): string =>
  Number(value.toPrecision(3)).toLocaleString("en", { maximumFractionDigits: 3 });
const formatMs = (ms: number): string => (ms < 1000 ? `${short(ms)} ms` : `${short(ms / 1000)} s`);

const TRAFFIC = [
  { name: "Requests per second", field: "requestsPerSecond", format: short, least: 0.1 },
  {
    name: "Errors (5xx) per second",
    field: "errorsPerSecond",
    format: short,
    least: 0.1,
    container: REQUEST_LOG.container,
  },
  { name: "Mean response time", field: "latencyMs", format: formatMs },
] as const;
const VOLUMES = [{ name: "Used space", field: "usedBytes", format: formatBytes }] as const;

/** Returns undefined if there are too few values for a line. The first measure shows where a series has values. */
function chartsOf<F extends string>(data: SeriesHistory<F>, measures: readonly Measure<F>[], axis: TimeAxis) {
  const valuesOf = (one: (typeof data.series)[number]) => one[measures[0]!.field];
  const count = Math.max(0, ...data.series.map((one) => valuesOf(one).length));
  const first = Math.min(
    ...data.series.map((one) => valuesOf(one).findIndex((value) => value !== null)).filter((at) => at >= 0),
  );
  if (!(count - first >= 2)) return undefined;
  const times = Array.from({ length: count }, (_, i) => data.start + i * data.stepMs).slice(first);
  return (
    <>
      <Problems problems={data.problems} />
      <div className="charts">
        {measures.map(({ field, name, format, least, container, marks = [] }) => (
          <div key={field}>
            <h3>{name}</h3>
            <Chart
              label={name}
              releases={axis.releases}
              onSelect={axis.onSelect && ((bounds) => axis.onSelect?.(bounds, container))}
              times={times}
              format={format}
              least={least}
              marks={marks}
              binary={format === formatBytes}
              series={linesOf(data.series.map((one) => ({ name: one.name, values: one[field].slice(first) })))}
            />
          </div>
        ))}
      </div>
    </>
  );
}

interface UsageProps {
  readonly query: UsageQuery;
  readonly axis: TimeAxis;
  /** Lines to compare with, by name. Zero is left out. */
  readonly marks: Readonly<Record<string, Amounts>>;
}

/** Charts of the CPU and memory of pods or nodes. */
export function UsageCharts({ query, axis, marks }: UsageProps) {
  const { data, error, isLoading } = useSeries<UsageHistory>(USAGE_PATH, { ...query, range: axis.range });
  if (isLoading) return <Loading />;
  if (data === undefined)
    return error ? <Problems error={error} /> : <Empty title="You have no permission to read usage." />;
  const measures = MEASURES.map(({ key, name, format }) => ({
    name,
    format,
    field: key === "cpu" ? ("cpuMillicores" as const) : ("memoryBytes" as const),
    marks: Object.entries(marks).flatMap(([mark, { [key]: value }]) => (value > 0 ? { name: mark, value } : [])),
  }));
  return chartsOf(data, measures, axis) ?? <Empty title="No usage was measured in this period." />;
}

interface WorkloadsProps {
  readonly namespace: string;
  readonly workloads: readonly Workload[];
  readonly axis: TimeAxis;
}

/** A card with the requests that Ingresses route to the workloads. Absent if there were none. */
export function RequestCharts({ namespace, workloads, axis }: WorkloadsProps) {
  const names = trafficTo(workloads, useTraffic()).services.map(({ metadata }) => metadata.name);
  const { data } = useSeries<TrafficHistory>(TRAFFIC_PATH, { namespace, range: axis.range }, names.length > 0);
  const charts = data && chartsOf(only(data, names), TRAFFIC, axis);
  return charts && <Card title="Requests">{charts}</Card>;
}

/** A card with the size of the workloads' volumes. Absent if none has been measured. */
export function VolumeCharts({ namespace, workloads, axis }: WorkloadsProps) {
  const names = workloads.flatMap((one) => referencedNames(one).claims);
  const { data } = useSeries<VolumeHistory>(VOLUME_USAGE_PATH, { namespace, range: axis.range }, names.length > 0);
  const charts = data && chartsOf(only(data, names), VOLUMES, axis);
  return charts && <Card title="Volumes">{charts}</Card>;
}

function only<F extends string>(data: SeriesHistory<F>, names: readonly string[]): SeriesHistory<F> {
  return { ...data, series: data.series.filter(({ name }) => names.includes(name)) };
}
