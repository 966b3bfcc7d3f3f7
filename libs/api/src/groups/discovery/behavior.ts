import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, listed, printer, text } from "../../behavior/column.ts";
import { isIp, isIpv4, isIpv6, validateEndpointIp } from "../../behavior/ip.ts";
import { immutable } from "../../behavior/metadata.ts";
import { when } from "../../behavior/warnings.ts";
import type { Problems } from "../../values/field-error.ts";
import {
  dnsLabelProblems,
  dnsSubdomainProblems,
  labelValueProblems,
  portNumberProblems,
  qualifiedNameProblems,
} from "../../values/names.ts";
import { ENDPOINTSLICES } from "./resources.ts";
import type { EndpointSlice } from "./schema.ts";

function defaultEndpointSlice(slice: EndpointSlice): void {
  for (const endpoint of slice.endpoints ?? []) delete endpoint.deprecatedTopology;
  for (const port of slice.ports ?? []) {
    port.name ??= "";
    port.protocol ??= "TCP";
  }
}

/** Maximum number of endpoints per slice, as in Kubernetes. */
const ENDPOINTS_MAX = 1000;
/** Maximum addresses per endpoint and ports per slice, as in Kubernetes. */
const ADDRESSES_MAX = 100;
const PORTS_MAX = 20_000;

function validateEndpointSlice(slice: EndpointSlice, problems: Problems): void {
  const endpoints = slice.endpoints ?? [];
  const ports = slice.ports ?? [];
  const { namespace, name: own } = slice.metadata;
  // Servers may listen only on loopback. These slices list their API and their metrics endpoints.
  const listsServers =
    namespace === "default" ? own === "kubernetes" : namespace === "kube-system" && own?.endsWith("-hosts");
  if (endpoints.length > ENDPOINTS_MAX) problems.tooMany("endpoints", endpoints.length, ENDPOINTS_MAX);
  if (ports.length > PORTS_MAX) problems.tooMany("ports", ports.length, PORTS_MAX);
  for (const [index, endpoint] of endpoints.slice(0, ENDPOINTS_MAX).entries()) {
    const at = `endpoints[${index}]`;
    const addresses = endpoint.addresses ?? [];
    if (addresses.length === 0) problems.required(`${at}.addresses`, "must contain at least 1 address");
    if (addresses.length > ADDRESSES_MAX) problems.tooMany(`${at}.addresses`, addresses.length, ADDRESSES_MAX);
    for (const [addressIndex, address] of addresses.slice(0, ADDRESSES_MAX).entries()) {
      const path = `${at}.addresses[${addressIndex}]`;
      const isExempt = listsServers && isIp(address) && (namespace === "default" || address.startsWith("127."));
      if (!isExempt) validateAddress(slice.addressType, address, path, problems);
    }
    const { hints, hostname, nodeName } = endpoint;
    for (const [i, { name }] of (hints?.forZones ?? []).entries()) {
      problems.each(`${at}.hints.forZones[${i}].name`, name, labelValueProblems(name));
    }
    for (const [i, { name }] of (hints?.forNodes ?? []).entries()) {
      problems.each(`${at}.hints.forNodes[${i}].name`, name, dnsSubdomainProblems(name));
    }
    if (hostname !== undefined) problems.each(`${at}.hostname`, hostname, dnsLabelProblems(hostname));
    if (nodeName) problems.each(`${at}.nodeName`, nodeName, dnsSubdomainProblems(nodeName));
  }
  const names = new Set<string>();
  for (const [index, port] of ports.slice(0, PORTS_MAX).entries()) {
    const name = port.name ?? "";
    if (name !== "") problems.each(`ports[${index}].name`, name, dnsLabelProblems(name));
    if (names.has(name)) problems.duplicate(`ports[${index}].name`, name);
    names.add(name);
    const { appProtocol } = port;
    if (appProtocol !== undefined) {
      problems.each(`ports[${index}].appProtocol`, appProtocol, qualifiedNameProblems(appProtocol));
    }
    if (port.port !== undefined) problems.each(`ports[${index}].port`, port.port, portNumberProblems(port.port));
  }
}

function validateAddress(type: EndpointSlice["addressType"], address: string, path: string, problems: Problems): void {
  if (type === "FQDN") problems.each(path, address, dnsSubdomainProblems(address));
  else if ((type === "IPv6" ? isIpv6 : isIpv4)(address)) validateEndpointIp(address, path, problems);
  else problems.invalid(path, address, `must be a valid ${type} address`);
}

function validateEndpointSliceUpdate(slice: EndpointSlice, old: EndpointSlice, problems: Problems): void {
  immutable("addressType", slice.addressType, old.addressType, problems);
}

const endpointSlicePrinter = printer<EndpointSlice>([
  NAME,
  text("AddressType", "Type of the endpoints' addresses.", (slice: EndpointSlice) => slice.addressType),
  text("Ports", "Ports of the endpoints.", (slice: EndpointSlice) =>
    listed((slice.ports ?? []).map((p) => String(p.port ?? (p.name || "*")))),
  ),
  text("Endpoints", "Addresses of the endpoints.", (slice: EndpointSlice) =>
    listed((slice.endpoints ?? []).flatMap((e) => e.addresses ?? [])),
  ),
  AGE,
]);

export const DISCOVERY_BEHAVIORS = [
  behavior(ENDPOINTSLICES, {
    defaults: defaultEndpointSlice,
    validate: validateEndpointSlice,
    validateUpdate: validateEndpointSliceUpdate,
    warnings: ({ addressType }) => when(addressType === "FQDN", "spec.addressType: FQDN endpoints are deprecated"),
    printer: endpointSlicePrinter,
  }),
];
