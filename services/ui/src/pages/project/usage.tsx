import type { Project } from "@trireme/api";
import { REQUEST_LOG, USAGE_PATH, type UsageHistory, VOLUME_USAGE_PATH, type VolumeHistory } from "@trireme/history";
import type { ReactNode } from "react";
import { useSeries, useSeriesOfEach } from "../../api/records.ts";
import { Card, Loading, Problems } from "../../components/page.tsx";
import { RangeChoice, RangeReleases, useRange } from "../../components/range.tsx";
import { NO_USAGE, type TimeAxis, UsageCharts, chartsOf } from "../../components/usage.tsx";
import { MEASURES, amountsOfPod } from "../../model/amounts.ts";
import { formatBytes, formatMs, formatRate } from "../../model/format.ts";
import { type LoadedWorkload, type Requests, chartable } from "../../model/load.ts";
import { type ProjectView, type Workload, podQueryOf, referenceTo, referencedNames } from "../../model/projects.ts";
import { linesOf, totalUsageOf } from "../../model/series.ts";
import { LoadChart, useAxis, useLoad } from "./load.tsx";

/** Each takes a request to all nodes. */
const MAX_COMPARED = 16;

interface UsageProps {
  readonly project: ProjectView;
  readonly record: Project | undefined;
  /** Unset for all workloads. */
  readonly selected: Workload | undefined;
  /** The control that selects a workload. */
  readonly choice: ReactNode;
}

export function Usage({ project, record, selected, choice }: UsageProps) {
  const { namespace } = project;
  const axis = useAxis(project, record, useRange());
  const load = useLoad(project, axis.range);
  const workloads = load.workloads.filter(({ object }) => selected === undefined || object === selected.object);
  const [busiest] = chartable(workloads);
  return (
    <>
      <div className="toolbar">
        {choice}
        <RangeChoice />
        <span className="muted">Click a chart to read the logs of that time.</span>
      </div>
      <RangeReleases releases={axis.releases ?? []} range={axis.range} />
      <Problems problems={load.problems} />
      {busiest && <LoadChart workload={busiest} axis={axis} />}
      <RequestCharts namespace={namespace} workloads={workloads} axis={axis} />
      <Card title="CPU and memory">
        {workloads.length === 1 ? (
          <ReplicaCharts key={referenceTo(workloads[0]!)} workload={workloads[0]!} axis={axis} />
        ) : (
          <ComparedCharts namespace={namespace} workloads={workloads} axis={axis} />
        )}
      </Card>
      <VolumeCharts namespace={namespace} workloads={workloads} axis={axis} />
    </>
  );
}

interface ChartsProps {
  readonly namespace: string;
  readonly workloads: readonly LoadedWorkload[];
  readonly axis: TimeAxis;
}

/** Absent if the workloads had no requests. */
function RequestCharts({ workloads, axis }: ChartsProps) {
  const lines = (figure: keyof Requests) =>
    linesOf(
      workloads.flatMap(({ object, requests }) =>
        requests ? { ...requests[figure], name: object.metadata.name } : [],
      ),
    );
  const { container } = REQUEST_LOG;
  const charts = chartsOf(
    [
      { label: "Failures", lines: lines("failures"), format: formatRate, least: 0.1, container },
      { label: "Response time (p95)", lines: lines("p95Ms"), format: formatMs },
    ],
    axis,
  );
  return charts && <Card title="Requests">{charts}</Card>;
}

function ReplicaCharts({ workload, axis }: { workload: Workload; axis: TimeAxis }) {
  const { metadata } = workload.object;
  const pod = { metadata, spec: workload.template.spec! };
  return (
    <UsageCharts
      query={{ namespace: metadata.namespace, ...podQueryOf([workload]) }}
      axis={axis}
      marks={{ request: amountsOfPod(pod), limit: amountsOfPod(pod, "limits") }}
    />
  );
}

/** A line for each workload, with all its replicas together. */
function ComparedCharts({ namespace, workloads, axis }: ChartsProps) {
  // Those with requests come first, and so have the same colours as in the charts of requests.
  const compared = workloads.toSorted((a, b) => Number(!a.requests) - Number(!b.requests)).slice(0, MAX_COMPARED);
  const queries = compared.map((one) => ({ namespace, ...podQueryOf([one]), range: axis.range }));
  const results = useSeriesOfEach<UsageHistory>(USAGE_PATH, queries);
  if (results.some(({ isLoading }) => isLoading)) return <Loading />;
  const figures = MEASURES.map(({ field, name, format }) => {
    const lines = results.flatMap(({ data }, i) =>
      data ? { ...totalUsageOf(data, field), name: compared[i]!.object.metadata.name } : [],
    );
    return { label: name, format, lines: linesOf(lines) };
  });
  const problems = results.flatMap(({ data }) => data?.problems ?? []);
  if (workloads.length > MAX_COMPARED) problems.push(`only ${MAX_COMPARED} are compared; select another above`);
  return (
    <>
      <Problems error={results.find(({ error }) => error)?.error} problems={problems} />
      {chartsOf(figures, axis) ?? NO_USAGE}
    </>
  );
}

/** Absent if no volume of the workloads has been measured. */
function VolumeCharts({ namespace, workloads, axis }: ChartsProps) {
  const names = workloads.flatMap((one) => referencedNames(one).claims);
  const { data } = useSeries<VolumeHistory>(VOLUME_USAGE_PATH, { namespace, range: axis.range }, names.length > 0);
  if (data === undefined) return undefined;
  const { start, stepMs, series, problems } = data;
  const own = series.filter(({ name }) => names.includes(name));
  const lines = linesOf(own.map(({ name, usedBytes }) => ({ name, start, stepMs, values: usedBytes })));
  const charts = chartsOf([{ label: "Used space", format: formatBytes, lines }], axis);
  return (
    charts && (
      <Card title="Volumes">
        <Problems problems={problems} />
        {charts}
      </Card>
    )
  );
}
