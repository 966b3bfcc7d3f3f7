import { ownValue } from "@trireme/base";
import type { LimitRange, LimitRangeItem } from "../kinds.ts";
import { type Quantity, isQuantity, parseQuantity } from "../quantity.ts";
import type { Problems } from "./field-error.ts";
import { qualifiedNameProblems } from "./names.ts";

const AMOUNTS = ["max", "min", "default", "defaultRequest", "maxLimitRequestRatio"] as const;
type Amounts = { readonly [K in (typeof AMOUNTS)[number]]?: Quantity | undefined };

/** Ordering constraints: `lower` must not exceed `upper`. A violation is reported on field `at` with `text`. */
const ORDERED: readonly (readonly [lower: keyof Amounts, upper: keyof Amounts, at: keyof Amounts, text: string])[] = [
  ["min", "max", "min", "min value % is greater than max value %"],
  ["min", "defaultRequest", "defaultRequest", "min value % is greater than default request value %"],
  ["defaultRequest", "max", "defaultRequest", "default request value % is greater than max value %"],
  ["defaultRequest", "default", "defaultRequest", "default request value % is greater than default limit value %"],
  ["min", "default", "default", "min value % is greater than default value %"],
  ["default", "max", "default", "default value % is greater than max value %"],
];

export function validateLimitRange({ spec }: LimitRange, problems: Problems): void {
  const types = new Set<string>();
  for (const [index, item] of (spec?.limits ?? []).entries()) {
    const at = `spec.limits[${index}]`;
    const { type } = item;
    problems.each(`${at}.type`, type, type ? qualifiedNameProblems(type) : []);
    if (type && !type.includes("/") && !["Pod", "Container", "PersistentVolumeClaim"].includes(type)) {
      problems.invalid(`${at}.type`, type, "must be a standard limit type or fully qualified");
    }
    if (types.has(type)) problems.duplicate(`${at}.type`, type);
    types.add(type);
    if (type === "Pod") {
      for (const key of ["default", "defaultRequest"] as const) {
        if (item[key] !== undefined) problems.forbidden(`${at}.${key}`, "may not be specified when `type` is 'Pod'");
      }
    }
    if (type === "PersistentVolumeClaim" && !item.min?.["storage"] && !item.max?.["storage"]) {
      const detail = "either minimum or maximum storage value is required, but neither was provided";
      problems.required(`${at}.limits`, detail);
    }
    validateAmounts(item, at, problems);
  }
}

function validateAmounts(item: LimitRangeItem, at: string, problems: Problems): void {
  const names = new Set(AMOUNTS.flatMap((key) => Object.keys(item[key] ?? {})));
  for (const name of names) {
    for (const key of AMOUNTS) {
      if (Object.hasOwn(item[key] ?? {}, name)) {
        problems.each(`${at}.${key}[${name}]`, name, resourceNameProblems(name, item.type === "Container"));
      }
    }
    const amounts: Amounts = Object.fromEntries(
      AMOUNTS.map((key) => {
        const text = ownValue(item[key] ?? {}, name);
        return [key, isQuantity(text) ? parseQuantity(text!) : undefined];
      }),
    );
    for (const [lower, upper, where, text] of ORDERED) {
      const [low, high] = [amounts[lower], amounts[upper]];
      if (low === undefined || high === undefined || low.cmp(high) <= 0) continue;
      const detail = text.replace("%", String(low)).replace("%", String(high));
      problems.invalid(`${at}.${where}[${name}]`, String(amounts[where]), detail);
    }
    validateRatio(amounts, `${at}.maxLimitRequestRatio[${name}]`, problems);
  }
}

function validateRatio({ maxLimitRequestRatio: ratio, min, max }: Amounts, at: string, problems: Problems): void {
  if (ratio === undefined) return;
  if (ratio.nanos < 1_000_000_000n) problems.invalid(at, String(ratio), `ratio ${ratio} is less than 1`);
  if (min === undefined || max === undefined || min.isZero) return;
  const largest = Number(max.nanos) / Number(min.nanos);
  if (Number(ratio.nanos) / 1e9 <= largest) return;
  problems.invalid(at, String(ratio), `ratio ${ratio} is greater than max/min = ${largest.toFixed(6)}`);
}

const CONTAINER_RESOURCES = new Set(["cpu", "memory", "ephemeral-storage"]);

/** Validates a resource name. Names without a domain prefix are reserved for standard Kubernetes resources. */
function resourceNameProblems(name: string, isContainer: boolean): string[] {
  const problems = qualifiedNameProblems(name);
  if (problems.length > 0 || !isContainer || name.includes("/")) return problems;
  if (CONTAINER_RESOURCES.has(name) || name.startsWith("hugepages-")) return [];
  return ["must be a standard resource for containers"];
}
