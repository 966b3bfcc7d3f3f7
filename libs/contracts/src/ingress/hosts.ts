/** A host belongs to the first namespace with an Ingress for it. Pure. */
import { type Ingress, type KubeObject, UNCHECKED_HOSTS } from "@trireme/api";
import { ANY_HOST, wildcardOf } from "./text.ts";
import { WEB_INGRESS, isWebIngress } from "./web-interface.ts";

export const hasUncheckedHosts = ({ metadata }: KubeObject): boolean =>
  metadata.annotations?.[UNCHECKED_HOSTS] !== undefined;

/** Returns the hosts in `rules` and `tls` of the Ingresses among objects. `*` stands for a rule without a host. */
export function ingressHostsOf(objects: readonly KubeObject[]): string[] {
  return [...new Set((objects.filter(({ kind }) => kind === "Ingress") as Ingress[]).flatMap(hostsOf))].toSorted();
}

/** An Ingress with only a default backend matches every host. */
export function hostsOf({ spec }: Ingress): string[] {
  const { rules = [], tls = [] } = spec ?? {};
  const routed = rules.length === 0 ? [ANY_HOST] : rules.map(({ host }) => host || ANY_HOST);
  return [...routed, ...tls.flatMap(({ hosts = [] }) => hosts)];
}

/** The namespaces that use each host. */
export class HostOwners {
  /** The Ingresses that must not be served, each with a host of another namespace. */
  readonly refused = new Map<Ingress, string>();
  private readonly byHost = new Map<string, Set<string>>();
  /** By the wildcards that match a host in use. */
  private readonly byWildcard = new Map<string, Set<string>>();
  /** The hosts of the web interface. They are never shared, since a script of their origin could read its tokens. */
  readonly reserved: ReadonlySet<string>;

  /** Checks the Ingresses that admission has not checked, oldest first. */
  constructor(all: readonly Ingress[]) {
    this.reserved = new Set(all.filter(isWebIngress).flatMap(hostsOf));
    for (const ingress of all.filter(({ metadata }) => metadata.namespace !== WEB_INGRESS.namespace)) {
      const host = hostsOf(ingress).find((one) => this.reserved.has(one));
      if (host !== undefined) this.refused.set(ingress, host);
    }
    const ingresses = all.filter((one) => !this.refused.has(one));
    for (const ingress of ingresses) if (!hasUncheckedHosts(ingress)) this.add(ingress);
    const age = ({ metadata }: Ingress): string => `${metadata.creationTimestamp} ${metadata.uid}`;
    for (const ingress of ingresses.filter(hasUncheckedHosts).toSorted((a, b) => (age(a) < age(b) ? -1 : 1))) {
      const { namespace = "" } = ingress.metadata;
      const host = hostsOf(ingress).find((one) => !this.has(namespace, one) && this.others(namespace, one).length > 0);
      if (host === undefined) this.add(ingress);
      else this.refused.set(ingress, host);
    }
  }

  has(namespace: string, host: string): boolean {
    return this.byHost.get(host)?.has(namespace) ?? false;
  }

  /** Returns the other namespaces whose requests a rule for the host could receive. */
  others(namespace: string, host: string): string[] {
    const sets = [this.byHost.get(host), this.byHost.get(wildcardOf(host)), this.byWildcard.get(host)];
    // The containers of a project reach its rules for all hosts by the name of a replaced proxy, such as `traefik`.
    if (!host.includes(".")) sets.push(this.byHost.get(ANY_HOST));
    return [...new Set(sets.flatMap((set) => [...(set ?? [])]))].filter((one) => one !== namespace);
  }

  private add(ingress: Ingress): void {
    const put = (map: typeof this.byHost, key: string): void =>
      void map.set(key, (map.get(key) ?? new Set<string>()).add(ingress.metadata.namespace ?? ""));
    for (const host of hostsOf(ingress)) {
      put(this.byHost, host);
      for (const wildcard of [wildcardOf(host), ANY_HOST]) put(this.byWildcard, wildcard);
    }
  }
}
