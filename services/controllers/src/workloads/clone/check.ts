/** The checks of a verification, once its copy is healthy. */
import {
  INGRESSES,
  type KubeObject,
  PODS,
  type Pod,
  type ProjectClone,
  SERVICES,
  type Status,
  claimsOf,
  containersOf,
  isPodReady,
  podTemplateOf,
} from "@trireme/api";
import { type Clock, pollUntil } from "@trireme/base";
import { type ApiClient, type ResourceRef, type StreamingClient, errorFromResponse, objectPath } from "@trireme/client";
import { BACKUP_HOOKS, HEALTH_PROBE, NAME_LABEL, hookCommand } from "@trireme/contracts";
import { GRADE, type Visit, oldestProbes, sender, sitesOf, visitAll } from "@trireme/health";
import type { Problem } from "./plan.ts";

/** What initdb and the images of MySQL and MariaDB print when they find no database. */
const INITIALIZED =
  /The files belonging to this database system will be owned by|Initializing database files|Installing MariaDB\/MySQL system tables/;
const LOG_BYTES = 65_536;
const TIMEOUT_MS = 600_000;
const OUTPUT_LENGTH = 2000;
const STATUS_CHANNEL = 3;
/** A site may start later than its pods. */
const SITE_WAIT = { intervalMs: 5_000, timeoutMs: 60_000 };
const REQUEST_MS = 10_000;

const serviceOf = ({ metadata }: Pod): string => metadata.labels?.[NAME_LABEL] ?? metadata.name;

/** Returns why the pods of a copy do not prove its backups, or undefined if they do. */
export async function checkCopy(
  client: ApiClient,
  { metadata: { name: copy }, status: planned }: ProjectClone,
  workloads: readonly KubeObject[],
  signal: AbortSignal,
): Promise<Problem | undefined> {
  // A stale cache could lack the pod with the check.
  const { items } = await client.resource<Pod>(PODS, copy).list();
  const live = items.filter(({ metadata }) => metadata.deletionTimestamp === undefined);
  // A database that is excluded from backups, or has no volume, rightly starts empty.
  const hasOnlyBackups = ({ spec }: Pod): boolean => {
    const own = (planned?.volumes ?? []).filter(({ name, node }) => node && claimsOf(spec).includes(name));
    return own.length > 0 && own.every(({ snapshot }) => snapshot);
  };
  for (const pod of live.filter(hasOnlyBackups)) {
    const [line] = INITIALIZED.exec(await logsOf(client, pod, signal)) ?? [];
    if (line === undefined) continue;
    const fix = "check that the database keeps its files in a volume, and back it up again";
    const message = `${serviceOf(pod)} found no database in the backup, and created an empty one\nlog line: ${line}`;
    return { message, fix, isDamage: true };
  }
  const checked = live.filter(({ metadata }) => metadata.annotations?.[BACKUP_HOOKS.check] !== undefined);
  for (const workload of workloads) {
    const { annotations, labels } = podTemplateOf(workload)?.metadata ?? {};
    const service = labels?.[NAME_LABEL] ?? workload.metadata.name;
    if (annotations?.[BACKUP_HOOKS.check] !== undefined && !checked.some((pod) => serviceOf(pod) === service))
      return {
        message: `the check of ${service} did not run: it has no pod`,
        fix: "move it to a service that keeps running",
      };
  }
  for (const pod of checked) {
    const { status, output } = await runCheck(client, pod, AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]));
    if (status.status === "Success") continue;
    const lines = output.split("\n").flatMap((one) => (one.trim() ? `  ${one.replaceAll(/\p{Cc}/gu, " ")}` : []));
    return {
      message: [`the check of ${serviceOf(pod)} failed: ${status.message}`, ...lines].join("\n"),
      isDamage: true,
    };
  }
  return undefined;
}

/** Returns a problem if a site of the copy responds worse than that of its project. A copy publishes no site itself. */
export async function checkSites(
  { client, clock }: { readonly client: ApiClient; readonly clock: Clock },
  project: string,
  copy: string,
  signal: AbortSignal,
): Promise<Problem | undefined> {
  const list = async (resource: ResourceRef, namespace: string) =>
    (await client.resource<KubeObject>(resource, namespace).list()).items;
  const entrances = [...(await list(INGRESSES, project)), ...(await list(SERVICES, project))];
  const lacksCheck = ({ metadata }: Pod): boolean => metadata.annotations?.[HEALTH_PROBE] === undefined;
  const unchecked = ((await list(PODS, copy)) as Pod[]).filter(lacksCheck).map(serviceOf);
  // The copy may run a revision from before a `site_check`. Its default page must not be compared with that check.
  const asInCopy = (pod: Pod): Pod => {
    if (!unchecked.includes(serviceOf(pod))) return pod;
    const { [HEALTH_PROBE]: _, ...annotations } = pod.metadata.annotations ?? {};
    return { ...pod, metadata: { ...pod.metadata, annotations } };
  };
  const visitIn = async (namespace: string, prefix = ""): Promise<Visit[]> => {
    const sites = sitesOf(entrances, await list(SERVICES, namespace)).map((one) => ({
      ...one,
      host: prefix + one.host,
    }));
    const pods = ((await list(PODS, namespace)) as Pod[]).filter(isPodReady).map(asInCopy);
    return visitAll(oldestProbes(sites, pods), sites, sender(client, REQUEST_MS));
  };
  const working = (await visitIn(project)).filter(({ grade }) => grade > GRADE.error);
  const keyOf = ({ site }: Visit): string => [site.service, site.port, site.path].join();
  let failed: Visit | undefined;
  const passes = async (): Promise<boolean> => {
    // A program of the copy accepts either the host of the project, or that of the copy.
    const visits = Map.groupBy([...(await visitIn(copy)), ...(await visitIn(copy, `${copy}.`))], keyOf);
    const worse = working.find((one) => visits.get(keyOf(one))?.every(({ grade }) => grade < one.grade));
    failed = worse && visits.get(keyOf(worse))!.at(-1);
    return failed === undefined;
  };
  if (working.length === 0 || (await pollUntil(passes, { ...SITE_WAIT, clock, signal }))) return undefined;
  const { path, site, status } = failed!;
  return {
    message: `${site.service} ${status ? `responds with HTTP ${status}` : "does not respond"} at ${path} in the copy, but works in ${project}`,
    fix: "if that path needs the internet, which a copy cannot reach, name another with `x-trireme: {site_check: PATH}`",
  };
}

/** Returns the beginning of the log of each container, and of its previous run. */
async function logsOf(client: ApiClient, pod: Pod, signal: AbortSignal): Promise<string> {
  const path = objectPath(PODS, pod.metadata.namespace, pod.metadata.name, "log");
  let text = "";
  for (const { name } of containersOf(pod)) {
    const hasRestarted = pod.status?.containerStatuses?.some((one) => one.name === name && one.restartCount > 0);
    for (const previous of hasRestarted ? [false, true] : [false]) {
      const query = `container=${name}&previous=${previous}&limitBytes=${LOG_BYTES}`;
      const { status, body } = await client.raw("GET", `${path}?${query}`, { signal });
      if (status !== 200 && !previous) throw errorFromResponse(status, body);
      text += body.toString();
    }
  }
  return text;
}

async function runCheck(client: ApiClient, pod: Pod, signal: AbortSignal): Promise<{ status: Status; output: string }> {
  const { annotations = {}, name, namespace } = pod.metadata;
  const container = annotations[BACKUP_HOOKS.container] ?? pod.spec.containers[0]!.name;
  const query = new URLSearchParams({ container, stdout: "true", stderr: "true" });
  for (const word of hookCommand(annotations[BACKUP_HOOKS.check]!)) query.append("command", word);
  const { WebSocket } = await import("ws");
  signal.throwIfAborted();
  const url = `wss://${client.currentServer}${objectPath(PODS, namespace, name, "exec")}?${query}`;
  const socket = new WebSocket(
    url,
    "v4.channel.k8s.io",
    (client as ApiClient & StreamingClient).upgradeOptions() as object,
  );
  let output = "";
  const ended = new Promise<string>((resolve, reject) => {
    signal.addEventListener("abort", () => reject(new Error("the check did not end within ten minutes")));
    socket.on("error", reject).on("close", () => reject(new Error("the connection to the pod was lost")));
    socket.on("message", (data: Buffer) => {
      const text = data.subarray(1).toString();
      if (data[0] !== STATUS_CHANNEL) output = (output + text).slice(-OUTPUT_LENGTH);
      else if (text !== "") resolve(text);
    });
  });
  return { status: JSON.parse(await ended.finally(() => socket.terminate())) as Status, output };
}
