/** Inter-pod affinity and anti-affinity. Terminating pods count until they are gone, as in Kubernetes. */
import { formatLabelSelector, labelSelectorMatches } from "@trireme/api";
import type { ClusterState, PodQuery } from "./cluster-state.ts";
import type { ClusterView } from "./cluster-view.ts";
import { type Filter, type Remedy, addLabel, podKeys, resolvable, unresolvable } from "./filter.ts";
import type { NodeSet } from "./node-set.ts";
import { DomainSums } from "./pod-counts.ts";
import type { AffinityTerm, PodInfo } from "./pod-info.ts";

const NO_AFFINITY = unresolvable("InterPodAffinity", "node(s) didn't match pod affinity rules");
const ANTI_AFFINITY = {
  pod: resolvable("InterPodAffinity", "node(s) didn't match pod anti-affinity rules"),
  existingPods: resolvable("InterPodAffinity", "node(s) didn't satisfy existing pods anti-affinity rules"),
};

/** Requires, for each required affinity term, a pod in the node's domain that matches all of these terms. */
export function podAffinity(cluster: ClusterState, pod: PodInfo): Filter | undefined {
  const terms = pod.terms.filter(({ kind }) => kind === "affinity");
  if (terms.length === 0) return undefined;
  const query = queryOf(cluster.view, terms);
  const counts = cluster.count(query);
  const keys = [...new Set(terms.map(({ topologyKey }) => topologyKey))];
  const sums = keys.map((key) => new DomainSums(cluster.nodes, cluster.nodes.topology(key)).addAll(counts));
  const matchesItself = query.matches(pod);
  const isMet = (count: number | undefined): boolean =>
    // A pod that matches its own terms passes if no other pod matches. Otherwise the first replica could never run.
    count !== undefined && (count > 0 || (matchesItself && sums.every(({ total }) => total === 0)));
  return {
    reject(_node, index) {
      for (const one of sums) if (!isMet(one.at(index))) return NO_AFFINITY;
      return undefined;
    },
    remedies(node) {
      const selector = [...new Set(terms.map((term) => formatLabelSelector(term.selector)))].join();
      return keys.flatMap((topologyKey, i): Remedy[] => {
        const count = sums[i]!.at(node.index);
        if (count === undefined) return [addLabel(topologyKey)];
        return isMet(count) ? [] : [{ type: "colocate", topologyKey, selector }];
      });
    },
    update(other, node, sign) {
      if (query.matches(other)) for (const one of sums) one.add(node.index, sign);
    },
  };
}

/** Keeps the pod out of the domains of the pods that its required anti-affinity selects. */
export function podAntiAffinity(cluster: ClusterState, pod: PodInfo): Filter | undefined {
  const terms = pod.terms.filter(({ kind }) => kind === "antiAffinity");
  if (terms.length === 0) return undefined;
  const conflicts = new TopologySums(cluster.nodes);
  for (const term of terms) conflicts.of(term.topologyKey).addAll(cluster.count(queryOf(cluster.view, [term])));
  return separation("pod", conflicts, (other) => terms.filter((term) => selects(cluster.view, term, other)));
}

/** Keeps the pod out of the domains of the pods whose required anti-affinity selects it. */
export function existingAntiAffinity(cluster: ClusterState, pod: PodInfo): Filter {
  const repels = (term: AffinityTerm): boolean => term.kind === "antiAffinity" && selects(cluster.view, term, pod);
  const conflicts = new TopologySums(cluster.nodes);
  for (const { term, counts } of cluster.affinityTerms()) {
    if (repels(term)) conflicts.of(term.topologyKey).addAll(counts);
  }
  return separation("existingPods", conflicts, (other) => other.terms.filter(repels));
}

/** Returns the points of a node from the pod's preferences and from the terms of other pods that select it. */
export function podAffinityPoints(cluster: ClusterState, pod: PodInfo): ((index: number) => number) | undefined {
  const points = new TopologySums(cluster.nodes);
  for (const term of pod.terms) {
    if (term.kind !== "preference") continue;
    points.of(term.topologyKey).addAll(cluster.count(queryOf(cluster.view, [term])), term.weight);
  }
  for (const { term, counts } of cluster.affinityTerms()) {
    if (term.weight !== 0 && selects(cluster.view, term, pod)) points.of(term.topologyKey).addAll(counts, term.weight);
  }
  return points.all.length === 0 ? undefined : (index) => points.at(index);
}

/** `violated` returns the terms that forbid the pod to share a domain with another pod. */
function separation(
  declaredBy: keyof typeof ANTI_AFFINITY,
  conflicts: TopologySums,
  violated: (other: PodInfo) => readonly AffinityTerm[],
): Filter {
  const rejection = ANTI_AFFINITY[declaredBy];
  return {
    acceptsAll: conflicts.all.length === 0,
    reject: (_node, index) => (conflicts.at(index) > 0 ? rejection : undefined),
    remedies: (node) =>
      conflicts.all
        .filter(({ sums }) => (sums.at(node.index) ?? 0) > 0)
        .map(({ topologyKey, sums: { domainOf } }) => {
          const peers = conflicts.nodes.all.filter(
            ({ index }) => index !== node.index && domainOf[index] === domainOf[node.index],
          );
          const pods = podKeys([node, ...peers], (other) =>
            violated(other).some((term) => term.topologyKey === topologyKey),
          );
          return { type: "separate", topologyKey, pods, declaredBy };
        }),
    update(other, node, sign) {
      for (const { topologyKey } of violated(other)) conflicts.of(topologyKey).add(node.index, sign);
    },
  };
}

/** Sums for the domains of several topologies. */
class TopologySums {
  readonly nodes: NodeSet;
  readonly all: { readonly topologyKey: string; readonly sums: DomainSums }[] = [];
  private readonly byKey = new Map<string, DomainSums>();

  constructor(nodes: NodeSet) {
    this.nodes = nodes;
  }

  of(topologyKey: string): DomainSums {
    let sums = this.byKey.get(topologyKey);
    if (sums === undefined) {
      sums = new DomainSums(this.nodes, this.nodes.topology(topologyKey));
      this.byKey.set(topologyKey, sums);
      this.all.push({ topologyKey, sums });
    }
    return sums;
  }

  /** Returns the total of all domains that contain the node. */
  at(index: number): number {
    let total = 0;
    for (const { sums } of this.all) total += sums.at(index) ?? 0;
    return total;
  }
}

function selects(view: ClusterView, term: AffinityTerm, { namespace, labels }: PodInfo): boolean {
  if (!labelSelectorMatches(term.selector, labels)) return false;
  return term.namespaces.includes(namespace) || selectsNamespace(view, term, namespace);
}

function selectsNamespace(view: ClusterView, { namespaceSelector }: AffinityTerm, name: string): boolean {
  return labelSelectorMatches(namespaceSelector, view.namespace(name)?.metadata.labels);
}

/** Returns the query for the pods that all terms select. It resolves namespaces now, because their labels can change. */
function queryOf(view: ClusterView, terms: readonly AffinityTerm[]): PodQuery {
  const resolved = terms.map((term) => {
    const { selector, namespaces, namespaceSelector } = term;
    const known = namespaceSelector === undefined ? [] : view.namespaces().map(({ metadata }) => metadata.name);
    // A namespace that is not in the view has no labels.
    const coversUnknown = labelSelectorMatches(namespaceSelector, undefined);
    const listed = new Set(namespaces);
    const covers = (name: string): boolean => listed.has(name) || selectsNamespace(view, term, name);
    const exceptions = new Set([...listed, ...known].filter((name) => covers(name) !== coversUnknown));
    return { selector, coversUnknown, exceptions };
  });
  return {
    inputs: [
      "affinity",
      ...resolved.map(({ selector, coversUnknown, exceptions }) => [selector, coversUnknown, [...exceptions]]),
    ],
    matches: ({ namespace, labels }) =>
      resolved.every(
        (one) => one.exceptions.has(namespace) !== one.coversUnknown && labelSelectorMatches(one.selector, labels),
      ),
  };
}
