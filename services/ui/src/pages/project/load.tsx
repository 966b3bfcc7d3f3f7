import { useNavigate } from "@tanstack/react-router";
import type { Project } from "@trireme/api";
import { TRAFFIC_PATH, USAGE_PATH, type UsageHistory } from "@trireme/history";
import type { ReactNode } from "react";
import { useList, useTraffic } from "../../api/lists.ts";
import { useSeries } from "../../api/records.ts";
import { Card, Empty, Problems } from "../../components/page.tsx";
import { type Figure, type TimeAxis, chartOf } from "../../components/usage.tsx";
import { formatRate } from "../../model/format.ts";
import { AUTOSCALERS } from "../../model/kinds.ts";
import { projectLink } from "../../model/links.ts";
import { type LoadedWorkload, type RequestHistory, withLoad } from "../../model/load.ts";
import { type ProjectView, podQueryOf } from "../../model/projects.ts";
import { type Range, marksOf, searchOf } from "../../model/range.ts";
import { replicasOf } from "../../model/series.ts";
import { trafficTo } from "../../model/traffic.ts";

/** Returns the workloads of a project with their requests in a range, and the reasons why requests may be missing. */
export function useLoad({ namespace, workloads }: ProjectView, range: Range) {
  const { services } = trafficTo(workloads, useTraffic());
  const autoscalers = useList(AUTOSCALERS, { namespace }).items;
  const { data, error } = useSeries<RequestHistory>(TRAFFIC_PATH, { namespace, range }, services.length > 0);
  // After an error, the last response would pass for the present.
  const history = error ? undefined : data;
  return {
    workloads: workloads.map((one) => withLoad(one, { history, services, autoscalers })),
    problems: error ? [`the requests cannot be read: ${error.message}`] : (data?.problems ?? []),
  };
}

/** Returns an axis that marks the releases of a project, and on which a click opens its logs. */
export function useAxis(project: ProjectView, record: Project | undefined, range: Range): TimeAxis {
  const navigate = useNavigate();
  return {
    range,
    releases: marksOf(project, record),
    onSelect(bounds, container) {
      void navigate({
        to: projectLink(project, "logs"),
        search: { ...searchOf(bounds), ...(container && { container }) },
      });
    },
  };
}

interface LoadChartProps {
  readonly workload: LoadedWorkload;
  readonly axis: TimeAxis;
  readonly aside?: ReactNode;
}

/** A card with the arrivals, the answers and the replicas of a workload on one axis of time. */
export function LoadChart({ workload, axis, aside }: LoadChartProps) {
  const { namespace, name } = workload.object.metadata;
  const query = { namespace, ...podQueryOf([workload]), range: axis.range };
  const { data, isPlaceholderData } = useSeries<UsageHistory>(USAGE_PATH, query);
  // The previous response may be that of another workload.
  const usage = isPlaceholderData ? undefined : data;
  const { requests } = workload;
  const lines: Figure["lines"][number][] = [];
  if (requests) {
    lines.push({ ...requests.arrivals, name: "Arrivals" });
    lines.push({ ...requests.answers, name: "Answers", style: "area" });
  }
  if (usage?.series.length) lines.push({ ...replicasOf(usage), name: "Replicas", style: "replicas", colour: "muted" });
  const label = `${requests ? "Traffic and replicas" : "Replicas"} of ${name}`;
  const chart = chartOf({ label, lines, format: formatRate, least: 1 }, axis);
  return (
    <Card title={label} aside={aside}>
      <Problems problems={usage?.problems} />
      {chart ? <div className="charts">{chart}</div> : <Empty title="Too little has been measured for a chart." />}
    </Card>
  );
}
