/** Networks that compose projects share; see {@link NETWORKS}. Pure. */
import type { Service } from "@trireme/api";
import { ALL_PORTS, DNS_ALIASES, NETWORKS, POD_ADDRESSES, networkOwners } from "@trireme/contracts";

/** Maximum number of aliases, and of networks, of one Service. */
const MAX_NAMES = 16;

const listOf = ({ metadata }: Service, annotation: string): string[] =>
  metadata.annotations?.[annotation]?.toLowerCase().split(",", MAX_NAMES) ?? [];

export const networksOf = (service: Service): string[] => listOf(service, NETWORKS);

/** Whether a Service is a name of a compose service whose pods have addresses of their own. */
export const isComposeName = ({ metadata: { annotations = {} } }: Service): boolean =>
  ALL_PORTS in annotations || POD_ADDRESSES in annotations;

/** Returns the further names of a Service, including that of Docker's first container. */
export function aliasesOf(service: Service): string[] {
  const { name, namespace } = service.metadata;
  return [...listOf(service, DNS_ALIASES), ...(isComposeName(service) ? [`${namespace}-${name}-1`] : [])];
}

/** Returns the Service of another namespace that a short name refers to within `namespace`. */
export type PeerLookup = (namespace: string, name: string) => Service | undefined;

/**
 * Indexes the shared networks. Every namespace can resolve the names on its networks, but only a trusted one adds
 * names: otherwise a tenant could receive the connections of other projects. The older of two Services keeps a name.
 */
export function peerLookup(services: readonly Service[], isTrusted: (namespace: string) => boolean): PeerLookup {
  const owned = new Map<string, Set<string>>();
  const joined = new Map<string, Set<string>>();
  /** The namespaces that may own one of a namespace's networks. */
  const owners = new Map<string, Set<string>>();
  const add = (map: typeof owned, key: string, item: string): void =>
    void map.set(key, (map.get(key) ?? new Set<string>()).add(item));
  const namespaceOf = ({ metadata }: Service): string => metadata.namespace ?? "";
  for (const service of services) {
    for (const network of networksOf(service)) {
      add(joined, namespaceOf(service), network);
      for (const owner of networkOwners(network)) {
        add(owned, owner, network);
        add(owners, namespaceOf(service), owner);
      }
    }
  }
  const byName = new Map<string, Service[]>();
  for (const service of joined.size === 0 ? [] : services) {
    if (!isTrusted(namespaceOf(service))) continue;
    for (const name of [service.metadata.name, ...aliasesOf(service)]) {
      if (!byName.get(name)?.push(service)) byName.set(name, [service]);
    }
  }
  const ageOf = (one: Service): string => `${one.metadata.creationTimestamp} ${namespaceOf(one)}`;
  return (namespace, name) => {
    const isShared = (network: string): boolean =>
      Boolean(joined.get(namespace)?.has(network) || owned.get(namespace)?.has(network));
    const isOwnedByPeer = (peer: Service): boolean => owners.get(namespace)?.has(namespaceOf(peer)) ?? false;
    const peers = byName.get(name)?.filter((peer) => networksOf(peer).some(isShared) || isOwnedByPeer(peer));
    return peers?.toSorted((a, b) => (ageOf(a) < ageOf(b) ? -1 : 1))[0];
  };
}
