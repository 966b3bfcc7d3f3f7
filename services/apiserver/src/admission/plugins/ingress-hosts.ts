import { INGRESSCLASSES, INGRESSES, type Ingress, type IngressClass, type Resource, groupResource } from "@trireme/api";
import { ANY_HOST, OWN_HOSTS_ONLY, managedIngresses, wildcardOf } from "@trireme/extensions";
import type { Authorizer } from "../../auth/authorizer.ts";
import { forbidden } from "../../registry/errors.ts";
import type { AdmissionPlugin } from "../plugin.ts";

/**
 * Rejects an Ingress that newly claims a host used in another namespace, unless the user may also create Ingresses
 * there. The proxies merge all Ingresses for a host, so the user could otherwise hijack its traffic and obtain an ACME
 * certificate for it. Restricts a default backend to the hosts of its Ingress, unless the user may create Ingresses in
 * all namespaces.
 */
export function ingressHosts(authorizer: Authorizer): AdmissionPlugin {
  return {
    name: "IngressHosts",
    appliesTo: ({ resource, subresource }) =>
      groupResource(resource) === "ingresses.networking.k8s.io" && subresource === undefined,
    mutate({ object, old, resource: { group, resource }, user }) {
      if (!servesUnknownHosts(object as Ingress) || (old && servesUnknownHosts(old as Ingress))) return object;
      if (authorizer.authorize(user, { verb: "create", group, resource }).allowed) return object;
      const annotations = { ...object.metadata.annotations, [OWN_HOSTS_ONLY]: "true" };
      return { ...object, metadata: { ...object.metadata, annotations } };
    },
    validate({ cluster, object, resource, user }) {
      const classes = [...cluster.list(INGRESSCLASSES as Resource)] as IngressClass[];
      const stored = managedIngresses([...cluster.list(INGRESSES as Resource)] as Ingress[], classes);
      const byNamespace = Map.groupBy(stored, ({ metadata }) => metadata.namespace);
      const own = new Set(byNamespace.get(object.metadata.namespace)?.flatMap(hostsOf));
      byNamespace.delete(object.metadata.namespace);
      const added = new Set(
        managedIngresses([object as Ingress], classes)
          .flatMap(hostsOf)
          .filter((host) => !own.has(host)),
      );
      if (added.size === 0) return [];
      const byWildcard = new Map([...added].map((host) => [wildcardOf(host), host]));
      const overlapping = (used: string): string | undefined =>
        [used, wildcardOf(used), ANY_HOST].find((host) => added.has(host)) ?? byWildcard.get(used);
      for (const [namespace, ingresses] of byNamespace) {
        const host = ingresses.flatMap(hostsOf).map(overlapping).find(Boolean);
        if (host === undefined) continue;
        if (
          authorizer.authorize(user, { verb: "create", group: resource.group, resource: resource.resource, namespace })
            .allowed
        )
          continue;
        const reason = `a host that matches "${host}" is in use by an Ingress of another namespace`;
        throw forbidden(
          resource,
          object.metadata.name,
          `${reason}; sharing it requires permission to create Ingresses in that namespace`,
        );
      }
      return [];
    },
  };
}

/** Returns the hosts in `rules` and `tls`. An Ingress with only a default backend matches every host. */
function hostsOf({ spec }: Ingress): string[] {
  const { rules = [], tls = [] } = spec ?? {};
  const routed = rules.length === 0 ? [ANY_HOST] : rules.map(({ host }) => host || ANY_HOST);
  return [...routed, ...tls.flatMap(({ hosts = [] }) => hosts)];
}

/** Whether the default backend receives requests for hosts that {@link hostsOf} does not return. */
function servesUnknownHosts({ metadata, spec }: Ingress): boolean {
  const { defaultBackend, rules = [] } = spec ?? {};
  return defaultBackend !== undefined && rules.length > 0 && metadata.annotations?.[OWN_HOSTS_ONLY] !== "true";
}
