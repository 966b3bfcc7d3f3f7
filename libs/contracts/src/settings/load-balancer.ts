import {
  type Ipv4,
  type Service,
  findCondition,
  formatIpv4,
  ipv4Bounds,
  ipv4Number,
  parseIpv4,
  parseIpv4Cidr,
} from "@trireme/api";
import { pattern } from "./setting.ts";

/** An inclusive range of IPv4 addresses, stored as integers. */
interface AddressRange {
  readonly first: number;
  readonly last: number;
}

/** Parses comma-separated ranges: `192.0.2.10-192.0.2.20` or `192.0.2.0/28`. Returns undefined if one is invalid. */
export function addressPool(text: string): readonly AddressRange[] | undefined {
  const ranges = text.split(",").flatMap((part) => {
    const cidr = parseIpv4Cidr(part.trim());
    if (cidr !== undefined) return [ipv4Bounds(cidr)];
    const [from, to, ...rest] = part.split("-").map((one) => parseIpv4(one.trim()));
    if (from === undefined || to === undefined || rest.length > 0 || ipv4Number(from) > ipv4Number(to)) return [];
    return [{ first: ipv4Number(from), last: ipv4Number(to) }];
  });
  return ranges.length === text.split(",").length ? ranges : undefined;
}

/** Whether the setting is a pool that contains the address. */
export function isInPool(setting: string, address: string): boolean {
  const ip = parseIpv4(address);
  if (ip === undefined) return false;
  return addressPool(setting)?.some(({ first, last }) => ipv4Number(ip) >= first && ipv4Number(ip) <= last) ?? false;
}

/** Returns the first unallocated address in the pool. Linear in the number of allocated addresses. */
export function firstFree(pool: readonly AddressRange[], taken: Pick<ReadonlySet<string>, "has">): Ipv4 | undefined {
  for (const { first, last } of pool) {
    for (let number = first; number <= last; number++) if (!taken.has(formatIpv4(number))) return formatIpv4(number);
  }
  return undefined;
}

export const LOAD_BALANCER_SETTING = pattern(
  (text) => text === "nodes" || text === "none" || addressPool(text) !== undefined,
  '"nodes", "none" or addresses such as "192.0.2.10-192.0.2.20,198.51.100.0/28"',
  "nodes",
  "Addresses of Services of type LoadBalancer without a class: those of the Ready nodes, those of a pool in the nodes' subnet, or none if another controller assigns them.",
);

/** Condition set on Services with a pool-allocated address. The message names the node that announces the address. */
export const ANNOUNCED = "trireme.io/Announced";

/** The text is part of the protocol: agents compare it to find their addresses. */
export function announcedBy(node: string): string {
  return `node ${node} announces the address`;
}

/** Returns the addresses that the node announces for a Service. */
export function announcedAddresses({ spec, status }: Service, node: string): Ipv4[] {
  const condition = findCondition(status, ANNOUNCED);
  if (spec.type !== "LoadBalancer" || condition?.message !== announcedBy(node)) return [];
  return (status?.loadBalancer?.ingress ?? []).flatMap(({ ip }) => parseIpv4(ip) ?? []);
}
