import { type Node, type Pod, qosClassOf } from "@trireme/api";
import { DISK_IS_LOW, type Tenancy } from "@trireme/contracts";
import {
  addTo,
  amountsOf,
  budgetShortages,
  hostPortKeys,
  hostPortsOf,
  isPortFree,
  matchesNodeSelector,
  podRequests,
  untoleratedTaint,
} from "@trireme/scheduling";
import type { Rejection, ResizeRefusal } from "../model/facts.ts";
import { isCritical } from "../model/priority.ts";
import { unsupported } from "../model/spec/security.ts";

/** Inputs to pod admission. */
export interface AdmittingNode {
  /** The Node object, or undefined if the agent has not fetched it yet. */
  readonly node: Node | undefined;
  /** Other pods that currently hold host ports and resources on the node. */
  readonly others: readonly Pod[];
  /** The `pods.allowed-unsafe-sysctls` setting. */
  readonly allowedSysctls: readonly string[];
  readonly isShuttingDown: boolean;
  readonly tenancyOf?: (namespace: string) => Tenancy | undefined;
}

const PRESSURES = ["MemoryPressure", "DiskPressure", "PIDPressure"];
const MEMORY_PRESSURE_TAINT = { key: "node.kubernetes.io/memory-pressure", effect: "NoSchedule" };

/** Runs the admission checks in the same order as kubelet and returns the first rejection, if any. Pure. */
export function rejectionOf(pod: Pod, admitting: AdmittingNode): Rejection | undefined {
  const { node, others } = admitting;
  if (admitting.isShuttingDown) {
    return { reason: "NodeShutdown", message: "Pod was rejected as the node is shutting down." };
  }
  return (
    pressure(pod, node) ??
    unsupported(pod, admitting.allowedSysctls) ??
    shortage(pod, others, node) ??
    overBudget(pod, admitting) ??
    (node !== undefined && !matchesNodeSelector(pod, node)
      ? predicate("NodeAffinity", "node(s) didn't match Pod's node affinity/selector")
      : undefined) ??
    portConflict(pod, others) ??
    (untoleratedTaint(node?.spec?.taints, pod.spec.tolerations, ["NoExecute"]) === undefined
      ? undefined
      : predicate("TaintToleration", "node(s) had taints that the pod didn't tolerate"))
  );
}

/** Rejects non-critical pods under node pressure. MemoryPressure alone rejects only BestEffort pods. */
function pressure(pod: Pod, node: Node | undefined): Rejection | undefined {
  const found = (node?.status?.conditions ?? []).filter(
    ({ reason, status, type }) => PRESSURES.includes(type) && status === "True" && reason !== DISK_IS_LOW,
  );
  if (found.length === 0 || isCritical(pod)) return undefined;
  if (found.every(({ type }) => type === "MemoryPressure")) {
    const isTolerated = untoleratedTaint([MEMORY_PRESSURE_TAINT], pod.spec.tolerations, ["NoSchedule"]) === undefined;
    if (isTolerated || qosClassOf(pod) !== "BestEffort") return undefined;
  }
  return { reason: "Evicted", message: `The node had condition: [${found.map(({ type }) => type).join(" ")}]. ` };
}

function portConflict(pod: Pod, others: readonly Pod[]): Rejection | undefined {
  const wanted = hostPortsOf(pod);
  if (wanted.length === 0) return undefined;
  const used = new Set(others.flatMap(hostPortKeys));
  const isTaken = wanted.some((port) => !isPortFree(used, port));
  return isTaken ? predicate("NodePorts", "node(s) didn't have free ports for the requested pod ports") : undefined;
}

/** Rejects a pod whose requests do not fit. As in kubelet, resources that the node does not advertise are ignored. */
function shortage(pod: Pod, others: readonly Pod[], node: Node | undefined): Rejection | undefined {
  const allocatable = amountsOf(node?.status?.allocatable);
  const used: Record<string, number> = {};
  for (const other of others) addTo(used, podRequests(other));
  for (const [name, requested] of Object.entries(podRequests(pod))) {
    const capacity = allocatable[name];
    if (requested === 0 || capacity === undefined || requested + (used[name] ?? 0) <= capacity) continue;
    const amounts = `requested: ${requested}, used: ${used[name] ?? 0}, capacity: ${capacity}`;
    return { reason: `OutOf${name}`, message: `Node didn't have enough resource: ${name}, ${amounts}` };
  }
  return undefined;
}

/** Repeats the scheduler's check, which `spec.nodeName` and a resize bypass. */
function overBudget(
  pod: Pod,
  { others, tenancyOf }: Pick<AdmittingNode, "others" | "tenancyOf">,
): Rejection | undefined {
  if (tenancyOf?.(pod.metadata.namespace ?? "") === undefined) return undefined;
  const requester = (one: Pod) => ({ namespace: one.metadata.namespace ?? "", requests: podRequests(one) });
  const [short] = budgetShortages(requester(pod), others.map(requester), tenancyOf);
  if (short === undefined) return undefined;
  const amounts = `${short.resource}, requested: ${short.requested}, free: ${short.free}`;
  return { reason: "OutOfBudget", message: `Project ${short.project} didn't have enough budget: ${amounts}` };
}

/** Returns why the requests of a resized pod cannot replace those of `allocated`. Checks only those that grow. */
export function resizeRefusalOf(
  { metadata, spec }: Pod,
  allocated: Pod,
  admitting: Pick<AdmittingNode, "node" | "others" | "tenancyOf">,
): ResizeRefusal | undefined {
  const { node, others } = admitting;
  const allocatable = amountsOf(node?.status?.allocatable);
  const before = podRequests({ metadata, spec: allocated.spec });
  const grown = Object.entries(podRequests({ metadata, spec })).filter(([name, now]) => now > (before[name] ?? 0));
  let deferred: ResizeRefusal | undefined;
  for (const [name, requested] of grown) {
    const capacity = allocatable[name];
    if (capacity === undefined) return { reason: "Deferred", message: `Node has not reported its allocatable ${name}` };
    if (requested > capacity) {
      const message = `Node didn't have enough capacity: ${name}, requested: ${requested}, capacity: ${capacity}`;
      return { reason: "Infeasible", message };
    }
    const used = others.reduce((sum, other) => sum + (podRequests(other)[name] ?? 0), 0);
    if (requested + used <= capacity) continue;
    const amounts = `requested: ${requested}, used: ${used}, capacity: ${capacity}`;
    deferred ??= { reason: "Deferred", message: `Node didn't have enough resource: ${name}, ${amounts}` };
  }
  const over = grown.length === 0 ? undefined : overBudget({ metadata, spec }, admitting);
  return deferred ?? (over && { reason: "Deferred", message: over.message });
}

function predicate(name: string, why: string): Rejection {
  return { reason: name, message: `Predicate ${name} failed: ${why}` };
}
