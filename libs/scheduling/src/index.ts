/**
 * Chooses nodes for pods: pure functions over a snapshot of the cluster.
 *
 * Callers must:
 * - keep a {@link ClusterState} up to date with all nodes and pods;
 * - `assume` each placement that {@link schedule} returns before scheduling the next pod, and `forget` it if its
 *   binding fails.
 *
 * The result depends only on the objects in the cluster, not on the order in which they were added.
 */
export { ClusterState, clusterOf } from "./cluster-state.ts";
export type { ClusterObjects, ClusterView } from "./cluster-view.ts";
export { type NodeExplanation, explainScheduling } from "./explain.ts";
export type { FilterName, Remedy } from "./filter.ts";
export { hostPortKeys, hostPortsOf, isPortFree } from "./host-ports.ts";
export { conditionOfTaint, matchesNodeSelector, tolerates, untoleratedTaint } from "./node-affinity.ts";
export { controllerUid } from "./pod-info.ts";
export { type ClusterEvent, eventsBetween, mayBecomeSchedulable } from "./queueing-hints.ts";
export { addTo, amountsOf, podRequests } from "./resources.ts";
export { type Placement, type ScheduleResult, type Unschedulable, schedule } from "./schedule.ts";
export {
  BIND_COMPLETED,
  awaitsBinding,
  boundVolumesOf,
  canProvisionOn,
  claimNameOf,
  claimNamesOf,
  failoverOf,
  foreignClaimProblem,
  hostnameOf,
  isBound,
  isEphemeralClaim,
  storageOf,
  nodeCanAccessVolume,
  volumeSatisfies,
  volumeSuits,
  groupByPods,
  writableVolumesOf,
} from "./volumes.ts";
export { budgetShortages } from "./node-filters.ts";
