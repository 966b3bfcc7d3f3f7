import { X509Certificate } from "node:crypto";
import { TriremeError } from "@trireme/base";
import { type Block, parseAddress } from "../../registry/allocation/ipv4.ts";
import type { HostRecord } from "../../auth/node/host-records.ts";

/** Names and addresses that machines must not use. */
export interface Reserved {
  readonly names: ReadonlySet<string>;
  readonly addresses: ReadonlySet<string>;
  readonly blocks: readonly (Block & { readonly what: string })[];
}

const block = (first: string, bits: number, what: string): Reserved["blocks"][number] => {
  return { first: parseAddress(first)!, size: 2 ** (32 - bits), what };
};

const LOOPBACK = block("127.0.0.0", 8, "a loopback address");

/** Addresses that cannot identify a machine (RFC 6890). */
const SPECIAL = [
  block("0.0.0.0", 8, "not a host address"),
  LOOPBACK,
  block("169.254.0.0", 16, "a link-local address"),
  block("224.0.0.0", 4, "a multicast address"),
  block("240.0.0.0", 4, "a reserved address"),
];

/** Hostnames of the apiserver that are reserved even if they are not among its certificate's SANs. */
const NAMES = ["kubernetes", "localhost"];

/** Returns the reserved names and addresses. `certificate` is the apiserver's PEM-encoded serving certificate. */
export function reservedIn(ranges: { services: Block; pods: Block }, certificate: string | Buffer): Reserved {
  const sans = new X509Certificate(certificate).subjectAltName?.split(", ") ?? [];
  const valuesOf = (kind: string): string[] =>
    sans.flatMap((san) => (san.startsWith(kind) ? [san.slice(kind.length)] : []));
  return {
    names: new Set([...NAMES, ...valuesOf("DNS:")]),
    addresses: new Set(valuesOf("IP Address:")),
    blocks: [
      ...SPECIAL,
      { ...ranges.services, what: "in the Service range" },
      { ...ranges.pods, what: "in the pod range" },
    ],
  };
}

/**
 * Throws unless a machine may use this name and address in its certificates. Checked on join and on renewal. `replaced`
 * is the machine being replaced, whose address may be reused.
 */
export function checkIdentity(
  { name, address, role }: Pick<HostRecord, "name" | "address" | "role">,
  hosts: readonly HostRecord[],
  reserved: Reserved,
  replaced?: string,
): void {
  const refuse = (reason: string): never => {
    throw new TriremeError("BadRequest", `${role} "${name}" cannot use ${reason}`);
  };
  const number = parseAddress(address);
  if (number === undefined) return refuse(`the address "${address}": it must be an IPv4 address`);
  const found = reserved.blocks.find(({ first, size }) => number >= first && number < first + size);
  // Servers that all run on one machine may have loopback addresses.
  const isLocal = role === "server" && hosts.length > 0 && hosts.every((host) => host.address.startsWith("127."));
  if (found !== undefined && !(found === LOOPBACK && isLocal)) refuse(`the address ${address}: it is ${found.what}`);
  // A server may have its own name in its API certificate.
  if (role === "node" ? reserved.names.has(name) : NAMES.includes(name))
    refuse(`the name "${name}": it is reserved for the apiserver`);
  const other = hosts.find((host) => host.address === address && host.name !== name && host.name !== replaced);
  if (other !== undefined) {
    throw new TriremeError("Conflict", `the address ${address} belongs to ${other.role} "${other.name}"`);
  }
  if (role === "node" && reserved.addresses.has(address))
    refuse(`the address ${address}: it is reserved for the apiserver`);
}
