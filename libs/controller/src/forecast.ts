/** The messages between `tri node simulate` and the simulation in services/simulator. */
import { type KubeObject, RESOURCES, type Resource } from "@trireme/api";
import type { DrainOptions } from "./drain.ts";

const KINDS = new Set([
  "Namespace",
  "Node",
  "CSINode",
  "Pod",
  "Service",
  "Endpoints",
  "ServiceAccount",
  "PodDisruptionBudget",
  "Deployment",
  "ReplicaSet",
  "ReplicationController",
  "StatefulSet",
  "DaemonSet",
  "ControllerRevision",
  "Job",
  "PersistentVolume",
  "PersistentVolumeClaim",
  "StorageClass",
  "CSIDriver",
  "CSIStorageCapacity",
  "PriorityClass",
  "RuntimeClass",
  "LimitRange",
  "ResourceQuota",
]);

/**
 * The resources that determine which pods exist and where they run. Only these are copied, so a simulation reads no
 * Secrets and calls neither webhooks nor certificate issuers.
 */
export const FORECAST_RESOURCES: readonly Resource[] = RESOURCES.filter(({ kind }) => KINDS.has(kind));

export type WhatIf =
  | { readonly type: "drain"; readonly nodes: readonly string[]; readonly options: DrainOptions }
  | { readonly type: "lose"; readonly nodes: readonly string[] }
  | {
      readonly type: "apply";
      readonly deleted: readonly KubeObject[];
      readonly applied: readonly { readonly object: KubeObject; readonly fieldManager: string }[];
    };

export interface ForecastRequest {
  readonly whatIf: WhatIf;
  /** The state of the cluster at one revision. */
  readonly objects: readonly KubeObject[];
  readonly nowMs: number;
}

interface OfWorkload {
  readonly namespace: string;
  /** For example `deployment/web`, or `pod/web` for a pod without a controller. */
  readonly workload: string;
}

/** The predicted effects of a change. Durations are estimates. */
export interface Forecast {
  /** Pods that end (`pod` and `from` are set), start (`to` or `pending` is set), or are replaced (both). */
  readonly moves: readonly (OfWorkload & {
    readonly pod?: string | undefined;
    readonly from?: string | undefined;
    readonly to?: string | undefined;
    /** The reason why the new pod is not scheduled. */
    readonly pending?: string | undefined;
    readonly readyAfterSeconds?: number | undefined;
  })[];
  /** The volumes that a drain moves, by their claims. */
  readonly volumes: readonly {
    readonly namespace: string;
    readonly claim: string;
    readonly from: string;
    readonly to: string;
  }[];
  /** Workloads that have fewer ready pods for some time. A duration is null if that state does not end. */
  readonly unavailable: readonly (OfWorkload & {
    readonly ready: number;
    readonly lowestReady: number;
    readonly degradedSeconds: number | null;
    /** Time without any ready pod. */
    readonly downSeconds: number | null;
  })[];
  /** Evictions that a PodDisruptionBudget delays. `seconds` is null if the eviction is never allowed. */
  readonly blocked: readonly {
    readonly namespace: string;
    readonly pod: string;
    readonly reason: string;
    readonly seconds: number | null;
  }[];
  /** Reasons why the drain or apply would not succeed. */
  readonly failures: readonly string[];
  readonly warnings: readonly string[];
  /** Time until the last change of a pod. */
  readonly seconds: number;
}
