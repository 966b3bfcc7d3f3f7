import type { KubeObject, Resource } from "../../../schema/resource.ts";
import { qosClassOf } from "../pods/qos.ts";
import type { Pod, PodAffinityTerm } from "../pods/schema.ts";
import type { PersistentVolumeClaim } from "../volumes/schema.ts";
import type { ResourceQuotaSpec, ScopedResourceSelectorRequirement } from "./schema.ts";

/** ResourceQuota scopes. VolumeAttributesClass matches PVCs; all other scopes match pods. */
export const QUOTA_SCOPES = [
  "BestEffort",
  "CrossNamespacePodAffinity",
  "NotBestEffort",
  "NotTerminating",
  "PriorityClass",
  "Terminating",
  "VolumeAttributesClass",
] as const;

/** Whether a quota with these scopes counts the object. */
export function quotaSelects(
  spec: ResourceQuotaSpec,
  resource: Pick<Resource, "group" | "resource">,
  object: KubeObject,
): boolean {
  const scopes: readonly ScopedResourceSelectorRequirement[] = [
    ...(spec.scopes ?? []).map((scopeName) => ({ scopeName, operator: "Exists" })),
    ...(spec.scopeSelector?.matchExpressions ?? []),
  ];
  if (scopes.length === 0) return true;
  if (resource.group !== "") return false;
  if (resource.resource === "persistentvolumeclaims") {
    const name = (object as PersistentVolumeClaim).spec?.volumeAttributesClassName;
    return scopes.every((one) => one.scopeName === "VolumeAttributesClass" && matchesClass(one, name));
  }
  return resource.resource === "pods" && scopes.every((one) => matches(one, object as Pod));
}

function matchesClass({ operator, values = [] }: ScopedResourceSelectorRequirement, name = ""): boolean {
  if (operator === "In") return values.includes(name);
  if (operator === "NotIn") return !values.includes(name);
  return (name !== "") === (operator === "Exists");
}

function matches(scope: ScopedResourceSelectorRequirement, pod: Pod): boolean {
  switch (scope.scopeName) {
    case "BestEffort":
      return isBestEffort(pod);
    case "NotBestEffort":
      return !isBestEffort(pod);
    case "Terminating":
      return pod.spec.activeDeadlineSeconds !== undefined;
    case "NotTerminating":
      return pod.spec.activeDeadlineSeconds === undefined;
    case "CrossNamespacePodAffinity":
      return affinityTerms(pod).some(
        ({ namespaces = [], namespaceSelector }) => namespaces.length > 0 || namespaceSelector !== undefined,
      );
    case "PriorityClass":
      return matchesClass(scope, pod.spec.priorityClassName);
    default:
      return false;
  }
}

/** Computes the QoS class from the spec, since a new pod may not have `status.qosClass` yet. */
function isBestEffort(pod: Pod): boolean {
  return qosClassOf(pod) === "BestEffort";
}

function affinityTerms({ spec }: Pod): PodAffinityTerm[] {
  return [spec.affinity?.podAffinity, spec.affinity?.podAntiAffinity].flatMap((one) => [
    ...(one?.requiredDuringSchedulingIgnoredDuringExecution ?? []),
    ...(one?.preferredDuringSchedulingIgnoredDuringExecution ?? []).map(({ podAffinityTerm }) => podAffinityTerm),
  ]);
}
