import ipaddr from "ipaddr.js";
import { validateCidr } from "../../behavior/ip.ts";
import { validateSelector } from "../../behavior/metadata.ts";
import type { Problems } from "../../values/field-error.ts";
import { portNameProblems, portNumberProblems } from "../../values/names.ts";
import type { IPBlock, NetworkPolicy, NetworkPolicyPeer, NetworkPolicyPort } from "./schema.ts";

const TYPES = ["Egress", "Ingress"];
/** Maximum number of rules, peers and ports per direction. Nodes apply all policies in a single nft invocation. */
const ITEMS_MAX = 2000;

export function validateNetworkPolicy({ spec }: NetworkPolicy, problems: Problems): void {
  if (spec === undefined) return;
  const { podSelector, ingress = [], egress = [], policyTypes = [] } = spec;
  if (podSelector !== undefined) validateSelector(podSelector, "spec.podSelector", problems);
  for (const [path, items] of [
    ["spec.ingress", ingress.reduce((sum, { ports = [], from = [] }) => sum + 1 + ports.length + from.length, 0)],
    ["spec.egress", egress.reduce((sum, { ports = [], to = [] }) => sum + 1 + ports.length + to.length, 0)],
  ] as const) {
    if (items > ITEMS_MAX)
      problems.forbidden(path, `may not have more than ${ITEMS_MAX} rules, peers and ports in total`);
  }
  for (const [index, { ports, from }] of ingress.entries()) {
    const at = `spec.ingress[${index}]`;
    validatePorts(ports, `${at}.ports`, problems);
    validatePeers(from, `${at}.from`, problems);
  }
  for (const [index, { ports, to }] of egress.entries()) {
    const at = `spec.egress[${index}]`;
    validatePorts(ports, `${at}.ports`, problems);
    validatePeers(to, `${at}.to`, problems);
  }
  if (policyTypes.length > TYPES.length) {
    problems.invalid("spec.policyTypes", policyTypes, "may not specify more than two policyTypes");
    return;
  }
  for (const [index, type] of policyTypes.entries()) {
    if (!TYPES.includes(type)) problems.notSupported(`spec.policyTypes[${index}]`, type, TYPES);
  }
}

function validatePorts(ports: readonly NetworkPolicyPort[] = [], path: string, problems: Problems): void {
  for (const [index, { port, endPort }] of ports.entries()) {
    const at = `${path}[${index}]`;
    if (typeof port === "number") {
      problems.each(`${at}.port`, port, portNumberProblems(port));
      if (endPort === undefined) continue;
      if (endPort < port) problems.invalid(`${at}.endPort`, port, "must be greater than or equal to `port`");
      problems.each(`${at}.endPort`, endPort, portNumberProblems(endPort));
      continue;
    }
    if (port !== undefined) problems.each(`${at}.port`, port, portNameProblems(port));
    if (endPort === undefined) continue;
    const reason = port === undefined ? "not specified" : "non-numeric";
    problems.invalid(`${at}.endPort`, endPort, `may not be specified when \`port\` is ${reason}`);
  }
}

function validatePeers(peers: readonly NetworkPolicyPeer[] = [], path: string, problems: Problems): void {
  for (const [index, { podSelector, namespaceSelector, ipBlock }] of peers.entries()) {
    const at = `${path}[${index}]`;
    if (podSelector !== undefined) validateSelector(podSelector, `${at}.podSelector`, problems);
    if (namespaceSelector !== undefined) validateSelector(namespaceSelector, `${at}.namespaceSelector`, problems);
    if (ipBlock !== undefined) validateBlock(ipBlock, `${at}.ipBlock`, problems);
    const count = [podSelector, namespaceSelector, ipBlock].filter((one) => one !== undefined).length;
    if (count === 0) problems.required(at, "must specify a peer");
    if (count > 1 && ipBlock !== undefined) {
      problems.forbidden(at, "may not specify both ipBlock and another peer");
    }
  }
}

function validateBlock({ cidr, except = [] }: IPBlock, path: string, problems: Problems): void {
  if (!cidr || !validateCidr(cidr, `${path}.cidr`, problems)) return;
  for (const [index, excluded] of except.entries()) {
    const at = `${path}.except[${index}]`;
    if (validateCidr(excluded, at, problems) && !isStrictSubset(excluded, cidr)) {
      problems.invalid(at, excluded, "must be a strict subset of `cidr`");
    }
  }
}

function isStrictSubset(inner: string, outer: string): boolean {
  const [address, length] = ipaddr.parseCIDR(inner);
  const [range, prefix] = ipaddr.parseCIDR(outer);
  return address.kind() === range.kind() && length > prefix && address.match([range, prefix]);
}
