import {
  type CronJob,
  HEALTHREPORTS,
  HORIZONTALPODAUTOSCALERS,
  type HealthReport,
  type HorizontalPodAutoscaler,
  type KubeObject,
  PODS,
  POD_TEMPLATE_HASH,
  type Pod,
  cellsAt,
  cronJobOfRun,
  isPodReady,
  podPrinter,
  podTemplateOf,
  scheduleOf,
  summarizePod,
} from "@trireme/api";
import {
  autoscalerText,
  describeNextRun,
  isCopying,
  isMember,
  isOnLostNode,
  isPrimary,
  isStopped,
} from "@trireme/contracts";
import { Command } from "commander";
import { readProblems } from "../../shared/access/verdict.ts";
import { painter, plainLine } from "../../shared/colour.ts";
import { podUrls } from "../../kubectl/manifests/pod-urls.ts";
import {
  type OutputOptions,
  formatObjects,
  formatRows,
  isTable,
  outputOption,
  printLine,
  printNote,
} from "../../kubectl/objects/output.ts";
import { joinedServices, listWorkloads, selectPods } from "../../kubectl/objects/resolve.ts";
import {
  type Scope,
  ignoreForbidden,
  listIn,
  narrowed,
  needsNamespaceColumn,
  requireProject,
} from "../../kubectl/objects/scope.ts";
import { isRunningReplica } from "../../kubectl/pods/containers.ts";
import { type ScopeOptions, inScope, withScope } from "../options/scope-options.ts";

interface PsOptions extends ScopeOptions, OutputOptions {
  readonly all?: boolean;
  readonly quiet?: boolean;
  readonly services?: boolean;
}

/** The name, and the columns of `get pods -o wide` that are rarely set. */
const OMITTED = new Set(["NAME", "NOMINATED NODE", "READINESS GATES"]);

export function psCommand(): Command {
  const command = new Command("ps")
    .description("list the pods of services, with their state and URLs")
    .argument("[names...]", "services (default: all)")
    .option("-a, --all", "include completed pods")
    .option("-q, --quiet", "only the names of the pods")
    .option("--services", "only the names of the services")
    .option("--no-headers", "omit the header of the table")
    .addOption(outputOption());
  return withScope(command, { all: true, selector: true }).action((words: string[], options: PsOptions) =>
    inScope(options, async (scope) => ps(words.length > 0 ? scope : await withoutIdleDefault(scope), words, options)),
  );
}

/** In the folder of a project, leaves out `default` unless it has pods. That saves nearly half of the requests. */
async function withoutIdleDefault(scope: Scope): Promise<Scope> {
  if (scope.isExplicit || scope.namespace !== "default") return scope;
  const [project, list] = await Promise.all([
    scope.currentProject(),
    ignoreForbidden(scope.client.resource<Pod>(PODS, "default").list({ limit: 1 })),
  ]);
  return project === undefined || list?.items.length ? scope : narrowed(scope, project);
}

async function ps(scope: Scope, words: readonly string[], options: PsOptions): Promise<void> {
  const isListing = !options.quiet && !options.services && isTable(options.output);
  const [{ pods: all, targets }, listed, urlsOf, autoscalers = [], problems] = await Promise.all([
    selectPods(scope, words),
    isListing && words.length === 0 ? listWorkloads(scope) : [],
    isListing ? podUrls(scope) : () => [],
    isListing ? ignoreForbidden(listIn<HorizontalPodAutoscaler>(scope, HORIZONTALPODAUTOSCALERS, {})) : [],
    isListing
      ? readProblems(scope.client, listIn<HealthReport>(scope, HEALTHREPORTS, {}), painter(process.stderr))
      : [],
  ]);
  if (all.length === 0) await requireProject(scope);
  const workloads = isListing ? [...targets.map((one) => one.owner ?? one), ...listed] : [];
  const idle = workloads.map(({ object }) => object).filter((one) => isStopped(one) || scheduleOf(one));
  const pods = options.all || words.length > 0 ? all : withoutPast(all);
  if (options.services) for (const name of new Set(pods.flatMap(servicesOf))) printLine(name);
  else if (options.quiet) for (const { metadata } of pods) printLine(metadata.name);
  else if (!isTable(options.output))
    process.stdout.write(
      formatObjects(
        pods.map((object) => ({ resource: PODS, object })),
        options.output,
      ),
    );
  else if (pods.length + idle.length > 0)
    process.stdout.write(formatRows(tableOf(scope, pods, idle, urlsOf, options.output === "wide"), options));
  else
    printNote(
      all.length > 0
        ? "All pods have completed; -a lists them."
        : `No pods found${scope.namespace ? "; -A includes all projects" : ""}.`,
    );
  for (const line of [...scalingLines(scope, autoscalers, pods), ...problems]) printNote(line);
}

/** Leaves out the pods that have completed, and the failed runs of a schedule that a later run has followed. */
export function withoutPast(pods: readonly Pod[]): Pod[] {
  const scheduleKeyOf = ({ metadata }: Pod): string | undefined => {
    const name = cronJobOfRun(metadata.labels?.["job-name"] ?? "");
    return name && `${metadata.namespace}/${name}`;
  };
  const runs = Map.groupBy(pods, scheduleKeyOf);
  const isFollowed = (pod: Pod, key = scheduleKeyOf(pod)): boolean =>
    key !== undefined &&
    runs.get(key)!.some(({ metadata }) => metadata.creationTimestamp! > pod.metadata.creationTimestamp!);
  return pods.filter(
    (pod) => pod.status?.phase !== "Succeeded" && !(pod.status?.phase === "Failed" && isFollowed(pod)),
  );
}

/** Returns a line for each autoscaled service that has a listed pod. */
function scalingLines(scope: Scope, autoscalers: readonly HorizontalPodAutoscaler[], pods: readonly Pod[]): string[] {
  const byService = Map.groupBy(pods, (pod) => `${pod.metadata.namespace}/${serviceOf(pod)}`);
  const hasProjects = needsNamespaceColumn(scope, pods);
  return autoscalers.flatMap((autoscaler) => {
    const { name } = autoscaler.spec.scaleTargetRef;
    const key = `${autoscaler.metadata.namespace}/${name}`;
    const replicas = autoscaler.status?.currentReplicas ?? byService.get(key)?.length ?? 0;
    return byService.has(key) ? plainLine(`${hasProjects ? key : name}: ${autoscalerText(autoscaler, replicas)}`) : [];
  });
}

function tableOf(
  scope: Scope,
  pods: readonly Pod[],
  idle: readonly KubeObject[],
  urlsOf: (pod: Pod) => string[],
  wide: boolean,
): string[][] {
  // Not `rowsOf`, which would load the code of all kinds.
  const titles = podPrinter.columns.map(({ name }) => name.toUpperCase());
  const isShown = (title: string, i: number): boolean =>
    pods.length === 0
      ? ["READY", "STATUS"].includes(title)
      : !OMITTED.has(title) && (wide || !podPrinter.columns[i]!.priority);
  const state = (row: readonly unknown[]): string[] => row.filter((_, i) => isShown(titles[i]!, i)).map(String);
  const rows = pods.map((pod) => {
    const { metadata, spec } = pod;
    const ports = spec.containers
      .flatMap((one) => one.ports ?? [])
      .map((port) => `${port.containerPort}/${port.protocol?.toLowerCase()}`);
    const images = wide ? [spec.containers.map(({ image }) => image).join(",")] : [];
    const cells = cellsAt(podPrinter.cells(pod), Date.now()).with(titles.indexOf("STATUS"), describePodStatus(pod));
    if (isOnLostNode(pod)) cells[titles.indexOf("READY")] = `0/${spec.containers.length}`;
    return [
      metadata.namespace ?? "",
      metadata.name,
      servicesOf(pod).join(),
      ...state(cells),
      ...images,
      (isRunningReplica(pod) && urlsOf(pod).join(", ")) || ports.join(", "),
    ];
  });
  const header = ["PROJECT", "NAME", "SERVICE", ...state(titles), ...(wide ? ["IMAGE"] : []), "PORTS"];
  const others = idle.map((workload) => {
    const { name, namespace = "" } = workload.metadata;
    const STATUS = isStopped(workload) ? "Stopped" : scheduleStatus(workload as CronJob);
    const SERVICE = [name, ...joinedServices(podTemplateOf(workload))].join();
    const known: Record<string, string> = { PROJECT: namespace, SERVICE, READY: "0/0", STATUS };
    return header.map((title) => known[title] ?? "-");
  });
  const skipped = needsNamespaceColumn(scope, [...pods, ...idle]) ? 0 : 1;
  return [header, ...rows, ...others].map((row) => row.slice(skipped));
}

function scheduleStatus(cronJob: CronJob): string {
  if (cronJob.spec.suspend) return `Suspended (${scheduleOf(cronJob)})`;
  return `Scheduled (${cronJob.spec.schedule}), ${describeNextRun(cronJob, Date.now())}`;
}

export function describePodStatus(pod: Pod): string {
  // The states of its containers are the last ones that the node has reported.
  if (isOnLostNode(pod)) return `Unknown (${pod.spec.nodeName} is down)`;
  const { outcome } = summarizePod(pod);
  if (outcome === "SchedulingGated") return "Waiting";
  if (!isMember(pod) || !isRunningReplica(pod)) return outcome;
  if (isPrimary(pod)) return `${outcome} (primary)`;
  return isPodReady(pod) ? `${outcome} (standby)` : isCopying(pod) ? `${outcome} (copying)` : outcome;
}

const servicesOf = (pod: Pod): string[] => [serviceOf(pod), ...joinedServices(pod)];

/** Returns the name of a pod's service, as other commands accept it. */
function serviceOf({ metadata: { name, labels = {}, ownerReferences } }: Pod): string {
  const owner = ownerReferences?.find(({ controller }) => controller);
  if (owner === undefined) return name;
  if (owner.kind === "Job") return cronJobOfRun(owner.name) ?? owner.name;
  return owner.name.replace(`-${labels[POD_TEMPLATE_HASH]}`, "");
}
