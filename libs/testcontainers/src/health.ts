/** Decides whether an application is healthy. The cluster's report lags behind a fault, so it is not enough. Pure. */
import {
  type HealthReport,
  type KubeObject,
  type Lease,
  type Pod,
  isPodReady,
  labelSelectorMatches,
} from "@trireme/api";

export type Action = "kill" | "start" | "freeze" | "thaw" | "cut" | "stall" | "heal";

/** What a test has done to a host. Times are milliseconds of the cluster's clock. */
export interface HostState {
  readonly faults: readonly Action[];
  readonly changedAt: number;
  readonly killedAt?: number | undefined;
}

export type Hosts = ReadonlyMap<string, HostState>;

/** The objects of one namespace, and the Leases of the cluster. */
export interface Observed {
  readonly report: HealthReport | undefined;
  readonly workloads: readonly KubeObject[];
  readonly pods: readonly Pod[];
  readonly leases: readonly Lease[];
}

const ENDS: Partial<Record<Action, readonly Action[]>> = { start: ["kill"], thaw: ["freeze"], heal: ["cut", "stall"] };

export function afterAction(state: HostState | undefined, action: Action, now: number): HostState {
  const { faults = [], killedAt } = state ?? {};
  const ended = ENDS[action];
  // A boot ends all faults.
  const isBoot = action === "start" && faults.includes("kill");
  const left = ended === undefined ? [...faults, action] : faults.filter((one) => !ended.includes(one) && !isBoot);
  return { faults: left, changedAt: now, killedAt: action === "kill" ? now : killedAt };
}

/** Returns the pods of a workload that are ready, without those whose status may be from before a fault. */
export function servingPods(workload: KubeObject, pods: readonly Pod[], hosts: Hosts): Pod[] {
  const { selector } = (workload as KubeObject & { spec: { selector: Parameters<typeof labelSelectorMatches>[0] } })
    .spec;
  return pods.filter((pod) => {
    const { faults = [], killedAt = 0 } = hosts.get(pod.spec.nodeName ?? "") ?? {};
    // The status has whole seconds.
    const isFromBeforeKill = pod.status?.containerStatuses?.some(
      ({ state }) => Date.parse(state?.running?.startedAt ?? "") + 1000 <= killedAt,
    );
    const isOwn = labelSelectorMatches(selector, pod.metadata.labels) && !pod.metadata.deletionTimestamp;
    return isOwn && isPodReady(pod) && faults.length === 0 && !isFromBeforeKill;
  });
}

/** Returns why the namespace is not known to be healthy, or undefined if it is. */
export function obstacleOf({ report, workloads, pods, leases }: Observed, hosts: Hosts): string | undefined {
  const renewedAt = (namespace: string, name: string): number => {
    const lease = leases.find(({ metadata }) => metadata.namespace === namespace && metadata.name === name);
    return Date.parse(lease?.spec?.renewTime ?? "") || 0;
  };
  const lastChange = Math.max(0, ...[...hosts.values()].map(({ changedAt }) => changedAt));
  if (renewedAt("kube-system", "trireme-controllers") <= lastChange)
    return "no server has run the controllers since the last fault";
  const applications = report?.applications ?? [];
  const ill = applications.find(({ state }) => state !== "Healthy" && state !== "Stopped");
  if (ill) return `${ill.name} is ${ill.state.toLowerCase()}${ill.reason ? `: ${ill.reason}` : ""}`;
  if (!applications.some(({ state }) => state === "Healthy")) return "no application is running";
  const services = applications.flatMap((one) => one.services ?? []);
  for (const workload of workloads) {
    const { name } = workload.metadata;
    const service = services.find((one) => one.kind === workload.kind && one.name === name);
    if (service === undefined) return `the cluster has not checked ${name} yet`;
    if (service.state === "Stopped") continue;
    const serving = servingPods(workload, pods, hosts);
    if (serving.length < service.desired)
      return `${name} has ${serving.length} of ${service.desired} pods ready on working nodes`;
    const nodes = serving.map(({ spec }) => spec.nodeName!);
    const silent = nodes.find((node) => renewedAt("kube-node-lease", node) < (hosts.get(node)?.changedAt ?? 0));
    if (silent !== undefined) return `${silent} has not reported since its fault`;
  }
  return undefined;
}
