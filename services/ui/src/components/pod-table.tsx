import { Link } from "@tanstack/react-router";
import { summarizePod } from "@trireme/api";
import { type Amounts, MEASURES, amountsOfPod } from "../model/amounts.ts";
import type { PodView } from "../model/projects.ts";
import { PODS } from "../model/kinds.ts";
import { objectLink } from "../model/links.ts";
import { urgencyOf } from "../model/status.ts";
import { Age } from "./page.tsx";
import { StatusLabel } from "./status.tsx";
import { type Column, Table } from "./table.tsx";

/** `usage` is by the name of the pod. */
export function PodTable({
  pods,
  usage,
  noun = "Pod",
}: {
  pods: readonly PodView[];
  usage?: ReadonlyMap<string, Amounts> | undefined;
  noun?: string;
}) {
  const measures = MEASURES.map(({ key, name, format }): Column<PodView> => ({
    name,
    width: key === "cpu" ? "12rem" : "10rem",
    className: "number optional",
    sortBy: ({ pod }) => usage?.get(pod.metadata.name)?.[key] ?? -1,
    cell({ pod }) {
      const used = usage?.get(pod.metadata.name)?.[key];
      const limit = amountsOfPod(pod, "limits")[key];
      return (
        <>
          {used === undefined ? "–" : format(used)}
          {limit > 0 && <span className="muted"> of {format(limit)}</span>}
        </>
      );
    },
  }));
  const columns: Column<PodView>[] = [
    {
      name: noun,
      sortBy: ({ pod }) => pod.metadata.name,
      cell: ({ pod }) => (
        <Link className="name" to={objectLink(PODS, pod.metadata)}>
          {pod.metadata.name}
        </Link>
      ),
    },
    {
      name: "Status",
      width: "10.5rem",
      sortBy: ({ status }) => -urgencyOf(status),
      cell: ({ status }) => <StatusLabel status={status} />,
    },
    {
      name: "Node",
      width: "8rem",
      className: "optional",
      sortBy: ({ pod }) => pod.spec.nodeName ?? "",
      cell: ({ pod }) => pod.spec.nodeName ?? "–",
    },
    ...(usage ? measures : []),
    {
      name: "Restarts",
      width: "6rem",
      className: "number optional",
      sortBy: ({ pod }) => summarizePod(pod).restarts,
      cell: ({ pod }) => summarizePod(pod).restarts,
    },
    {
      name: "Age",
      width: "5.5rem",
      className: "number optional",
      sortBy: ({ pod }) => -Date.parse(pod.metadata.creationTimestamp ?? ""),
      cell: ({ pod }) => <Age of={pod.metadata.creationTimestamp} />,
    },
  ];
  return <Table label={`${noun}s`} columns={columns} rows={pods} keyOf={({ pod }) => pod.metadata.uid ?? ""} />;
}
