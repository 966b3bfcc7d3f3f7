import type { Service } from "@trireme/api";
import { addressPool, firstFree, isInPool } from "@trireme/contracts";
import { canonical } from "../../shared/canonical.ts";

export interface Allocation {
  readonly service: Service;
  readonly ip: string | undefined;
  /** Why the Service has no address, or not the one that it requests. */
  readonly problem: string | undefined;
}

/**
 * Allocates addresses of the pool by MetalLB's rules: first those that Services have, then requested ones, then free
 * ones. A Service whose request cannot be met keeps its address or stays pending. Earlier Services win. Pure.
 */
export function allocateAddresses(services: readonly Service[], setting: string): Allocation[] {
  const holders = new Map<string, Service[]>();
  const addresses = new Map<Service, string>();
  const problems = new Map<Service, string>();
  /** Returns the reason if the Service cannot have the address. */
  const take = (service: Service, ip: string): string | undefined => {
    if (!isInPool(setting, ip)) return "is not in the setting services.load-balancer";
    const others = holders.get(ip) ?? [];
    if (!others.every((other) => canShare(service, other))) {
      return "is in use; to share it, Services need the same metallb.io/allow-shared-ip, different ports and compatible traffic policies";
    }
    holders.set(ip, [...others, service]);
    addresses.set(service, ip);
    return undefined;
  };
  for (const service of services) take(service, service.status?.loadBalancer?.ingress?.[0]?.ip ?? "");
  for (const service of services) {
    // The annotation may list an IPv6 address as well.
    const listed = annotationOf(service, "loadBalancerIPs")?.split(",");
    const requested = listed?.find((one) => !one.includes(":"))?.trim() || service.spec.loadBalancerIP;
    if (!requested || requested === addresses.get(service)) continue;
    const problem = take(service, requested);
    if (problem !== undefined) problems.set(service, `the requested address ${requested} ${problem}`);
  }
  const pool = addressPool(setting) ?? [];
  for (const service of services.filter((one) => !addresses.has(one) && !problems.has(one))) {
    const ip = firstFree(pool, holders);
    if (ip === undefined) problems.set(service, "all addresses of the setting services.load-balancer are in use");
    else take(service, ip);
  }
  return services.map((service) => ({ service, ip: addresses.get(service), problem: problems.get(service) }));
}

/** Reads one of MetalLB's annotations, with its current or its former prefix. */
function annotationOf({ metadata: { annotations } }: Service, name: string): string | undefined {
  return annotations?.[`metallb.io/${name}`] ?? annotations?.[`metallb.universe.tf/${name}`];
}

function canShare(a: Service, b: Service): boolean {
  const key = annotationOf(a, "allow-shared-ip");
  if (!key || key !== annotationOf(b, "allow-shared-ip")) return false;
  // One node announces the address, so under the Local policy it must have the pods of both.
  const podsOf = ({ metadata, spec }: Service): string =>
    spec.externalTrafficPolicy === "Local" ? canonical([metadata.namespace, spec.selector ?? {}]) : "";
  const ports = new Set(portsOf(b));
  return podsOf(a) === podsOf(b) && !portsOf(a).some((port) => ports.has(port));
}

export const portsOf = ({ spec }: Service): string[] =>
  (spec.ports ?? []).map(({ port, protocol = "TCP" }) => `${port}/${protocol}`);
