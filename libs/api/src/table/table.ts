import type { KubeObject, Resource } from "../resource.ts";
import { cronJobPrinter, jobPrinter } from "./batch.ts";
import { definitionPrinter } from "./apiextensions.ts";
import { autoscalerPrinter, scalePrinter } from "./autoscaling.ts";
import { certificateSigningRequestPrinter } from "./certificates.ts";
import type { Column, Printer } from "./column.ts";
import type { Cell } from "./printer.ts";
import {
  componentStatusPrinter,
  configMapPrinter,
  eventPrinter,
  leasePrinter,
  namespacePrinter,
  nodePrinter,
  plainPrinter,
  runtimeClassPrinter,
  secretPrinter,
  serviceAccountPrinter,
} from "./core.ts";
import { nameAndAgePrinter, resourceClaimPrinter, resourceSlicePrinter } from "./devices.ts";
import {
  endpointSlicePrinter,
  endpointsPrinter,
  ingressClassPrinter,
  ingressPrinter,
  ipAddressPrinter,
  networkPolicyPrinter,
  serviceCidrPrinter,
  servicePrinter,
} from "./network.ts";
import { podPrinter } from "./pod.ts";
import { persistentVolumeClaimPrinter, persistentVolumePrinter, storageClassPrinter } from "./storage.ts";
import { limitRangePrinter, podDisruptionBudgetPrinter, priorityClassPrinter, resourceQuotaPrinter } from "./policy.ts";
import {
  csiDriverPrinter,
  csiNodePrinter,
  csiStorageCapacityPrinter,
  volumeAttachmentPrinter,
  volumeAttributesClassPrinter,
} from "./storage-drivers.ts";
import {
  admissionPolicyBindingPrinter,
  admissionPolicyPrinter,
  apiServicePrinter,
  flowSchemaPrinter,
  priorityLevelPrinter,
  webhookPrinter,
} from "./policies.ts";
import { roleBindingPrinter, rolePrinter } from "./rbac.ts";
import {
  daemonSetPrinter,
  deploymentPrinter,
  podTemplatePrinter,
  replicaSetPrinter,
  replicationControllerPrinter,
  statefulSetPrinter,
  controllerRevisionPrinter,
} from "./workloads.ts";

/** Response for `Accept: application/json;as=Table`. The caller adds resourceVersion and continue to `metadata`. */
export interface Table {
  kind: "Table";
  apiVersion: "meta.k8s.io/v1" | "meta.k8s.io/v1beta1";
  metadata: { resourceVersion?: string; continue?: string; remainingItemCount?: number };
  columnDefinitions: readonly Column[];
  rows: { cells: Cell[]; object?: unknown }[];
}

/**
 * Table rendering options. `now` is in epoch milliseconds. `includeObject` controls how much of each object is embedded
 * in its row (default: `Metadata`). `shown` converts an object to the served version.
 */
export interface TableOptions {
  readonly now: number;
  readonly includeObject?: "None" | "Metadata" | "Object";
  readonly shown?: (object: KubeObject) => KubeObject;
}

const PRINTERS: Readonly<Record<string, Printer>> = {
  "/Namespace": namespacePrinter,
  "/Pod": podPrinter,
  "/Service": servicePrinter,
  "/ComponentStatus": componentStatusPrinter,
  "/ConfigMap": configMapPrinter,
  "/Secret": secretPrinter,
  "/ServiceAccount": serviceAccountPrinter,
  "/Node": nodePrinter,
  "/Event": eventPrinter,
  "apps/Deployment": deploymentPrinter,
  "apps/ReplicaSet": replicaSetPrinter,
  "apps/DaemonSet": daemonSetPrinter,
  "apps/StatefulSet": statefulSetPrinter,
  "apps/ControllerRevision": controllerRevisionPrinter,
  "batch/Job": jobPrinter,
  "batch/CronJob": cronJobPrinter,
  "autoscaling/HorizontalPodAutoscaler": autoscalerPrinter,
  "policy/PodDisruptionBudget": podDisruptionBudgetPrinter,
  "/LimitRange": limitRangePrinter,
  "/ReplicationController": replicationControllerPrinter,
  "/Endpoints": endpointsPrinter,
  "/PodTemplate": podTemplatePrinter,
  "/ResourceQuota": resourceQuotaPrinter,
  "scheduling.k8s.io/PriorityClass": priorityClassPrinter,
  "autoscaling/Scale": scalePrinter,
  "discovery.k8s.io/EndpointSlice": endpointSlicePrinter,
  "coordination.k8s.io/Lease": leasePrinter,
  "/PersistentVolume": persistentVolumePrinter,
  "/PersistentVolumeClaim": persistentVolumeClaimPrinter,
  "storage.k8s.io/StorageClass": storageClassPrinter,
  "apiextensions.k8s.io/CustomResourceDefinition": definitionPrinter,
  "rbac.authorization.k8s.io/Role": rolePrinter,
  "rbac.authorization.k8s.io/ClusterRole": rolePrinter,
  "rbac.authorization.k8s.io/RoleBinding": roleBindingPrinter,
  "rbac.authorization.k8s.io/ClusterRoleBinding": roleBindingPrinter,
  "networking.k8s.io/Ingress": ingressPrinter,
  "networking.k8s.io/IngressClass": ingressClassPrinter,
  "networking.k8s.io/NetworkPolicy": networkPolicyPrinter,
  "node.k8s.io/RuntimeClass": runtimeClassPrinter,
  "flowcontrol.apiserver.k8s.io/FlowSchema": flowSchemaPrinter,
  "flowcontrol.apiserver.k8s.io/PriorityLevelConfiguration": priorityLevelPrinter,
  "admissionregistration.k8s.io/ValidatingWebhookConfiguration": webhookPrinter,
  "admissionregistration.k8s.io/MutatingWebhookConfiguration": webhookPrinter,
  "admissionregistration.k8s.io/ValidatingAdmissionPolicy": admissionPolicyPrinter,
  "admissionregistration.k8s.io/ValidatingAdmissionPolicyBinding": admissionPolicyBindingPrinter,
  "apiregistration.k8s.io/APIService": apiServicePrinter,
  "networking.k8s.io/ServiceCIDR": serviceCidrPrinter,
  "networking.k8s.io/IPAddress": ipAddressPrinter,
  "storage.k8s.io/CSIDriver": csiDriverPrinter,
  "storage.k8s.io/CSINode": csiNodePrinter,
  "storage.k8s.io/CSIStorageCapacity": csiStorageCapacityPrinter,
  "storage.k8s.io/VolumeAttachment": volumeAttachmentPrinter,
  "storage.k8s.io/VolumeAttributesClass": volumeAttributesClassPrinter,
  "certificates.k8s.io/CertificateSigningRequest": certificateSigningRequestPrinter,
  "resource.k8s.io/DeviceClass": nameAndAgePrinter,
  "resource.k8s.io/ResourceClaim": resourceClaimPrinter,
  "resource.k8s.io/ResourceClaimTemplate": nameAndAgePrinter,
  "resource.k8s.io/ResourceSlice": resourceSlicePrinter,
};

/** Converts objects to a Table. Also supports subresource kinds such as Scale. */
export function tableFor<T extends KubeObject>(
  resource: Pick<Resource<T>, "group" | "kind" | "phantom" | "custom">,
  objects: readonly T[],
  options: TableOptions,
): Table {
  const printer = resource.custom?.printer ?? PRINTERS[`${resource.group}/${resource.kind}`] ?? plainPrinter;
  const rows = objects.map((printed) => {
    const cells = printer.cells(printed, options.now);
    const object = options.shown?.(printed) ?? printed;
    switch (options.includeObject ?? "Metadata") {
      case "None":
        return { cells };
      case "Object":
        return { cells, object };
      case "Metadata": {
        const { metadata } = object;
        return { cells, object: { kind: "PartialObjectMetadata", apiVersion: "meta.k8s.io/v1", metadata } };
      }
    }
  });
  return {
    kind: "Table",
    apiVersion: "meta.k8s.io/v1",
    metadata: {},
    columnDefinitions: printer.columns,
    rows,
  };
}
