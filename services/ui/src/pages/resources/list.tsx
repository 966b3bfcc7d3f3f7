import { Link } from "@tanstack/react-router";
import { type Table as ApiTable, apiGroupOf } from "@trireme/api";
import { qualifiedResource } from "@trireme/history";
import { type ReactNode, useDeferredValue, useMemo, useState } from "react";
import { describeDenial, useScope } from "../../api/access.ts";
import type { Row } from "../../api/collection.ts";
import { useKinds } from "../../api/discovery.ts";
import { useList } from "../../api/lists.ts";
import { NamespaceSelect } from "../../components/namespace-select.tsx";
import { Age, Card, Empty, Loading, Page, Problems, Search } from "../../components/page.tsx";
import { StatusLabel } from "../../components/status.tsx";
import { type Column, Table, filtered } from "../../components/table.tsx";
import { counted, printable } from "../../model/format.ts";
import type { Kind } from "../../model/kinds.ts";
import { command, listLink, objectLink } from "../../model/links.ts";
import { printedStatus } from "../../model/status.ts";
import { NotFound } from "../layout.tsx";

/** The kinds that most people use. All others are listed by their API group. */
const TOPICS: Readonly<Record<string, readonly string[]>> = {
  Workloads: [
    "pods",
    "deployments.apps",
    "statefulsets.apps",
    "daemonsets.apps",
    "jobs.batch",
    "cronjobs.batch",
    "horizontalpodautoscalers.autoscaling",
  ],
  Network: ["services", "ingresses.networking.k8s.io", "networkpolicies.networking.k8s.io"],
  "Configuration and data": ["configmaps", "secrets", "persistentvolumeclaims", "persistentvolumes"],
  "Machines and projects": ["nodes", "namespaces", "resourcequotas", "events"],
};

export function KindsPage() {
  const { data, error } = useKinds();
  const { all } = useScope();
  const [filter, setFilter] = useState("");
  const kinds = filtered(data ?? [], filter, (kind) => `${kind.kind} ${qualifiedResource(kind)}`).filter(
    ({ namespaced }) => all || namespaced,
  );
  const common = Object.values(TOPICS).flat();
  const groups = [
    ...Object.entries(TOPICS).map(
      ([topic, ids]) =>
        [topic, ids.flatMap((id) => kinds.find((kind) => qualifiedResource(kind) === id) ?? [])] as const,
    ),
    ...[
      ...Map.groupBy(
        kinds.filter((kind) => !common.includes(qualifiedResource(kind))),
        (kind) => apiGroupOf(kind.apiVersion) || "core",
      ),
    ].toSorted(([a], [b]) => a.localeCompare(b)),
  ];
  return (
    <Page
      title="Resources"
      subtitle="Every kind that the API serves, custom ones included."
      command="kubectl api-resources"
    >
      <Search label="Filter kinds" value={filter} onChange={setFilter} />
      {data === undefined && (error ? <Problems error={error} /> : <Loading />)}
      <div className="kinds">
        {groups.map(
          ([title, own]) =>
            own.length > 0 && (
              <Card key={title} title={title}>
                <ul>
                  {own.map((kind) => (
                    <li key={kind.resource}>
                      <Link to={listLink(kind)}>{kind.kind}</Link>
                    </li>
                  ))}
                </ul>
              </Card>
            ),
        )}
      </div>
    </Page>
  );
}

/** Renders a page once discovery has named the kind of `id`. */
export function WithKind({ id, children }: { id: string; children: (kind: Kind) => ReactNode }) {
  const { data, error } = useKinds();
  const kind = data?.find((one) => qualifiedResource(one) === id);
  if (data === undefined) return error ? <Problems error={error} /> : <Loading />;
  return kind === undefined ? <NotFound /> : children(kind);
}

export function ListPage({ id }: { id: string }) {
  return <WithKind id={id}>{(kind) => <List kind={kind} />}</WithKind>;
}

const texts = new WeakMap<Row, string>();

function textOf(row: Row): string {
  const labels = (): string[] => Object.entries(row.metadata.labels ?? {}).map((pair) => pair.join("="));
  if (!texts.has(row)) texts.set(row, [row.metadata.namespace, row.metadata.name, ...row.cells, ...labels()].join(" "));
  return texts.get(row)!;
}

function List({ kind }: { kind: Kind }) {
  const [namespace, setNamespace] = useState<string>();
  const [filter, setFilter] = useState("");
  const { all, namespaces } = useScope();
  const { items, columns = [], state, error } = useList(kind, { table: true });
  const typed = useDeferredValue(filter);
  const rows = useMemo(
    () =>
      filtered(items as Row[], typed, textOf).filter(
        ({ metadata }) => namespace === undefined || metadata.namespace === namespace,
      ),
    [items, typed, namespace],
  );
  const within = namespace ?? (all ? undefined : namespaces[0]);
  const scope = !kind.namespaced ? [] : within ? ["-n", within] : ["-A"];
  return (
    <Page
      title={kind.kind}
      parent={{ to: "/resources", label: "Resources" }}
      command={command("tri", "get", qualifiedResource(kind), ...scope)}
    >
      <div className="toolbar">
        <Search label="Filter by name, value or label" value={filter} onChange={setFilter} />
        {kind.namespaced && <NamespaceSelect value={namespace} onChange={setNamespace} />}
        <span className="muted" role="status">
          {state === "ready" && counted(rows.length, "object")}
        </span>
      </div>
      {state !== "forbidden" && <Problems error={error} />}
      <div className="card">
        {state === "loading" ? (
          <Loading />
        ) : rows.length === 0 ? (
          <Empty
            title={
              state === "forbidden"
                ? describeDenial({ verb: "list", kind })
                : items.length === 0
                  ? `There are no ${kind.resource}.`
                  : "Nothing matches the filter."
            }
          />
        ) : (
          <Table
            label={kind.resource}
            columns={columnsOf(kind, columns, items as Row[])}
            rows={rows}
            keyOf={({ metadata }) => metadata.uid ?? ""}
          />
        )}
      </div>
    </Page>
  );
}

/** Rows from which the widths of columns are estimated. Widths must not depend on the rows that are in view. */
const SAMPLE_ROWS = 200;

function columnsOf(kind: Kind, definitions: ApiTable["columnDefinitions"], rows: readonly Row[]): Column<Row>[] {
  const column = (name: string, valueOf: (row: Row) => string | number): Column<Row> => {
    const length = Math.max(name.length, ...rows.slice(0, SAMPLE_ROWS).map((row) => String(valueOf(row)).length));
    const cell = (row: Row): ReactNode => {
      const text = printable(String(valueOf(row)));
      const status = name === "Status" ? printedStatus(text) : undefined;
      return status ? <StatusLabel status={status} /> : <span title={length > 30 ? text : undefined}>{text}</span>;
    };
    return {
      name,
      cell,
      sortBy: valueOf,
      className: name === "Status" ? undefined : "optional",
      ...(length <= 30 && { width: `${name === "Status" ? Math.max(length, 16) + 7 : length + 5}ch` }),
    };
  };
  const printed = definitions.flatMap(({ name, priority }, i) =>
    name === "Name" || name === "Age" || (priority > 0 && name !== "Node")
      ? []
      : column(name, ({ cells }) =>
          typeof cells[i] === "number" ? cells[i] : String(cells[i] ?? "").replace(/^<none>$/, "–"),
        ),
  );
  return [
    {
      name: "Name",
      sortBy: ({ metadata }) => metadata.name,
      cell: ({ metadata }) => (
        <Link className="name" to={objectLink(kind, metadata)}>
          {metadata.name}
        </Link>
      ),
    },
    ...(kind.namespaced ? [column("Namespace", ({ metadata }) => metadata.namespace ?? "")] : []),
    ...printed,
    {
      name: "Age",
      width: "5.5rem",
      className: "number optional",
      sortBy: ({ metadata }) => -Date.parse(metadata.creationTimestamp ?? ""),
      cell: ({ metadata }) => <Age of={metadata.creationTimestamp} />,
    },
  ];
}
