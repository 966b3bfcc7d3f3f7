import {
  type KubeObject,
  type Pod,
  type ResourceQuota,
  type ResourceQuotaStatus,
  type Quantity,
  addAmounts,
  endOfQuotaUsage,
  formatAmounts,
  groupResource,
  maskAmounts,
  parseAmounts,
  quotaSelects,
  quotaUsage,
} from "@trireme/api";
import type { ServedResource } from "../../shared/custom-resources.ts";

/** Resources whose quota usage involves more than an object count. */
const MEASURED = new Set(["pods", "services", "persistentvolumeclaims"]);

/** Whether a quota may count objects of the resource. */
export function mayCount({ spec }: ResourceQuota, resource: ServedResource): boolean {
  const name = groupResource(resource);
  const hard = spec.hard ?? {};
  return MEASURED.has(name) || Object.hasOwn(hard, name) || Object.hasOwn(hard, `count/${name}`);
}

/** Whether an update may reduce an object's quota usage. The apiserver charges for new objects. */
export function releasesQuota(resource: ServedResource, object: KubeObject, old: KubeObject): boolean {
  if (!MEASURED.has(groupResource(resource))) return false;
  const usage = (of: KubeObject): string => JSON.stringify(formatAmounts(quotaUsage(resource, of)));
  return usage(object) !== usage(old);
}

/** Computes a quota's status from the objects in its namespace. */
export function countUsage(
  quota: ResourceQuota,
  counted: readonly (readonly [ServedResource, readonly KubeObject[]])[],
  now: number,
): ResourceQuotaStatus {
  const hard = parseAmounts(quota.spec.hard);
  // Start every resource in `hard` at zero, so that unused resources are reported too.
  let used = new Map<string, Quantity>([...hard].map(([name, amount]) => [name, amount.sub(amount)]));
  for (const [resource, objects] of counted) {
    for (const object of objects) {
      if (groupResource(resource) === "pods" && (endOfQuotaUsage(object as Pod) ?? Infinity) <= now) continue;
      if (!quotaSelects(quota.spec, resource, object)) continue;
      used = addAmounts(used, maskAmounts(quotaUsage(resource, object), hard));
    }
  }
  return { hard: formatAmounts(hard), used: formatAmounts(used) };
}
