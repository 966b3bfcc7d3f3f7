import {
  type Namespace,
  type Node,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type PodDisruptionBudget,
  type ResourceQuota,
  type Service,
  parseQuantity,
} from "@trireme/api";
import { snapshotsOf, usedBytesOf } from "@trireme/contracts";
import type { Exposition, SampleLabels } from "@trireme/telemetry";
import { type Add, addCondition, measured, perObject, sanitized, secondsOf } from "./series.ts";

/** Objects other than pods and workloads. */
export interface ClusterObjects {
  readonly nodes: readonly Node[];
  readonly namespaces: readonly Namespace[];
  readonly services: readonly Service[];
  readonly volumes: readonly PersistentVolume[];
  readonly claims: readonly PersistentVolumeClaim[];
  readonly budgets: readonly PodDisruptionBudget[];
  readonly quotas: readonly ResourceQuota[];
}

/**
 * Writes kube_node_*, kube_namespace_*, kube_service_*, kube_persistentvolume(claim)_*, kube_poddisruptionbudget_* and
 * kube_resourcequota.
 */
export function clusterSeries(out: Exposition, of: ClusterObjects): void {
  nodes(out, of.nodes);
  perObject(out, of.namespaces, "kube_namespace_status_phase", "The current phase.", ({ metadata, status }, add) => {
    for (const phase of ["Active", "Terminating"]) {
      add({ namespace: metadata.name, phase }, (status?.phase ?? "Active") === phase ? 1 : 0);
    }
  });
  perObject(out, of.namespaces, "kube_namespace_created", "Creation time.", ({ metadata }, add) =>
    add({ namespace: metadata.name }, secondsOf(metadata.creationTimestamp)),
  );
  perObject(out, of.services, "kube_service_info", "Information about a Service.", ({ metadata, spec }, add) => {
    const { clusterIP = "", externalName = "" } = spec ?? {};
    const labels = { cluster_ip: clusterIP, external_name: externalName };
    add({ namespace: metadata.namespace ?? "", service: metadata.name, ...labels }, 1);
  });
  storage(out, of.volumes, of.claims);
  budgets(out, of.budgets);
  perObject(out, of.quotas, "kube_resourcequota", "Limits and usage of quotas.", ({ metadata, status }, add) => {
    const labels = { namespace: metadata.namespace ?? "", resourcequota: metadata.name };
    for (const type of ["hard", "used"] as const) {
      for (const [resource, amount] of Object.entries(status?.[type] ?? {})) {
        add({ ...labels, resource, type }, parseQuantity(amount).milli / 1000);
      }
    }
  });
}

const NODE_ROLE = "node-role.kubernetes.io/";

function nodes(out: Exposition, all: readonly Node[]): void {
  const each = (name: string, help: string, add: (node: Node, labels: SampleLabels, add: Add) => void): void =>
    perObject(out, all, `kube_node_${name}`, help, (node, sample) => add(node, { node: node.metadata.name }, sample));
  each("info", "Information about a node.", ({ status, spec }, labels, add) => {
    const info = status?.nodeInfo;
    const address = status?.addresses?.find((one) => one.type === "InternalIP")?.address ?? "";
    add(
      {
        ...labels,
        kernel_version: info?.kernelVersion ?? "",
        os_image: info?.osImage ?? "",
        container_runtime_version: info?.containerRuntimeVersion ?? "",
        kubelet_version: info?.kubeletVersion ?? "",
        kubeproxy_version: info?.kubeProxyVersion ?? "",
        provider_id: spec?.providerID ?? "",
        pod_cidr: spec?.podCIDR ?? "",
        system_uuid: info?.systemUUID ?? "",
        internal_ip: address,
      },
      1,
    );
  });
  each("created", "Creation time.", ({ metadata }, labels, add) => add(labels, secondsOf(metadata.creationTimestamp)));
  each("role", "The node's roles.", ({ metadata }, labels, add) => {
    for (const label of Object.keys(metadata.labels ?? {})) {
      if (label.startsWith(NODE_ROLE)) add({ ...labels, role: label.slice(NODE_ROLE.length) }, 1);
    }
  });
  each("spec_unschedulable", "Whether the node is unschedulable.", ({ spec }, labels, add) =>
    add(labels, Number(spec?.unschedulable === true)),
  );
  each("spec_taint", "The node's taints.", ({ spec }, labels, add) => {
    for (const { key, value, effect } of spec?.taints ?? []) add({ ...labels, key, value: value ?? "", effect }, 1);
  });
  each("status_condition", "The current conditions.", ({ status }, labels, add) => {
    for (const one of status?.conditions ?? []) addCondition(add, { ...labels, condition: one.type }, one.status);
  });
  for (const field of ["capacity", "allocatable"] as const) {
    each(`status_${field}`, `Its ${field}.`, ({ status }, labels, add) => {
      for (const [resource, amount] of Object.entries((status?.[field] ?? {}) as Record<string, string>)) {
        const { unit, value } = measured(resource, amount);
        add({ ...labels, resource: sanitized(resource), unit }, value);
      }
    });
  }
}

const VOLUME_PHASES = ["Pending", "Available", "Bound", "Released", "Failed"];
const CLAIM_PHASES = ["Lost", "Bound", "Pending"];

function storage(
  out: Exposition,
  volumes: readonly PersistentVolume[],
  claims: readonly PersistentVolumeClaim[],
): void {
  perObject(out, volumes, "kube_persistentvolume_status_phase", "The current phase.", ({ metadata, status }, add) => {
    for (const phase of VOLUME_PHASES) {
      add({ persistentvolume: metadata.name, phase }, status?.phase === phase ? 1 : 0);
    }
  });
  perObject(out, volumes, "kube_persistentvolume_capacity_bytes", "The capacity.", ({ metadata, spec }, add) => {
    const size = (spec?.capacity as Record<string, string> | undefined)?.["storage"];
    if (size !== undefined) add({ persistentvolume: metadata.name }, measured("storage", size).value);
  });
  perObject(out, volumes, "kube_persistentvolume_info", "Information about a volume.", ({ metadata, spec }, add) => {
    add({ persistentvolume: metadata.name, storageclass: spec?.storageClassName ?? "" }, 1);
  });
  const claim = ({ metadata }: PersistentVolumeClaim): SampleLabels => ({
    namespace: metadata.namespace ?? "",
    persistentvolumeclaim: metadata.name,
  });
  perObject(out, claims, "kube_persistentvolumeclaim_info", "Information about a claim.", (object, add) => {
    const { storageClassName = "", volumeName = "" } = object.spec ?? {};
    add({ ...claim(object), storageclass: storageClassName, volumename: volumeName }, 1);
  });
  const backups = "tri_persistentvolumeclaim_last_backup_timestamp_seconds";
  perObject(out, volumes, backups, "Time of the last successful backup.", (volume, add) => {
    const [last] = snapshotsOf(volume);
    const { namespace = "", name = "" } = volume.spec?.claimRef ?? {};
    if (last !== undefined && name !== "") add({ namespace, persistentvolumeclaim: name }, last.at / 1000);
  });
  // For a local volume, `kubelet_volume_stats_used_bytes` is that of the node's whole disk.
  perObject(out, volumes, "tri_persistentvolumeclaim_used_bytes", "Size of a local volume's files.", (volume, add) => {
    const { namespace = "", name = "" } = volume.spec?.claimRef ?? {};
    const bytes = volume.status?.phase === "Bound" ? usedBytesOf(volume) : undefined;
    if (bytes !== undefined) add({ namespace, persistentvolumeclaim: name }, bytes);
  });
  // Like kube-state-metrics with an empty label allowlist, export no object labels.
  perObject(out, claims, "kube_persistentvolumeclaim_labels", "The claim, without its labels.", (object, add) =>
    add(claim(object), 1),
  );
  perObject(out, claims, "kube_persistentvolumeclaim_access_mode", "The access modes.", (object, add) => {
    for (const mode of object.spec?.accessModes ?? []) add({ ...claim(object), access_mode: mode }, 1);
  });
  perObject(out, claims, "kube_persistentvolumeclaim_status_phase", "The current phase.", (object, add) => {
    for (const phase of CLAIM_PHASES) add({ ...claim(object), phase }, object.status?.phase === phase ? 1 : 0);
  });
  const requests = "kube_persistentvolumeclaim_resource_requests_storage_bytes";
  perObject(out, claims, requests, "The requested capacity.", (object, add) => {
    const size = (object.spec?.resources?.requests as Record<string, string> | undefined)?.["storage"];
    if (size !== undefined) add(claim(object), measured("storage", size).value);
  });
}

function budgets(out: Exposition, all: readonly PodDisruptionBudget[]): void {
  for (const [name, field, help] of [
    ["current_healthy", "currentHealthy", "Healthy pods."],
    ["desired_healthy", "desiredHealthy", "Minimum number of healthy pods."],
    ["pod_disruptions_allowed", "disruptionsAllowed", "Pods that may be evicted."],
    ["expected_pods", "expectedPods", "Expected pods."],
  ] as const) {
    perObject(out, all, `kube_poddisruptionbudget_status_${name}`, help, ({ metadata, status }, add) => {
      const labels = { namespace: metadata.namespace ?? "", poddisruptionbudget: metadata.name };
      if (status !== undefined) add(labels, status[field] ?? 0);
    });
  }
}
