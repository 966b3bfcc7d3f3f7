import ipaddr from "ipaddr.js";
import { type Overload, READS_TEXT, define, delayed, method, readText } from "../check/functions.ts";
import { BOOL, INT, STRING, listOf, mapOf, opaque } from "../check/types.ts";
import { EvaluationError, Opaque } from "../values/values.ts";
import { type Url, parseUrl, queryParameters } from "../url.ts";

type Address = ipaddr.IPv4 | ipaddr.IPv6;
type Ip = Opaque<Address>;
type Cidr = Opaque<{ readonly address: Address; readonly length: number }>;

const URL = opaque("kubernetes.URL");
const IP = opaque("net.IP");
const CIDR = opaque("net.CIDR");

/** Parses an IP address strictly: rejects zones, leading zeros and IPv4-mapped IPv6 addresses. */
function addressOf(text: string): Address | undefined {
  if (/^(?:(?:0|[1-9]\d{0,2})(?:\.|$)){4}$/.test(text) && ipaddr.IPv4.isValid(text)) return ipaddr.IPv4.parse(text);
  if (!text.includes(":") || text.includes("%") || !ipaddr.IPv6.isValid(text)) return undefined;
  const address = ipaddr.IPv6.parse(text);
  return address.isIPv4MappedAddress() ? undefined : address;
}

function canonical(address: Address): string {
  return address instanceof ipaddr.IPv6 ? address.toRFC5952String() : address.toString();
}

const ipOf = (address: Address): Ip => new Opaque("net.IP", canonical(address), address);

function parseIp(text: string): Ip {
  const address = addressOf(text);
  if (address !== undefined) return ipOf(address);
  throw new EvaluationError(`IP Address ${JSON.stringify(text)} parse error during conversion from string`);
}

function cidrOf(text: string): Cidr | undefined {
  const slash = text.lastIndexOf("/");
  const address = addressOf(text.slice(0, slash));
  const length = text.slice(slash + 1);
  if (slash === -1 || address === undefined || !/^(?:0|[1-9]\d{0,2})$/.test(length)) return undefined;
  if (Number(length) > bitsOf(address)) return undefined;
  return newCidr(address, Number(length));
}

const bitsOf = (address: Address): number => address.toByteArray().length * 8;
const newCidr = (address: Address, length: number): Cidr =>
  new Opaque("net.CIDR", `${canonical(address)}/${length}`, { address, length });

function parseCidr(text: string): Cidr {
  const cidr = cidrOf(text);
  if (cidr !== undefined) return cidr;
  throw new EvaluationError(`network address parse error during conversion from string: ${JSON.stringify(text)}`);
}

function containsIp({ content }: Cidr, address: Address): boolean {
  return content.address.kind() === address.kind() && address.match(content.address as ipaddr.IPv4, content.length);
}

function masked({ content: { address, length } }: Cidr): Cidr {
  const bytes = address.toByteArray().map((byte, at) => {
    const kept = Math.min(8, Math.max(0, length - at * 8));
    return byte & (256 - 2 ** (8 - kept));
  });
  return newCidr(ipaddr.fromByteArray(bytes), length);
}

const containsCidr = (outer: Cidr, inner: Cidr): boolean =>
  containsIp(outer, inner.content.address) && outer.content.length <= inner.content.length;

const isUnspecified = (address: Address): boolean => address.toByteArray().every((byte) => byte === 0);

const RANGES: Readonly<Record<string, (address: Address) => boolean>> = {
  isUnspecified,
  isLoopback: (address) => address.range() === "loopback",
  isLinkLocalUnicast: (address) => address.range() === "linkLocal",
  isLinkLocalMulticast: (address) => /^(?:224\.0\.0\.|ff[0-9a-f]2:)/.test(canonical(address)),
  isGlobalUnicast: (address) =>
    !isUnspecified(address) && !["loopback", "linkLocal", "multicast", "broadcast"].includes(address.range()),
};

const ADDRESSES: readonly Overload[] = [
  define("ip", [STRING], IP, ([text]) => parseIp(text), { cost: READS_TEXT.cost! }),
  define("isIP", [STRING], BOOL, ([text]) => addressOf(text) !== undefined, { cost: READS_TEXT.cost! }),
  define("ip.isCanonical", [STRING], BOOL, ([text]) => parseIp(text).key === text, { cost: READS_TEXT.cost! }),
  method("family", [IP], INT, ([{ content }]: [Ip]) => (content.kind() === "ipv4" ? 4n : 6n)),
  ...Object.entries(RANGES).map(([name, test]) => method(name, [IP], BOOL, ([{ content }]: [Ip]) => test(content))),
  define("cidr", [STRING], CIDR, ([text]) => parseCidr(text), { cost: READS_TEXT.cost! }),
  define("isCIDR", [STRING], BOOL, ([text]) => cidrOf(text) !== undefined, { cost: READS_TEXT.cost! }),
  method("containsIP", [CIDR, IP], BOOL, ([cidr, ip]: [Cidr, Ip]) => containsIp(cidr, ip.content)),
  method("containsIP", [CIDR, STRING], BOOL, ([cidr, ip]: [Cidr, string]) => containsIp(cidr, parseIp(ip).content)),
  method("containsCIDR", [CIDR, CIDR], BOOL, ([outer, inner]) => containsCidr(outer, inner)),
  method("containsCIDR", [CIDR, STRING], BOOL, ([outer, inner]) => containsCidr(outer, parseCidr(inner))),
  method("ip", [CIDR], IP, ([{ content }]: [Cidr]) => ipOf(content.address)),
  method("masked", [CIDR], CIDR, ([cidr]) => masked(cidr)),
  method("prefixLength", [CIDR], INT, ([{ content }]: [Cidr]) => BigInt(content.length)),
  ...[IP, CIDR].map((type) => define("string", [type], STRING, ([{ key }]: [Opaque]) => key)),
];

function urlOf(text: string): Opaque<Url> {
  const url = parseUrl(text);
  if (url !== undefined) return new Opaque("kubernetes.URL", text, url);
  throw new EvaluationError(`URL parse error during conversion from string: ${JSON.stringify(text)}`);
}

const URL_PARTS = {
  getScheme: "scheme",
  getHost: "host",
  getHostname: "hostname",
  getPort: "port",
  getEscapedPath: "escapedPath",
} as const;

/** The Kubernetes IP, CIDR and URL libraries. */
export const NETWORK: readonly Overload[] = [
  ...delayed(30, ADDRESSES),
  define("url", [STRING], URL, ([text]) => urlOf(text), READS_TEXT),
  // Charge for the string length only at runtime. Kubernetes' estimate ignores it, and published CRDs rely on that.
  define("isURL", [STRING], BOOL, ([text]: [string], spend) => {
    spend(readText(text.length));
    return parseUrl(text) !== undefined;
  }),
  ...Object.entries(URL_PARTS).map(([name, part]) =>
    method(name, [URL], STRING, ([{ content }]: [Opaque<Url>]) => content[part]),
  ),
  method("getQuery", [URL], mapOf(STRING, listOf(STRING)), ([{ content }]: [Opaque<Url>], spend) => {
    spend(content.query.length);
    return queryParameters(content.query);
  }),
];
