import { Link } from "@tanstack/react-router";
import { type CronJob, scheduleOf } from "@trireme/api";
import { shownImageName } from "@trireme/contracts";
import { useTraffic } from "../../api/lists.ts";
import { useUsage } from "../../api/records.ts";
import { useNow } from "../../api/store.ts";
import { Age, Card, Empty, Facts } from "../../components/page.tsx";
import { PodTable } from "../../components/pod-table.tsx";
import { PodCount, StatusLabel } from "../../components/status.tsx";
import { type Column, Table } from "../../components/table.tsx";
import { WorkloadActions } from "../../components/workload-actions.tsx";
import { formatAge } from "../../model/format.ts";
import { type ProjectView, type Workload, referenceTo, referencedNames } from "../../model/projects.ts";
import { CLAIMS, CONFIGMAPS, CRONJOBS, INGRESSES, type Kind, PODS, SECRETS, SERVICES } from "../../model/kinds.ts";
import { objectLink, projectLink } from "../../model/links.ts";
import { lastRunOf, nextRunOf } from "../../model/schedule.ts";
import { trafficTo } from "../../model/traffic.ts";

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

const SERVICE_COLUMNS: readonly Column<Workload>[] = [
  { name: "Status", width: "8.5rem", cell: ({ status }) => <StatusLabel status={status} /> },
  { name: "Replicas", width: "13rem", className: "optional", cell: (one) => one.wanted > 0 && <PodCount {...one} /> },
  {
    name: "Image",
    className: "optional",
    cell: ({ template }) => <code title={imagesOf(template)}>{imagesOf(template).replaceAll(/@[^,]*/g, "")}</code>,
  },
  ACTIONS,
];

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
  return project.source === "compose" ? { name: "Service", cell: service } : { name: "Workload", cell: workload };
}

export function Summary({ project }: { project: ProjectView }) {
  const usage = useUsage(PODS, project.namespace);
  const isCompose = project.source === "compose";
  const { schedules = [], services = [] } = Object.groupBy(project.workloads, ({ kind }) =>
    kind === CRONJOBS ? "schedules" : "services",
  );
  const pods = project.workloads
    .flatMap((one) => one.pods)
    .filter(({ status }) => !isCompose || status.tone !== "idle");
  const noun = isCompose ? "Container" : "Pod";
  const table = (title: string, columns: readonly Column<Workload>[], rows: readonly Workload[]) =>
    rows.length > 0 && (
      <Card title={title}>
        <Table label={title} columns={[nameColumn(project), ...columns]} rows={rows} keyOf={referenceTo} />
      </Card>
    );
  return (
    <>
      {table(isCompose ? "Services" : "Workloads", SERVICE_COLUMNS, services)}
      {table("Schedules", SCHEDULE_COLUMNS, schedules)}
      {!isCompose && <RelatedObjects project={project} />}
      <Card title={`${noun}s`}>
        {pods.length === 0 ? <Empty title="Nothing is running." /> : <PodTable pods={pods} usage={usage} noun={noun} />}
      </Card>
    </>
  );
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
