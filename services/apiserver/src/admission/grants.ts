import { NAMESPACES, type Resource, type Service } from "@trireme/api";
import { GRANTS, HOST_IP, LOOPBACK_PORTS, grantsOf, neededGrants } from "@trireme/extensions";
import type { AdmissionRequest } from "../registry/admission.ts";
import { forbidden } from "../registry/errors.ts";
import { type AdmissionPlugin, isCore } from "./plugin.ts";
import { hasTemplate } from "./pod-templates.ts";

/**
 * Enforces {@link GRANTS}. Like Pod Security it ignores the caller, since releases, controllers and an administrator's
 * undo all write objects of tenants. An update may keep what the object has.
 */
export const tenantGrants: AdmissionPlugin = {
  name: "TenantGrants",
  appliesTo: ({ resource, subresource }) =>
    subresource === undefined && (isCore(resource, "services") || isCore(resource, "pods") || hasTemplate(resource)),
  mutate(request) {
    const { object, resource } = request;
    if (!isCore(resource, "services") || !isPublished(object as Service)) return object;
    // A port on all addresses includes 127.0.0.1 and ::1. Without a grant it is published, but not there.
    const { [LOOPBACK_PORTS]: stored, ...annotations } = object.metadata.annotations ?? {};
    const allowed = allowedFor(request);
    if (allowed === undefined && stored === undefined) return object;
    if (allowed !== undefined) annotations[LOOPBACK_PORTS] = allowed.join();
    return { ...object, metadata: { ...object.metadata, annotations } };
  },
  validate(request) {
    const { object, resource } = request;
    const needed = neededGrants(resource.kind, object);
    const allowed = needed.length === 0 ? undefined : allowedFor(request);
    if (allowed === undefined) return [];
    const missing = needed.filter((one) => !allowed.includes(one));
    if (missing.length === 0) return [];
    const { name, namespace } = object.metadata;
    const fix = `kubectl annotate --overwrite namespace ${namespace} '${GRANTS}=${[...allowed, ...missing].join()}'`;
    const reason = `the namespace ${namespace} has no grant for ${missing.join(", ")}`;
    throw forbidden(resource, name, `${reason}; remove it, or have an administrator run: ${fix}`);
  },
};

function isPublished({ metadata, spec }: Service): boolean {
  return metadata.annotations?.[HOST_IP] !== undefined || spec?.type === "NodePort" || spec?.type === "LoadBalancer";
}

/** Returns undefined if everything is allowed. */
function allowedFor({ cluster, object, old, resource }: AdmissionRequest): string[] | undefined {
  const grants = grantsOf(cluster.get(NAMESPACES as Resource, undefined, object.metadata.namespace ?? ""));
  return grants && [...new Set([...grants, ...(old ? neededGrants(resource.kind, old) : [])])];
}
