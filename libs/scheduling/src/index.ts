/**
 * Chooses nodes for pods: pure functions over a snapshot of the cluster.
 *
 * Callers must:
 * - keep a {@link ClusterState} up to date with all nodes and pods;
 * - `assume` each placement that {@link schedule} returns before scheduling the next pod, and `forget` it if its
 *   binding fails.
 *
 * The same snapshot, pod, time and seed yield the same result.
 */
export { ClusterState } from "./cluster-state.ts";
export { FILTERS, type Filter } from "./filters.ts";
export { matchesNodeSelector } from "./node-affinity.ts";
export { type PodContext, controllerUid, hostPortKeys, hostPortsOf, isPortFree, podContext } from "./pod-context.ts";
export { type Preemption, preempt } from "./preemption.ts";
export { type ResourceAmounts, addTo, amountsOf, podRequests } from "./resources.ts";
export { type NodeScore, type Placement, type ScheduleResult, type Unschedulable, schedule } from "./schedule.ts";
export { SCORERS, type Scorer } from "./scorers.ts";
export type { NodeState, Snapshot, StorageView } from "./snapshot.ts";
export { tolerates, untoleratedTaint } from "./taints.ts";
export {
  BIND_COMPLETED,
  type VolumeNeeds,
  type UnboundClaim,
  canProvisionOn,
  claimNamesOf,
  hostnameOf,
  isBound,
  storageOf,
  nodeCanAccessVolume,
  volumeSatisfies,
  volumeSuits,
} from "./volumes.ts";
