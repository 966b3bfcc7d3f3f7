import type { Deployment, KubeObject, Pod, ReplicaSet } from "@trireme/api";
import { sleep } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { CliError, type Problem } from "../errors/problem.ts";
import { tryGet, tryGetText } from "../local/api.ts";
import { type ResolvedManifest, namespaceOf, pathOf } from "../manifests/resolve.ts";
import { nameOf } from "../objects/resolve.ts";
import { type Dependents, type ServiceState, serviceState } from "./service-state.ts";
import { plainLine } from "../colour.ts";
import { type Row, createTree } from "./tree.ts";

const WORKLOAD_KINDS = new Set(["Deployment", "StatefulSet", "DaemonSet", "Job"]);
/** The interval between polls grows with the time waited. */
const MIN_POLL_MS = 50;
const MAX_POLL_MS = 500;
/** Interval between reads of a container's log. No log line is shown for a container that starts faster. */
const LOG_INTERVAL_MS = 3_000;
const MAX_LOG_LENGTH = 300;

const UNKNOWN: ServiceState = { phase: "starting", status: "Status unavailable", ready: 0, desired: 0 };

export interface WaitOptions {
  readonly timeoutMs: number;
  /** How long all services must stay ready. A container without a probe is ready until it crashes. */
  readonly settleMs: number;
  readonly urlsOf: (workload: KubeObject) => readonly string[];
  /** Describes the state after a failure. */
  readonly outcome: string;
}

interface Tracked {
  readonly manifest: ResolvedManifest;
  state: ServiceState;
  failingSince?: number;
  log?: string | undefined;
  logDueAt?: number;
}

/** Shows the workloads among `manifests` until all are ready. Throws once one is unlikely to start, or on timeout. */
export async function waitForServices(
  client: ApiClient,
  manifests: readonly ResolvedManifest[],
  options: WaitOptions,
): Promise<void> {
  const services = manifests
    .filter(({ resource }) => WORKLOAD_KINDS.has(resource.kind) && ["apps", "batch"].includes(resource.group))
    .map((manifest): Tracked => ({ manifest, state: UNKNOWN }));
  const tree = createTree();
  const rows = (): Row[] => services.map((one) => rowOf(one, options));
  const start = performance.now();
  let unreadyAt = -Infinity;
  for (;;) {
    await observe(client, services);
    const now = performance.now();
    const unready = services.filter(({ state }) => state.phase !== "ready");
    if (unready.length > 0) unreadyAt = now;
    else if (now - unreadyAt >= options.settleMs) return tree.finish(rows());
    const failed = now - start > options.timeoutMs ? unready : failedServices(services, now);
    await Promise.all(services.map((one) => updateLog(client, one, failed.includes(one))));
    if (failed.length > 0) {
      tree.finish(rows());
      throw new CliError(failed.map(problemOf), { outcome: options.outcome });
    }
    tree.update(rows());
    await sleep(Math.min(MAX_POLL_MS, MIN_POLL_MS + (now - start) / 20));
  }
}

async function observe(client: ApiClient, services: readonly Tracked[]): Promise<void> {
  for (const [namespace, group] of Map.groupBy(services, ({ manifest }) => namespaceOf(manifest.object))) {
    // Workloads are read first, so that their pods are at least as recent as their status.
    const workloads = await Promise.all(group.map(({ manifest }) => tryGet<KubeObject>(client, pathOf(manifest))));
    const [pods, replicaSets] = await Promise.all([
      tryGet<{ items: Pod[] }>(client, `/api/v1/namespaces/${namespace}/pods`),
      tryGet<{ items: ReplicaSet[] }>(client, `/apis/apps/v1/namespaces/${namespace}/replicasets`),
    ]);
    const dependents: Dependents = { pods: pods?.items ?? [], replicaSets: replicaSets?.items ?? [] };
    for (const [i, service] of group.entries()) {
      const workload = workloads[i];
      // A ready service keeps its state, because a Job may be deleted when it completes.
      if (workload !== undefined) service.state = serviceState(workload, dependents);
      else if (service.state.phase !== "ready") service.state = UNKNOWN;
    }
  }
}

/**
 * Returns the failed services. A service may crash only because another is not up yet, so its grace period begins once
 * no other is starting.
 */
function failedServices(services: readonly Tracked[], now: number): Tracked[] {
  const othersAreStarting = services.some(
    ({ state, failingSince }) => state.phase === "starting" && failingSince === undefined,
  );
  return services.filter((service) => {
    const { failure } = service.state;
    if (failure === undefined) return false;
    if (service.failingSince === undefined || (othersAreStarting && failure.id === "not-ready"))
      service.failingSince = now;
    return now - service.failingSince >= failure.graceMs;
  });
}

async function updateLog(client: ApiClient, service: Tracked, isFinal: boolean): Promise<void> {
  const { container, phase } = service.state;
  if (container?.hasLog !== true) return;
  const now = performance.now();
  service.logDueAt ??= phase === "failing" ? now : now + LOG_INTERVAL_MS;
  if (now < service.logDueAt && !isFinal) return;
  service.logDueAt = now + LOG_INTERVAL_MS;
  const pod = `/api/v1/namespaces/${namespaceOf(service.manifest.object)}/pods/${container.pod}`;
  const text = await tryGetText(client, `${pod}/log?container=${container.name}&tailLines=5&limitBytes=65536`);
  const line = text?.split("\n").findLast((one) => one.trim() !== "");
  if (line !== undefined) service.log = plainLine(line).slice(0, MAX_LOG_LENGTH);
}

function rowOf({ manifest: { object }, state, log }: Tracked, { urlsOf }: WaitOptions): Row {
  const { phase, ready, desired, status } = state;
  const identity = { namespace: namespaceOf(object), name: object.metadata.name };
  return { ...identity, phase, ready, desired, status, urls: urlsOf(object), log: state.container && log };
}

function problemOf({ manifest, state: { container, failure, status }, log }: Tracked): Problem {
  const { object, resource, locate } = manifest;
  const id = log?.includes("exec format error") ? "wrong-architecture" : (failure?.id ?? "not-ready");
  const message = `${nameOf(manifest)} did not start: ${plainLine(status)}${log === undefined ? "" : `\nlast log line: ${log}`}`;
  if (id === "not-ready") {
    const command = `tri ${container?.hasLog ? "logs" : "describe"} ${resource.singular}/${object.metadata.name}`;
    const fix =
      failure?.fix ?? `inspect it with \`${command} -n ${namespaceOf(object)}\`, correct the file and apply it again`;
    return { id, message, place: locate?.("metadata.name") ?? manifest.place, fix };
  }
  const { spec } = (object as Deployment).spec.template;
  const [field = ""] = (["containers", "initContainers"] as const).flatMap((list) =>
    (spec[list] ?? []).flatMap(({ name }, i) =>
      name === container?.name ? [`spec.template.spec.${list}[${i}].image`] : [],
    ),
  );
  return { id, message, place: locate?.(field) ?? manifest.place };
}
