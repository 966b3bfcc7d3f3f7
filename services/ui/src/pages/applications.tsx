import { Link } from "@tanstack/react-router";
import { useState } from "react";
import { useApplications } from "../api/lists.ts";
import { ApplicationTable, NoApplications } from "../components/application-table.tsx";
import { Icon } from "../components/icon.tsx";
import { Empty, Loading, Page, Problems, Search } from "../components/page.tsx";
import { filtered } from "../components/table.tsx";
import { counted } from "../model/format.ts";

export function ApplicationsPage() {
  const { items, state, error } = useApplications();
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
    <Page title="Applications" command="tri ps -A" actions={deploy}>
      <div className="toolbar">
        <Search label="Filter by name or status" value={filter} onChange={setFilter} />
        <span className="muted" role="status">
          {state === "ready" && counted(shown.length, "application")}
        </span>
      </div>
      <Problems error={error} />
      <div className="card">
        {state === "loading" ? (
          <Loading />
        ) : items.length === 0 ? (
          <NoApplications />
        ) : shown.length === 0 ? (
          <Empty title="No application matches the filter." />
        ) : (
          <ApplicationTable wide applications={shown} />
        )}
      </div>
    </Page>
  );
}
