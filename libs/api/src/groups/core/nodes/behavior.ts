import { behavior } from "../../../behavior/behavior.ts";
import { AGE, NAME, orNone, printer, text, wide } from "../../../behavior/column.ts";
import { validateCidr, isIp, validateIp } from "../../../behavior/ip.ts";
import { immutable } from "../../../behavior/metadata.ts";
import { when } from "../../../behavior/warnings.ts";
import { findCondition } from "../../../objects/conditions.ts";
import type { Problems } from "../../../values/field-error.ts";
import { dnsSubdomainProblems, labelValueProblems, qualifiedNameProblems } from "../../../values/names.ts";
import { NODES } from "../resources.ts";
import type { Node } from "./schema.ts";

function defaultNode(node: Node): void {
  delete node.spec?.configSource;
  if (node.status?.capacity && !node.status.allocatable) node.status.allocatable = { ...node.status.capacity };
}

function validateNode({ spec, status }: Node, problems: Problems): void {
  const seen = new Set<string>();
  for (const [index, taint] of (spec?.taints ?? []).entries()) {
    if (taint.key) problems.each(`spec.taints[${index}].key`, taint.key, qualifiedNameProblems(taint.key));
    if (taint.value) problems.each(`spec.taints[${index}].value`, taint.value, labelValueProblems(taint.value));
    const key = `${taint.key}:${taint.effect}`;
    if (seen.has(key)) problems.duplicate(`spec.taints[${index}]`, key);
    seen.add(key);
  }
  const ranges = (spec?.podCIDRs ?? []).map((cidr, index) => [`spec.podCIDRs[${index}]`, cidr] as const);
  for (const [path, cidr] of [["spec.podCIDR", spec?.podCIDR] as const, ...ranges]) {
    if (cidr) validateCidr(cidr, path, problems);
  }
  validateNodeAddresses(status, problems);
}

/** Validates a Node's `status.addresses`, which other machines connect to. */
function validateNodeAddresses(status: Node["status"], problems: Problems): void {
  const seen = new Set<string>();
  for (const [index, { type, address }] of (status?.addresses ?? []).entries()) {
    const at = `status.addresses[${index}]`;
    if (!type) problems.required(`${at}.type`);
    if (!address) problems.required(`${at}.address`);
    if (!type || !address) continue;
    if (seen.has(`${type}/${address}`)) problems.duplicate(at, { type, address });
    seen.add(`${type}/${address}`);
    if (type === "InternalIP" || type === "ExternalIP") validateIp(address, `${at}.address`, problems);
    else if (!isIp(address)) {
      problems.each(`${at}.address`, address, dnsSubdomainProblems(address.toLowerCase()));
    }
  }
}

/** Rejects changes to `podCIDR` and `providerID` once set. Existing pod IPs were allocated from that CIDR. */
function validateNodeUpdate({ spec }: Node, { spec: old }: Node, problems: Problems): void {
  if (old?.podCIDR) immutable("spec.podCIDR", spec?.podCIDR, old.podCIDR, problems);
  if (old?.providerID) immutable("spec.providerID", spec?.providerID, old.providerID, problems);
}

const ROLE_PREFIX = "node-role.kubernetes.io/";

function nodeStatus({ spec, status }: Node): string {
  const ready = findCondition(status, "Ready");
  const word = ready === undefined ? "Unknown" : ready.status === "True" ? "Ready" : "NotReady";
  return spec?.unschedulable ? `${word},SchedulingDisabled` : word;
}

function nodeRoles({ metadata }: Node): string {
  const labels = metadata.labels ?? {};
  const roles = Object.keys(labels)
    .filter((key) => key.startsWith(ROLE_PREFIX) && key.length > ROLE_PREFIX.length)
    .map((key) => key.slice(ROLE_PREFIX.length));
  const legacy = labels["kubernetes.io/role"];
  if (legacy) roles.push(legacy);
  return orNone([...new Set(roles)].toSorted().join(","));
}

const address = (type: string) => (node: Node) =>
  orNone(node.status?.addresses?.find((entry) => entry.type === type)?.address);

const nodePrinter = printer<Node>([
  NAME,
  text("Status", "Status of the node.", nodeStatus),
  text("Roles", "Roles of the node.", nodeRoles),
  AGE,
  text("Version", "Version of the node's agent.", ({ status }: Node) => status?.nodeInfo?.kubeletVersion ?? ""),
  wide(text("Internal-IP", "IP address in the cluster.", address("InternalIP"))),
  wide(text("External-IP", "IP address outside the cluster.", address("ExternalIP"))),
  wide(
    text("OS-Image", "Operating system of the node.", ({ status }: Node) => status?.nodeInfo?.osImage || "<unknown>"),
  ),
  wide(
    text("Kernel-Version", "Kernel version and architecture of the node.", ({ status }: Node) => {
      const { kernelVersion, architecture } = status?.nodeInfo ?? {};
      return `${kernelVersion || "<unknown>"}${architecture ? ` (${architecture})` : ""}`;
    }),
  ),
  wide(
    text("Container-Runtime", "Container runtime of the node.", ({ status }: Node) => {
      return status?.nodeInfo?.containerRuntimeVersion || "<unknown>";
    }),
  ),
]);

export const CORE_NODE_BEHAVIORS = [
  behavior(NODES, {
    defaults: defaultNode,
    validate: validateNode,
    validateUpdate: validateNodeUpdate,
    warnings: ({ spec }) => when(spec?.externalID, "spec.externalID: this field is deprecated, and is unused"),
    printer: nodePrinter,
  }),
];
