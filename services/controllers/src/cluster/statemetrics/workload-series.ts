import {
  type CronJob,
  type DaemonSet,
  type Deployment,
  type HorizontalPodAutoscaler,
  type Job,
  type KubeObject,
  type ReplicaSet,
  type StatefulSet,
  findCondition,
} from "@trireme/api";
import type { Int64 } from "@trireme/base";
import type { Exposition, SampleLabels } from "@trireme/telemetry";
import { addCondition, ownerLabels, perObject, secondsOf } from "./series.ts";

export interface Workloads {
  readonly deployments: readonly Deployment[];
  readonly replicaSets: readonly ReplicaSet[];
  readonly statefulSets: readonly StatefulSet[];
  readonly daemonSets: readonly DaemonSet[];
  readonly jobs: readonly Job[];
  readonly cronJobs: readonly CronJob[];
  readonly autoscalers: readonly HorizontalPodAutoscaler[];
}

type Value<T> = (object: T) => number | undefined;

/** Writes gauges with one sample per object. `label` is the metric label that holds the object's name. */
function numbers<T extends KubeObject>(
  out: Exposition,
  label: string,
  objects: readonly T[],
  families: readonly (readonly [name: string, help: string, value: Value<T>])[],
): void {
  for (const [name, help, value] of families) {
    perObject(out, objects, `kube_${label}_${name}`, help, (object, add) => add(named(label, object), value(object)));
  }
}

function named(label: string, { metadata }: KubeObject): SampleLabels {
  return { namespace: metadata.namespace ?? "", [label]: metadata.name };
}

const CREATED = ["created", "Creation time.", (o: KubeObject) => secondsOf(o.metadata.creationTimestamp)] as const;
const GENERATION = [
  "metadata_generation",
  "Generation of the spec.",
  (o: KubeObject) => o.metadata.generation,
] as const;
const OBSERVED_GENERATION = [
  "status_observed_generation",
  "Generation observed by the controller.",
  ({ status }: { readonly status?: { readonly observedGeneration?: Int64 } }) =>
    Number(status?.observedGeneration ?? 0),
] as const;

/**
 * Writes kube_deployment_*, kube_replicaset_*, kube_statefulset_*, kube_daemonset_*, kube_job_*, kube_cronjob_* and
 * kube_horizontalpodautoscaler_*.
 */
export function workloadSeries(out: Exposition, of: Workloads): void {
  deployments(out, of.deployments);
  replicaSets(out, of.replicaSets);
  statefulSets(out, of.statefulSets);
  daemonSets(out, of.daemonSets);
  jobs(out, of.jobs, of.cronJobs);
  autoscalers(out, of.autoscalers);
}

function deployments(out: Exposition, objects: readonly Deployment[]): void {
  numbers(out, "deployment", objects, [
    CREATED,
    GENERATION,
    ["spec_replicas", "Desired replicas.", ({ spec }) => spec.replicas ?? 1],
    ["spec_paused", "Whether the Deployment is paused.", ({ spec }) => Number(spec.paused === true)],
    OBSERVED_GENERATION,
    ["status_replicas", "Replicas.", ({ status }) => status?.replicas ?? 0],
    ["status_replicas_ready", "Ready replicas.", ({ status }) => status?.readyReplicas ?? 0],
    ["status_replicas_available", "Available replicas.", ({ status }) => status?.availableReplicas ?? 0],
    ["status_replicas_unavailable", "Unavailable replicas.", ({ status }) => status?.unavailableReplicas ?? 0],
    ["status_replicas_updated", "Updated replicas.", ({ status }) => status?.updatedReplicas ?? 0],
  ]);
  perObject(out, objects, "kube_deployment_status_condition", "The current conditions.", (object, add) => {
    for (const { type, status, reason } of object.status?.conditions ?? []) {
      addCondition(add, { ...named("deployment", object), condition: type, reason: reason ?? "" }, status);
    }
  });
}

function replicaSets(out: Exposition, objects: readonly ReplicaSet[]): void {
  numbers(out, "replicaset", objects, [
    CREATED,
    GENERATION,
    ["spec_replicas", "Desired replicas.", ({ spec }) => spec.replicas ?? 1],
    ["status_replicas", "Replicas.", ({ status }) => status?.replicas ?? 0],
    ["status_ready_replicas", "Ready replicas.", ({ status }) => status?.readyReplicas ?? 0],
  ]);
  perObject(out, objects, "kube_replicaset_owner", "The ReplicaSet's owners.", (object, add) => {
    for (const owner of ownerLabels(object)) add({ ...named("replicaset", object), ...owner }, 1);
  });
}

function statefulSets(out: Exposition, objects: readonly StatefulSet[]): void {
  numbers(out, "statefulset", objects, [
    CREATED,
    GENERATION,
    ["replicas", "Desired replicas.", ({ spec }) => spec.replicas ?? 1],
    OBSERVED_GENERATION,
    ["status_replicas", "Replicas.", ({ status }) => status?.replicas ?? 0],
    ["status_replicas_ready", "Ready replicas.", ({ status }) => status?.readyReplicas ?? 0],
    ["status_replicas_available", "Available replicas.", ({ status }) => status?.availableReplicas ?? 0],
    ["status_replicas_current", "Replicas of the current revision.", ({ status }) => status?.currentReplicas ?? 0],
    ["status_replicas_updated", "Replicas of the update revision.", ({ status }) => status?.updatedReplicas ?? 0],
  ]);
  for (const [name, field] of [
    ["current", "currentRevision"],
    ["update", "updateRevision"],
  ] as const) {
    const family = `kube_statefulset_status_${name}_revision`;
    perObject(out, objects, family, `The StatefulSet's ${name} revision.`, (object, add) => {
      add({ ...named("statefulset", object), revision: object.status?.[field] ?? "" }, 1);
    });
  }
}

function daemonSets(out: Exposition, objects: readonly DaemonSet[]): void {
  const count =
    (field: keyof NonNullable<DaemonSet["status"]>): Value<DaemonSet> =>
    ({ status }) =>
      Number(status?.[field] ?? 0);
  numbers(out, "daemonset", objects, [
    CREATED,
    GENERATION,
    OBSERVED_GENERATION,
    ["status_desired_number_scheduled", "Nodes that should run a pod.", count("desiredNumberScheduled")],
    ["status_current_number_scheduled", "Nodes that run a pod and are supposed to.", count("currentNumberScheduled")],
    ["status_number_misscheduled", "Nodes that run a pod but should not.", count("numberMisscheduled")],
    ["status_number_ready", "Nodes with a ready pod.", count("numberReady")],
    ["status_number_available", "Nodes with an available pod.", count("numberAvailable")],
    ["status_number_unavailable", "Nodes without an available pod.", count("numberUnavailable")],
    ["status_updated_number_scheduled", "Nodes with an updated pod.", count("updatedNumberScheduled")],
  ]);
}

function jobs(out: Exposition, objects: readonly Job[], cronJobs: readonly CronJob[]): void {
  const label = "job_name";
  const job = (object: Job): SampleLabels => named(label, object);
  const family = (name: string, help: string, value: Value<Job>): void =>
    perObject(out, objects, `kube_job_${name}`, help, (object, add) => add(job(object), value(object)));
  perObject(out, objects, "kube_job_owner", "The Job's owners.", (object, add) => {
    for (const owner of ownerLabels(object)) add({ ...job(object), ...owner }, 1);
  });
  family("spec_completions", "Desired completions.", ({ spec }) => spec.completions);
  family("spec_parallelism", "Maximum number of concurrent pods.", ({ spec }) => spec.parallelism ?? 1);
  family("status_active", "Active pods.", ({ status }) => status?.active ?? 0);
  family("status_succeeded", "Succeeded pods.", ({ status }) => status?.succeeded ?? 0);
  family("status_failed", "Failed pods.", ({ status }) => status?.failed ?? 0);
  family("status_start_time", "Start time.", ({ status }) => secondsOf(status?.startTime));
  family("status_completion_time", "Completion time.", ({ status }) => secondsOf(status?.completionTime));
  for (const [name, type] of [
    ["complete", "Complete"],
    ["failed", "Failed"],
  ] as const) {
    perObject(out, objects, `kube_job_${name}`, `Whether the Job has the condition ${type}.`, (object, add) => {
      const found = findCondition(object.status, type);
      // Like kube-state-metrics, write no series before the condition exists.
      if (found !== undefined) addCondition(add, job(object), found.status, "condition");
    });
  }
  numbers(out, "cronjob", cronJobs, [
    CREATED,
    ["spec_suspend", "Whether the CronJob is suspended.", ({ spec }) => Number(spec.suspend === true)],
    ["status_active", "Active jobs.", ({ status }) => status?.active?.length ?? 0],
    ["status_last_schedule_time", "Last schedule time.", ({ status }) => secondsOf(status?.lastScheduleTime)],
    ["status_last_successful_time", "Last successful time.", ({ status }) => secondsOf(status?.lastSuccessfulTime)],
  ]);
}

function autoscalers(out: Exposition, objects: readonly HorizontalPodAutoscaler[]): void {
  numbers(out, "horizontalpodautoscaler", objects, [
    GENERATION,
    ["spec_min_replicas", "Minimum replicas.", ({ spec }) => spec?.minReplicas ?? 1],
    ["spec_max_replicas", "Maximum replicas.", ({ spec }) => spec?.maxReplicas],
    ["status_current_replicas", "Current replicas.", ({ status }) => status?.currentReplicas ?? 0],
    ["status_desired_replicas", "Desired replicas.", ({ status }) => status?.desiredReplicas ?? 0],
  ]);
  const name = "kube_horizontalpodautoscaler_status_condition";
  perObject(out, objects, name, "The current conditions.", (object, add) => {
    for (const { type, status } of object.status?.conditions ?? []) {
      addCondition(add, { ...named("horizontalpodautoscaler", object), condition: type }, status);
    }
  });
}
