import { ownValue } from "@trireme/base";
import { behavior } from "../../../behavior/behavior.ts";
import { AGE, CREATED_AT, NAME, printer, text } from "../../../behavior/column.ts";
import { immutable } from "../../../behavior/metadata.ts";
import type { Problems } from "../../../values/field-error.ts";
import { qualifiedNameProblems } from "../../../values/names.ts";
import { type Quantity, isQuantity, parseQuantity } from "../../../values/quantity.ts";
import { LIMITRANGES, RESOURCEQUOTAS } from "../resources.ts";
import type { LimitRange, LimitRangeItem, ResourceQuota, ResourceQuotaSpec } from "./schema.ts";
import { QUOTA_SCOPES } from "./scopes.ts";

/**
 * Equivalent to SetDefaults_LimitRangeItem in Kubernetes: for containers, `default` falls back to `max`, and
 * `defaultRequest` falls back to `default`, then `min`.
 */
function defaultLimitRange({ spec }: LimitRange): void {
  for (const item of spec?.limits ?? []) {
    if (item.type !== "Container") continue;
    inherit(item, "default", item.max);
    inherit(item, "defaultRequest", item.default);
    inherit(item, "defaultRequest", item.min);
  }
}

function inherit(item: LimitRangeItem, key: "default" | "defaultRequest", from: Record<string, string> = {}): void {
  if (Object.keys(from).length > 0) item[key] = { ...from, ...item[key] };
}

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

function validateLimitRange({ spec }: LimitRange, problems: Problems): void {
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
      const low = amounts[lower];
      const high = amounts[upper];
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

const COMPUTE = new Set(["cpu", "limits.cpu", "limits.memory", "memory", "requests.cpu", "requests.memory"]);
const COUNTS = new Set([
  "configmaps",
  "persistentvolumeclaims",
  "pods",
  "replicationcontrollers",
  "resourcequotas",
  "secrets",
  "services",
  "services.loadbalancers",
  "services.nodeports",
]);
const STORAGE = new Set([
  "ephemeral-storage",
  "limits.ephemeral-storage",
  "requests.ephemeral-storage",
  "requests.storage",
]);

/** Mutually exclusive scopes. */
const CONFLICTS = [
  ["BestEffort", "NotBestEffort"],
  ["Terminating", "NotTerminating"],
] as const;

function validateResourceQuota({ spec }: ResourceQuota, problems: Problems): void {
  for (const [name, amount] of Object.entries(spec?.hard ?? {})) {
    const at = `spec.hard[${name}]`;
    const errors = qualifiedNameProblems(name);
    problems.each(at, name, errors);
    if (errors.length === 0 && !isQuotaResource(name)) {
      problems.invalid(at, name, "must be a standard resource for quotas");
    }
    if (!isQuantity(amount)) continue;
    const { nanos } = parseQuantity(amount);
    if (nanos < 0n) problems.invalid(at, amount, "must be greater than or equal to 0");
    if ((COUNTS.has(name) || name.startsWith("count/")) && nanos % 1_000_000_000n !== 0n) {
      problems.invalid(at, amount, "must be an integer");
    }
  }
  const scopes = spec?.scopes ?? [];
  validateScopes(scopes, "spec.scopes", spec, problems);
  const selected = spec?.scopeSelector?.matchExpressions ?? [];
  const path = "spec.scopeSelector.matchExpressions";
  const names = selected.map(({ scopeName }) => scopeName);
  validateScopes(names.filter(isScope), path, spec, problems);
  for (const { scopeName, operator, values = [] } of selected) {
    // As in Kubernetes, the paths of these errors have no index.
    if (!isScope(scopeName)) problems.invalid(`${path}.scopeName`, scopeName, "unsupported scope");
    else if (scopeName !== "PriorityClass" && scopeName !== "VolumeAttributesClass" && operator !== "Exists") {
      problems.invalid(
        `${path}.operator`,
        operator,
        "must be 'Exists' unless the scope is PriorityClass or VolumeAttributesClass",
      );
    } else if (operator === "In" || operator === "NotIn") {
      const detail = "must be at least one value when `operator` is 'In' or 'NotIn' for scope selector";
      if (values.length === 0) problems.required(`${path}.values`, detail);
    } else if (operator === "Exists" || operator === "DoesNotExist") {
      const detail = "must be no value when `operator` is 'Exists' or 'DoesNotExist' for scope selector";
      if (values.length > 0) problems.invalid(`${path}.values`, values, detail);
    } else problems.invalid(`${path}.operator`, operator, "not a valid selector operator");
  }
}

function validateResourceQuotaUpdate({ spec }: ResourceQuota, { spec: old }: ResourceQuota, problems: Problems): void {
  immutable("spec.scopes", (spec?.scopes ?? []).toSorted(), (old?.scopes ?? []).toSorted(), problems);
}

const isScope = (name: string): boolean => (QUOTA_SCOPES as readonly string[]).includes(name);

function isQuotaResource(name: string): boolean {
  if (name.includes("/")) return true;
  return COMPUTE.has(name) || COUNTS.has(name) || STORAGE.has(name) || /^(requests\.)?hugepages-/.test(name);
}

/** Returns whether a quota with this scope may track the resource. Only standard resources are restricted. */
function isInScope(name: string, scope: string): boolean {
  if (name.includes("/")) return true;
  if (scope === "VolumeAttributesClass") return name === "persistentvolumeclaims" || name === "requests.storage";
  return name === "pods" || (scope !== "BestEffort" && COMPUTE.has(name));
}

function validateScopes(
  scopes: readonly string[],
  at: string,
  spec: ResourceQuotaSpec | undefined,
  problems: Problems,
): void {
  const resources = Object.keys(spec?.hard ?? {});
  for (const scope of new Set(scopes)) {
    if (!isScope(scope)) problems.invalid(at, scopes, "unsupported scope");
    else if (resources.some((name) => !isInScope(name, scope))) {
      problems.invalid(at, scopes, "unsupported scope applied to resource");
    }
  }
  for (const pair of CONFLICTS) {
    if (pair.every((scope) => scopes.includes(scope))) problems.invalid(at, scopes, "conflicting scopes");
  }
}

const limitRangePrinter = printer([NAME, CREATED_AT]);

/** Formats `name: used/hard` for the `limits.*` resources if `ofLimits` is set, otherwise for all other resources. */
const quotaCell =
  (ofLimits: boolean) =>
  ({ status }: ResourceQuota): string =>
    Object.entries(status?.hard ?? {})
      .filter(([name]) => name.startsWith("limits.") === ofLimits)
      .toSorted(([a], [b]) => (a < b ? -1 : 1))
      .map(([name, hard]) => `${name}: ${ownValue(status?.used, name) ?? "0"}/${hard}`)
      .join(", ");

const resourceQuotaPrinter = printer<ResourceQuota>([
  NAME,
  text("Request", "Used and allowed requests and numbers of objects.", quotaCell(false)),
  text("Limit", "Used and allowed limits.", quotaCell(true)),
  AGE,
]);

export const CORE_QUOTA_BEHAVIORS = [
  behavior(LIMITRANGES, { defaults: defaultLimitRange, validate: validateLimitRange, printer: limitRangePrinter }),
  behavior(RESOURCEQUOTAS, {
    validate: validateResourceQuota,
    validateUpdate: validateResourceQuotaUpdate,
    printer: resourceQuotaPrinter,
  }),
];
