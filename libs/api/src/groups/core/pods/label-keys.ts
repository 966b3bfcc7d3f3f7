import { ownValue } from "@trireme/base";
import type { Labels } from "../../../objects/selector-matcher.ts";
import type { Pod, PodAffinityTerm, PodSpec } from "./schema.ts";

/** The fields that pod affinity terms and topology spread constraints select pods with. */
export type KeyedSelector = Pick<PodAffinityTerm, "labelSelector" | "matchLabelKeys" | "mismatchLabelKeys">;

/**
 * Returns the label selector with an expression for each of `matchLabelKeys` and `mismatchLabelKeys` that is among the
 * pod's labels. Idempotent. An absent selector stays absent, because it matches no pod.
 */
export function mergeLabelKeys(term: KeyedSelector, labels: Labels): KeyedSelector["labelSelector"] {
  const { labelSelector, matchLabelKeys = [], mismatchLabelKeys = [] } = term;
  if (labelSelector === undefined || matchLabelKeys.length + mismatchLabelKeys.length === 0) return labelSelector;
  const given = labelSelector.matchExpressions ?? [];
  const present = new Set(given.map(({ key, operator, values }) => `${key} ${operator} ${values?.join()}`));
  const expressions = (keys: readonly string[], operator: string): typeof given =>
    keys.flatMap((key) => {
      const value = ownValue(labels, key);
      return value === undefined || present.has(`${key} ${operator} ${value}`)
        ? []
        : [{ key, operator, values: [value] }];
    });
  const added = [...expressions(matchLabelKeys, "In"), ...expressions(mismatchLabelKeys, "NotIn")];
  return added.length === 0 ? labelSelector : { ...labelSelector, matchExpressions: [...given, ...added] };
}

/** Applies {@link mergeLabelKeys} to all terms and constraints of a new pod, which need not be valid yet. */
export function withMergedLabelKeys(pod: Pod): Pod {
  if (keyedSelectors(pod.spec).length === 0) return pod;
  const copy = structuredClone(pod);
  for (const term of keyedSelectors(copy.spec)) {
    const merged = mergeLabelKeys(term, pod.metadata.labels);
    if (merged !== undefined) term.labelSelector = merged;
  }
  return copy;
}

function keyedSelectors(spec: PodSpec | undefined): KeyedSelector[] {
  const terms = [spec?.affinity?.podAffinity, spec?.affinity?.podAntiAffinity].flatMap((rules) => [
    ...(rules?.requiredDuringSchedulingIgnoredDuringExecution ?? []),
    ...(rules?.preferredDuringSchedulingIgnoredDuringExecution ?? []).flatMap((one) => one.podAffinityTerm ?? []),
  ]);
  const all: KeyedSelector[] = [...terms, ...(spec?.topologySpreadConstraints ?? [])];
  return all.filter(({ matchLabelKeys, mismatchLabelKeys }) => matchLabelKeys ?? mismatchLabelKeys);
}
