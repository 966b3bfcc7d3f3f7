import { Link } from "@tanstack/react-router";
import { useTraffic } from "../api/lists.ts";
import { type ProjectView, describeState } from "../model/projects.ts";
import { counted } from "../model/format.ts";
import { projectLink } from "../model/links.ts";
import { urgencyOf } from "../model/status.ts";
import { publishedUrls, trafficTo } from "../model/traffic.ts";
import { Icon } from "./icon.tsx";
import { Command, Empty } from "./page.tsx";
import { StatusLabel } from "./status.tsx";
import { type Column, Table } from "./table.tsx";

const COLUMNS: readonly Column<ProjectView>[] = [
  {
    name: "Project",
    sortBy: ({ name }) => name,
    cell: (one) => (
      <>
        <Link className="strong" to={projectLink(one)}>
          {one.name}
        </Link>
        {one.namespace !== one.name && <span className="muted"> in {one.namespace}</span>}
      </>
    ),
  },
  {
    name: "Status",
    width: "8.5rem",
    sortBy: ({ status }) => -urgencyOf(status),
    cell: ({ status }) => <StatusLabel status={status} />,
  },
  {
    name: "Details",
    width: "11.5rem",
    className: "optional",
    cell: (one) => <span className="muted">{describeState([one])}</span>,
  },
  { name: "Address", className: "optional", cell: (one) => <Urls of={one} limit={1} /> },
];

const SOURCE: Column<ProjectView> = {
  name: "Made of",
  width: "14rem",
  className: "optional",
  cell: (one) => <span className="muted">{describeSource(one)}</span>,
};

export function describeSource({ source, workloads }: ProjectView): string {
  if (source === "compose") return `Compose project, ${counted(workloads.length, "service")}`;
  if (source === "helm") return `Helm release, ${counted(workloads.length, "workload")}`;
  return workloads.length === 1 ? workloads[0]!.kind.kind : counted(workloads.length, "workload");
}

export function ProjectTable({ projects, wide }: { projects: readonly ProjectView[]; wide?: boolean }) {
  return <Table label="Projects" columns={wide ? [...COLUMNS, SOURCE] : COLUMNS} rows={projects} keyOf={projectLink} />;
}

export function NoProjects() {
  return (
    <Empty title="No projects yet">
      <p>
        <Link to="/deploy">Paste a compose file</Link>, or run this in the folder of your project:
      </p>
      <Command text="tri up" />
    </Empty>
  );
}

export function Urls({ of, limit }: { of: ProjectView; limit: number }) {
  const urls = publishedUrls(trafficTo(of.workloads, useTraffic()), location.hostname);
  return (
    <>
      {urls.slice(0, limit).map((url) =>
        url.startsWith("http") ? (
          <a key={url} className="url" href={url} target="_blank" rel="noreferrer">
            {url.replace(/^http:\/\/|\/$/g, "")}
            <Icon name="external" />
          </a>
        ) : (
          <code key={url}>{url}</code>
        ),
      )}
      {urls.length > limit && <span className="muted"> +{urls.length - limit}</span>}
    </>
  );
}
