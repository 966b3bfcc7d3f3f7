import { Link } from "@tanstack/react-router";
import { type CronJob, type Project, scheduleOf } from "@trireme/api";
import { autoscalerReadings, nextRunOf, shownImageName } from "@trireme/contracts";
import { type ReactNode, useState } from "react";
import { useTraffic } from "../../api/lists.ts";
import { useUsage } from "../../api/records.ts";
import { useNow } from "../../api/store.ts";
import { Age, Card, Empty, Facts, Problems, Select } from "../../components/page.tsx";
import { PodTable } from "../../components/pod-table.tsx";
import { StatusLabel } from "../../components/status.tsx";
import { type Column, Table } from "../../components/table.tsx";
import { WorkloadActions } from "../../components/workload-actions.tsx";
import { formatAge, formatMs, formatRate, formatShare, printable } from "../../model/format.ts";
import { type LoadedWorkload, chartable, describeReplicas, presentOf, scalingReasonOf } from "../../model/load.ts";
import { type ProjectView, type Workload, referenceTo, referencedNames } from "../../model/projects.ts";
import { CLAIMS, CONFIGMAPS, CRONJOBS, INGRESSES, type Kind, PODS, SECRETS, SERVICES } from "../../model/kinds.ts";
import { objectLink, projectLink } from "../../model/links.ts";
import { lastRunOf } from "../../model/schedule.ts";
import { trafficTo } from "../../model/traffic.ts";
import { LoadChart, useAxis, useLoad } from "./load.tsx";
import { LiveCommit } from "./releases.tsx";

export function imagesOf(template: Workload["template"]): string {
  const short = (image: string): string =>
    shownImageName(image)
      .replace(/^docker\.io\/(library\/)?/, "")
      .replace(/(@sha256:.{8}).*/, "$1");
  return (template.spec?.containers ?? []).map(({ image = "" }) => short(image)).join(", ");
}

const ACTIONS: Column<Workload> = {
  name: "Actions",
  width: "14rem",
  className: "number wrapped",
  cell: (workload) => <WorkloadActions {...workload} />,
};

const STATUS: Column<Workload> = {
  name: "Status",
  width: "8.5rem",
  cell: ({ status }) => <StatusLabel status={status} />,
};

function figureColumn(
  name: string,
  cell: (present: ReturnType<typeof presentOf>) => ReactNode,
): Column<LoadedWorkload> {
  return {
    name,
    width: "5.5rem",
    className: "number figure",
    cell: ({ requests }) => requests && cell(presentOf(requests)),
  };
}

/** A lower share of failed requests is not highlighted. */
const NOTABLE_SHARE = 0.01;

const REQUEST_COLUMNS = [
  figureColumn("Arrivals", ({ arrivals }) => (arrivals === null ? "–" : formatRate(arrivals))),
  figureColumn("Failed", ({ failed }) => {
    if (failed === null) return "–";
    const label = formatShare(failed);
    return failed < NOTABLE_SHARE ? label : <StatusLabel status={{ tone: "warning", label }} />;
  }),
  figureColumn("p95", ({ p95Ms }) => (p95Ms === null ? "–" : formatMs(p95Ms))),
];

const REPLICAS: Column<LoadedWorkload> = {
  name: "Replicas",
  className: "prose",
  cell: (one) => one.wanted > 0 && <Replicas of={one} />,
};

function Replicas({ of }: { of: LoadedWorkload }) {
  const reason = scalingReasonOf(of);
  return (
    <>
      {describeReplicas(of)}
      {of.autoscaler && <div className="muted">{printable(autoscalerReadings(of.autoscaler).join(", "))}</div>}
      {reason && <div className="strong">{reason}</div>}
    </>
  );
}

const IMAGE: Column<Workload> = {
  name: "Image",
  className: "optional",
  cell: ({ template }) => <code title={imagesOf(template)}>{imagesOf(template).replaceAll(/@[^,]*/g, "")}</code>,
};

const SCHEDULE_COLUMNS: readonly Column<Workload>[] = [
  { name: "Next run", width: "8.5rem", cell: ({ object }) => <NextRun of={object as CronJob} /> },
  { name: "Last run", width: "13rem", className: "wrapped", cell: (one) => <LastRun of={one} /> },
  { name: "Schedule", className: "optional", cell: ({ object }) => <code>{scheduleOf(object)}</code> },
  ACTIONS,
];

function NextRun({ of }: { of: CronJob }) {
  const now = useNow();
  const time = nextRunOf(of, now);
  if (time === undefined) return <span className="muted">{of.spec.suspend ? "Stopped" : "Never"}</span>;
  return <span title={new Date(time).toLocaleString()}>in {formatAge(now, time)}</span>;
}

function LastRun({ of }: { of: Workload }) {
  const run = lastRunOf(of.object as CronJob, of.jobs);
  if (run === undefined) return <span className="muted">Has not run yet</span>;
  return (
    <span className="status">
      <StatusLabel status={run.status} />
      <span className="muted">
        <Age of={run.time} ago />
      </span>
    </span>
  );
}

/** A compose project has services, which lead to their logs. Any other has workloads, which lead to their objects. */
function nameColumn(project: ProjectView): Column<Workload> {
  const service = (one: Workload) => (
    <Link className="strong" to={projectLink(project, "logs")} search={{ workload: referenceTo(one) }}>
      {one.object.metadata.name}
    </Link>
  );
  const workload = ({ kind, object }: Workload) => (
    <>
      <Link className="strong" to={objectLink(kind, object.metadata)}>
        {object.metadata.name}
      </Link>{" "}
      <span className="muted optional">{kind.kind}</span>
    </>
  );
  return project.source === "compose"
    ? { name: "Service", width: "12rem", cell: service }
    : { name: "Workload", cell: workload };
}

/** The period of the summary. The tab Usage has the longer ones. */
const PERIOD = "15m";

export function Summary({ project, record }: { project: ProjectView; record: Project | undefined }) {
  const { workloads, problems } = useLoad(project, PERIOD);
  const usage = useUsage(PODS, project.namespace);
  const isCompose = project.source === "compose";
  const { schedules = [], services = [] } = Object.groupBy(workloads, ({ kind }) =>
    kind === CRONJOBS ? "schedules" : "services",
  );
  const pods = project.workloads
    .flatMap((one) => one.pods)
    .filter(({ status }) => !isCompose || status.tone !== "idle");
  const noun = isCompose ? "Container" : "Pod";
  const figures = services.some(({ requests }) => requests) ? [...REQUEST_COLUMNS, REPLICAS] : [REPLICAS, IMAGE];
  const table = (title: string, columns: readonly Column<LoadedWorkload>[], rows: readonly LoadedWorkload[]) =>
    rows.length > 0 && (
      <Card title={title}>
        <Table label={title} columns={[nameColumn(project), ...columns]} rows={rows} keyOf={referenceTo} />
      </Card>
    );
  return (
    <>
      <RecentLoad project={project} record={record} workloads={services} />
      {table(isCompose ? "Services" : "Workloads", [STATUS, ...figures, ACTIONS], services)}
      <Problems problems={problems} />
      {table("Schedules", SCHEDULE_COLUMNS, schedules)}
      {record && <LiveCommit project={project} record={record} />}
      {!isCompose && <RelatedObjects project={project} />}
      <Card title={`${noun}s`}>
        {pods.length === 0 ? <Empty title="Nothing is running." /> : <PodTable pods={pods} usage={usage} noun={noun} />}
      </Card>
    </>
  );
}

interface RecentLoadProps {
  readonly project: ProjectView;
  readonly record: Project | undefined;
  readonly workloads: readonly LoadedWorkload[];
}

/** The chart of one workload. Absent if none has requests or an autoscaler. */
function RecentLoad({ project, record, workloads }: RecentLoadProps) {
  const axis = useAxis(project, record, PERIOD);
  const [chosen, setChosen] = useState("");
  const candidates = chartable(workloads);
  const workload = candidates.find((one) => referenceTo(one) === chosen) ?? candidates[0];
  if (workload === undefined) return undefined;
  const options = workloads
    .filter((one) => candidates.includes(one))
    .map((one) => [referenceTo(one), one.object.metadata.name] as const);
  const aside = (
    <div className="row">
      <Link className="optional" to={projectLink(project, "usage")} search={{ workload: referenceTo(workload) }}>
        Longer periods
      </Link>
      {options.length > 1 && (
        <Select label="Chart of" value={referenceTo(workload)} onChange={setChosen} options={options} />
      )}
    </div>
  );
  return <LoadChart workload={workload} axis={axis} aside={aside} />;
}

function RelatedObjects({ project: { namespace, workloads } }: { project: ProjectView }) {
  const { services, ingresses } = trafficTo(workloads, useTraffic());
  const references = workloads.map(referencedNames);
  const links = (kind: Kind, names: readonly string[]) =>
    names.length === 0
      ? undefined
      : [...new Set(names)].map((name) => (
          <Link key={name} className="name" to={objectLink(kind, { namespace, name })}>
            {name}
          </Link>
        ));
  const related = {
    Ingresses: links(
      INGRESSES,
      ingresses.map(({ metadata }) => metadata.name),
    ),
    Services: links(
      SERVICES,
      services.map(({ metadata }) => metadata.name),
    ),
    ConfigMaps: links(
      CONFIGMAPS,
      references.flatMap((one) => one.configMaps),
    ),
    Secrets: links(
      SECRETS,
      references.flatMap((one) => one.secrets),
    ),
    Volumes: links(
      CLAIMS,
      references.flatMap((one) => one.claims),
    ),
  };
  return (
    Object.values(related).some(Boolean) && (
      <Card title="Network, configuration and data">
        <Facts facts={related} />
      </Card>
    )
  );
}
