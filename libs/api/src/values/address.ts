/**
 * Branded types for addresses, CIDRs, ports and keys, which only the parsers here can produce. Code that generates
 * input for system tools requires these types, so unvalidated strings cannot reach a tool.
 */
import ipaddr from "ipaddr.js";

declare const parsed: unique symbol;
type Parsed<T, Name extends string> = T & { readonly [parsed]: Name };

/** An IPv4 address in dotted decimal, without leading zeros. */
export type Ipv4 = Parsed<string, "Ipv4">;
/** An IPv4 CIDR with no host bits set, such as `10.244.1.0/24`. */
export type Ipv4Cidr = Parsed<string, "Ipv4Cidr">;
/** An IPv6 CIDR in hexadecimal groups. */
export type Ipv6Cidr = Parsed<string, "Ipv6Cidr">;
/** A port number from 1 to 65535. */
export type Port = Parsed<number, "Port">;
/** A WireGuard public key: 32 bytes in base64. */
export type WireguardKey = Parsed<string, "WireguardKey">;

const OCTET = "(?:25[0-5]|2[0-4]\\d|1\\d\\d|[1-9]?\\d)";
const IPV4 = new RegExp(`^${OCTET}(?:\\.${OCTET}){3}$`);
const PREFIX_LENGTH = /^(?:3[0-2]|[12]?\d)$/;

/** Returns the value if it is an IPv4 address, otherwise undefined. */
export function parseIpv4(value: unknown): Ipv4 | undefined {
  return typeof value === "string" && IPV4.test(value) ? (value as Ipv4) : undefined;
}

/** Returns the value if it is an IPv4 CIDR with no host bits set, otherwise undefined. */
export function parseIpv4Cidr(value: unknown): Ipv4Cidr | undefined {
  if (typeof value !== "string") return undefined;
  const [text = "", length = "", ...rest] = value.split("/");
  const address = parseIpv4(text);
  if (address === undefined || rest.length > 0 || !PREFIX_LENGTH.test(length)) return undefined;
  return ipv4Number(address) % 2 ** (32 - Number(length)) === 0 ? (value as Ipv4Cidr) : undefined;
}

/** Parses an IPv4 CIDR. Host bits are ignored, as in Kubernetes. */
export function ipv4RangeOf(text: string): Ipv4Cidr | undefined {
  const [address, length = "", ...rest] = text.trim().split("/");
  const ip = parseIpv4(address);
  if (ip === undefined || rest.length > 0 || !PREFIX_LENGTH.test(length)) return undefined;
  const size = 2 ** (32 - Number(length));
  const first = Math.floor(ipv4Number(ip) / size) * size;
  return `${formatIpv4(first)}/${length}` as Ipv4Cidr;
}

/** Parses an IPv6 address or CIDR. Host bits are ignored. */
export function ipv6RangeOf(text: string): Ipv6Cidr | undefined {
  const cidr = text.includes("/") ? text : `${text}/128`;
  if (!/^[\da-f:]+\/\d{1,3}$/i.test(cidr) || !ipaddr.IPv6.isValidCIDR(cidr)) return undefined;
  return `${ipaddr.IPv6.networkAddressFromCIDR(cidr).toString()}/${Number(cidr.split("/")[1])}` as Ipv6Cidr;
}

/** Formats an unsigned 32-bit integer as an IPv4 address. */
export function formatIpv4(number: number): Ipv4 {
  return [24, 16, 8, 0].map((shift) => Math.floor(number / 2 ** shift) % 256).join(".") as Ipv4;
}

/** Returns the value if it is an integer from 1 to 65535, otherwise undefined. */
export function parsePort(value: unknown): Port | undefined {
  return Number.isInteger(value) && Number(value) >= 1 && Number(value) <= 65_535 ? (value as Port) : undefined;
}

/** Returns the value if it is a WireGuard public key, otherwise undefined. */
export function parseWireguardKey(value: unknown): WireguardKey | undefined {
  return typeof value === "string" && /^[A-Za-z0-9+/]{42}[AEIMQUYcgkosw048]=$/.test(value)
    ? (value as WireguardKey)
    : undefined;
}

/** Returns the address as an unsigned 32-bit number. */
export function ipv4Number(address: Ipv4): number {
  return address.split(".").reduce((sum, part) => sum * 256 + Number(part), 0);
}

/** Returns the first and last address of a range as numbers. */
export function ipv4Bounds(cidr: Ipv4Cidr): { readonly first: number; readonly last: number } {
  const slash = cidr.indexOf("/");
  const first = ipv4Number(cidr.slice(0, slash) as Ipv4);
  return { first, last: first + 2 ** (32 - Number(cidr.slice(slash + 1))) - 1 };
}

export function ipv4Contains(cidr: Ipv4Cidr, address: Ipv4): boolean {
  const { first, last } = ipv4Bounds(cidr);
  const number = ipv4Number(address);
  return number >= first && number <= last;
}

/** Unspecified, loopback, link-local, multicast and broadcast addresses. */
const SPECIAL = ["0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16", "224.0.0.0/4", "255.255.255.255/32"] as Ipv4Cidr[];

/** Returns whether the address is a global unicast address. Private ranges count as global. */
export function isUnicastIpv4(address: Ipv4): boolean {
  return !SPECIAL.some((range) => ipv4Contains(range, address));
}

/** The ranges of RFC 1918, and the shared range of RFC 6598, which carriers and Tailscale use. */
const PRIVATE = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10"] as Ipv4Cidr[];

/** Returns whether the address is a global unicast address outside the private ranges. */
export function isPublicIpv4(address: Ipv4): boolean {
  return isUnicastIpv4(address) && !PRIVATE.some((range) => ipv4Contains(range, address));
}

/** Parses an address or a CIDR. Rejects host bits, with which a mistyped prefix would select a far larger range. */
export function parseIpv4Range(text: string): Ipv4Cidr | undefined {
  return parseIpv4Cidr(text.includes("/") ? text : `${text}/32`);
}

export const HTTPS_PORT = 443;
