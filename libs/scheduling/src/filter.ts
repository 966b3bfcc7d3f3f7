import type { NodeSelectorRequirement, Taint } from "@trireme/api";
import type { BudgetResource } from "@trireme/contracts";
import type { NodeState } from "./node-state.ts";
import type { PodInfo } from "./pod-info.ts";

/** Names of the Kubernetes plugins that the filters correspond to. ProjectBudget is Trireme's own. */
export type FilterName =
  | "NodeUnschedulable"
  | "NodeName"
  | "TaintToleration"
  | "NodeAffinity"
  | "NodePorts"
  | "NodeResourcesFit"
  | "ProjectBudget"
  | "VolumeRestrictions"
  | "NodeVolumeLimits"
  | "VolumeBinding"
  | "PodTopologySpread"
  | "InterPodAffinity";

/** Why a node cannot run a pod. */
export interface Rejection {
  readonly filter: FilterName;
  /** In Kubernetes' wording. */
  readonly reasons: readonly string[];
  /** Whether removing pods from the node may resolve it. */
  readonly isResolvable: boolean;
}

/** A hard constraint, prepared for one decision about one pod. */
export interface Filter {
  /** Returns undefined if the node satisfies the constraint. `index` is `node.index`, which is slower to read. */
  reject(node: NodeState, index: number): Rejection | undefined;
  /** Whether all nodes pass unless a dry run adds pods. */
  readonly acceptsAll?: boolean;
  /** Returns the smallest changes that together satisfy the constraint on a rejected node. */
  remedies(node: NodeState): Remedy[];
  /** Accounts for a pod that a dry run adds or removes. Only filters that read other nodes need it. */
  update?(pod: PodInfo, node: NodeState, sign: 1 | -1): void;
}

/** A change that removes one obstacle between a pod and a node. Pods are named `<namespace>/<name>`. */
export type Remedy =
  | { readonly type: "uncordon" }
  /** Tolerate the taint, or remove it from the node. */
  | { readonly type: "tolerate"; readonly taint: Taint }
  /** Make the node's labels meet the requirement, or remove it from the pod. */
  | { readonly type: "labelNode"; readonly requirement: NodeSelectorRequirement }
  /** The pod selects other nodes by name, or has a node affinity that no label can meet. */
  | { readonly type: "unpin" }
  /** Use another host port, or remove `pods`. */
  | { readonly type: "freePort"; readonly port: number; readonly protocol: string; readonly pods: readonly string[] }
  /** Reduce the request, or free capacity on the node. `cpu` is in millicores; `pods` is a resource, too. */
  | {
      readonly type: "reduceRequest";
      readonly resource: string;
      readonly by: number;
      readonly requested: number;
      readonly free: number;
      readonly allocatable: number;
    }
  /** Reduce the request, or raise the budget of the project. Amounts are in bytes or millicores. */
  | {
      readonly type: "raiseBudget";
      readonly project: string;
      readonly resource: BudgetResource;
      readonly requested: number;
      readonly free: number;
    }
  /** Remove the pods that use a claim for one pod or one node. */
  | { readonly type: "releaseClaim"; readonly claim: string; readonly pods: readonly string[] }
  /** Use fewer volumes of the CSI driver on the node. `by` is the excess over the limit. */
  | { readonly type: "reduceVolumes"; readonly driver: string; readonly by: number; readonly limit: number }
  /** Create the claim, or provide a volume for it that the node can access. */
  | { readonly type: "provideVolume"; readonly claim: string }
  /** The claim is bound to a volume that the node cannot access. */
  | { readonly type: "moveVolume"; readonly claim: string; readonly volume: string }
  /** The pod is a member of a database, and this is not its node. `own` is absent while any free node would do. */
  | { readonly type: "useOwnNode"; readonly own: string | undefined }
  | { readonly type: "raiseMaxSkew"; readonly topologyKey: string; readonly from: number; readonly to: number }
  /** Run a pod that matches `selector` in the node's domain, or make the affinity preferred. */
  | { readonly type: "colocate"; readonly topologyKey: string; readonly selector: string }
  /** Move `pods` out of the node's domain, or make the anti-affinity preferred where it is declared. */
  | {
      readonly type: "separate";
      readonly topologyKey: string;
      readonly pods: readonly string[];
      readonly declaredBy: "pod" | "existingPods";
    };

export function resolvable(filter: FilterName, ...reasons: string[]): Rejection {
  return { filter, reasons, isResolvable: true };
}

export function unresolvable(filter: FilterName, ...reasons: string[]): Rejection {
  return { filter, reasons, isResolvable: false };
}

/** Returns the remedy for a node that lacks a topology label. */
export function addLabel(key: string): Remedy {
  return { type: "labelNode", requirement: { key, operator: "Exists" } };
}

/** Returns the sorted keys of the matching pods on the nodes. */
export function podKeys(nodes: readonly NodeState[], matches: (pod: PodInfo) => boolean): string[] {
  return nodes.flatMap(({ pods }) => pods.filter(matches).map(({ key }) => key)).toSorted();
}
