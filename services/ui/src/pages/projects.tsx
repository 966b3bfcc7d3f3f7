import { Link } from "@tanstack/react-router";
import { useState } from "react";
import { useProjects } from "../api/lists.ts";
import { ProjectTable, NoProjects } from "../components/project-table.tsx";
import { Icon } from "../components/icon.tsx";
import { Empty, Loading, Page, Problems, Search } from "../components/page.tsx";
import { filtered } from "../components/table.tsx";
import { counted } from "../model/format.ts";

export function ProjectsPage() {
  const { items, state, error } = useProjects();
  const [filter, setFilter] = useState("");
  const shown = filtered(items, filter, ({ name, namespace, status, source, workloads }) =>
    [name, namespace, status.label, source, ...workloads.map(({ object }) => object.metadata.name)].join(" "),
  );
  const deploy = (
    <Link className="button primary" to="/deploy">
      <Icon name="create" />
      Deploy
    </Link>
  );
  return (
    <Page title="Projects" command="tri ps -A" actions={deploy}>
      <div className="toolbar">
        <Search label="Filter by name or status" value={filter} onChange={setFilter} />
        <span className="muted" role="status">
          {state === "ready" && counted(shown.length, "project")}
        </span>
      </div>
      <Problems error={error} />
      <div className="card">
        {state === "loading" ? (
          <Loading />
        ) : items.length === 0 ? (
          <NoProjects />
        ) : shown.length === 0 ? (
          <Empty title="No project matches the filter." />
        ) : (
          <ProjectTable wide projects={shown} />
        )}
      </div>
    </Page>
  );
}
