import { isIp, validateCidr, validateEndpointIp } from "../../../behavior/ip.ts";
import { immutable, validateLabels } from "../../../behavior/metadata.ts";
import type { Problems } from "../../../values/field-error.ts";
import {
  dnsLabelProblems,
  dnsSubdomainProblems,
  portNameProblems,
  portNumberProblems,
  qualifiedNameProblems,
} from "../../../values/names.ts";
import type { Endpoints, Service } from "./schema.ts";

/** Maximum ClientIP session affinity timeout: one day, as in Kubernetes. */
const AFFINITY_SECONDS_MAX = 86_400;

/** Maximum number of ports per Service, since every node installs rules for each port and endpoint. */
const SERVICE_PORTS_MAX = 500;
/** Maximum number of (source range, port) pairs, since every node installs a rule for each pair. */
const SOURCE_RULES_MAX = 5000;
/** Maximum number of labels in a selector, since controllers compare it with each pod and workload of the namespace. */
const SELECTOR_LABELS_MAX = 64;

/** Validates a Service. The allocator checks whether addresses and ports are free. */
export function validateService({ spec, status }: Service, problems: Problems): void {
  const headless = spec.clusterIP === "None";
  const ports = spec.ports ?? [];
  if (ports.length === 0 && !headless && spec.type !== "ExternalName") problems.required("spec.ports");
  validatePorts(spec, problems);
  validateLabels(spec.selector, "spec.selector", problems);
  const labels = Object.keys(spec.selector ?? {}).length;
  if (labels > SELECTOR_LABELS_MAX) problems.tooMany("spec.selector", labels, SELECTOR_LABELS_MAX);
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
  if ((spec.clusterIPs?.length ?? 0) > 1) {
    problems.invalid("spec.clusterIPs", spec.clusterIPs, "this cluster is not configured for dual-stack services");
  }
  for (const [index, ip] of (spec.externalIPs ?? []).entries()) {
    validateEndpointIp(ip, `spec.externalIPs[${index}]`, problems);
  }
  const ranges = spec.loadBalancerSourceRanges ?? [];
  const maxRanges = Math.floor(SOURCE_RULES_MAX / Math.max(1, ports.length));
  if (ranges.length > maxRanges) problems.tooMany("spec.loadBalancerSourceRanges", ranges.length, maxRanges);
  for (const [index, range] of ranges.entries()) {
    validateCidr(range.trim(), `spec.loadBalancerSourceRanges[${index}]`, problems);
  }
  validateLoadBalancer(status, problems);
  validateFamilies(spec, problems);
  validateTypeDependent(spec, problems);
  const timeout = spec.sessionAffinityConfig?.clientIP?.timeoutSeconds;
  if (timeout !== undefined && (timeout <= 0 || timeout > AFFINITY_SECONDS_MAX)) {
    const at = "spec.sessionAffinityConfig.clientIP.timeoutSeconds";
    problems.invalid(at, timeout, `must be greater than 0 and less than ${AFFINITY_SECONDS_MAX}`);
  }
}

/** Rejects IPv6, as a Kubernetes cluster with only IPv4 addresses does. */
function validateFamilies(spec: Service["spec"], problems: Problems): void {
  const { ipFamilies = [], ipFamilyPolicy, clusterIP, selector = {} } = spec;
  if (spec.type === "ExternalName") {
    if (ipFamilies.length > 0) problems.forbidden("spec.ipFamilies", "may not be set for ExternalName services");
    if (ipFamilyPolicy) problems.forbidden("spec.ipFamilyPolicy", "may not be set for ExternalName services");
    return;
  }
  // A headless Service without a selector uses no address of the cluster.
  const isManual = clusterIP === "None" && Object.keys(selector).length === 0;
  if (ipFamilyPolicy === "RequireDualStack" && !isManual) {
    problems.invalid("spec.ipFamilyPolicy", ipFamilyPolicy, "this cluster is not configured for dual-stack services");
  }
  const seen = new Set<string>();
  for (const [index, family] of ipFamilies.entries()) {
    const at = `spec.ipFamilies[${index}]`;
    if (family !== "IPv4" && family !== "IPv6") problems.notSupported(at, family, ["IPv4", "IPv6"]);
    else if (family === "IPv6" && !isManual) problems.invalid(at, family, "not configured on this cluster");
    else if (seen.has(family)) problems.duplicate(at, family);
    seen.add(family);
  }
}

/** Rejects fields that do not apply to the Service's type. */
function validateTypeDependent(spec: Service["spec"], problems: Problems): void {
  const { type, externalTrafficPolicy: policy, loadBalancerClass: name } = spec;
  if (policy && (type === "ExternalName" || (type === "ClusterIP" && !spec.externalIPs?.length))) {
    problems.invalid("spec.externalTrafficPolicy", policy, "may only be set for externally-accessible services");
  }
  if (type === "LoadBalancer") {
    if (name !== undefined) problems.each("spec.loadBalancerClass", name, qualifiedNameProblems(name));
    return;
  }
  const only = "may only be used when `type` is 'LoadBalancer'";
  for (const key of ["allocateLoadBalancerNodePorts", "loadBalancerClass"] as const) {
    if (spec[key] !== undefined) problems.forbidden(`spec.${key}`, only);
  }
  if (spec.loadBalancerSourceRanges?.length) problems.forbidden("spec.LoadBalancerSourceRanges", only);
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
    const { targetPort, nodePort, appProtocol } = port;
    if (appProtocol !== undefined) problems.each(`${at}.appProtocol`, appProtocol, qualifiedNameProblems(appProtocol));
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

/** Rejects changes to the cluster IP, health check port and load balancer class, while the type has them. */
export function validateServiceUpdate({ spec }: Service, { spec: old }: Service, problems: Problems): void {
  if (old.healthCheckNodePort && spec.healthCheckNodePort && old.healthCheckNodePort !== spec.healthCheckNodePort) {
    problems.forbidden("spec.healthCheckNodePort", "field is immutable");
  }
  if (old.type === "LoadBalancer" && spec.type === "LoadBalancer") {
    immutable("spec.loadBalancerClass", spec.loadBalancerClass, old.loadBalancerClass, problems);
  }
  const hasAddress = (type: string | undefined): boolean => type !== "ExternalName";
  if (!hasAddress(spec.type) || !hasAddress(old.type) || !old.clusterIP) return;
  immutable("spec.clusterIP", spec.clusterIP, old.clusterIP, problems);
}

export function validateEndpoints({ metadata, subsets = [] }: Endpoints, problems: Problems): void {
  // Allow loopback addresses for the `kubernetes` Service: a single-server cluster may listen only on loopback.
  const isApi = metadata.namespace === "default" && metadata.name === "kubernetes";
  for (const [index, { addresses = [], notReadyAddresses = [], ports = [] }] of subsets.entries()) {
    const at = `subsets[${index}]`;
    if (addresses.length + notReadyAddresses.length === 0) {
      problems.required(at, "must specify `addresses` or `notReadyAddresses`");
    }
    for (const [list, items] of Object.entries({ addresses, notReadyAddresses })) {
      for (const [position, { ip = "", hostname, nodeName }] of items.entries()) {
        const path = `${at}.${list}[${position}]`;
        if (ip !== "" && !(isApi && isIp(ip))) validateEndpointIp(ip, `${path}.ip`, problems);
        if (hostname) problems.each(`${path}.hostname`, hostname, dnsLabelProblems(hostname));
        if (nodeName) problems.each(`${path}.nodeName`, nodeName, dnsSubdomainProblems(nodeName));
      }
    }
    for (const [position, { appProtocol, name = "", port }] of ports.entries()) {
      const path = `${at}.ports[${position}]`;
      if (name !== "") problems.each(`${path}.name`, name, dnsLabelProblems(name));
      else if (ports.length > 1) problems.required(`${path}.name`);
      if (port !== undefined) problems.each(`${path}.port`, port, portNumberProblems(port));
      if (appProtocol !== undefined)
        problems.each(`${path}.appProtocol`, appProtocol, qualifiedNameProblems(appProtocol));
    }
  }
}
