/**
 * The proxies merge all Ingresses for a host, so a second namespace could hijack its traffic and obtain an ACME
 * certificate for it. Sharing a host therefore needs the permission to create Ingresses in the namespaces that use it.
 */
import {
  INGRESSCLASSES,
  INGRESSES,
  type Ingress,
  type IngressClass,
  type KubeObject,
  PROJECTS,
  type Project,
  type Resource,
  groupResource,
} from "@trireme/api";
import {
  HostOwners,
  OWN_HOSTS_ONLY,
  UNCHECKED_HOSTS,
  hasUncheckedHosts,
  hostsOf,
  isWebIngress,
  managedIngresses,
  projectUser,
} from "@trireme/contracts";
import type { Authorizer } from "../../auth/authorizer.ts";
import type { AdmissionRequest, ClusterReads } from "../../registry/admission.ts";
import { forbidden } from "../../registry/errors.ts";
import type { AdmissionPlugin } from "../plugin.ts";

/**
 * Rejects an Ingress that newly claims a host of another namespace. Unless the user may create Ingresses in all
 * namespaces, restricts a default backend to the hosts of its Ingress, and marks an Ingress of another class, whose
 * hosts the proxies check if they ever serve it.
 */
export function ingressHosts(authorizer: Authorizer): AdmissionPlugin {
  return {
    name: "IngressHosts",
    appliesTo: isWriteOf(INGRESSES as Resource),
    reads: ({ object: { metadata }, user }) =>
      user.name === projectUser(metadata.namespace ?? "")
        ? [{ resource: PROJECTS as Resource, namespace: metadata.namespace, name: metadata.namespace ?? "" }]
        : [],
    mutate(request) {
      const { cluster, object, old } = request;
      const isLimited = !mayRoute(authorizer, request);
      const { [UNCHECKED_HOSTS]: mark, ...annotations } = object.metadata.annotations ?? {};
      if (isLimited && servesUnknownHosts(object as Ingress) && !(old && servesUnknownHosts(old as Ingress)))
        annotations[OWN_HOSTS_ONLY] = "true";
      if (served(cluster, [object]).length === 0 && (isLimited || (old && hasUncheckedHosts(old))))
        annotations[UNCHECKED_HOSTS] = "true";
      if (mark === undefined && Object.keys(annotations).length === 0) return object;
      return { ...object, metadata: { ...object.metadata, annotations } };
    },
    validate(request) {
      const { cluster, object, user } = request;
      const { namespace = "" } = object.metadata;
      const isRelease = user.name === projectUser(namespace);
      const project = isRelease ? cluster.get(PROJECTS as Resource, namespace, namespace) : undefined;
      share(authorizer, request, served(cluster, [object]).flatMap(hostsOf), project);
      return [];
    },
  };
}

/**
 * Turns the write-only `spec.hosts` of a Project into `spec.sharedHosts`, which its releases may use. A stored request
 * could be a tenant's, and an administrator's next write would grant it.
 */
export function projectHosts(authorizer: Authorizer): AdmissionPlugin {
  return {
    name: "ProjectHosts",
    appliesTo: isWriteOf(PROJECTS as Resource),
    mutate(request) {
      const { cluster, object, old, previous = old } = request;
      const { hosts, sharedHosts: _, ...spec } = (object as Partial<Project>).spec ?? {};
      let sharedHosts = (previous as Project | undefined)?.spec.sharedHosts ?? [];
      if (hosts !== undefined) {
        // A failed release returns to the hosts that are served now.
        const live = served(cluster, cluster.list(INGRESSES as Resource, object.metadata.namespace));
        const current = live.filter((one) => !hasUncheckedHosts(one)).flatMap(hostsOf);
        sharedHosts = share(authorizer, request, [...hosts, ...current], old);
      }
      return { ...object, spec: { ...spec, ...(sharedHosts.length > 0 && { sharedHosts }) } };
    },
  };
}

/** Returns `NAMESPACE/HOST` for each use of the hosts by another namespace. Throws if one may not be shared. */
function share(
  authorizer: Authorizer,
  request: AdmissionRequest,
  hosts: readonly string[],
  project: KubeObject | undefined,
): string[] {
  const { cluster, object, resource } = request;
  const { name, namespace = "" } = object.metadata;
  const all = [...cluster.list(INGRESSES as Resource)] as Ingress[];
  // An Ingress keeps its checked hosts while its class is missing.
  const reserving = all.filter((one) => !hasUncheckedHosts(one) && one.metadata.namespace !== namespace);
  const owners = new HostOwners([...new Set([...served(cluster, all), ...reserving])]);
  const granted = new Set((project as Project | undefined)?.spec.sharedHosts);
  const shared = [...new Set(hosts)].flatMap((host) =>
    owners.others(namespace, host).map((other) => {
      const grant = `${other}/${host}`;
      if (owners.reserved.has(host) ? !isWebIngress(object) : isWebIngress(object))
        throw forbidden(resource, name, `the web interface cannot share the host "${host}" with another namespace`);
      if (owners.has(namespace, host) || granted.has(grant) || mayRoute(authorizer, request, other)) return grant;
      const reason = `a host that matches "${host}" is in use by an Ingress of another namespace`;
      if (request.isUndo) throw forbidden(resource, name, `${reason}; an undo does not share hosts`);
      throw forbidden(
        resource,
        name,
        `${reason}; sharing it requires permission to create Ingresses in that namespace`,
      );
    }),
  );
  return shared.toSorted();
}

/** Whether the author may create Ingresses in a namespace, or in all. The body of an undo may be a tenant's. */
function mayRoute(authorizer: Authorizer, { isUndo, user }: AdmissionRequest, namespace?: string): boolean {
  const { group, resource } = INGRESSES;
  return !isUndo && authorizer.authorize(user, { verb: "create", group, resource, namespace }).allowed;
}

function isWriteOf(kind: Resource): AdmissionPlugin["appliesTo"] {
  return ({ resource, subresource }) => groupResource(resource) === groupResource(kind) && subresource === undefined;
}

function served(cluster: ClusterReads, ingresses: Iterable<KubeObject>): Ingress[] {
  return managedIngresses([...ingresses] as Ingress[], [...cluster.list(INGRESSCLASSES as Resource)] as IngressClass[]);
}

/** Whether the default backend receives requests for hosts that {@link hostsOf} does not return. */
function servesUnknownHosts({ metadata, spec }: Ingress): boolean {
  const { defaultBackend, rules = [] } = spec ?? {};
  return defaultBackend !== undefined && rules.length > 0 && metadata.annotations?.[OWN_HOSTS_ONLY] !== "true";
}
