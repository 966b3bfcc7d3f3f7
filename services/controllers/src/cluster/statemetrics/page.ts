import type { HealthReport, Pod } from "@trireme/api";
import type { ApiReads } from "@trireme/controller";
import type { Informers } from "../../shared/informers.ts";
import { Exposition, type Page } from "@trireme/telemetry";
import { type ClusterObjects, clusterSeries } from "./cluster-series.ts";
import { healthSeries } from "./health-series.ts";
import { podSeries } from "./pod-series.ts";
import { type Workloads, workloadSeries } from "./workload-series.ts";

/** The objects and counters that the kube_* metrics are computed from. */
export interface StateSource extends Workloads, ClusterObjects {
  readonly pods: readonly Pod[];
  readonly reports: readonly HealthReport[];
  readonly reads: readonly ApiReads[];
}

/** Snapshots the informer caches. `reads` counts the completed lists and watches per resource. */
export function readState(informers: Informers, reads: readonly ApiReads[]): StateSource {
  return {
    pods: informers.pods.list(),
    deployments: informers.deployments.list(),
    replicaSets: informers.replicaSets.list(),
    statefulSets: informers.statefulSets.list(),
    daemonSets: informers.daemonSets.list(),
    jobs: informers.jobs.list(),
    cronJobs: informers.cronJobs.list(),
    autoscalers: informers.autoscalers.list(),
    nodes: informers.nodes.list(),
    namespaces: informers.namespaces.list(),
    services: informers.services.list(),
    volumes: informers.volumes.list(),
    claims: informers.claims.list(),
    budgets: informers.budgets.list(),
    quotas: informers.quotas.list(),
    reports: informers.healthReports.list(),
    reads,
  };
}

/**
 * Returns a metrics page compatible with kube-state-metrics. It is empty except on the leader, to avoid duplicate
 * series.
 */
export function statePage(isLeader: () => boolean, read: () => StateSource): Page {
  return async () => (isLeader() ? renderState(read()) : "");
}

export function renderState(source: StateSource): string {
  const out = new Exposition();
  podSeries(out, source.pods);
  workloadSeries(out, source);
  clusterSeries(out, source);
  healthSeries(out, source.reports);
  for (const [kind, field] of [
    ["list", "lists"],
    ["watch", "watches"],
  ] as const) {
    const family = out.family(
      `kube_state_metrics_${kind}_total`,
      "counter",
      `Completed ${kind} requests to the API, by result.`,
    );
    for (const { resource, result, ...counts } of source.reads) family.add({ resource, result }, counts[field]);
  }
  return out.text();
}
