import type { EndpointSlice, Service } from "../kinds.ts";
import type { Problems } from "./field-error.ts";
import { NOT_A_CIDR, isCidr, isIp, isIpv4, isIpv6, validateEndpointIp, validateIp } from "./ip.ts";
import { immutable, validateLabels } from "./metadata.ts";
import { dnsLabelProblems, dnsSubdomainProblems, portNameProblems, portNumberProblems } from "./names.ts";

/** Maximum ClientIP session affinity timeout: one day, as in Kubernetes. */
const AFFINITY_SECONDS_MAX = 86_400;
/** Maximum number of endpoints per slice, as in Kubernetes. */
const ENDPOINTS_MAX = 1000;
/** Maximum addresses per endpoint and ports per slice, as in Kubernetes. */
const ADDRESSES_MAX = 100;
const PORTS_MAX = 20_000;
/** Maximum number of ports per Service, since every node installs rules for each port and endpoint. */
const SERVICE_PORTS_MAX = 500;
/** Maximum number of (source range, port) pairs, since every node installs a rule for each pair. */
const SOURCE_RULES_MAX = 5000;

/** Validates a Service. The allocator checks whether addresses and ports are free. */
export function validateService({ spec, status }: Service, problems: Problems): void {
  const headless = spec.clusterIP === "None";
  const ports = spec.ports ?? [];
  if (ports.length === 0 && !headless && spec.type !== "ExternalName") problems.required("spec.ports");
  validatePorts(spec, problems);
  validateLabels(spec.selector, "spec.selector", problems);
  if (spec.type === "ExternalName") {
    if (!spec.externalName) problems.required("spec.externalName");
    else
      problems.each("spec.externalName", spec.externalName, dnsSubdomainProblems(spec.externalName.replace(/\.$/, "")));
    if (spec.clusterIP) problems.forbidden("spec.clusterIP", "may not be set when type is 'ExternalName'");
  } else if (spec.clusterIP && !headless && !isIp(spec.clusterIP)) {
    problems.invalid("spec.clusterIP", spec.clusterIP, "must be empty, 'None', or a valid IP address");
  }
  if (headless && (spec.type === "NodePort" || spec.type === "LoadBalancer")) {
    problems.invalid("spec.clusterIP", "None", `may not be set to 'None' for ${spec.type} services`);
  }
  if (spec.clusterIP && spec.clusterIPs?.[0] && spec.clusterIPs[0] !== spec.clusterIP) {
    problems.invalid("spec.clusterIPs", spec.clusterIPs, "first value must match `clusterIP`");
  }
  for (const [index, ip] of (spec.externalIPs ?? []).entries()) {
    validateEndpointIp(ip, `spec.externalIPs[${index}]`, problems);
  }
  if (spec.loadBalancerIP) validateIp(spec.loadBalancerIP, "spec.loadBalancerIP", problems);
  const ranges = spec.loadBalancerSourceRanges ?? [];
  const maxRanges = Math.floor(SOURCE_RULES_MAX / Math.max(1, ports.length));
  if (ranges.length > maxRanges) problems.tooMany("spec.loadBalancerSourceRanges", ranges.length, maxRanges);
  for (const [index, range] of ranges.entries()) {
    if (!isCidr(range.trim())) {
      problems.invalid(`spec.loadBalancerSourceRanges[${index}]`, range, NOT_A_CIDR);
    }
  }
  validateLoadBalancer(status, problems);
  const timeout = spec.sessionAffinityConfig?.clientIP?.timeoutSeconds;
  if (timeout !== undefined && (timeout <= 0 || timeout > AFFINITY_SECONDS_MAX)) {
    const at = "spec.sessionAffinityConfig.clientIP.timeoutSeconds";
    problems.invalid(at, timeout, `must be greater than 0 and less than ${AFFINITY_SECONDS_MAX}`);
  }
}

/**
 * Validates the load balancer status of a Service or Ingress. Every node forwards traffic sent to a Service's load
 * balancer IPs.
 */
export function validateLoadBalancer(status: Service["status"], problems: Problems): void {
  for (const [index, { ip, hostname }] of (status?.loadBalancer?.ingress ?? []).entries()) {
    const at = `status.loadBalancer.ingress[${index}]`;
    if (ip) validateEndpointIp(ip, `${at}.ip`, problems);
    if (!hostname) continue;
    problems.each(`${at}.hostname`, hostname, dnsSubdomainProblems(hostname));
    if (isIp(hostname)) problems.invalid(`${at}.hostname`, hostname, "must be a DNS name, not an IP address");
  }
}

function validatePorts({ ports = [], type }: Service["spec"], problems: Problems): void {
  const names = new Set<string>();
  const numbers = new Set<string>();
  const nodePorts = new Set<string>();
  if (ports.length > SERVICE_PORTS_MAX) problems.tooMany("spec.ports", ports.length, SERVICE_PORTS_MAX);
  for (const [index, port] of ports.entries()) {
    const at = `spec.ports[${index}]`;
    if (!port.name) {
      if (ports.length > 1) problems.required(`${at}.name`);
    } else {
      problems.each(`${at}.name`, port.name, dnsLabelProblems(port.name));
      if (names.has(port.name)) problems.duplicate(`${at}.name`, port.name);
      names.add(port.name);
    }
    if (port.port !== undefined) problems.each(`${at}.port`, port.port, portNumberProblems(port.port));
    const { targetPort, nodePort } = port;
    if (typeof targetPort === "number") problems.each(`${at}.targetPort`, targetPort, portNumberProblems(targetPort));
    else if (targetPort) problems.each(`${at}.targetPort`, targetPort, portNameProblems(targetPort));
    const number = `${port.port}/${port.protocol ?? "TCP"}`;
    if (numbers.has(number)) problems.duplicate(at, { port: port.port, protocol: port.protocol ?? "TCP" });
    numbers.add(number);
    if (!nodePort) continue;
    problems.each(`${at}.nodePort`, nodePort, portNumberProblems(nodePort));
    if (type === "ClusterIP" || type === "ExternalName") {
      problems.forbidden(`${at}.nodePort`, `may not be used when \`type\` is '${type}'`);
    }
    const taken = `${nodePort}/${port.protocol ?? "TCP"}`;
    if (nodePorts.has(taken)) problems.duplicate(`${at}.nodePort`, nodePort);
    nodePorts.add(taken);
  }
}

/** Rejects changes to the cluster IP, except when the type changes to or from ExternalName. */
export function validateServiceUpdate({ spec }: Service, { spec: old }: Service, problems: Problems): void {
  const hasAddress = (type: string | undefined): boolean => type !== "ExternalName";
  if (!hasAddress(spec.type) || !hasAddress(old.type) || !old.clusterIP) return;
  immutable("spec.clusterIP", spec.clusterIP, old.clusterIP, problems);
}

export function validateEndpointSlice(slice: EndpointSlice, problems: Problems): void {
  const endpoints = slice.endpoints ?? [];
  const ports = slice.ports ?? [];
  const { namespace, name: own } = slice.metadata;
  // Allow loopback addresses for the `kubernetes` Service: a single-server cluster may listen only on loopback.
  const isApi = namespace === "default" && own === "kubernetes";
  if (endpoints.length > ENDPOINTS_MAX) problems.tooMany("endpoints", endpoints.length, ENDPOINTS_MAX);
  if (ports.length > PORTS_MAX) problems.tooMany("ports", ports.length, PORTS_MAX);
  for (const [index, endpoint] of endpoints.slice(0, ENDPOINTS_MAX).entries()) {
    const at = `endpoints[${index}]`;
    const addresses = endpoint.addresses ?? [];
    if (addresses.length === 0) problems.required(`${at}.addresses`, "must contain at least 1 address");
    if (addresses.length > ADDRESSES_MAX) problems.tooMany(`${at}.addresses`, addresses.length, ADDRESSES_MAX);
    for (const [addressIndex, address] of addresses.slice(0, ADDRESSES_MAX).entries()) {
      const path = `${at}.addresses[${addressIndex}]`;
      if (!isApi || !isIp(address)) validateAddress(slice.addressType, address, path, problems);
    }
    const { hostname, nodeName } = endpoint;
    if (hostname) problems.each(`${at}.hostname`, hostname, dnsLabelProblems(hostname));
    if (nodeName) problems.each(`${at}.nodeName`, nodeName, dnsSubdomainProblems(nodeName));
  }
  const names = new Set<string>();
  for (const [index, port] of ports.slice(0, PORTS_MAX).entries()) {
    const name = port.name ?? "";
    if (name !== "") problems.each(`ports[${index}].name`, name, dnsLabelProblems(name));
    if (names.has(name)) problems.duplicate(`ports[${index}].name`, name);
    names.add(name);
    if (port.port !== undefined) problems.each(`ports[${index}].port`, port.port, portNumberProblems(port.port));
  }
}

function validateAddress(type: EndpointSlice["addressType"], address: string, path: string, problems: Problems): void {
  if (type === "FQDN") problems.each(path, address, dnsSubdomainProblems(address));
  else if ((type === "IPv6" ? isIpv6 : isIpv4)(address)) validateEndpointIp(address, path, problems);
  else problems.invalid(path, address, `must be a valid ${type} address`);
}

export function validateEndpointSliceUpdate(slice: EndpointSlice, old: EndpointSlice, problems: Problems): void {
  immutable("addressType", slice.addressType, old.addressType, problems);
}
