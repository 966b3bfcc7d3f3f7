import {
  type Amounts,
  EVENTS,
  type Pod,
  Quantity,
  RESOURCEQUOTAS,
  type Resource,
  type ResourceQuota,
  addAmounts,
  formatAmounts,
  maskAmounts,
  missingQuotaAmounts,
  parseAmounts,
  quotaSelects,
  quotaUsage,
} from "@trireme/api";
import { projectOfNamespace } from "@trireme/contracts";
import type { AdmissionRequest } from "../../registry/admission.ts";
import { forbidden } from "../../registry/errors.ts";
import { copyNamed } from "../copies.ts";
import { type AdmissionPlugin, isCore } from "../plugin.ts";

/** The resources whose usage or scope an update can change. */
const CHANGE_ON_UPDATE = ["pods", "services", "persistentvolumeclaims"];

/**
 * Charges the quotas of the namespace in the transaction that writes the object, so concurrent writes cannot exceed
 * them. The controller computes the initial usage and releases quota when objects are deleted. A copy also charges the
 * quotas of its project.
 */
export const resourceQuota: AdmissionPlugin = {
  name: "ResourceQuota",
  appliesTo: ({ resource, subresource, old }) =>
    subresource === "resize" ||
    (resource.namespaced &&
      // Events do not count against quota, as in Kubernetes.
      resource !== EVENTS &&
      subresource === undefined &&
      (old === undefined || CHANGE_ON_UPDATE.some((name) => isCore(resource, name)))),
  validate(request) {
    const { cluster, object } = request;
    const own = object.metadata.namespace ?? "";
    const namespaces = new Set([own, projectOfNamespace(own, copyNamed(cluster, own))]);
    for (const cached of [...namespaces].flatMap((one) => [...cluster.list(RESOURCEQUOTAS as Resource, one)])) {
      const { name, namespace } = cached.metadata;
      const requested = requestedUsage(request, cached as ResourceQuota);
      // Reading a quota adds a precondition, so skip those that the write does not affect.
      if (requested.size === 0) continue;
      const quota = cluster.get(RESOURCEQUOTAS as Resource, namespace, name) as ResourceQuota | undefined;
      const charged = quota === undefined ? undefined : charge(request, quota, requested);
      if (charged !== undefined) cluster.update(RESOURCEQUOTAS as Resource, charged);
    }
    return [];
  },
};

/**
 * Returns the usage delta of a write, which is negative if an update releases resources. An object that an update
 * moves into the scope of the quota counts in full.
 */
function requestedUsage({ resource, object, old }: AdmissionRequest, { spec }: ResourceQuota): Amounts {
  const usage = quotaUsage(resource, object);
  const isNew = old === undefined || (!quotaSelects(spec, resource, old) && quotaSelects(spec, resource, object));
  const before = isNew ? new Map<string, Quantity>() : quotaUsage(resource, old);
  const names = new Set([...usage.keys(), ...before.keys()]);
  const changes = [...names].map((name) => {
    const now = usage.get(name) ?? Quantity.zero;
    return [name, now.sub(before.get(name) ?? Quantity.zero)] as const;
  });
  return new Map(changes.filter(([, amount]) => !amount.isZero));
}

/** Returns the quota with updated usage, or undefined if it does not apply to the object. Throws if it is exceeded. */
function charge(request: AdmissionRequest, quota: ResourceQuota, requested: Amounts): ResourceQuota | undefined {
  const { resource, object } = request;
  const { name } = quota.metadata;
  const hard = parseAmounts(quota.status?.hard);
  if (hard.size === 0 || !quotaSelects(quota.spec, resource, object)) return undefined;
  const reject = (reason: string): Error => forbidden(resource, object.metadata.name, reason);
  const missing = isCore(resource, "pods") ? missingQuotaAmounts(object as Pod, hard) : undefined;
  if (missing !== undefined) throw reject(`failed quota: ${name}: ${missing}`);
  const added = maskAmounts(requested, hard);
  if (added.size === 0) return undefined;
  const used = parseAmounts(quota.status?.used);
  const total = addAmounts(used, added);
  const exceeded = new Set(
    [...added]
      .filter(([key, amount]) => amount.nanos > 0n && total.get(key)!.cmp(hard.get(key)!) > 0)
      .map(([key]) => key),
  );
  if (exceeded.size > 0) {
    const [more, now, limit] = [added, used, hard].map((amounts) => listed(maskAmounts(amounts, exceeded)));
    throw reject(`exceeded quota: ${name}, requested: ${more}, used: ${now}, limited: ${limit}`);
  }
  return { ...quota, status: { ...quota.status, used: formatAmounts(total) } };
}

function listed(amounts: Amounts): string {
  return Object.entries(formatAmounts(amounts))
    .map(([name, amount]) => `${name}=${amount}`)
    .join(",");
}
