import { ADMISSIONREGISTRATION_RESOURCES } from "./groups/admissionregistration/resources.ts";
import { APIEXTENSIONS_RESOURCES } from "./groups/apiextensions/resources.ts";
import { APIREGISTRATION_RESOURCES } from "./groups/apiregistration/resources.ts";
import { APPS_RESOURCES } from "./groups/apps/resources.ts";
import { SELFSUBJECTREVIEWS, TOKENREVIEWS } from "./groups/authentication/resources.ts";
import {
  LOCALSUBJECTACCESSREVIEWS,
  SELFSUBJECTACCESSREVIEWS,
  SELFSUBJECTRULESREVIEWS,
  SUBJECTACCESSREVIEWS,
} from "./groups/authorization/resources.ts";
import { AUTOSCALING_RESOURCES, HORIZONTALPODAUTOSCALERS_V1 } from "./groups/autoscaling/resources.ts";
import { BATCH_RESOURCES } from "./groups/batch/resources.ts";
import { CERTIFICATES_RESOURCES } from "./groups/certificates/resources.ts";
import { COORDINATION_RESOURCES } from "./groups/coordination/resources.ts";
import { BINDINGS, COMPONENTSTATUSES, CORE_RESOURCES } from "./groups/core/resources.ts";
import { DISCOVERY_RESOURCES } from "./groups/discovery/resources.ts";
import { EVENTS_V1_EVENTS } from "./groups/events/resources.ts";
import { FLOWCONTROL_RESOURCES } from "./groups/flowcontrol/resources.ts";
import { NODE_METRICS, POD_METRICS } from "./groups/metrics/resources.ts";
import { NETWORKING_RESOURCES } from "./groups/networking/resources.ts";
import { NODE_RESOURCES } from "./groups/node/resources.ts";
import { POLICY_RESOURCES } from "./groups/policy/resources.ts";
import { RBAC_RESOURCES } from "./groups/rbac/resources.ts";
import { RESOURCE_RESOURCES } from "./groups/resource/resources.ts";
import { SCHEDULING_RESOURCES } from "./groups/scheduling/resources.ts";
import { STORAGE_RESOURCES } from "./groups/storage/resources.ts";
import { TRIREME_RESOURCES } from "./groups/trireme/resources.ts";
import { type Resource, apiVersionOf } from "./schema/resource.ts";

export * from "./groups/admissionregistration/resources.ts";
export * from "./groups/apiextensions/resources.ts";
export * from "./groups/apiregistration/resources.ts";
export * from "./groups/apps/resources.ts";
export * from "./groups/authentication/resources.ts";
export * from "./groups/authorization/resources.ts";
export * from "./groups/autoscaling/resources.ts";
export * from "./groups/batch/resources.ts";
export * from "./groups/certificates/resources.ts";
export * from "./groups/coordination/resources.ts";
export * from "./groups/core/resources.ts";
export * from "./groups/discovery/resources.ts";
export * from "./groups/events/resources.ts";
export * from "./groups/flowcontrol/resources.ts";
export * from "./groups/metrics/resources.ts";
export * from "./groups/networking/resources.ts";
export * from "./groups/node/resources.ts";
export * from "./groups/policy/resources.ts";
export * from "./groups/rbac/resources.ts";
export * from "./groups/resource/resources.ts";
export * from "./groups/scheduling/resources.ts";
export * from "./groups/storage/resources.ts";
export * from "./groups/trireme/resources.ts";

/** Access and authentication reviews. They are never stored; the result is returned in the create response. */
export const REVIEW_RESOURCES: readonly Resource[] = [
  SELFSUBJECTACCESSREVIEWS,
  SUBJECTACCESSREVIEWS,
  LOCALSUBJECTACCESSREVIEWS,
  SELFSUBJECTRULESREVIEWS,
  SELFSUBJECTREVIEWS,
  TOKENREVIEWS,
];

/** Resources that are computed per request. They cannot be stored, watched or cached. */
export const COMPUTED_RESOURCES: readonly Resource[] = [NODE_METRICS, POD_METRICS, COMPONENTSTATUSES];

/** Built-in resources that are persisted in the store. Discovery lists the groups in this order. */
export const RESOURCES: readonly Resource[] = [
  ...CORE_RESOURCES,
  ...APPS_RESOURCES,
  ...BATCH_RESOURCES,
  ...DISCOVERY_RESOURCES,
  ...COORDINATION_RESOURCES,
  ...AUTOSCALING_RESOURCES,
  ...STORAGE_RESOURCES,
  ...POLICY_RESOURCES,
  ...SCHEDULING_RESOURCES,
  ...RBAC_RESOURCES,
  ...APIEXTENSIONS_RESOURCES,
  ...NETWORKING_RESOURCES,
  ...NODE_RESOURCES,
  ...CERTIFICATES_RESOURCES,
  ...FLOWCONTROL_RESOURCES,
  ...ADMISSIONREGISTRATION_RESOURCES,
  ...APIREGISTRATION_RESOURCES,
  ...RESOURCE_RESOURCES,
  ...TRIREME_RESOURCES,
];

/**
 * Versions that are served by conversion from the storage version. A group's preferred version is the first that
 * appears in {@link RESOURCES}, then in this list.
 */
export const CONVERTED_RESOURCES: readonly Resource[] = [
  HORIZONTALPODAUTOSCALERS_V1 as Resource,
  EVENTS_V1_EVENTS as Resource,
];

export const SERVED_RESOURCES: readonly Resource[] = [
  ...RESOURCES,
  ...CONVERTED_RESOURCES,
  ...REVIEW_RESOURCES,
  BINDINGS,
  ...COMPUTED_RESOURCES,
];

const byPlural = new Map(SERVED_RESOURCES.map((r) => [`${r.group}/${r.version}/${r.resource}`, r]));
const byKind = new Map([...RESOURCES, ...CONVERTED_RESOURCES].map((r) => [`${apiVersionOf(r)}/${r.kind}`, r]));

/** Returns the resource at `/apis/<group>/<version>/<plural>`. The core group is "". */
export function resourceFor(group: string, version: string, plural: string): Resource | undefined {
  return byPlural.get(`${group}/${version}/${plural}`);
}

/** Looks up a resource by apiVersion and kind. Excludes kinds that are never stored, such as metrics. */
export function resourceForKind(apiVersion: string, kind: string): Resource | undefined {
  return byKind.get(`${apiVersion}/${kind}`);
}
