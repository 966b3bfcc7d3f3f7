import { validateSelector } from "../../../../behavior/metadata.ts";
import type { Problems } from "../../../../values/field-error.ts";
import { dnsLabelProblems, qualifiedNameProblems } from "../../../../values/names.ts";
import type { KeyedSelector } from "../label-keys.ts";
import type { PodAffinityTerm, PodSpec } from "../schema.ts";

const REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution";

/** Limits each list of terms or constraints. Each item costs the scheduler a pass over all pods. */
const MAX_TERMS = 100;

/** Validates inter-pod affinity and topology spread constraints. Both are immutable in a pod. */
export function validateTopology(spec: PodSpec, path: string, problems: Problems): void {
  const limit = (field: string, { length }: readonly unknown[] = []): void => {
    if (length > MAX_TERMS) problems.tooMany(`${path}.${field}`, length, MAX_TERMS);
  };
  limit("topologySpreadConstraints", spec.topologySpreadConstraints);
  for (const kind of ["podAffinity", "podAntiAffinity"] as const) {
    const rules = spec.affinity?.[kind];
    for (const list of [REQUIRED, PREFERRED] as const) limit(`affinity.${kind}.${list}`, rules?.[list]);
    for (const [index, term] of (rules?.[REQUIRED] ?? []).entries()) {
      validateTerm(term, `${path}.affinity.${kind}.${REQUIRED}[${index}]`, problems);
    }
    for (const [index, { weight, podAffinityTerm }] of (rules?.[PREFERRED] ?? []).entries()) {
      const at = `${path}.affinity.${kind}.${PREFERRED}[${index}]`;
      if (weight < 1 || weight > 100) problems.invalid(`${at}.weight`, weight, "must be in the range 1-100");
      if (podAffinityTerm) validateTerm(podAffinityTerm, `${at}.podAffinityTerm`, problems);
    }
  }
  const seen = new Set<string>();
  for (const [index, constraint] of (spec.topologySpreadConstraints ?? []).entries()) {
    const at = `${path}.topologySpreadConstraints[${index}]`;
    const { maxSkew, minDomains, topologyKey, whenUnsatisfiable } = constraint;
    if (maxSkew <= 0) problems.invalid(`${at}.maxSkew`, maxSkew, "must be greater than zero");
    if (minDomains !== undefined && minDomains <= 0) {
      problems.invalid(`${at}.minDomains`, minDomains, "must be greater than zero");
    }
    if (minDomains !== undefined && whenUnsatisfiable !== "DoNotSchedule") {
      const detail = `can only use minDomains if whenUnsatisfiable=DoNotSchedule, not ${whenUnsatisfiable}`;
      problems.invalid(`${at}.minDomains`, minDomains, detail);
    }
    const pair = `{${topologyKey}, ${whenUnsatisfiable}}`;
    if (seen.has(pair)) problems.duplicate(`${at}.{topologyKey, whenUnsatisfiable}`, pair);
    seen.add(pair);
    validateKeyedSelector(constraint, at, problems);
  }
}

function validateTerm(term: PodAffinityTerm, path: string, problems: Problems): void {
  const { topologyKey, namespaces = [], namespaceSelector } = term;
  if (topologyKey) problems.each(`${path}.topologyKey`, topologyKey, qualifiedNameProblems(topologyKey));
  for (const name of namespaces) problems.each(`${path}.namespace`, name, dnsLabelProblems(name));
  if (namespaceSelector) validateSelector(namespaceSelector, `${path}.namespaceSelector`, problems);
  validateKeyedSelector(term, path, problems);
}

function validateKeyedSelector(term: KeyedSelector, path: string, problems: Problems): void {
  if (term.labelSelector) validateSelector(term.labelSelector, `${path}.labelSelector`, problems);
  const mismatched = new Set(term.mismatchLabelKeys);
  for (const field of ["matchLabelKeys", "mismatchLabelKeys"] as const) {
    const keys = term[field] ?? [];
    if (keys.length > 0 && !term.labelSelector) {
      problems.forbidden(`${path}.${field}`, "must not be specified when labelSelector is not set");
    }
    for (const [index, key] of keys.entries()) {
      const at = `${path}.${field}[${index}]`;
      problems.each(at, key, qualifiedNameProblems(key));
      if (field === "matchLabelKeys" && mismatched.has(key)) {
        problems.invalid(at, key, "exists in both matchLabelKeys and mismatchLabelKeys");
      }
    }
  }
}
