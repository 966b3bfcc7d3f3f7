/** `tri stop` and `tri start`, for every client. Admission refuses a start that would give a volume a second writer. */
import {
  type Api,
  type CronJob,
  type Deployment,
  JOBS,
  type KubeObject,
  PODS,
  type Pod,
  type ProjectProblem,
  type ResourceName,
  controllerOf,
  formatLabelSelector,
  podTemplateOf,
} from "@trireme/api";
import { ProblemError, ignoring } from "@trireme/base";
import { isConverted } from "@trireme/compose";
import { DEPENDS_ON, NAME_LABEL, RESTARTS_WITH, isOnLostNode, isStopped, parseDependencies } from "@trireme/contracts";
import { hasEnded, isFinished, startPatch, stopPatch } from "./overrides.ts";
import { asApplied } from "./planner.ts";
import { DEFAULT_TIMEOUT_MS } from "./states/grace-periods.ts";

/** A workload, with what its client needs to address it. */
interface Held {
  readonly object: KubeObject;
}

type Report = (line: string) => void;

interface StopOptions {
  readonly sleep: (ms: number) => Promise<unknown>;
  readonly report?: Report;
  /** How long the pods of one workload may take to end. */
  readonly timeoutMs?: number | undefined;
}

const POLL_MS = 250;

function patch(api: Api, object: KubeObject, body: object | undefined): Promise<KubeObject> {
  const { name, namespace } = object.metadata;
  const workloads = api.resource<KubeObject>(asApplied(object).resource, namespace);
  return body === undefined ? Promise.resolve(object) : workloads.patch(name, { type: "merge", body });
}

function remove(api: Api, resource: ResourceName, namespace: string | undefined, name: string): Promise<unknown> {
  return ignoring("NotFound", api.resource(resource, namespace).delete(name, { propagationPolicy: "Background" }));
}

/** Whether a pod of a stopped workload has yet to end. */
export function delaysStop(pod: Pod): boolean {
  return controllerOf(pod) !== undefined && !["Succeeded", "Failed"].includes(pod.status?.phase ?? "");
}

const keyOf = ({ object: { kind, metadata } }: Held): string => `${metadata.namespace}/${kind}/${metadata.name}`;

/** Returns the workloads in `all` that a workload depends on. */
function dependenciesAmong<T extends Held>({ object }: Held, all: readonly T[]): T[] {
  const text = podTemplateOf(object)?.metadata?.annotations?.[DEPENDS_ON] ?? "";
  const names = new Set((parseDependencies(text) ?? []).map(({ service }) => service));
  return all.filter(({ object: { metadata } }) => {
    return metadata.namespace === object.metadata.namespace && names.has(metadata.name);
  });
}

/** Groups workloads so that each stops before its dependencies. */
export function stopOrder<T extends Held>(targets: readonly T[]): T[][] {
  const dependencies = new Map(targets.map((one) => [one, dependenciesAmong(one, targets)]));
  const dependents = new Map(targets.map((one) => [one, new Set<T>()]));
  for (const [one, needed] of dependencies) for (const other of needed) dependents.get(other)!.add(one);
  const groups: T[][] = [];
  while (dependents.size > 0) {
    const left = [...dependents.keys()];
    const unused = left.filter((one) => dependents.get(one)!.size === 0);
    // Manifests can form a cycle.
    const group = unused.length > 0 ? unused : left;
    for (const one of group) {
      dependents.delete(one);
      for (const other of dependencies.get(one)!) dependents.get(other)?.delete(one);
    }
    groups.push(group);
  }
  return groups;
}

/** Adds the workloads that the targets depend on, directly or not. */
export function withDependencies<T extends Held>(targets: readonly T[], all: readonly T[]): T[] {
  const found = new Map(targets.map((one) => [keyOf(one), one]));
  for (const one of found.values()) for (const other of dependenciesAmong(one, all)) found.set(keyOf(other), other);
  return [...found.values()];
}

/** Adds the workloads that depend on the targets with `restart: true`. Dependencies come first. */
export function withRestartedDependents<T extends Held>(targets: readonly T[], all: readonly T[]): T[] {
  const edges = all.flatMap((dependent) => {
    const names = new Set(dependent.object.metadata.annotations?.[RESTARTS_WITH]?.split(","));
    const causes = dependenciesAmong(dependent, [...targets, ...all]);
    return causes.filter(({ object }) => names.has(object.metadata.name)).map((cause) => ({ cause, dependent }));
  });
  const byCause = Map.groupBy(edges, ({ cause }) => keyOf(cause));
  const found = new Map(targets.map((one) => [keyOf(one), one]));
  for (const key of found.keys())
    for (const { dependent } of byCause.get(key) ?? []) found.set(keyOf(dependent), dependent);
  return stopOrder([...found.values()])
    .toReversed()
    .flat();
}

/**
 * Stops workloads, each after the pods of its dependents have ended. Returns a problem for each workload that may still
 * run on a node that is down. Throws Timeout.
 */
export async function stopWorkloads(
  api: Api,
  targets: readonly Held[],
  options: StopOptions,
): Promise<ProjectProblem[]> {
  const problems: ProjectProblem[] = [];
  for (const group of stopOrder(targets)) {
    const stopping = group.map(async ({ object }) => {
      const { kind, metadata, status } = (await patch(api, object, stopPatch(object))) as CronJob;
      // A suspended CronJob lets its current run continue.
      const runs = ((kind === "CronJob" && status?.active) || []).map(({ name = "" }) => name);
      for (const name of runs) await remove(api, JOBS, metadata.namespace, name);
      const selector =
        runs.length > 0 ? `job-name in (${runs.join()})` : formatLabelSelector((object as Deployment).spec.selector);
      const [node] = selector === "" ? [] : await waitUntilStopped(api, object, selector, options);
      if (node !== undefined) problems.push(unconfirmedStop(metadata.name, node));
      else options.report?.(`${metadata.name}: ${isFinished(object) ? "has already ended" : "stopped"}`);
    });
    await Promise.all(stopping);
  }
  return problems;
}

function unconfirmedStop(name: string, node: string): ProjectProblem {
  return {
    id: "node-down",
    message: `${name} may still run: node ${node} is down, and has not confirmed the end of its pod`,
    fix: `the pod ends when ${node} returns; to be sure before that, power the machine off`,
  };
}

/** Returns the nodes that are down and still have a pod of the workload. It does not wait for those. */
async function waitUntilStopped(
  api: Api,
  workload: KubeObject,
  labelSelector: string,
  options: StopOptions,
): Promise<string[]> {
  const { sleep, timeoutMs = DEFAULT_TIMEOUT_MS } = options;
  const { name, namespace } = workload.metadata;
  for (let waitedMs = 0; ; waitedMs += POLL_MS) {
    const { items } = await api.resource<Pod>(PODS, namespace).list({ labelSelector });
    const running = items.filter(delaysStop);
    const left = running.flatMap((pod) => (isOnLostNode(pod) ? [] : pod.metadata.name));
    if (left.length === 0) return running.map(({ spec }) => spec.nodeName!);
    if (waitedMs >= timeoutMs) {
      const fix = `see \`tri why ${name} -p ${namespace}\``;
      const message = `${name} has not stopped yet: ${left.join(", ")} still running`;
      throw new ProblemError("Timeout", [{ id: "not-ready", message, fix }], [message]);
    }
    await sleep(POLL_MS);
  }
}

/** Starts the stopped workloads among `targets`. Returns all targets, dependencies first. */
export async function startStopped<T extends Held>(api: Api, targets: readonly T[], report?: Report): Promise<T[]> {
  const started = [];
  for (const target of stopOrder(targets).flat().toReversed()) {
    const object = await patch(api, target.object, startPatch(target.object));
    if (isStopped(target.object)) report?.(`${object.metadata.name}: started`);
    started.push({ ...target, object });
  }
  return started;
}

/** Starts `named` and their dependencies if stopped or ended. Returns `named` and the stopped dependencies. */
export async function startWorkloads<T extends Held>(
  api: Api,
  named: readonly T[],
  all: readonly T[],
  report?: Report,
): Promise<T[]> {
  const needed = withDependencies(named, all);
  for (const { metadata } of needed.filter(isConverted).map(({ object }) => object))
    await restartEnded(api, metadata.namespace ?? "", [metadata.name], report);
  return startStopped(
    api,
    needed.filter(({ object }, i) => i < named.length || isStopped(object)),
    report,
  );
}

/** Replaces the pods of services that have ended, as `docker compose up` and `start` start them again. */
export async function restartEnded(api: Api, project: string, services: readonly string[], report?: Report) {
  if (services.length === 0) return;
  const labelSelector = `${NAME_LABEL} in (${services.join(",")})`;
  for (const pod of (await api.resource<Pod>(PODS, project).list({ labelSelector })).items) {
    if (!hasEnded(pod)) continue;
    await remove(api, PODS, project, pod.metadata.name);
    report?.(`pod/${pod.metadata.name} had ended, and is replaced (${project})`);
  }
}
