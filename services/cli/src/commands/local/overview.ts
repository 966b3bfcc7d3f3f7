/** The projects and the machines in the text of `tri status`. */
import { HEALTHREPORTS, type HealthReport, PODS, type Pod } from "@trireme/api";
import { verdictOf } from "@trireme/health";
import type { Access } from "../../shared/access/access.ts";
import { podUrls } from "../../kubectl/manifests/pod-urls.ts";
import { createScope, listIn } from "../../kubectl/objects/scope.ts";
import { formatTable } from "../../shared/table.ts";

const MAX_URLS = 3;
/** Of more machines, only those with a remark are named. */
const MAX_NAMES = 8;

export interface Machine {
  readonly name: string;
  /** Such as "leader" or "down". False stands for one that does not apply. */
  readonly remarks: readonly (string | false)[];
}

/** Returns a table of all projects, or of one, with their states and URLs. Returns "" if there are none. */
export async function readProjects(client: Access["client"], namespace: string | undefined): Promise<string> {
  const scope = createScope(
    { client, ca: undefined, namespace: "default" },
    { namespace, allNamespaces: namespace === undefined },
  );
  const [reports, pods, urlsOf] = await Promise.all([
    listIn<HealthReport>(scope, HEALTHREPORTS),
    listIn<Pod>(scope, PODS),
    podUrls(scope),
  ]);
  const byProject = Map.groupBy(pods, ({ metadata }) => metadata.namespace);
  return formatProjects(reports, (name) => (byProject.get(name) ?? []).flatMap(urlsOf));
}

export function formatProjects(reports: readonly HealthReport[], urlsOf: (project: string) => string[]): string {
  const rows = reports.flatMap((report) => {
    const { applications = [], metadata } = report;
    if (applications.length === 0) return [];
    // The alerts are printed above the table.
    const isStopped = applications.every(({ state }) => state === "Stopped");
    const state = isStopped ? "Stopped" : verdictOf([{ ...report, alerts: [] }]).state;
    const urls = [...new Set(urlsOf(metadata.name))];
    const more = urls.length > MAX_URLS ? ` and ${urls.length - MAX_URLS} more` : "";
    return [[metadata.name, state, urls.slice(0, MAX_URLS).join(", ") + more]];
  });
  return rows.length === 0 ? "" : formatTable([["PROJECT", "STATUS", "URL"], ...rows]);
}

/** Returns a line for the servers, one for the nodes, and `last`, which is a label and a value. */
export function formatMachines(
  servers: readonly Machine[],
  nodes: readonly Machine[],
  last: readonly string[],
): string {
  const listOf = (machines: readonly Machine[]): string => {
    const named = machines.filter(({ remarks }) => machines.length <= MAX_NAMES || remarks.some(Boolean));
    const texts = named.map(({ name, remarks }) =>
      remarks.some(Boolean) ? `${name} (${remarks.filter(Boolean).join(", ")})` : name,
    );
    const others = machines.length - named.length;
    return (
      [...texts, ...(others > 0 ? [`${others} ${texts.length > 0 ? "more" : "in all"}`] : [])].join(", ") || "none"
    );
  };
  return formatTable([["servers", listOf(servers)], ["nodes", listOf(nodes)], last]);
}
