import type { UsageQuery } from "@trireme/history";
import { useUsageHistory } from "../api/records.ts";
import { type Amounts, MEASURES } from "../model/amounts.ts";
import { Chart } from "./deferred.tsx";
import { Empty, Loading, PERIODS, type Period, Problems } from "./page.tsx";

/** More lines cannot be distinguished. */
const MAX_SERIES = 6;

interface UsageProps {
  readonly query: UsageQuery;
  readonly period: Period;
  /** Lines to compare with, by name. Zero is left out. */
  readonly marks: Readonly<Record<string, Amounts>>;
}

/** Charts of the CPU and memory of pods or nodes. */
export function UsageCharts({ query, period, marks }: UsageProps) {
  const { data, error, isLoading } = useUsageHistory({ ...query, last: PERIODS[period] });
  if (isLoading) return <Loading />;
  if (data === undefined)
    return error ? <Problems error={error} /> : <Empty title="You have no permission to read usage." />;
  const count = data.series[0]?.cpuMillicores.length ?? 0;
  const lastOf = ({ memoryBytes }: (typeof data.series)[number]): number =>
    memoryBytes.findLastIndex((one) => one !== null);
  const first = Math.min(
    ...data.series.map(({ memoryBytes }) => memoryBytes.findIndex((one) => one !== null)).filter((at) => at >= 0),
  );
  if (!(count - first >= 2)) return <Empty title="No usage has been measured yet." />;
  const times = Array.from({ length: count }, (_, i) => data.start + i * data.stepMs).slice(first);
  const shown = data.series
    .toSorted((a, b) => lastOf(b) - lastOf(a))
    .slice(0, MAX_SERIES)
    .toSorted((a, b) => a.name.localeCompare(b.name));
  return (
    <>
      <Problems problems={data.problems} />
      <div className="charts">
        {MEASURES.map(({ key, name, format }) => (
          <div key={key}>
            <h3>
              {name}
              {shown.length < data.series.length && (
                <span className="muted">
                  {" "}
                  · the latest {shown.length} of {data.series.length}
                </span>
              )}
            </h3>
            <Chart
              label={`${name} in the last ${period}`}
              {...{ times, format }}
              binary={key === "memory"}
              series={shown.map((one) => ({
                name: one.name,
                values: (key === "cpu" ? one.cpuMillicores : one.memoryBytes).slice(first),
              }))}
              marks={Object.entries(marks).flatMap(([mark, amounts]) =>
                amounts[key] > 0 ? { name: mark, value: amounts[key] } : [],
              )}
            />
          </div>
        ))}
      </div>
    </>
  );
}
