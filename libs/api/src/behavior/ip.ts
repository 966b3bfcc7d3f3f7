import ipaddr from "ipaddr.js";
import { parseIpv4 } from "../values/address.ts";
import type { Problems } from "../values/field-error.ts";

const NOT_A_CIDR = "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)";
const NOT_AN_IP = "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)";

/** Returns whether the text is a canonical IPv4 address. Shorthand and octal forms are rejected as ambiguous. */
export function isIpv4(text: string): boolean {
  return parseIpv4(text) !== undefined;
}

/** Returns whether the text is an IPv6 address without a zone. IPv4-mapped addresses are ambiguous and return false. */
export function isIpv6(text: string): boolean {
  return !text.includes("%") && ipaddr.IPv6.isValid(text) && !ipaddr.IPv6.parse(text).isIPv4MappedAddress();
}

export function isIp(text: string): boolean {
  return isIpv4(text) || isIpv6(text);
}

/**
 * Validates an address range such as `10.244.1.0/24`, and returns whether it is valid. As with Kubernetes'
 * `StrictIPCIDRValidation`, `10.244.1.5/24` is invalid, since it could mean the range or one address.
 */
export function validateCidr(cidr: string, path: string, problems: Problems): boolean {
  const problem = cidrProblem(cidr);
  if (problem !== undefined) problems.invalid(path, cidr, problem);
  return problem === undefined;
}

function cidrProblem(cidr: string): string | undefined {
  const address = /^(.*)\/(?:0|[1-9]\d*)$/.exec(cidr)?.[1];
  if (address === undefined || !isIp(address) || !ipaddr.isValidCIDR(cidr)) return NOT_A_CIDR;
  const network = (isIpv4(address) ? ipaddr.IPv4 : ipaddr.IPv6).networkAddressFromCIDR(cidr);
  if (network.toString() === ipaddr.parse(address).toString()) return undefined;
  return "must not have bits set beyond the prefix length";
}

export function validateIp(ip: string, path: string, problems: Problems): void {
  if (!isIp(ip)) problems.invalid(path, ip, NOT_AN_IP);
}

/** Special-purpose ranges, rejected as in Kubernetes' `ValidateNonSpecialIP`. */
const SPECIAL: Readonly<Record<string, string>> = {
  loopback: "may not be in the loopback range (127.0.0.0/8, ::1/128)",
  linkLocal: "may not be in the link-local range (169.254.0.0/16, fe80::/10)",
  multicast: "may not be in the multicast range (224.0.0.0/4, ff00::/8)",
  broadcast: "may not be the broadcast address (255.255.255.255)",
};

/** Validates an endpoint IP. Rejects special-purpose addresses such as loopback and link-local. */
export function validateEndpointIp(ip: string, path: string, problems: Problems): void {
  if (!isIp(ip)) {
    problems.invalid(path, ip, NOT_AN_IP);
    return;
  }
  const range = ipaddr.parse(ip).range();
  if (range === "unspecified") problems.invalid(path, ip, `may not be unspecified (${ip})`);
  else if (SPECIAL[range] !== undefined) problems.invalid(path, ip, SPECIAL[range]);
}
