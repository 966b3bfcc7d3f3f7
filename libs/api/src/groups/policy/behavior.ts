import { behavior } from "../../behavior/behavior.ts";
import { AGE, NAME, count, printer, text } from "../../behavior/column.ts";
import { validateSelector } from "../../behavior/metadata.ts";
import { validateIntOrPercent } from "../../behavior/numbers.ts";
import type { Problems } from "../../values/field-error.ts";
import { PODDISRUPTIONBUDGETS } from "./resources.ts";
import type { PodDisruptionBudget } from "./schema.ts";

function validatePodDisruptionBudget({ spec }: PodDisruptionBudget, problems: Problems): void {
  if (spec === undefined) return;
  const { minAvailable, maxUnavailable, selector } = spec;
  if (minAvailable !== undefined && maxUnavailable !== undefined) {
    problems.invalid("spec", spec, "minAvailable and maxUnavailable cannot be both set");
  }
  for (const key of ["minAvailable", "maxUnavailable"] as const) {
    const value = spec[key];
    if (value !== undefined) validateIntOrPercent(value, `spec.${key}`, problems);
  }
  if (selector !== undefined) validateSelector(selector, "spec.selector", problems);
}

const amount = (value: number | string | undefined): string => (value === undefined ? "N/A" : String(value));

const podDisruptionBudgetPrinter = printer<PodDisruptionBudget>([
  NAME,
  text("Min Available", "Minimum number of available Pods.", ({ spec }: PodDisruptionBudget) =>
    amount(spec.minAvailable),
  ),
  text("Max Unavailable", "Maximum number of unavailable Pods.", ({ spec }: PodDisruptionBudget) =>
    amount(spec.maxUnavailable),
  ),
  count("Allowed Disruptions", "Number of allowed disruptions.", ({ status }: PodDisruptionBudget) => {
    return status?.disruptionsAllowed ?? 0;
  }),
  AGE,
]);

export const POLICY_BEHAVIORS = [
  behavior(PODDISRUPTIONBUDGETS, { validate: validatePodDisruptionBudget, printer: podDisruptionBudgetPrinter }),
];
