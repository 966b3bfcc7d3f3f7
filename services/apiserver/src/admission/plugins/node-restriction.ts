import {
  CSINODES,
  type CSINode,
  HOSTNAME_LABEL,
  type KubeObject,
  NODES,
  type Node,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  type ProjectBackup,
  RESIZE_CONDITIONS,
  type Resource,
  WIREGUARD_KEY,
  groupResource,
} from "@trireme/api";
import {
  LOCAL_PATH_FINALIZER,
  actingNode,
  activeNodes,
  backupNodeOf,
  ownAnnotations,
  withProvidedAddress,
} from "@trireme/contracts";
import type { ClusterReads } from "../../registry/admission.ts";
import { deepEqual } from "../../registry/equality.ts";
import { forbidden } from "../../registry/errors.ts";
import { type User, nodeNameOfUser } from "../../request/user.ts";
import type { AdmissionPlugin } from "../plugin.ts";

/** Labels under kubernetes.io that a node may set on itself. */
const OWN_LABELS: ReadonlySet<string> = new Set([
  "beta.kubernetes.io/arch",
  "beta.kubernetes.io/instance-type",
  "beta.kubernetes.io/os",
  "failure-domain.beta.kubernetes.io/region",
  "failure-domain.beta.kubernetes.io/zone",
  "kubernetes.io/arch",
  "kubernetes.io/hostname",
  "kubernetes.io/os",
  "node.kubernetes.io/instance-type",
  "topology.kubernetes.io/region",
  "topology.kubernetes.io/zone",
]);
const OWN_DOMAINS = ["kubelet.kubernetes.io", "node.kubernetes.io"];

/** Label prefix reserved for workload isolation. A node that could set these labels could steer pods to itself. */
const RESTRICTED_DOMAIN = "node-restriction.kubernetes.io";

/**
 * Restricts an agent to modifying its own Node, pods, volumes and Lease. Other users cannot change a node's WireGuard
 * key, which would let them read the traffic of its pods, and a cloud controller cannot remove its address.
 */
export const nodeRestriction: AdmissionPlugin = {
  name: "NodeRestriction",
  appliesTo: ({ resource, user }) => nodeNameOfUser(user) !== undefined || groupResource(resource) === "nodes",
  checkAccess(user, resource, stored) {
    if (nodeNameOfUser(user) !== undefined && groupResource(resource) === "pods")
      restrictNode(user, resource, stored, stored);
  },
  mutate: ({ object, subresource, user }) =>
    nodeNameOfUser(user) === undefined && subresource === "status" ? withProvidedAddress(object as Node) : object,
  validate({ user, resource, object, old, cluster }) {
    restrictNode(user, resource, object, old);
    if (nodeNameOfUser(user) === undefined || groupResource(resource) !== "nodes") return [];
    const taken = changedLabels(object, old).find((key) => isOfOtherNode(cluster, object, key));
    if (taken === undefined) return [];
    const reason = `the label ${taken} selects other nodes; only an administrator can change it`;
    throw forbidden(resource, object.metadata.name, reason);
  },
  validateDeletion: ({ user, resource, object }) => restrictNode(user, resource, undefined, object),
};

/** Throws Forbidden if the write violates NodeRestriction. `next` is undefined on delete, `current` on create. */
export function restrictNode(
  user: User,
  resource: Resource,
  next: KubeObject | undefined,
  current: KubeObject | undefined,
): undefined {
  const node = nodeNameOfUser(user);
  const reason = node === undefined ? keyRefusal(resource, next, current) : refusalOf(node, resource, next, current);
  if (reason !== undefined) throw forbidden(resource, (next ?? current)!.metadata.name, reason);
}

function keyRefusal(
  resource: Resource,
  next: KubeObject | undefined,
  current: KubeObject | undefined,
): string | undefined {
  if (next === undefined || groupResource(resource) !== "nodes") return undefined;
  const isSame = next.metadata.annotations?.[WIREGUARD_KEY] === current?.metadata.annotations?.[WIREGUARD_KEY];
  return isSame ? undefined : `only the node itself can change its annotation ${WIREGUARD_KEY}`;
}

function refusalOf(
  node: string,
  resource: Resource,
  next: KubeObject | undefined,
  current: KubeObject | undefined,
): string | undefined {
  switch (groupResource(resource)) {
    case "pods":
      return podRefusal(node, next as Pod | undefined, current as Pod | undefined);
    case "nodes":
      return nodeRefusal(node, next as Node | undefined, current as Node | undefined);
    case "persistentvolumes":
      if (mayUpdateVolume(node, next as PersistentVolume, current as PersistentVolume)) return undefined;
      return `node "${node}" can only remove its finalizer from its own volumes and report backups`;
    case "persistentvolumeclaims":
      if (next && current && deepEqual(withoutExpansion(next), withoutExpansion(current))) return undefined;
      return `node "${node}" can only report the expansion of a claim`;
    case "projectbackups.trireme.dev":
      if (next && current && mayReport(node, next as ProjectBackup, current as ProjectBackup)) return undefined;
      return `node "${node}" can only report on its own part of a running backup`;
    case "csinodes.storage.k8s.io":
      if ((next ?? current)!.metadata.name === node) return undefined;
      return "can only access CSINode with the same name as the requesting node";
    case "leases.coordination.k8s.io":
      if ((next ?? current)!.metadata.name === node) return undefined;
      return "can only access node lease with the same name as the requesting node";
    default:
      return undefined;
  }
}

/** The characters of one entry of a backup's status. A larger one could leave no room to record the backup's end. */
const MAX_ENTRY_LENGTH = 4096;

/** Until its part has finished, a node may write its own entry and the outcomes of its volumes. */
function mayReport(node: string, next: ProjectBackup, current: ProjectBackup): boolean {
  const fixed = ({ status }: ProjectBackup): object => ({
    ...status,
    nodes: status?.nodes?.map((one) => (one.name === node ? node : one)),
    volumes: status?.volumes?.map((one) => (one.node === node ? one.name : one)),
  });
  const isActive = current.status?.phase === "Running" && activeNodes(current.status).some(({ name }) => name === node);
  const { nodes = [], volumes = [] } = next.status ?? {};
  const isSmall = [...nodes, ...volumes].every((one) => JSON.stringify(one).length <= MAX_ENTRY_LENGTH);
  return isActive && isSmall && deepEqual(fixed(next), fixed(current));
}

/** Returns the parts of a claim that a node must not change. */
function withoutExpansion(claim: KubeObject): object {
  const { metadata, spec, status } = claim as PersistentVolumeClaim;
  const conditions = (status?.conditions ?? []).filter(({ type }) => !RESIZE_CONDITIONS.has(type));
  return {
    metadata: { ...metadata, managedFields: [], resourceVersion: "" },
    spec,
    status: { ...status, capacity: {}, conditions, allocatedResources: {}, allocatedResourceStatuses: {} },
  };
}

function podRefusal(node: string, next: Pod | undefined, current: Pod | undefined): string | undefined {
  if (current === undefined) return `node "${node}" can only create mirror pods, which are not supported`;
  if (current.spec?.nodeName === node) {
    const changed = (["labels", "annotations", "finalizers", "ownerReferences"] as const).find((name) => {
      return next !== undefined && !deepEqual(next.metadata[name] ?? {}, current.metadata[name] ?? {});
    });
    return changed === undefined ? undefined : `node "${node}" cannot update ${changed} through pod status`;
  }
  const deletes = next === undefined || next.metadata.deletionTimestamp !== current.metadata.deletionTimestamp;
  return deletes
    ? `node "${node}" can only delete pods with spec.nodeName set to itself`
    : `node "${node}" can only update pod status for pods with spec.nodeName set to itself`;
}

function nodeRefusal(node: string, next: Node | undefined, current: Node | undefined): string | undefined {
  const name = (next ?? current)!.metadata.name;
  if (name !== node) return `node "${node}" is not allowed to modify node "${name}"`;
  if (next === undefined) return `node "${node}" is not allowed to delete itself`;
  const labels = changedLabels(next, current).filter((label) => !mayLabel(label));
  if (labels.length > 0) {
    const verb = current === undefined ? "set the following labels" : "modify labels";
    return `is not allowed to ${verb}: ${labels.join(", ")}`;
  }
  if (!deepEqual(next.spec?.taints ?? [], current?.spec?.taints ?? []) && current !== undefined) {
    return `node "${node}" is not allowed to modify taints`;
  }
  if (!deepEqual(next.metadata.ownerReferences ?? [], current?.metadata.ownerReferences ?? [])) {
    return `node "${node}" is not allowed to modify ownerReferences`;
  }
  // An entry keeps a single-writer volume from all other nodes. The controller restores a removed one.
  const attached = new Set(current?.status?.volumesAttached?.map((one) => one.name));
  if (next.status?.volumesAttached?.some((one) => !attached.has(one.name))) {
    return `node "${node}" is not allowed to add to status.volumesAttached`;
  }
  const { addresses = [] } = withProvidedAddress(next).status ?? {};
  const local = addresses.find((one) => one.type !== "Hostname" && isUnreachable(one.address));
  if (local !== undefined) return `node "${node}" cannot use the address ${local.address}: other nodes cannot reach it`;
  return undefined;
}

function changedLabels(next: KubeObject, current: KubeObject | undefined): string[] {
  const now = next.metadata.labels ?? {};
  const before = current?.metadata.labels ?? {};
  return [...new Set([...Object.keys(now), ...Object.keys(before)])]
    .filter((key) => now[key] !== before[key])
    .toSorted();
}

/**
 * Whether a label could attract the pods of another node, and with them their Secrets. Nodes share only the labels of
 * their platform, and the topology keys that a CSI driver has reported on another node.
 */
function isOfOtherNode(cluster: ClusterReads, { metadata: { labels, name } }: KubeObject, key: string): boolean {
  if (key === HOSTNAME_LABEL) return labels?.[key] !== name;
  if (/^(?:beta\.)?kubernetes\.io\/(?:arch|os)$/.test(key)) return false;
  const others = (resource: Resource): KubeObject[] =>
    [...cluster.list(resource)].filter(({ metadata }) => metadata.name !== name);
  const holders = others(NODES as Resource).filter(({ metadata }) => metadata.labels?.[key] !== undefined);
  const drivers = (others(CSINODES as Resource) as CSINode[]).flatMap(({ spec }) => spec.drivers ?? []);
  const isTopology = drivers.some(({ topologyKeys }) => topologyKeys?.includes(key));
  return holders.some(({ metadata }) => !isTopology || metadata.name === labels?.[key]);
}

function mayLabel(label: string): boolean {
  const slash = label.indexOf("/");
  if (slash === -1) return true;
  const domain = label.slice(0, slash);
  const isOf = (suffix: string): boolean => domain === suffix || domain.endsWith(`.${suffix}`);
  if (isOf(RESTRICTED_DOMAIN)) return false;
  if (OWN_LABELS.has(label) || OWN_DOMAINS.some(isOf)) return true;
  return !isOf("kubernetes.io") && !isOf("k8s.io");
}

/** Whether an address is loopback, link-local or unspecified. */
function isUnreachable(address: string): boolean {
  return /^(127\.|169\.254\.|0\.0\.0\.0$)/.test(address) || ["::", "::1"].includes(address) || /^fe80:/i.test(address);
}

const NODE_ANNOTATIONS = ownAnnotations(
  ({ kinds, writers }) => kinds.includes("PersistentVolume") && writers.includes("node"),
);

/**
 * On its own volumes, a node may only remove the local-path finalizer, set the agent's annotations, and list its
 * snapshots and its fresh copy. On any volume, it may report on the phase of a replacement that is assigned to it.
 */
function mayUpdateVolume(
  node: string,
  next: PersistentVolume | undefined,
  current: PersistentVolume | undefined,
): boolean {
  if (next === undefined || current === undefined) return false;
  const isOwn = backupNodeOf(current) === node;
  const isActing = actingNode(current) === node;
  if (!isOwn && !isActing) return false;
  const finalizers = (current.metadata.finalizers ?? []).filter(
    (one) => !isOwn || one !== LOCAL_PATH_FINALIZER || next.metadata.finalizers?.includes(one),
  );
  const protectedPart = ({ metadata, spec, status }: PersistentVolume): object => {
    const { annotations = {}, labels, ownerReferences } = metadata;
    const others = Object.entries(annotations).filter(([key]) => !isOwn || !NODE_ANNOTATIONS.includes(key));
    const copies = { ...status?.data?.copies, ...(isOwn && { snapshots: [], fresh: {} }) };
    const data = { ...status?.data, copies, ...(isActing && { report: {} }) };
    return { labels, ownerReferences, annotations: Object.fromEntries(others), spec, status: { ...status, data } };
  };
  return (
    deepEqual(next.metadata.finalizers ?? [], finalizers) && deepEqual(protectedPart(next), protectedPart(current))
  );
}
