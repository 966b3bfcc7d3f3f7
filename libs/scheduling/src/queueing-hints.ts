import { type Pod, labelSelectorMatches } from "@trireme/api";
import { unreachable } from "@trireme/base";
import type { PlacedPod } from "./cluster-state.ts";
import type { FilterName } from "./filter.ts";

/** A change of the cluster that may make pending pods schedulable. */
export type ClusterEvent =
  /** A pod was placed on a node. */
  | { readonly type: "podAdded"; readonly pod: Pod }
  /** A pod on a node was relabelled or began to terminate. */
  | { readonly type: "podChanged" }
  /** A pod left its node, lost its nomination or released resources in a resize. */
  | { readonly type: "podRemoved" }
  | { readonly type: "nodeChanged" }
  | { readonly type: "namespaceChanged" }
  /** A volume, a storage class or an object of a CSI driver changed. */
  | { readonly type: "storageChanged" };

const COUNT_PODS: readonly FilterName[] = ["PodTopologySpread", "InterPodAffinity"];
const READ_PODS: readonly FilterName[] = [
  ...COUNT_PODS,
  "NodePorts",
  "NodeResourcesFit",
  "ProjectBudget",
  "VolumeRestrictions",
  "NodeVolumeLimits",
];

/** Returns the cluster events for a change to one pod. Most status updates produce none. */
export function eventsBetween(before: PlacedPod | undefined, after: PlacedPod | undefined): ClusterEvent[] {
  const added: ClusterEvent[] =
    after === undefined || after.status === "nominated" ? [] : [{ type: "podAdded", pod: after.info.pod }];
  if (before === undefined) return added;
  const isSame = before.node.name === after?.node.name && before.info.pod.metadata.uid === after.info.pod.metadata.uid;
  if (!isSame) return [{ type: "podRemoved" }, ...added];
  if (before.status === "nominated") return added;
  if (after.status === "nominated") return [{ type: "podRemoved" }];
  const isSmaller = Object.entries(before.info.requests).some(([name, was]) => (after.info.requests[name] ?? 0) < was);
  if (isSmaller) return [{ type: "podRemoved" }];
  const selected = ({ info }: PlacedPod): string => JSON.stringify([info.labels, info.isTerminating]);
  return selected(before) === selected(after) ? [] : [{ type: "podChanged" }];
}

/** Whether an event may let a pod pass the filters that rejected it. A false positive only costs an attempt. */
export function mayBecomeSchedulable({ spec }: Pod, filters: ReadonlySet<FilterName>, event: ClusterEvent): boolean {
  const failed = (names: readonly FilterName[]): boolean => names.some((name) => filters.has(name));
  switch (event.type) {
    case "podAdded": {
      if (!failed(COUNT_PODS)) return false;
      const affinity = spec.affinity?.podAffinity?.requiredDuringSchedulingIgnoredDuringExecution ?? [];
      const terms = [...affinity, ...(spec.topologySpreadConstraints ?? [])];
      return terms.some(({ labelSelector }) => labelSelectorMatches(labelSelector, event.pod.metadata.labels));
    }
    case "podChanged":
      return failed(COUNT_PODS);
    case "podRemoved":
      return failed(READ_PODS);
    case "nodeChanged":
      return true;
    case "namespaceChanged":
      return failed(["InterPodAffinity", "ProjectBudget"]);
    case "storageChanged":
      return failed(["VolumeBinding", "NodeVolumeLimits"]);
    default:
      return unreachable(event);
  }
}
