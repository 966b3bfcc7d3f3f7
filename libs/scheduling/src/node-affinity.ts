/** Which nodes a pod admits: by its selectors, and by its tolerations of their taints. */
import { ownValue } from "@trireme/base";
import type { Node, NodeSelectorRequirement, NodeSelectorTerm, Pod, Taint, Toleration } from "@trireme/api";

/** Whether a node satisfies a pod's `spec.nodeSelector` and required node affinity. */
export function matchesNodeSelector(pod: Pod, node: Node): boolean {
  const labels = node.metadata.labels ?? {};
  for (const [key, value] of Object.entries(pod.spec.nodeSelector ?? {})) {
    if (labels[key] !== value) return false;
  }
  const required = pod.spec.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution;
  // Terms are ORed; an empty list matches no node.
  return required === undefined || required.nodeSelectorTerms.some((term) => matchesTerm(term, node));
}

/** Whether a node satisfies all requirements of a term. An empty term matches no node. */
export function matchesTerm(term: NodeSelectorTerm, node: Node): boolean {
  const expressions = term.matchExpressions ?? [];
  const fields = term.matchFields ?? [];
  if (expressions.length === 0 && fields.length === 0) return false;
  const labels = node.metadata.labels ?? {};
  return (
    expressions.every((one) => matchesRequirement(one, ownValue(labels, one.key))) &&
    fields.every((one) => matchesRequirement(one, one.key === "metadata.name" ? node.metadata.name : undefined))
  );
}

function matchesRequirement(requirement: NodeSelectorRequirement, value: string | undefined): boolean {
  const values = requirement.values ?? [];
  switch (requirement.operator) {
    case "In":
      return value !== undefined && values.includes(value);
    case "NotIn":
      return value === undefined || !values.includes(value);
    case "Exists":
      return value !== undefined;
    case "DoesNotExist":
      return value === undefined;
    case "Gt":
      return compare(value, values[0], (a, b) => a > b);
    case "Lt":
      return compare(value, values[0], (a, b) => a < b);
    default:
      // Unknown operators never match.
      return false;
  }
}

function compare(
  value: string | undefined,
  bound: string | undefined,
  holds: (a: number, b: number) => boolean,
): boolean {
  const integer = /^-?\d+$/;
  if (value === undefined || bound === undefined || !integer.test(value) || !integer.test(bound)) return false;
  return holds(Number(value), Number(bound));
}

/** Returns the names of the only nodes that the pod's affinity allows, or undefined if it does not select by name. */
export function pinnedNodes(pod: Pod): ReadonlySet<string> | undefined {
  const terms = pod.spec.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms;
  const names = terms?.map(({ matchFields }) => matchFields?.find(({ operator }) => operator === "In")?.values);
  return names?.every((one) => one !== undefined) ? new Set(names.flat()) : undefined;
}

/**
 * Returns the fewest additional label requirements that the node must meet to be selected by the pod, or undefined if
 * no labels can achieve that.
 */
export function unmetRequirements(pod: Pod, node: Node): NodeSelectorRequirement[] | undefined {
  const unmet = (requirements: readonly NodeSelectorRequirement[] = []): NodeSelectorRequirement[] =>
    requirements.filter((one) => !matchesRequirement(one, ownValue(node.metadata.labels, one.key)));
  const selector = Object.entries(pod.spec.nodeSelector ?? {}).map(([key, value]) => ({
    key,
    operator: "In",
    values: [value],
  }));
  const required = pod.spec.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution;
  if (required === undefined) return unmet(selector);
  const [closest] = required.nodeSelectorTerms
    .filter(({ matchFields = [], matchExpressions = [] }) =>
      matchFields.length > 0 ? matchesTerm({ matchFields }, node) : matchExpressions.length > 0,
    )
    .map((term) => unmet(term.matchExpressions))
    .toSorted((a, b) => a.length - b.length);
  return closest && [...unmet(selector), ...closest];
}

/** Whether a toleration matches a taint. An empty key with `Exists` matches all keys; an empty effect, all effects. */
export function tolerates(toleration: Toleration, taint: Taint): boolean {
  if (toleration.effect !== undefined && toleration.effect !== "" && toleration.effect !== taint.effect) return false;
  if (toleration.key !== undefined && toleration.key !== "" && toleration.key !== taint.key) return false;
  if (toleration.operator === "Exists") return true;
  const hasKey = toleration.key !== undefined && toleration.key !== "";
  return hasKey && (toleration.value ?? "") === (taint.value ?? "");
}

/** Returns the first taint with one of these effects that no toleration matches. */
export function untoleratedTaint(
  taints: readonly Taint[] | undefined,
  tolerations: readonly Toleration[] | undefined,
  effects: readonly string[],
): Taint | undefined {
  return (taints ?? []).find(
    (taint) => effects.includes(taint.effect) && !(tolerations ?? []).some((one) => tolerates(one, taint)),
  );
}

/** Returns the condition for which the cluster has set a taint, such as `disk-pressure`, or undefined for any other. */
export function conditionOfTaint({ key }: Taint): string | undefined {
  return /^node\.kubernetes\.io\/(.+)/.exec(key ?? "")?.[1];
}

/** Effects of the taints that keep new pods off a node. */
export const SCHEDULING_EFFECTS: readonly string[] = ["NoSchedule", "NoExecute"];
