import { toBase64 } from "../base64.ts";
import type {
  Deployment,
  EndpointSlice,
  Endpoints,
  Namespace,
  Node,
  PodTemplate,
  ReplicaSet,
  ReplicationController,
  Secret,
  ServiceAccount,
} from "../kinds.ts";
import { defaultCronJob, defaultJob } from "./batch.ts";
import type { KubeObject, Resource } from "../resource.ts";
import { defaultDefinition } from "./apiextensions.ts";
import { defaultAutoscaler } from "./autoscaling.ts";
import { defaultResourceClaim, defaultResourceClaimTemplate, defaultResourceSlice } from "./devices.ts";
import { defaultLimitRange } from "./limits.ts";
import { defaultIngressClass, defaultNetworkPolicy } from "./networking.ts";
import { defaultPod, defaultPodSpec } from "./pod.ts";
import { defaultBinding } from "./rbac.ts";
import { fillRequiredFields } from "./required-fields.ts";
import { defaultPriorityClass } from "./scheduling.ts";
import { defaultService } from "./service.ts";
import {
  defaultAdmissionPolicy,
  defaultAdmissionPolicyBinding,
  defaultApiService,
  defaultFlowSchema,
  defaultMutatingWebhooks,
  defaultPriorityLevel,
  defaultWebhooks,
} from "./policies.ts";
import { defaultDaemonSet, defaultStatefulSet } from "./sets.ts";
import { defaultCsiDriver } from "./storage-drivers.ts";
import { defaultPersistentVolume, defaultPersistentVolumeClaim, defaultStorageClass } from "./storage.ts";

/**
 * Applies Kubernetes defaults and returns the result. Built-in objects are mutated in place. Idempotent. Runs before
 * validation, so required fields may have their zero value.
 */
export function applyDefaults<T extends KubeObject>(resource: Resource<T>, object: T): T {
  object.metadata ??= { name: "" };
  object.metadata.name ??= "";
  if (resource.custom !== undefined) return resource.custom.withDefaults(object) as T;
  fillRequiredFields(resource.schema, object);
  SETTERS.get(`${resource.group}/${resource.kind}`)?.(object);
  return object;
}

type Setter = (object: KubeObject) => void;
const setter = <T extends KubeObject>(set: (object: T) => void): Setter => set as unknown as Setter;

const SETTERS: ReadonlyMap<string, Setter> = new Map([
  ["/Pod", setter(defaultPod)],
  ["/Service", setter(defaultService)],
  ["/Namespace", setter(defaultNamespace)],
  ["/Node", setter(defaultNode)],
  ["/Secret", setter(defaultSecret)],
  ["/ServiceAccount", setter(defaultServiceAccount)],
  ["/LimitRange", setter(defaultLimitRange)],
  ["scheduling.k8s.io/PriorityClass", setter(defaultPriorityClass)],
  ["/ReplicationController", setter(defaultReplicationController)],
  ["/Endpoints", setter(defaultEndpoints)],
  ["/PodTemplate", setter(defaultPodTemplate)],
  ["apps/Deployment", setter(defaultDeployment)],
  ["apps/ReplicaSet", setter(defaultReplicaSet)],
  ["apps/DaemonSet", setter(defaultDaemonSet)],
  ["apps/StatefulSet", setter(defaultStatefulSet)],
  ["batch/Job", setter(defaultJob)],
  ["batch/CronJob", setter(defaultCronJob)],
  ["autoscaling/HorizontalPodAutoscaler", setter(defaultAutoscaler)],
  ["discovery.k8s.io/EndpointSlice", setter(defaultEndpointSlice)],
  ["/PersistentVolume", setter(defaultPersistentVolume)],
  ["/PersistentVolumeClaim", setter(defaultPersistentVolumeClaim)],
  ["storage.k8s.io/StorageClass", setter(defaultStorageClass)],
  ["apiextensions.k8s.io/CustomResourceDefinition", setter(defaultDefinition)],
  ["rbac.authorization.k8s.io/RoleBinding", setter(defaultBinding)],
  ["rbac.authorization.k8s.io/ClusterRoleBinding", setter(defaultBinding)],
  ["networking.k8s.io/IngressClass", setter(defaultIngressClass)],
  ["networking.k8s.io/NetworkPolicy", setter(defaultNetworkPolicy)],
  ["storage.k8s.io/CSIDriver", setter(defaultCsiDriver)],
  ["flowcontrol.apiserver.k8s.io/FlowSchema", setter(defaultFlowSchema)],
  ["flowcontrol.apiserver.k8s.io/PriorityLevelConfiguration", setter(defaultPriorityLevel)],
  ["admissionregistration.k8s.io/ValidatingWebhookConfiguration", setter(defaultWebhooks)],
  ["admissionregistration.k8s.io/MutatingWebhookConfiguration", setter(defaultMutatingWebhooks)],
  ["admissionregistration.k8s.io/ValidatingAdmissionPolicy", setter(defaultAdmissionPolicy)],
  ["admissionregistration.k8s.io/ValidatingAdmissionPolicyBinding", setter(defaultAdmissionPolicyBinding)],
  ["apiregistration.k8s.io/APIService", setter(defaultApiService)],
  ["resource.k8s.io/ResourceClaim", setter(defaultResourceClaim)],
  ["resource.k8s.io/ResourceClaimTemplate", setter(defaultResourceClaimTemplate)],
  ["resource.k8s.io/ResourceSlice", setter(defaultResourceSlice)],
]);

function defaultDeployment({ spec }: Deployment): void {
  if (!spec) return;
  spec.replicas ??= 1;
  spec.revisionHistoryLimit ??= 10;
  spec.progressDeadlineSeconds ??= 600;
  const strategy = (spec.strategy ??= {});
  if (!strategy.type) strategy.type = "RollingUpdate";
  if (strategy.type === "RollingUpdate") {
    strategy.rollingUpdate ??= {};
    strategy.rollingUpdate.maxSurge ??= "25%";
    strategy.rollingUpdate.maxUnavailable ??= "25%";
  }
  if (spec.template?.spec) defaultPodSpec(spec.template.spec);
}

function defaultReplicaSet({ spec }: ReplicaSet): void {
  if (!spec) return;
  spec.replicas ??= 1;
  if (spec.template?.spec) defaultPodSpec(spec.template.spec);
}

/** The selector and the object's labels default to the pod template's labels. */
function defaultReplicationController({ metadata, spec }: ReplicationController): void {
  if (!spec) return;
  const labels = spec.template?.metadata?.labels;
  if (labels !== undefined) {
    if (Object.keys(spec.selector ?? {}).length === 0) spec.selector = { ...labels };
    if (Object.keys(metadata.labels ?? {}).length === 0) metadata.labels = { ...labels };
  }
  spec.replicas ??= 1;
  if (spec.template?.spec) defaultPodSpec(spec.template.spec);
}

function defaultNamespace(namespace: Namespace): void {
  if (!namespace.metadata.name) return;
  const labels = (namespace.metadata.labels ??= {});
  labels["kubernetes.io/metadata.name"] = namespace.metadata.name;
}

function defaultNode(node: Node): void {
  delete node.spec?.configSource;
  if (node.status?.capacity && !node.status.allocatable) node.status.allocatable = { ...node.status.capacity };
}

function defaultSecret(secret: Secret): void {
  if (!secret.type) secret.type = "Opaque";
  if (secret.stringData === undefined) return;
  const encoder = new TextEncoder();
  const data = (secret.data ??= {});
  for (const [key, text] of Object.entries(secret.stringData)) data[key] = toBase64(encoder.encode(text));
  delete secret.stringData;
}

/** Only the name of a reference to a Secret is stored. */
function defaultServiceAccount(account: ServiceAccount): void {
  if (account.secrets) account.secrets = account.secrets.map(({ name }) => (name === undefined ? {} : { name }));
}

function defaultPodTemplate({ template }: PodTemplate): void {
  if (template?.spec) defaultPodSpec(template.spec);
}

function defaultEndpoints({ subsets = [] }: Endpoints): void {
  for (const { ports = [] } of subsets) for (const port of ports) if (!port.protocol) port.protocol = "TCP";
}

function defaultEndpointSlice(slice: EndpointSlice): void {
  for (const endpoint of slice.endpoints ?? []) delete endpoint.deprecatedTopology;
  for (const port of slice.ports ?? []) {
    port.name ??= "";
    port.protocol ??= "TCP";
  }
}
