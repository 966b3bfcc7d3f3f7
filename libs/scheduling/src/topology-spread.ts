/** Topology spread constraints. They count the pods of the pod's own namespace that are not terminating. */
import { type LabelSelectorShape, type PodSpec, labelSelectorMatches, labelSelectorRequirements } from "@trireme/api";
import { ownValue } from "@trireme/base";
import type { ClusterState, PodQuery } from "./cluster-state.ts";
import { type Filter, addLabel, resolvable, unresolvable } from "./filter.ts";
import { SCHEDULING_EFFECTS, matchesNodeSelector, untoleratedTaint } from "./node-affinity.ts";
import { DomainSums } from "./pod-counts.ts";
import { type PodInfo, selectorOf } from "./pod-info.ts";

type Constraint = NonNullable<PodSpec["topologySpreadConstraints"]>[number];
type Scope = Pick<Constraint, "topologyKey" | "nodeAffinityPolicy" | "nodeTaintsPolicy">;
type Penalty = (index: number) => number;

const ZONE_LABEL = "topology.kubernetes.io/zone";
const REASON = "node(s) didn't match pod topology spread constraints";
const SKEWED = resolvable("PodTopologySpread", REASON);
const NO_LABEL = unresolvable("PodTopologySpread", `${REASON} (missing required label)`);

/** Returns a filter for each constraint with `whenUnsatisfiable: DoNotSchedule`. */
export function topologySpread(cluster: ClusterState, pod: PodInfo): Filter[] {
  const constraints = constraintsOf(pod, "DoNotSchedule");
  const keys = constraints.map(({ topologyKey }) => topologyKey);
  return constraints.map((constraint) => {
    const { topologyKey, maxSkew, minDomains = 1 } = constraint;
    const query = queryOf(pod, selectorOf(constraint, pod.labels));
    const { sums, domains } = countByDomain(cluster, pod, constraint, keys, query);
    const own = query.matches(pod) ? 1 : 0;
    // A dry run changes only the domain of its node, so the two smallest counts always yield the minimum.
    const { domain, least, second } =
      domains.length < minDomains ? { domain: -1, least: 0, second: 0 } : twoSmallest(sums.sums, domains);
    const skewOn = (index: number): number | undefined => {
      const count = sums.at(index);
      if (count === undefined) return undefined;
      return count + own - Math.min(count, sums.domainOf[index] === domain ? second : least);
    };
    return {
      reject(_node, index) {
        const skew = skewOn(index);
        if (skew === undefined) return NO_LABEL;
        return skew > maxSkew ? SKEWED : undefined;
      },
      remedies({ index }) {
        const to = skewOn(index);
        return [to === undefined ? addLabel(topologyKey) : { type: "raiseMaxSkew", topologyKey, from: maxSkew, to }];
      },
      update(other, node, sign) {
        if (query.matches(other)) sums.add(node.index, sign);
      },
    };
  });
}

/**
 * Returns the penalty of a feasible node under the constraints with `whenUnsatisfiable: ScheduleAnyway`. It is NaN if
 * the node lacks one of their labels.
 */
export function spreadPenalty(cluster: ClusterState, pod: PodInfo, feasible: Int32Array): Penalty | undefined {
  const constraints = constraintsOf(pod, "ScheduleAnyway");
  if (constraints.length === 0) return undefined;
  const keys = constraints.map(({ topologyKey }) => topologyKey);
  const counts = constraints.map(
    (one) => countByDomain(cluster, pod, one, keys, queryOf(pod, selectorOf(one, pod.labels))).sums,
  );
  const labelled = feasible.filter((index) => counts.every((sums) => sums.at(index) !== undefined));
  const weights = counts.map((sums) => weightOf(domainCount(sums, labelled)));
  // A constant offset reduces the relative differences between nodes, so a greater maxSkew is a weaker preference.
  const offset = constraints.reduce((sum, { maxSkew }) => sum + maxSkew - 1, 0);
  return (index) => Math.round(counts.reduce((sum, sums, i) => sum + (sums.at(index) ?? NaN) * weights[i]!, offset));
}

/**
 * Returns the penalty of a feasible node for a pod without constraints, which is spread over nodes and zones with the
 * pods that have the same controller and belong to all of its Services.
 */
export function defaultSpreadPenalty(cluster: ClusterState, pod: PodInfo, feasible: Int32Array): Penalty | undefined {
  if ((pod.pod.spec.topologySpreadConstraints ?? []).length > 0) return undefined;
  const labels = cluster.view
    .services(pod.namespace)
    .map(({ spec }) => Object.entries(spec?.selector ?? {}))
    .filter((selector) => selector.every(([key, value]) => ownValue(pod.labels, key) === value))
    .flat();
  if (labels.length === 0 && pod.owner === undefined) return undefined;
  const query = queryOf(pod, { matchLabels: Object.fromEntries(labels) }, pod.owner);
  const nodes = cluster.count(query).byIndex(cluster.nodes);
  const zones = countByDomain(cluster, pod, { topologyKey: ZONE_LABEL }, [ZONE_LABEL], query).sums;
  const nodeWeight = weightOf(feasible.length);
  const zoneWeight = weightOf(domainCount(zones, feasible));
  return (index) => nodes[index]! * nodeWeight + (zones.at(index) ?? 0) * zoneWeight;
}

function constraintsOf({ pod }: PodInfo, action: string): Constraint[] {
  return (pod.spec.topologySpreadConstraints ?? []).filter(({ whenUnsatisfiable }) => whenUnsatisfiable === action);
}

function queryOf({ namespace }: PodInfo, selector: LabelSelectorShape | undefined, owner?: string): PodQuery {
  // As in Kubernetes, a constraint with an empty selector counts no pods.
  const isEmpty = owner === undefined && labelSelectorRequirements(selector).length === 0;
  return {
    inputs: ["spread", namespace, selector, owner],
    matches: (pod) =>
      !isEmpty &&
      (owner === undefined || pod.owner === owner) &&
      pod.namespace === namespace &&
      !pod.isTerminating &&
      labelSelectorMatches(selector, pod.labels),
  };
}

/** Counts pods on the eligible nodes: those that have all `keys` and pass the constraint's node inclusion policies. */
function countByDomain(
  cluster: ClusterState,
  { pod }: PodInfo,
  scope: Scope,
  keys: readonly string[],
  query: PodQuery,
): { sums: DomainSums; domains: readonly number[] } {
  const { nodes } = cluster;
  const { topologyKey, nodeAffinityPolicy, nodeTaintsPolicy } = scope;
  const { nodeSelector, affinity, tolerations } = pod.spec;
  const topology = nodes.topology(topologyKey);
  const inputs = [
    topologyKey,
    keys,
    nodeAffinityPolicy,
    nodeTaintsPolicy,
    nodeSelector,
    affinity?.nodeAffinity,
    tolerations,
  ];
  const { countedIn, domains } = nodes.cached(["eligible", ...inputs], () => {
    const isEligible = nodes.all.map(
      ({ node }) =>
        keys.every((key) => ownValue(node.metadata.labels, key) !== undefined) &&
        (nodeAffinityPolicy === "Ignore" || matchesNodeSelector(pod, node)) &&
        (nodeTaintsPolicy !== "Honor" || !untoleratedTaint(node.spec?.taints, tolerations, SCHEDULING_EFFECTS)),
    );
    const eligible = topology.domainOf.map((domain, index) => (isEligible[index] ? domain : -1));
    return { countedIn: eligible, domains: [...new Set(eligible)].filter((domain) => domain >= 0) };
  });
  return { sums: new DomainSums(nodes, topology, countedIn).addAll(cluster.count(query)), domains };
}

function twoSmallest(
  counts: Int32Array,
  domains: readonly number[],
): { domain: number; least: number; second: number } {
  let found = { domain: -1, least: Infinity, second: Infinity };
  for (const domain of domains) {
    const count = counts[domain]!;
    if (count < found.least) found = { domain, least: count, second: found.least };
    else if (count < found.second) found.second = count;
  }
  return found;
}

function domainCount({ domainOf, sums }: DomainSums, nodes: Int32Array): number {
  const seen = new Uint8Array(sums.length);
  for (const index of nodes) if (domainOf[index]! >= 0) seen[domainOf[index]!] = 1;
  return seen.reduce((sum, one) => sum + one, 0);
}

/** Returns the weight of a pod. It grows with the number of domains, since each then has fewer pods. */
function weightOf(domains: number): number {
  return Math.log(domains + 2);
}
