/** The filters that read only one node and its pods, so that their results can be cached per node. */
import type { Pod } from "@trireme/api";
import { BUDGET_RESOURCES, type BudgetResource, type Tenancy, tenancyOf } from "@trireme/contracts";
import type { ClusterView } from "./cluster-view.ts";
import { type Filter, type Rejection, podKeys, resolvable, unresolvable } from "./filter.ts";
import { hostPortsOf, isPortFree } from "./host-ports.ts";
import {
  SCHEDULING_EFFECTS,
  matchesNodeSelector,
  pinnedNodes,
  unmetRequirements,
  untoleratedTaint,
} from "./node-affinity.ts";
import type { NodeState } from "./node-state.ts";
import type { PodInfo } from "./pod-info.ts";

const NOT_PINNED = unresolvable("NodeAffinity", "node(s) didn't satisfy plugin(s) [NodeAffinity]");
const CORDONED = unresolvable("NodeUnschedulable", "node(s) were unschedulable");
const OTHER_NAME = unresolvable("NodeName", "node(s) didn't match the requested node name");
const TAINTED = unresolvable("TaintToleration", "node(s) had untolerated taint(s)");
const NOT_SELECTED = unresolvable("NodeAffinity", "node(s) didn't match Pod's node affinity/selector");
const PORT_IN_USE = resolvable("NodePorts", "node(s) didn't have free ports for the requested pod ports");

const CORDON_TAINT = { key: "node.kubernetes.io/unschedulable", effect: "NoSchedule" };

/** Returns the filters that apply to the pod, in Kubernetes' order, and all fields of the pod that they read. */
export function nodeFilters(info: PodInfo): { readonly filters: Filter[]; readonly inputs: readonly unknown[] } {
  const { pod, requests, hostPortKeys } = info;
  const { nodeName, nodeSelector, affinity, tolerations } = pod.spec;
  const filters = [
    namedNodes(pinnedNodes(pod), NOT_PINNED),
    nodeUnschedulable(pod),
    namedNodes(nodeName ? new Set([nodeName]) : undefined, OTHER_NAME),
    taintToleration(pod),
    nodeAffinity(pod),
    nodePorts(pod),
    nodeResourcesFit(info),
  ].filter((filter) => filter !== undefined);
  return {
    filters,
    inputs: ["filters", nodeName, nodeSelector, affinity?.nodeAffinity, tolerations, hostPortKeys, requests],
  };
}

function namedNodes(names: ReadonlySet<string> | undefined, rejection: Rejection): Filter | undefined {
  if (names === undefined) return undefined;
  return { reject: ({ name }) => (names.has(name) ? undefined : rejection), remedies: () => [{ type: "unpin" }] };
}

function nodeUnschedulable({ spec }: Pod): Filter | undefined {
  if (untoleratedTaint([CORDON_TAINT], spec.tolerations, SCHEDULING_EFFECTS) === undefined) return undefined;
  return {
    reject: ({ node }) => (node.spec?.unschedulable === true ? CORDONED : undefined),
    remedies: () => [{ type: "uncordon" }],
  };
}

function taintToleration({ spec: { tolerations } }: Pod): Filter {
  return {
    reject: ({ node }) => (untoleratedTaint(node.spec?.taints, tolerations, SCHEDULING_EFFECTS) ? TAINTED : undefined),
    remedies: ({ node: { spec } }) =>
      (spec?.taints ?? [])
        .filter((taint) => untoleratedTaint([taint], tolerations, SCHEDULING_EFFECTS))
        // Uncordoning the node also removes this taint.
        .filter((taint) => taint.key !== CORDON_TAINT.key || spec?.unschedulable !== true)
        .map((taint) => ({ type: "tolerate", taint })),
  };
}

function nodeAffinity(pod: Pod): Filter | undefined {
  if (pod.spec.nodeSelector === undefined && pod.spec.affinity?.nodeAffinity === undefined) return undefined;
  return {
    reject: ({ node }) => (matchesNodeSelector(pod, node) ? undefined : NOT_SELECTED),
    remedies: ({ node }) =>
      unmetRequirements(pod, node)?.map((requirement) => ({ type: "labelNode", requirement })) ?? [{ type: "unpin" }],
  };
}

function nodePorts(pod: Pod): Filter | undefined {
  const ports = hostPortsOf(pod);
  if (ports.length === 0) return undefined;
  const taken = ({ pods }: NodeState): typeof ports => {
    const used = new Set(pods.flatMap(({ hostPortKeys }) => hostPortKeys));
    return ports.filter((port) => !isPortFree(used, port));
  };
  return {
    reject: (node) => (taken(node).length > 0 ? PORT_IN_USE : undefined),
    remedies: (node) =>
      taken(node).map((one) => {
        const pods = podKeys([node], ({ hostPortKeys }) => !isPortFree(new Set(hostPortKeys), one));
        return { type: "freePort", port: one.port, protocol: one.protocol, pods };
      }),
  };
}

function nodeResourcesFit({ requests }: PodInfo): Filter {
  const needs = Object.entries(requests)
    .filter(([, amount]) => amount > 0)
    .map(([resource, amount]) => ({
      resource,
      amount,
      reason: resource === "pods" ? "Too many pods" : `Insufficient ${resource}`,
    }));
  const shortages = (node: NodeState): typeof needs =>
    needs.filter(({ resource, amount }) => amount > freeOn(node, resource));
  let last: Rejection | undefined;
  return {
    reject(node) {
      const short = shortages(node);
      if (short.length === 0) return undefined;
      const isResolvable = short.every(
        ({ resource, amount }) => resource === "pods" || amount <= (node.allocatable[resource] ?? 0),
      );
      const reasons = short.map(({ reason }) => reason);
      // Reuse the previous rejection if it is equal, to keep cached results small.
      if (last?.isResolvable !== isResolvable || last.reasons.join() !== reasons.join()) {
        last = { filter: "NodeResourcesFit", reasons, isResolvable };
      }
      return last;
    },
    remedies: (node) =>
      shortages(node).map(({ resource, amount: requested }) => {
        const free = Math.max(0, freeOn(node, resource));
        return {
          type: "reduceRequest",
          resource,
          by: requested - free,
          requested,
          free,
          allocatable: node.allocatable[resource] ?? 0,
        };
      }),
  };
}

function freeOn({ allocatable, requested }: NodeState, resource: string): number {
  return (allocatable[resource] ?? 0) - (requested[resource] ?? 0);
}

type Requester = Pick<PodInfo, "namespace" | "requests">;

/** Amounts are in bytes or millicores. */
export interface BudgetShortage {
  readonly project: string;
  readonly resource: BudgetResource;
  readonly requested: number;
  readonly free: number;
}

const requestOf = ({ requests }: Requester, resource: BudgetResource): number =>
  requests[resource === "disk" ? "ephemeral-storage" : resource] ?? 0;

/** Returns the requests of a pod that do not fit into its budget beside the `others` of a node. */
export function budgetShortages(
  pod: Requester,
  others: readonly Requester[],
  tenancyIn: (namespace: string) => Tenancy | undefined,
): BudgetShortage[] {
  const tenancy = tenancyIn(pod.namespace);
  return BUDGET_RESOURCES.flatMap((resource) => {
    const limit = tenancy?.budget[resource];
    const requested = requestOf(pod, resource);
    if (limit === undefined || requested === 0) return [];
    const own = others.filter(({ namespace }) => tenancyIn(namespace)?.account === tenancy!.account);
    const free = Math.max(0, limit - own.reduce((sum, one) => sum + requestOf(one, resource), 0));
    return requested > free ? { project: tenancy!.project, resource, requested, free } : [];
  });
}

/** Keeps the requests of a tenant's pods on a node within its budget. It reads Namespaces, so it is not cached. */
export function budgetFilter(view: ClusterView, pod: PodInfo): Filter | undefined {
  const known = new Map<string, Tenancy | undefined>();
  const tenancyIn = (namespace: string): Tenancy | undefined => {
    if (!known.has(namespace))
      known.set(
        namespace,
        tenancyOf(namespace, (name) => view.namespace(name)),
      );
    return known.get(namespace);
  };
  if (tenancyIn(pod.namespace) === undefined) return undefined;
  const shortages = ({ pods }: NodeState): BudgetShortage[] => budgetShortages(pod, pods, tenancyIn);
  return {
    reject(node) {
      const reasons = shortages(node).map(
        ({ resource }) => `node(s) had too little of the project's ${resource} budget`,
      );
      return reasons.length === 0 ? undefined : resolvable("ProjectBudget", ...reasons);
    },
    remedies: (node) => shortages(node).map((shortage) => ({ type: "raiseBudget", ...shortage })),
  };
}
