/**
 * Decides which namespaces resolve the names of a tenant. Pods search `svc.<domain>` before the internet, so the tenant
 * of `shop` could otherwise answer for every name that ends in `.shop`. Pure.
 */
import type { KubeObject, Service } from "@trireme/api";
import { NETWORK_LABEL, REACHES_PROJECTS, networkOwners, tenancyOf } from "@trireme/contracts";
import { networksOf } from "./networks.ts";

export interface Tenants {
  has(namespace: string): boolean;
  /** Whether the pods of the namespace `client` resolve the names of `tenant`. */
  admits(tenant: string, client: string): boolean;
}

export const NO_TENANTS: Tenants = { has: () => false, admits: () => true };

/** Admits the tenant itself and its copies, and what an administrator has admitted with a label of a namespace. */
export function indexTenants(services: readonly Service[], find: (name: string) => KubeObject | undefined): Tenants {
  const networks = new Map<string, Set<string>>();
  for (const service of services) {
    const { namespace = "" } = service.metadata;
    for (const one of networksOf(service)) networks.set(namespace, (networks.get(namespace) ?? new Set()).add(one));
  }
  const hasLabel = (namespace: string, label: string): boolean => find(namespace)?.metadata.labels?.[label] === "true";
  const sharesNetwork = (tenant: string, client: string): boolean =>
    [...(networks.get(tenant) ?? [])].some(
      (network) =>
        hasLabel(tenant, NETWORK_LABEL + network.replaceAll(/[^a-z0-9]/g, "-")) &&
        (networks.get(client)?.has(network) || networkOwners(network).includes(client)),
    );
  return {
    // The cache of namespaces may lag behind that of Services.
    has: (namespace) => find(namespace) === undefined || tenancyOf(namespace, find) !== undefined,
    admits: (tenant, client) =>
      client === tenant ||
      tenancyOf(client, find)?.project === tenant ||
      hasLabel(client, REACHES_PROJECTS) ||
      sharesNetwork(tenant, client),
  };
}
