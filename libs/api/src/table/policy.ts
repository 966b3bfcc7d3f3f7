import { ownValue } from "@trireme/base";
import type { PodDisruptionBudget, PriorityClass, ResourceQuota } from "../kinds.ts";
import { AGE, CREATED_AT, NAME, count, printer, text } from "./column.ts";

const amount = (value: number | string | undefined): string => (value === undefined ? "N/A" : String(value));

export const limitRangePrinter = printer([NAME, CREATED_AT]);

/** Formats `name: used/hard` for the `limits.*` resources if `ofLimits` is set, otherwise for all other resources. */
const quotaCell =
  (ofLimits: boolean) =>
  ({ status }: ResourceQuota): string =>
    Object.entries(status?.hard ?? {})
      .filter(([name]) => name.startsWith("limits.") === ofLimits)
      .toSorted(([a], [b]) => (a < b ? -1 : 1))
      .map(([name, hard]) => `${name}: ${ownValue(status?.used, name) ?? "0"}/${hard}`)
      .join(", ");

export const resourceQuotaPrinter = printer<ResourceQuota>([
  NAME,
  text("Request", "Used and allowed requests and numbers of objects.", quotaCell(false)),
  text("Limit", "Used and allowed limits.", quotaCell(true)),
  AGE,
]);

export const priorityClassPrinter = printer<PriorityClass>([
  NAME,
  count("Value", "Priority of the Pods.", ({ value }: PriorityClass) => value ?? 0),
  text(
    "Global-Default",
    "Whether this is the default for Pods without a priority class.",
    ({ globalDefault }: PriorityClass) => {
      return String(globalDefault ?? false);
    },
  ),
  AGE,
  text("PreemptionPolicy", "Preemption policy of the Pods.", ({ preemptionPolicy }: PriorityClass) => {
    return preemptionPolicy ?? "";
  }),
]);

export const podDisruptionBudgetPrinter = printer<PodDisruptionBudget>([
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
