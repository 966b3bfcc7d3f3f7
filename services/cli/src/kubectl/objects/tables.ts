import { type KubeObject, RESOURCES, ROLES, type Table, keyOf, tableFor } from "@trireme/api";
import { type ApiClient, collectionPath, queryString } from "@trireme/client";
import { parseResponse } from "../../lab/local/api.ts";
import { type ResourceType, nameOf } from "./resolve.ts";

export interface Columns {
  readonly wide?: boolean;
  readonly namespace?: boolean;
  readonly labels?: boolean;
  /** Whether names are prefixed with their kind. */
  readonly kind?: boolean;
  /** The time of past objects. The server has no table of those, so custom resources get only the default columns. */
  readonly at?: number | undefined;
}

/** Returns kubectl's header, and a row for each object. */
export async function rowsOf(
  client: ApiClient,
  resource: ResourceType,
  objects: readonly KubeObject[],
  columns: Columns,
): Promise<string[][]> {
  const builtIn = RESOURCES.find((known) => known === resource);
  // The table of Roles has only the name and the creation time.
  const printed = builtIn ?? (columns.at === undefined ? undefined : ROLES);
  const table = printed
    ? tableFor(printed, objects, { now: columns.at ?? Date.now() })
    : await serverTable(client, resource, objects);
  const shown = [...table.columnDefinitions.entries()].filter(([, { priority }]) => columns.wide || !priority);
  const cells = new Map(table.rows.map((row) => [keyOf(row.object as KubeObject), row.cells]));
  const framed = (namespace: string, row: string[], labels: string): string[] => [
    ...(columns.namespace && resource.namespaced ? [namespace] : []),
    ...row,
    ...(columns.labels ? [labels] : []),
  ];
  const rows = objects.map((object) => {
    const { name, namespace = "", labels = {} } = object.metadata;
    const shownName = columns.kind ? nameOf({ resource, object }) : name;
    const row = shown.map(([i, column]) =>
      column.name === "Name" ? shownName : String(cells.get(keyOf(object))?.[i] ?? ""),
    );
    return framed(
      namespace,
      row,
      Object.entries(labels)
        .map((pair) => pair.join("="))
        .toSorted()
        .join(",") || "<none>",
    );
  });
  return [
    framed(
      "NAMESPACE",
      shown.map(([, { name }]) => name.toUpperCase()),
      "LABELS",
    ),
    ...rows,
  ];
}

/** Requests a table from the server, since only the server has the columns of custom resources. */
async function serverTable(client: ApiClient, resource: ResourceType, objects: readonly KubeObject[]): Promise<Table> {
  const first = objects[0]?.metadata;
  const namespace = objects.every(({ metadata }) => metadata.namespace === first?.namespace)
    ? first?.namespace
    : undefined;
  const query = queryString({ fieldSelector: objects.length === 1 ? `metadata.name=${first?.name}` : undefined });
  const headers = { accept: "application/json;as=Table;v=v1;g=meta.k8s.io" };
  return parseResponse(await client.raw("GET", collectionPath(resource, namespace) + query, { headers }));
}
