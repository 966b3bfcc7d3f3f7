/** The projects and the machines in the text of `tri status`. */
import { HEALTHREPORTS, type HealthReport, INGRESSES, PODS, type Pod, SERVICES } from "@trireme/api";
import { verdictOf } from "@trireme/health";
import { TRAFFIC_PATH, type TrafficHistory } from "@trireme/history";
import type { Access } from "../../shared/access/access.ts";
import { podUrls } from "../../kubectl/manifests/pod-urls.ts";
import { uncountedPortsNote } from "../../kubectl/manifests/uncounted-ports.ts";
import { getIfServed } from "../../kubectl/objects/get-if-served.ts";
import { createScope, ignoreForbidden, listIn } from "../../kubectl/objects/scope.ts";
import { formatTable } from "../../shared/table.ts";

const MAX_URLS = 3;
/** The period of the requests and errors. */
const TRAFFIC_MS = 60_000;
/** Of more machines, only those with a remark are named. */
const MAX_NAMES = 8;

export interface Machine {
  readonly name: string;
  /** Such as "leader" or "down". False stands for one that does not apply. */
  readonly remarks: readonly (string | false)[];
}

/** Returns a table of all projects, or of one, with their states, requests and URLs. Returns "" if there are none. */
export async function readProjects(client: Access["client"], namespace: string | undefined): Promise<string> {
  const scope = createScope(
    { client, ca: undefined, namespace: "default" },
    { namespace, allNamespaces: namespace === undefined },
  );
  const [ingresses = [], services = []] = await Promise.all(
    [INGRESSES, SERVICES].map((resource) => ignoreForbidden(listIn(scope, resource))),
  );
  const readTraffic = async (): Promise<TrafficHistory | undefined> => {
    // The query calls every node, and only Ingresses count requests.
    if (ingresses.length === 0) return undefined;
    return getIfServed<TrafficHistory>(client, TRAFFIC_PATH, { namespace, since: Date.now() - TRAFFIC_MS });
  };
  const [reports, pods, urlsOf, traffic] = await Promise.all([
    listIn<HealthReport>(scope, HEALTHREPORTS),
    listIn<Pod>(scope, PODS),
    podUrls(scope),
    readTraffic(),
  ]);
  const byProject = Map.groupBy(pods, ({ metadata }) => metadata.namespace);
  const projects = formatProjects(reports, (name) => (byProject.get(name) ?? []).flatMap(urlsOf), traffic?.series);
  const note = uncountedPortsNote([...ingresses, ...services]);
  return [projects + (note ? `${note}\n` : ""), formatCertificates(reports)].filter(Boolean).join("\n");
}

/** Returns a table of the host names, or "" if none has or awaits a certificate, as on a local cluster. */
function formatCertificates(reports: readonly HealthReport[]): string {
  const all = reports.flatMap(({ certificates = [] }) => certificates);
  if (all.every(({ state }) => state === "None")) return "";
  return formatTable([
    ["HOST", "CERTIFICATE", "DETAILS"],
    ...all.map(({ host, state, message }) => [host, state, message]),
  ]);
}

/** Returns the rate of a project's requests, and the share that has failed. */
function trafficCells(traffic: TrafficHistory["series"], project: string): string[] {
  const own = traffic.filter(({ namespace }) => namespace === project);
  if (own.length === 0) return ["-", "-"];
  const requests = own.reduce((sum, one) => sum + meanOf(one.requestsPerSecond), 0);
  const errors = own.reduce((sum, one) => sum + meanOf(one.errorsPerSecond), 0);
  return [`${Math.round(60 * requests)}/min`, requests === 0 ? "-" : `${((100 * errors) / requests).toFixed(1)}%`];
}

function meanOf(values: readonly (number | null)[]): number {
  const measured = values.filter((value) => value !== null);
  return measured.reduce((sum, value) => sum + value / measured.length, 0);
}

export function formatProjects(
  reports: readonly HealthReport[],
  urlsOf: (project: string) => string[],
  traffic: TrafficHistory["series"] = [],
): string {
  const ifCounted = (cells: string[]): string[] => (traffic.length > 0 ? cells : []);
  const rows = reports.flatMap((report) => {
    const { applications = [], metadata } = report;
    if (applications.length === 0) return [];
    // The alerts are printed above the table.
    const isStopped = applications.every(({ state }) => state === "Stopped");
    const state = isStopped ? "Stopped" : verdictOf([{ ...report, alerts: [] }]).state;
    const urls = [...new Set(urlsOf(metadata.name))];
    const more = urls.length > MAX_URLS ? ` and ${urls.length - MAX_URLS} more` : "";
    const counts = ifCounted(trafficCells(traffic, metadata.name));
    return [[metadata.name, state, ...counts, urls.slice(0, MAX_URLS).join(", ") + more]];
  });
  const header = ["PROJECT", "STATUS", ...ifCounted(["REQUESTS", "ERRORS"]), "URL"];
  return rows.length === 0 ? "" : formatTable([header, ...rows]);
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
