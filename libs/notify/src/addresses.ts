/** The addresses that the URL of a project may reach. */
import { BlockList, isIPv6 } from "node:net";

/** Addresses and CIDRs. */
export interface Restriction {
  /** Those of the cluster and of this machine. */
  readonly own: readonly string[];
  /** Private networks that an administrator has opened. */
  readonly allowed: readonly string[];
}

/** From IANA's registries of special-purpose addresses. */
const SPECIAL = [
  "0.0.0.0/8",
  "127.0.0.0/8",
  "169.254.0.0/16",
  "192.0.0.0/24",
  "224.0.0.0/3",
  // Teredo and 6to4 embed IPv4 addresses.
  "2001::/23",
  "2002::/16",
  // The metadata services of Alibaba, Azure and AWS.
  "100.100.100.200",
  "168.63.129.16",
  "fd00:ec2::/32",
];
const PRIVATE = ["10.0.0.0/8", "100.64.0.0/10", "172.16.0.0/12", "192.168.0.0/16", "198.18.0.0/15", "fc00::/7"];
/** Excludes loopback, link-local and multicast addresses, and the IPv4-mapped and NAT64 forms. */
const IPV6_UNICAST = ["2000::/3", "fc00::/7"];

const familyOf = (address: string) => (isIPv6(address) ? "ipv6" : "ipv4");

function contains(ranges: readonly string[], address: string): boolean {
  const list = new BlockList();
  for (const range of ranges) {
    const [first = "", length = isIPv6(first) ? 128 : 32] = range.split("/");
    try {
      list.addSubnet(first, Number(length), familyOf(first));
    } catch {
      // Nodes also report host names.
    }
  }
  return list.check(address, familyOf(address));
}

export function classify(address: string, { own, allowed }: Restriction): "public" | "allowed" | "forbidden" {
  if (isIPv6(address) && !contains(IPV6_UNICAST, address)) return "forbidden";
  if (contains([...SPECIAL, ...own], address)) return "forbidden";
  if (!contains(PRIVATE, address)) return "public";
  return contains(allowed, address) ? "allowed" : "forbidden";
}
