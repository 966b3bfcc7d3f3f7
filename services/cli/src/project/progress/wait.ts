import { isDeepStrictEqual } from "node:util";
import type { Deployment, KubeObject, Pod, ReplicaSet } from "@trireme/api";
import { sleep } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { CliError, type Problem } from "../../errors/problem.ts";
import { tryGet, tryGetText } from "../../local/api.ts";
import { type ResolvedManifest, namespaceOf, pathOf } from "../../manifests/resolve.ts";
import { nameOf } from "../../objects/resolve.ts";
import type { Expectations } from "./expectations.ts";
import { type Dependents, type Role, type ServiceState, serviceState } from "./service-state.ts";
import { plainLine } from "../../colour.ts";
import { isAwaited } from "../tasks.ts";
import { type Row, createTree } from "./tree.ts";
import { type Watched, failedServices, isBusy, isSettled, timeoutOf, unfinishedTask } from "./verdict.ts";

const WORKLOAD_KINDS = new Set(["Deployment", "StatefulSet", "DaemonSet", "Job"]);
/** The interval between polls grows with the time waited. */
const MIN_POLL_MS = 50;
const MAX_POLL_MS = 500;
/** Interval between reads of a container's log. No log line is shown for a container that starts faster. */
const LOG_INTERVAL_MS = 3_000;
const MAX_LOG_LENGTH = 300;
const LOG_LINES = 10;

const UNKNOWN: ServiceState = { phase: "starting", status: "Status unavailable", ready: 0, desired: 0 };

export interface WaitOptions extends Expectations {
  readonly timeoutMs: number;
  /** How long all services must stay ready. A container without a probe is ready until it crashes. */
  readonly settleMs: number;
  readonly urlsOf: (workload: KubeObject) => readonly string[];
  /** Describes the state after a failure. */
  readonly outcome: string;
}

interface Tracked extends Watched, Role {
  readonly manifest: ResolvedManifest;
  /** The last lines. They are read during the wait, because a rollback deletes the pod. */
  log?: readonly string[];
  logDueAt?: number;
}

/** The wait has failed in a way that a rollback would not repair, or might make worse. */
export class InconclusiveError extends CliError {
  readonly reason: string;
  /** Set if the state of the pods does not show the failure, so that a later command would call the release good. */
  readonly hasFailed: boolean;

  constructor(reason: string, problems: readonly Problem[], outcome: string, hasFailed = false) {
    super(problems, { outcome });
    this.reason = reason;
    this.hasFailed = hasFailed;
  }
}

/** Shows the workloads among `manifests` until all are ready. Throws once one is unlikely to start, or on timeout. */
export async function waitForServices(
  client: ApiClient,
  manifests: readonly ResolvedManifest[],
  options: WaitOptions,
): Promise<void> {
  const services = track(manifests, options);
  const tree = createTree();
  const rows = (): Row[] => services.map((one) => rowOf(one, options));
  const start = performance.now();
  for (;;) {
    await observe(client, services);
    const now = performance.now();
    const failing = failedServices(services, now);
    const unready = services.filter(({ state }) => state.phase !== "ready");
    if (unready.length === 0 && services.every((one) => isSettled(one, now, options.settleMs)))
      return tree.finish(rows());
    const isLate = now - start > timeoutOf(services, options.timeoutMs);
    const busy = services.find((one) => isBusy(one, now)) ?? unfinishedTask(services);
    const failed = isLate ? unready : busy === undefined ? failing : [];
    await Promise.all(services.map((one) => updateLog(client, one, failed.includes(one))));
    if (failed.length > 0) {
      tree.finish(rows());
      throw failureOf(failed, busy, isLate, options);
    }
    tree.update(rows());
    await sleep(Math.min(MAX_POLL_MS, MIN_POLL_MS + (now - start) / 20));
  }
}

function failureOf(
  failed: readonly Tracked[],
  busy: Tracked | undefined,
  isLate: boolean,
  options: WaitOptions,
): CliError {
  const { isUndone = false, outcome } = options;
  const problems = (arePodsDeleted: boolean): Problem[] => failed.map((one) => problemOf(one, isLate, arePodsDeleted));
  if (busy !== undefined)
    return new InconclusiveError(`${workloadName(busy)} may still be migrating its data`, problems(false), outcome);
  if (!failed.every(({ wasBroken }) => wasBroken)) return new CliError(problems(isUndone), { outcome });
  const reason = `${failed.map(workloadName).join(", ")} did not work before this release either`;
  return new InconclusiveError(reason, problems(false), outcome);
}

const workloadName = ({ manifest }: Tracked): string => manifest.object.metadata.name;

/** Returns the present states of the workloads among `manifests`, by name. */
export async function readStates(
  client: ApiClient,
  manifests: readonly ResolvedManifest[],
): Promise<Map<string, ServiceState>> {
  const services = track(manifests, {});
  await observe(client, services);
  return new Map(services.map((one) => [workloadName(one), one.state]));
}

function track(manifests: readonly ResolvedManifest[], { broken, servers, updated }: Expectations): Tracked[] {
  const all = manifests.map(({ object }) => object);
  return manifests
    .filter(({ resource }) => WORKLOAD_KINDS.has(resource.kind) && ["apps", "batch"].includes(resource.group))
    .map((manifest) => {
      const isIn = (names: readonly string[] = []): boolean => names.includes(manifest.object.metadata.name);
      const role = { isServer: isIn(servers), isAwaited: isAwaited(manifest.object, all) };
      return { manifest, ...role, state: UNKNOWN, isUpdate: isIn(updated), wasBroken: isIn(broken) };
    });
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
      if (workload !== undefined) service.state = serviceState(workload, dependents, service);
      else if (service.state.phase !== "ready") service.state = UNKNOWN;
    }
  }
}

async function updateLog(client: ApiClient, service: Tracked, isFinal: boolean): Promise<void> {
  const { container, phase } = service.state;
  if (container?.hasLog !== true) return;
  const now = performance.now();
  service.logDueAt ??= phase === "failing" ? now : now + LOG_INTERVAL_MS;
  if (now < service.logDueAt && !isFinal) return;
  service.logDueAt = now + LOG_INTERVAL_MS;
  const pod = `/api/v1/namespaces/${namespaceOf(service.manifest.object)}/pods/${container.pod}`;
  const text = await tryGetText(
    client,
    `${pod}/log?container=${container.name}&tailLines=${LOG_LINES}&limitBytes=65536`,
  );
  const lines = (text ?? "").split("\n").flatMap((one) => (one.trim() ? plainLine(one).slice(0, MAX_LOG_LENGTH) : []));
  if (lines.length === 0) return;
  if (service.log !== undefined && !isDeepStrictEqual(service.log, lines)) service.loggedAt = now;
  service.log = lines;
}

function rowOf({ manifest: { object }, state, log }: Tracked, { urlsOf }: WaitOptions): Row {
  const { phase, ready, desired, status } = state;
  const identity = { namespace: namespaceOf(object), name: object.metadata.name };
  return { ...identity, phase, ready, desired, status, urls: urlsOf(object), log: state.container && log?.at(-1) };
}

function problemOf({ manifest, state, log = [] }: Tracked, isLate: boolean, isUndone: boolean): Problem {
  const { container, failure, status } = state;
  const { object, resource, locate } = manifest;
  const id = log.at(-1)?.includes("exec format error") ? "wrong-architecture" : (failure?.id ?? "not-ready");
  const tail =
    log.length > 1
      ? ["last log lines:", ...log.map((line) => `  ${line}`)]
      : log.map((line) => `last log line: ${line}`);
  const goal = resource.kind === "Job" ? "complete" : "start";
  const message = [`${nameOf(manifest)} did not ${goal}: ${plainLine(status)}`, ...tail].join("\n");
  if (id === "not-ready") {
    const command = `tri ${container?.hasLog ? "logs" : "describe"} ${resource.singular}/${object.metadata.name}`;
    const usual = isUndone
      ? "correct the file and apply it again; with --no-rollback the failed pods stay for `tri logs` and `tri why`"
      : `inspect it with \`${command} -n ${namespaceOf(object)}\`, correct the file and apply it again`;
    const slow = state.isRunningJob
      ? `follow it with \`${command} -f -n ${namespaceOf(object)}\`, or apply again with a longer --timeout`
      : undefined;
    const fix = failure?.fix ?? slow ?? (state.isProbing && state.startMs !== undefined ? slowStartFix(isLate) : usual);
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

function slowStartFix(isLate: boolean): string {
  return (
    `correct the file and apply it again; if it only needs more time, raise ${isLate ? "--timeout" : "healthcheck.start_period"}.\n` +
    "`healthcheck: {disable: true}` turns off the image's check, and `x-trireme: {ready_port: none}` that of the port"
  );
}
