import { Link } from "@tanstack/react-router";
import { formatBoundPort, boundPortsOf } from "@trireme/contracts";
import type { ReactNode } from "react";
import { useList, useTraffic } from "../../api/lists.ts";
import { Empty } from "../../components/page.tsx";
import { PodCount, StatusLabel } from "../../components/status.tsx";
import { filtered } from "../../components/table.tsx";
import { type ProjectView, type Workload, referencedNames } from "../../model/projects.ts";
import { counted, listed } from "../../model/format.ts";
import { CLAIMS, INGRESSES, type Kind, SERVICES } from "../../model/kinds.ts";
import { projectLink, objectLink } from "../../model/links.ts";
import { trafficTo } from "../../model/traffic.ts";

const MAX_PROJECTS = 20;
const MAX_PER_STAGE = 4;

/** For each workload, the Ingresses and Services that lead to it, and the volumes behind it. */
export function Paths({ projects, filter }: { projects: readonly ProjectView[]; filter: string }) {
  const shown = filtered(projects, filter, ({ name, namespace, status }) => `${name} ${namespace} ${status.label}`);
  if (shown.length === 0) return <Empty title={filter ? "Nothing matches the filter." : "No projects yet"} />;
  return (
    <>
      {shown.slice(0, MAX_PROJECTS).map((project) => (
        <section className="card" key={projectLink(project)}>
          <div className="card-head">
            <h2>
              <Link to={projectLink(project)}>{project.name}</Link>
            </h2>
            <StatusLabel status={project.status} />
          </div>
          <div className="paths">
            {project.workloads.slice(0, MAX_PROJECTS).map((workload) => (
              <Path key={workload.object.metadata.uid} workload={workload} />
            ))}
          </div>
        </section>
      ))}
      {shown.length > MAX_PROJECTS && (
        <p className="muted">
          The first {MAX_PROJECTS} of {counted(shown.length, "project")}. Use the filter for the others.
        </p>
      )}
    </>
  );
}

function Path({ workload }: { workload: Workload }) {
  const { namespace, name } = workload.object.metadata;
  const { services, ingresses } = trafficTo([workload], useTraffic());
  const names = referencedNames(workload).claims;
  const claims = useList(CLAIMS).items.filter(
    ({ metadata }) => metadata.namespace === namespace && names.includes(metadata.name),
  );
  const stop = (kind: Kind, own: string, detail: ReactNode): ReactNode => (
    <Link key={own} className="stop" to={objectLink(kind, { namespace, name: own })}>
      <span className="muted">{kind === CLAIMS ? "Volume" : kind.kind}</span>
      <strong>{own}</strong>
      <span>{detail}</span>
    </Link>
  );
  const nodesOf = (claim: string): string[] => [
    ...new Set(
      workload.pods.flatMap(({ pod: { spec } }) =>
        spec.volumes?.some((one) => one.persistentVolumeClaim?.claimName === claim) ? (spec.nodeName ?? []) : [],
      ),
    ),
  ];
  const stages = [
    ingresses.map(({ metadata, spec }) =>
      stop(INGRESSES, metadata.name, listed([...new Set(spec?.rules?.map(({ host }) => host ?? "any host"))])),
    ),
    services.map((service) => {
      const published = boundPortsOf(service).slice(0, 2).map(formatBoundPort);
      const ports = (service.spec.ports ?? []).map(({ port }) => port).join(", ");
      return stop(
        SERVICES,
        service.metadata.name,
        published.length > 0 ? `published on ${published.join(", ")}` : ports && `port ${ports}`,
      );
    }),
    [
      stop(
        workload.kind,
        name,
        workload.wanted > 0 ? <PodCount {...workload} /> : <StatusLabel status={workload.status} />,
      ),
    ],
    claims.map(({ metadata, spec, status }) =>
      stop(
        CLAIMS,
        metadata.name,
        status?.phase === "Bound" ? (
          [spec.resources?.requests?.storage, listed(nodesOf(metadata.name))].filter(Boolean).join(" on ")
        ) : (
          <StatusLabel status={{ tone: "warning", label: status?.phase ?? "Pending" }} />
        ),
      ),
    ),
  ];
  return (
    <div className="path">
      {stages.map((stops, i) => (
        <div key={i}>
          {stops.slice(0, MAX_PER_STAGE)}
          {stops.length > MAX_PER_STAGE && <span className="muted">and {stops.length - MAX_PER_STAGE} more</span>}
        </div>
      ))}
    </div>
  );
}
