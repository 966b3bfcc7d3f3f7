import { type KubeObject, NAMESPACES, NODES, type Node, type Resource, type Service } from "@trireme/api";
import {
  GRANTS,
  HOST_IP,
  LOOPBACK_PORTS,
  addressesOfNode,
  copyMarkOf,
  grantsOf,
  isReservedGrant,
  neededGrants,
} from "@trireme/contracts";
import type { AdmissionRequest, ClusterReads } from "../registry/admission.ts";
import { forbidden } from "../registry/errors.ts";
import { type AdmissionPlugin, isCore } from "./plugin.ts";
import { hasTemplate } from "./pod-templates.ts";
import { settingsOf } from "./settings.ts";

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
    const needed = neededFor(request, object);
    const allowed = needed.length === 0 ? undefined : allowedFor(request);
    if (allowed === undefined) return [];
    const missing = needed.filter((one) => !allowed.includes(one));
    if (missing.length === 0) return [];
    const { name, namespace } = object.metadata;
    const reserved = missing.find(isReservedGrant);
    if (reserved !== undefined) {
      const reason = `port ${reserved} is reserved for the cluster and its Ingress, and cannot be granted`;
      throw forbidden(resource, name, `${reason}; publish another port, or use a host name`);
    }
    const grant = `kubectl annotate --overwrite namespace ${namespace} '${GRANTS}=${[...allowed, ...missing].join()}'`;
    const reason = `the namespace ${namespace} has no grant for ${missing.join(", ")}`;
    throw forbidden(resource, name, reason, { fix: `remove it, or have an administrator run: ${grant}` });
  },
};

function isPublished({ metadata, spec }: Service): boolean {
  return metadata.annotations?.[HOST_IP] !== undefined || spec?.type === "NodePort" || spec?.type === "LoadBalancer";
}

/** Returns the grants of a namespace. A copy that is older than its project's first user has those of the project. */
export function grantsIn(cluster: ClusterReads, name: string): string[] | undefined {
  const namespace = cluster.get(NAMESPACES as Resource, undefined, name);
  const source = copyMarkOf(namespace)?.source;
  return grantsOf(namespace) ?? grantsOf(source ? cluster.get(NAMESPACES as Resource, undefined, source) : undefined);
}

/** Returns undefined if everything is allowed. */
function allowedFor(request: AdmissionRequest): string[] | undefined {
  const { cluster, object, old } = request;
  const grants = grantsIn(cluster, object.metadata.namespace ?? "");
  return grants && [...new Set([...grants, ...(old ? neededFor(request, old) : [])])];
}

function neededFor({ cluster, resource }: AdmissionRequest, object: KubeObject): string[] {
  return neededGrants(resource.kind, isCore(resource, "services") ? onNodes(object as Service, cluster) : object);
}

/**
 * Returns a Service as the nodes publish it. A load balancer with an address of its own has only its node ports there.
 * One whose status has the address of a node has all its ports there, whatever its class and the setting are now.
 */
export function onNodes(service: Service, cluster: ClusterReads): Service {
  const { loadBalancerClass, ...spec } = service.spec ?? {};
  if (spec.type !== "LoadBalancer") return service;
  if (!loadBalancerClass && settingsOf(cluster)["services.load-balancer"] === "nodes") return service;
  const addresses = ([...cluster.list(NODES as Resource)] as Node[]).flatMap(addressesOfNode);
  const hasNodeAddress = service.status?.loadBalancer?.ingress?.some(({ ip = "" }) => addresses.includes(ip));
  return { ...service, spec: hasNodeAddress ? spec : { ...spec, type: "NodePort" } };
}
