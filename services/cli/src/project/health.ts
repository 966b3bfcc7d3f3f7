import { type Deployment, type KubeObject, countsOf, isFailedJob } from "@trireme/api";
import { isStopped } from "./stop.ts";

interface Machine {
  readonly name: string;
  readonly ready: boolean;
}

export interface HealthFacts {
  /** Undefined if the caller may not list the machines. */
  readonly servers?: readonly Machine[];
  readonly nodes?: readonly Machine[];
  readonly workloads: readonly KubeObject[];
  /** The pods with a mounted volume that fails. They may be ready. */
  readonly failingMounts?: readonly KubeObject[];
}

/** Maximum number of names in a list. */
const MAX_NAMES = 3;

/** Returns one sentence on the health of a cluster and its services. Pure. */
export function describeHealth({ servers, nodes, workloads, failingMounts = [] }: HealthFacts): string {
  const stopped = workloads.filter(isStopped);
  const active = workloads.filter((one) => !isStopped(one));
  const machines = new Set([...(servers ?? []), ...(nodes ?? [])].flatMap(({ name, ready }) => (ready ? [] : name)));
  const problems = [
    ...(machines.size > 0 ? [`${listOf([...machines])} ${machines.size === 1 ? "is" : "are"} not ready`] : []),
    ...active.flatMap(problemOf),
    ...failingMounts.map((pod) => `${shownName(pod)} cannot use a volume`),
  ];
  if (problems.length > 0) return `Not healthy: ${listOf(problems)}; \`tri why\` shows the causes.`;
  const parts = Object.entries({ server: servers, node: nodes, service: active }).flatMap(([noun, all]) =>
    all === undefined ? [] : counted(all.length, noun),
  );
  const verb = parts.length === 1 && active.length === 1 ? "is" : "are";
  const names = listOf(stopped.map(shownName));
  const rest = stopped.length === 0 ? "" : `; ${names} ${stopped.length === 1 ? "is" : "are"} stopped`;
  return `Healthy: ${listOf(parts)} ${verb} ready${rest}.`;
}

function problemOf(workload: KubeObject): string[] {
  const { kind = "" } = workload;
  if (kind === "CronJob") return [];
  if (kind === "Job") return isFailedJob(workload) ? [`${shownName(workload)} has failed`] : [];
  const { wanted, available = 0 } = countsOf(kind, workload);
  if (available < wanted) return [`${shownName(workload)} has ${available} of ${counted(wanted, "pod")} ready`];
  const isStuck = (workload as Deployment).status?.conditions?.some((it) => it.reason === "ProgressDeadlineExceeded");
  return isStuck ? [`the update of ${shownName(workload)} is stuck`] : [];
}

function shownName({ metadata: { name, namespace } }: KubeObject): string {
  return namespace === "default" ? name : `${name} (${namespace})`;
}

const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? "" : "s"}`;

function listOf(items: readonly string[]): string {
  const shown = items.length > MAX_NAMES ? [...items.slice(0, MAX_NAMES), `${items.length - MAX_NAMES} more`] : items;
  return [shown.slice(0, -1).join(", "), shown.at(-1)].filter(Boolean).join(" and ");
}
