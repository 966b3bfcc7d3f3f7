import type { Problems } from "../../values/field-error.ts";
import { dnsSubdomainProblems, labelValueProblems, qualifiedNameProblems } from "../../values/names.ts";
import type { NodeAffinity } from "./pods/schema.ts";
import type { NodeSelector, NodeSelectorTerm } from "./reference-schema.ts";

export function validateNodeAffinity(affinity: NodeAffinity, path: string, problems: Problems): void {
  const required = affinity.requiredDuringSchedulingIgnoredDuringExecution;
  if (required) validateNodeSelector(required, `${path}.requiredDuringSchedulingIgnoredDuringExecution`, problems);
  const preferred = affinity.preferredDuringSchedulingIgnoredDuringExecution ?? [];
  for (const [index, { weight, preference }] of preferred.entries()) {
    const at = `${path}.preferredDuringSchedulingIgnoredDuringExecution[${index}]`;
    if (weight < 1 || weight > 100) problems.invalid(`${at}.weight`, weight, "must be in the range 1-100");
    validateTerm(preference, `${at}.preference`, false, problems);
  }
}

export function validateNodeSelector({ nodeSelectorTerms }: NodeSelector, path: string, problems: Problems): void {
  const at = `${path}.nodeSelectorTerms`;
  if (nodeSelectorTerms.length === 0) problems.required(at, "must have at least one node selector term");
  for (const [index, term] of nodeSelectorTerms.entries()) validateTerm(term, `${at}[${index}]`, true, problems);
}

/** As in Kubernetes, only a required term must have valid label values. */
function validateTerm(term: NodeSelectorTerm, path: string, isRequired: boolean, problems: Problems): void {
  for (const [index, { key, operator, values = [] }] of (term.matchExpressions ?? []).entries()) {
    const at = `${path}.matchExpressions[${index}]`;
    if (key) problems.each(`${at}.key`, key, qualifiedNameProblems(key));
    if ((operator === "In" || operator === "NotIn") && values.length === 0) {
      problems.required(`${at}.values`, "must be specified when `operator` is 'In' or 'NotIn'");
    } else if ((operator === "Exists" || operator === "DoesNotExist") && values.length > 0) {
      problems.forbidden(`${at}.values`, "may not be specified when `operator` is 'Exists' or 'DoesNotExist'");
    } else if ((operator === "Gt" || operator === "Lt") && values.length !== 1) {
      problems.required(`${at}.values`, "must be specified single value when `operator` is 'Lt' or 'Gt'");
    }
    if (!isRequired) continue;
    for (const [i, value] of values.entries()) problems.each(`${at}.values[${i}]`, value, labelValueProblems(value));
  }
  for (const [index, { key, operator, values = [] }] of (term.matchFields ?? []).entries()) {
    const at = `${path}.matchFields[${index}]`;
    if (operator !== "In" && operator !== "NotIn") problems.notSupported(`${at}.operator`, operator, ["In", "NotIn"]);
    else if (values.length !== 1) problems.required(`${at}.values`, "must be only one value for a field selector");
    if (key !== "metadata.name") {
      problems.invalid(`${at}.key`, key, "not a valid field selector key");
      continue;
    }
    for (const [i, value] of values.entries()) problems.each(`${at}.values[${i}]`, value, dnsSubdomainProblems(value));
  }
}
