import { Link } from "@tanstack/react-router";
import { shownImageName } from "@trireme/extensions";
import { useTraffic } from "../../api/lists.ts";
import { useUsage } from "../../api/records.ts";
import { Card, Empty, Facts } from "../../components/page.tsx";
import { PodTable } from "../../components/pod-table.tsx";
import { WorkloadProblem } from "../../components/problem.tsx";
import { PodCount, StatusLabel } from "../../components/status.tsx";
import { type Column, Table } from "../../components/table.tsx";
import { WorkloadActions } from "../../components/workload-actions.tsx";
import { type ProjectView, type Workload, hasFailingPods, referencedNames } from "../../model/projects.ts";
import { CLAIMS, CONFIGMAPS, INGRESSES, type Kind, PODS, SECRETS, SERVICES } from "../../model/kinds.ts";
import { objectLink } from "../../model/links.ts";
import { trafficTo } from "../../model/traffic.ts";

const MAX_PROBLEMS = 4;

export function imagesOf(template: Workload["template"]): string {
  const short = (image: string): string =>
    shownImageName(image)
      .replace(/^docker\.io\/(library\/)?/, "")
      .replace(/(@sha256:.{8}).*/, "$1");
  return (template.spec?.containers ?? []).map(({ image = "" }) => short(image)).join(", ");
}

const COLUMNS: readonly Column<Workload>[] = [
  {
    name: "Workload",
    cell: ({ kind, object }) => (
      <>
        <Link className="strong" to={objectLink(kind, object.metadata)}>
          {object.metadata.name}
        </Link>{" "}
        <span className="muted optional">{kind.kind}</span>
      </>
    ),
  },
  { name: "Status", width: "8.5rem", cell: ({ status }) => <StatusLabel status={status} /> },
  { name: "Pods", width: "13rem", className: "optional", cell: (workload) => <PodCount {...workload} /> },
  { name: "Image", className: "optional", cell: ({ template }) => <code>{imagesOf(template)}</code> },
  {
    name: "Actions",
    width: "14rem",
    className: "number wrapped",
    cell: (workload) => <WorkloadActions {...workload} />,
  },
];

export function Summary({ project }: { project: ProjectView }) {
  const { namespace, workloads } = project;
  const usage = useUsage(PODS, namespace);
  const { services, ingresses } = trafficTo(workloads, useTraffic());
  const problems = workloads.filter(hasFailingPods).slice(0, MAX_PROBLEMS);
  const pods = workloads.flatMap((one) => one.pods);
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
    <>
      {problems.length > 0 && (
        <Card title="Problems">
          {problems.map((workload) => (
            <WorkloadProblem key={workload.object.metadata.uid} {...{ project, workload }} />
          ))}
        </Card>
      )}
      <Card title="Workloads">
        <Table label="Workloads" columns={COLUMNS} rows={workloads} keyOf={({ object }) => object.metadata.uid ?? ""} />
      </Card>
      {Object.values(related).some(Boolean) && (
        <Card title="Network, configuration and data">
          <Facts facts={related} />
        </Card>
      )}
      <Card title="Pods">
        {pods.length === 0 ? <Empty title="No pod is running." /> : <PodTable pods={pods} usage={usage} />}
      </Card>
    </>
  );
}
