import { withEmptyFields } from "../defaults/empty-fields.ts";
import { fillRequiredFields } from "../defaults/required-fields.ts";
import type { KubeObject, Resource } from "../resource.ts";
import type { CustomResourceDefinition } from "../schema/apiextensions.ts";
import { validateAdmissionPolicy, validateAdmissionPolicyBinding } from "./admission-policies.ts";
import { checkSchemas, validateDefinition, validateDefinitionUpdate } from "./apiextensions.ts";
import { validateAutoscaler } from "./autoscaling.ts";
import {
  validateConfigMap,
  validateConfigUpdate,
  validateEvent,
  validateEventUpdate,
  validateLease,
  validateNamespace,
  validateNode,
  validateNodeUpdate,
  validateSecret,
  validateSecretUpdate,
} from "./core.ts";
import { validateCronJob, validateJob, validateJobUpdate } from "./batch.ts";
import {
  validateDeviceClass,
  validateResourceClaim,
  validateResourceClaimTemplate,
  validateResourceClaimTemplateUpdate,
  validateResourceClaimUpdate,
  validateResourceSlice,
  validateResourceSliceUpdate,
} from "./devices.ts";
import { validateEndpoints } from "./endpoints.ts";
import { validateCertificateSigningRequest } from "./certificates.ts";
import { type FieldError, Problems } from "./field-error.ts";
import { validateApiService, validateFlowSchema, validatePriorityLevel } from "./flowcontrol.ts";
import { validateLimitRange } from "./limits.ts";
import { newErrors } from "./ratchet.ts";
import { validateMetadata, validateMetadataUpdate } from "./metadata.ts";
import { validateNetworkPolicy } from "./network-policy.ts";
import {
  validateIngress,
  validateIngressClass,
  validateIngressClassUpdate,
  validateIngressCreate,
} from "./networking.ts";
import { validatePodDisruptionBudget } from "./policy.ts";
import { validatePodResize } from "./pod-resize.ts";
import { validatePod, validatePodCreate, validatePodUpdate } from "./pod.ts";
import { validateResourceQuota, validateResourceQuotaUpdate } from "./quota.ts";
import { validateBinding, validateBindingUpdate, validateClusterRole, validateRole } from "./rbac.ts";
import {
  validateEndpointSlice,
  validateEndpointSliceUpdate,
  validateService,
  validateServiceUpdate,
} from "./service.ts";
import {
  validateControllerRevision,
  validateControllerRevisionUpdate,
  validateDaemonSet,
  validateStatefulSet,
  validateStatefulSetUpdate,
} from "./sets.ts";
import {
  validatePersistentVolume,
  validatePersistentVolumeClaim,
  validatePersistentVolumeClaimUpdate,
  validatePersistentVolumeUpdate,
  validateStorageClass,
  validateStorageClassUpdate,
} from "./storage.ts";
import { validatePriorityClass, validatePriorityClassUpdate } from "./scheduling.ts";
import { validateRuntimeClass, validateRuntimeClassUpdate } from "./runtime-class.ts";
import {
  validateIpAddress,
  validateIpAddressUpdate,
  validateServiceCidr,
  validateServiceCidrUpdate,
} from "./service-addresses.ts";
import {
  validateCsiDriver,
  validateCsiDriverUpdate,
  validateCsiNode,
  validateCsiNodeUpdate,
  validateCsiStorageCapacity,
  validateCsiStorageCapacityUpdate,
  validateVolumeAttachment,
  validateVolumeAttachmentUpdate,
  validateVolumeAttributesClass,
  validateVolumeAttributesClassUpdate,
} from "./storage-drivers.ts";
import { validateWebhooks } from "./webhooks.ts";
import { checkStructure } from "./structure.ts";
import {
  validateDeployment,
  validateReplicaSet,
  validateReplicationController,
  validatePodTemplate,
  validateWorkloadUpdate,
} from "./workloads.ts";
import { withoutZeroValues } from "./zero-values.ts";

interface Rules {
  /** Validation that runs on both create and update. */
  readonly always: (object: KubeObject, problems: Problems) => void;
  /** Additional validation on create. */
  readonly create?: (object: KubeObject, problems: Problems) => void;
  /** Additional validation on update. */
  readonly update?: (object: KubeObject, old: KubeObject, problems: Problems) => void;
  /** See {@link validationSteps}. */
  readonly steps?: (object: KubeObject) => Iterable<void>;
}

function rules<T extends KubeObject>(
  always: (object: T, problems: Problems) => void,
  update?: (object: T, old: T, problems: Problems) => void,
  create?: (object: T, problems: Problems) => void,
): Rules {
  return { always, ...(update && { update }), ...(create && { create }) } as unknown as Rules;
}

const POD_RESIZE = rules(validatePod, validatePodResize);

const RULES: ReadonlyMap<string, Rules> = new Map([
  ["/Pod", rules(validatePod, validatePodUpdate, validatePodCreate)],
  ["/Service", rules(validateService, validateServiceUpdate)],
  ["/ConfigMap", rules(validateConfigMap, validateConfigUpdate)],
  ["/Secret", rules(validateSecret, validateSecretUpdate)],
  ["/Namespace", rules(validateNamespace)],
  ["/Node", rules(validateNode, validateNodeUpdate)],
  ["/Event", rules(validateEvent, validateEventUpdate)],
  ["/LimitRange", rules(validateLimitRange)],
  ["/ResourceQuota", rules(validateResourceQuota, validateResourceQuotaUpdate)],
  ["scheduling.k8s.io/PriorityClass", rules(validatePriorityClass, validatePriorityClassUpdate)],
  ["/ReplicationController", rules(validateReplicationController)],
  ["/Endpoints", rules(validateEndpoints)],
  ["/PodTemplate", rules(validatePodTemplate)],
  ["apps/Deployment", rules(validateDeployment, validateWorkloadUpdate)],
  ["apps/ReplicaSet", rules(validateReplicaSet, validateWorkloadUpdate)],
  ["apps/DaemonSet", rules(validateDaemonSet, validateWorkloadUpdate)],
  ["apps/StatefulSet", rules(validateStatefulSet, validateStatefulSetUpdate)],
  ["apps/ControllerRevision", rules(validateControllerRevision, validateControllerRevisionUpdate)],
  ["batch/Job", rules(validateJob, validateJobUpdate)],
  ["batch/CronJob", rules(validateCronJob)],
  ["autoscaling/HorizontalPodAutoscaler", rules(validateAutoscaler)],
  ["policy/PodDisruptionBudget", rules(validatePodDisruptionBudget)],
  ["discovery.k8s.io/EndpointSlice", rules(validateEndpointSlice, validateEndpointSliceUpdate)],
  ["coordination.k8s.io/Lease", rules(validateLease)],
  ["/PersistentVolume", rules(validatePersistentVolume, validatePersistentVolumeUpdate)],
  ["/PersistentVolumeClaim", rules(validatePersistentVolumeClaim, validatePersistentVolumeClaimUpdate)],
  ["storage.k8s.io/StorageClass", rules(validateStorageClass, validateStorageClassUpdate)],
  [
    "apiextensions.k8s.io/CustomResourceDefinition",
    {
      ...rules(validateDefinition, validateDefinitionUpdate),
      steps: (definition) => checkSchemas(definition as CustomResourceDefinition),
    },
  ],
  ["rbac.authorization.k8s.io/Role", rules(validateRole)],
  ["rbac.authorization.k8s.io/ClusterRole", rules(validateClusterRole)],
  ["rbac.authorization.k8s.io/RoleBinding", rules(validateBinding, validateBindingUpdate)],
  ["rbac.authorization.k8s.io/ClusterRoleBinding", rules(validateBinding, validateBindingUpdate)],
  ["networking.k8s.io/Ingress", rules(validateIngress, undefined, validateIngressCreate)],
  ["networking.k8s.io/IngressClass", rules(validateIngressClass, validateIngressClassUpdate)],
  ["networking.k8s.io/NetworkPolicy", rules(validateNetworkPolicy)],
  ["certificates.k8s.io/CertificateSigningRequest", rules(validateCertificateSigningRequest)],
  ["networking.k8s.io/ServiceCIDR", rules(validateServiceCidr, validateServiceCidrUpdate)],
  ["networking.k8s.io/IPAddress", rules(validateIpAddress, validateIpAddressUpdate)],
  ["storage.k8s.io/CSIDriver", rules(validateCsiDriver, validateCsiDriverUpdate)],
  ["storage.k8s.io/CSINode", rules(validateCsiNode, validateCsiNodeUpdate)],
  ["storage.k8s.io/CSIStorageCapacity", rules(validateCsiStorageCapacity, validateCsiStorageCapacityUpdate)],
  ["storage.k8s.io/VolumeAttachment", rules(validateVolumeAttachment, validateVolumeAttachmentUpdate)],
  ["storage.k8s.io/VolumeAttributesClass", rules(validateVolumeAttributesClass, validateVolumeAttributesClassUpdate)],
  ["flowcontrol.apiserver.k8s.io/FlowSchema", rules(validateFlowSchema)],
  ["flowcontrol.apiserver.k8s.io/PriorityLevelConfiguration", rules(validatePriorityLevel)],
  ["admissionregistration.k8s.io/ValidatingWebhookConfiguration", rules(validateWebhooks)],
  ["admissionregistration.k8s.io/MutatingWebhookConfiguration", rules(validateWebhooks)],
  ["admissionregistration.k8s.io/ValidatingAdmissionPolicy", rules(validateAdmissionPolicy)],
  ["admissionregistration.k8s.io/ValidatingAdmissionPolicyBinding", rules(validateAdmissionPolicyBinding)],
  ["apiregistration.k8s.io/APIService", rules(validateApiService)],
  ["node.k8s.io/RuntimeClass", rules(validateRuntimeClass, validateRuntimeClassUpdate)],
  ["resource.k8s.io/DeviceClass", rules(validateDeviceClass)],
  ["resource.k8s.io/ResourceClaim", rules(validateResourceClaim, validateResourceClaimUpdate)],
  ["resource.k8s.io/ResourceClaimTemplate", rules(validateResourceClaimTemplate, validateResourceClaimTemplateUpdate)],
  ["resource.k8s.io/ResourceSlice", rules(validateResourceSlice, validateResourceSliceUpdate)],
]);

/**
 * Runs the expensive parts of validation incrementally, so that the server can handle other requests between steps.
 * {@link validateCreate} and {@link validateUpdate} reuse the results.
 */
export function validationSteps(resource: Resource, object: KubeObject): Iterable<void> {
  return rulesOf(resource)?.steps?.(object) ?? [];
}

/** Validates a new object. Defaults must already be applied. */
export function validateCreate<T extends KubeObject>(resource: Resource<T>, object: T): FieldError[] {
  const problems = new Problems();
  if (resource.custom !== undefined) {
    validateMetadata(resource, object, problems);
    return [...problems.list, ...resource.custom.validate(object)];
  }
  validateState(resource, object, problems);
  rulesOf(resource)?.create?.(object, problems);
  return problems.list;
}

/**
 * Validates an update from `old` to `object`, both complete and defaulted: checks the updated object and rejects
 * changes to immutable fields. Errors already present in `old` are ignored, so that a new rule does not make stored
 * objects read-only (validation ratcheting).
 */
export function validateUpdate<T extends KubeObject>(
  resource: Resource<T>,
  object: T,
  old: T,
  subresource?: string,
): FieldError[] {
  if (resource.custom !== undefined) {
    const problems = new Problems();
    validateMetadata(resource, object, problems);
    validateMetadataUpdate(object, old, problems);
    return [...problems.list, ...resource.custom.validate(object, old)];
  }
  const state = new Problems();
  validateState(resource, object, state);
  const problems = new Problems();
  validateMetadataUpdate(object, old, problems);
  const { update } = (subresource === "resize" ? POD_RESIZE : rulesOf(resource)) ?? {};
  validateChanges(resource, update, object, old, problems);
  if (state.list.length === 0) return problems.list;
  const before = new Problems();
  validateState(resource, completed(resource, old), before);
  return [...newErrors(object, state.list, old, before.list), ...problems.list];
}

/** Checks immutable fields. Treats zero values as unset, since Go clients add or drop them on a round trip. */
function validateChanges(
  resource: Resource,
  update: Rules["update"],
  object: KubeObject,
  old: KubeObject,
  problems: Problems,
): void {
  if (update === undefined) return;
  // Fast path: most updates pass without normalization, which copies both objects.
  const literal = new Problems();
  update(object, old, literal);
  if (literal.list.length === 0) return;
  const normalized = (one: KubeObject): KubeObject =>
    withoutZeroValues(resource.schema, withEmptyFields(resource, completed(resource, one)));
  update(normalized(object), normalized(old), problems);
}

/** Returns a copy with all required fields, which an object stored by an earlier release may lack. */
function completed<T extends KubeObject>({ schema }: Resource, object: T): T {
  const copy = structuredClone(object);
  fillRequiredFields(schema, copy);
  return copy;
}

function rulesOf({ group, kind }: Resource): Rules | undefined {
  return RULES.get(`${group}/${kind}`);
}

function validateState<T extends KubeObject>(resource: Resource<T>, object: T, problems: Problems): void {
  validateMetadata(resource, object, problems);
  // Newer components may write values to the status that this version does not support.
  checkStructure(resource.schema, object, "", problems, "status");
  rulesOf(resource)?.always(object, problems);
}
