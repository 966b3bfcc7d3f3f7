import {
  type KeyedSelector,
  type LabelSelectorShape,
  type Labels,
  type Pod,
  type PodAffinityTerm,
  controllerOf,
  keyOf,
  mergeLabelKeys,
  parseTime,
} from "@trireme/api";
import { ownValue } from "@trireme/base";
import { hostPortKeys } from "./host-ports.ts";
import { type ResourceAmounts, podRequests, podRequestsForScoring } from "./resources.ts";
import { claimNamesOf } from "./volumes.ts";

/** A pod with the values that filters and scorers derive from it. */
export interface PodInfo {
  readonly pod: Pod;
  readonly key: string;
  readonly namespace: string;
  readonly labels: Labels;
  readonly priority: number;
  readonly isTerminating: boolean;
  /** Milliseconds since the epoch. A pod that has not started counts as the youngest. */
  readonly startedAt: number;
  /** UID of the controlling owner, shared by the replicas of a workload. */
  readonly owner: string | undefined;
  readonly requests: ResourceAmounts;
  readonly requestsForScoring: ResourceAmounts;
  readonly hostPortKeys: readonly string[];
  readonly claims: readonly string[];
  readonly terms: readonly AffinityTerm[];
}

/** A pod affinity or anti-affinity term with all defaults applied. Replicas have equal terms. */
export interface AffinityTerm {
  readonly kind: "affinity" | "antiAffinity" | "preference";
  /** Points for sharing a domain with a selected pod. Negative for preferred anti-affinity. */
  readonly weight: number;
  readonly topologyKey: string;
  readonly selector: LabelSelectorShape | undefined;
  readonly namespaces: readonly string[];
  readonly namespaceSelector: LabelSelectorShape | undefined;
}

/** How much a pod's required affinity attracts the pods that it selects: Kubernetes' `hardPodAffinityWeight`. */
const REQUIRED_AFFINITY_WEIGHT = 1;

export function podInfo(pod: Pod): PodInfo {
  return {
    pod,
    key: keyOf(pod),
    namespace: pod.metadata.namespace ?? "",
    labels: pod.metadata.labels,
    priority: pod.spec.priority ?? 0,
    isTerminating: pod.metadata.deletionTimestamp !== undefined,
    startedAt: parseTime(pod.status?.startTime ?? "") ?? Number.MAX_SAFE_INTEGER,
    owner: controllerUid(pod),
    requests: podRequests(pod),
    requestsForScoring: podRequestsForScoring(pod),
    hostPortKeys: hostPortKeys(pod),
    claims: claimNamesOf(pod),
    terms: termsOf(pod),
  };
}

/** Returns the uid of the owner reference with `controller: true`. */
export function controllerUid(pod: Pod): string | undefined {
  return controllerOf(pod)?.uid;
}

/**
 * Returns the effective selector of a term. The apiserver merges label keys when it creates a pod, and later label
 * changes have no effect. Only templates are merged here.
 */
export function selectorOf(term: KeyedSelector, labels: Labels): LabelSelectorShape | undefined {
  const isMerged = (keys: readonly string[] | undefined, operator: string): boolean => {
    if (keys === undefined) return true;
    const merged = new Set(term.labelSelector?.matchExpressions?.map((one) => `${one.key} ${one.operator}`));
    return keys.every((key) => merged.has(`${key} ${operator}`) || ownValue(labels, key) === undefined);
  };
  const isComplete = isMerged(term.matchLabelKeys, "In") && isMerged(term.mismatchLabelKeys, "NotIn");
  return isComplete ? term.labelSelector : mergeLabelKeys(term, labels);
}

function termsOf({ metadata, spec }: Pod): AffinityTerm[] {
  const terms: AffinityTerm[] = [];
  const add = (kind: AffinityTerm["kind"], weight: number, term: PodAffinityTerm): void => {
    const { topologyKey, namespaceSelector, namespaces: listed = [] } = term;
    const namespaces = listed.length === 0 && namespaceSelector === undefined ? [metadata.namespace ?? ""] : listed;
    terms.push({
      kind,
      weight,
      topologyKey,
      selector: selectorOf(term, metadata.labels),
      namespaces,
      namespaceSelector,
    });
  };
  const { podAffinity, podAntiAffinity } = spec.affinity ?? {};
  for (const term of podAffinity?.requiredDuringSchedulingIgnoredDuringExecution ?? []) {
    add("affinity", REQUIRED_AFFINITY_WEIGHT, term);
  }
  for (const term of podAntiAffinity?.requiredDuringSchedulingIgnoredDuringExecution ?? []) {
    add("antiAffinity", 0, term);
  }
  for (const { weight, podAffinityTerm } of podAffinity?.preferredDuringSchedulingIgnoredDuringExecution ?? []) {
    add("preference", weight, podAffinityTerm);
  }
  for (const { weight, podAffinityTerm } of podAntiAffinity?.preferredDuringSchedulingIgnoredDuringExecution ?? []) {
    add("preference", -weight, podAffinityTerm);
  }
  return terms;
}
