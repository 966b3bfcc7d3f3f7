/** Compares permissions (Kubernetes' `component-helpers/auth/rbac/validation`). */
import type { PolicyRule } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { ALL, pathMatches } from "./rules.ts";

/**
 * Maximum number of comparisons per check. A rule allows every combination of its verbs, groups, resources and names,
 * so small roles can expand to millions of permissions. Typical roles need a few thousand comparisons.
 */
const MAX_COMPARISONS = 5_000_000;

/**
 * Returns the permissions in `wanted` that `held` does not grant, one verb and resource or path each. Throws Forbidden
 * if there are too many combinations.
 */
export function uncovered(held: readonly PolicyRule[], wanted: readonly PolicyRule[]): PolicyRule[] {
  const rules = held.map((rule) => new HeldRule(rule));
  let left = MAX_COMPARISONS;
  const isCovered = (rule: PolicyRule): boolean =>
    rules.some((one) => {
      left -= one.costOf(rule);
      if (left < 0) throw tooManyCombinations();
      return one.covers(rule);
    });
  // Fast path: a requested rule is usually covered entirely by a single held rule.
  const missing = wanted.filter((rule) => !isCovered(rule));
  const count = missing.reduce((sum, rule) => sum + countPieces(rule), 0);
  if (count > left) throw tooManyCombinations();
  return missing.flatMap(pieces).filter((piece) => !isCovered(piece));
}

function tooManyCombinations(): TriremeError {
  const message =
    "the rules have too many combinations of verbs, groups, resources and names to compare them with the user's permissions; split the role";
  return new TriremeError("Forbidden", message);
}

const lengthOf = (list: readonly string[] | undefined): number => list?.length ?? 0;

function countPieces({ verbs, nonResourceURLs, apiGroups, resources, resourceNames }: PolicyRule): number {
  const onResources = lengthOf(apiGroups) * lengthOf(resources) * Math.max(1, lengthOf(resourceNames));
  return verbs.length * (lengthOf(nonResourceURLs) + onResources);
}

/** Splits a rule into rules with one verb and one resource or path each. */
function pieces(rule: PolicyRule): PolicyRule[] {
  const out: PolicyRule[] = [];
  for (const verb of rule.verbs) {
    for (const url of rule.nonResourceURLs ?? []) out.push({ verbs: [verb], nonResourceURLs: [url] });
    for (const group of rule.apiGroups ?? []) {
      for (const resource of rule.resources ?? []) {
        const piece = { verbs: [verb], apiGroups: [group], resources: [resource] };
        const names = rule.resourceNames ?? [];
        if (names.length === 0) out.push(piece);
        for (const name of names) out.push({ ...piece, resourceNames: [name] });
      }
    }
  }
  return out;
}

/** A rule that the user holds, indexed for fast lookups. */
class HeldRule {
  private readonly verbs: ReadonlySet<string>;
  private readonly groups: ReadonlySet<string>;
  private readonly resources: ReadonlySet<string>;
  private readonly names: ReadonlySet<string>;
  private readonly urls: readonly string[];

  constructor({ verbs, apiGroups, resources, resourceNames, nonResourceURLs = [] }: PolicyRule) {
    this.verbs = new Set(verbs);
    this.groups = new Set(apiGroups);
    this.resources = new Set(resources);
    this.names = new Set(resourceNames);
    this.urls = nonResourceURLs;
  }

  /** Returns an upper bound on the number of comparisons that {@link covers} makes for a rule. */
  costOf({ verbs, nonResourceURLs, apiGroups, resources, resourceNames }: PolicyRule): number {
    const onResources = lengthOf(apiGroups) + lengthOf(resources) + lengthOf(resourceNames);
    return verbs.length + onResources + lengthOf(nonResourceURLs) * this.urls.length;
  }

  covers({ verbs, nonResourceURLs = [], apiGroups = [], resources = [], resourceNames = [] }: PolicyRule): boolean {
    if (!hasAll(this.verbs, verbs)) return false;
    if (nonResourceURLs.some((url) => !this.urls.some((pattern) => pathMatches(pattern, url)))) return false;
    if (apiGroups.length === 0 || resources.length === 0) return true;
    const allNames =
      this.names.size === 0 || (resourceNames.length > 0 && resourceNames.every((n) => this.names.has(n)));
    return allNames && hasAll(this.groups, apiGroups) && resources.every((one) => this.hasResource(one));
  }

  private hasResource(wanted: string): boolean {
    if (this.resources.has(ALL) || this.resources.has(wanted)) return true;
    const slash = wanted.indexOf("/");
    return slash !== -1 && this.resources.has(`*${wanted.slice(slash)}`);
  }
}

function hasAll(values: ReadonlySet<string>, wanted: readonly string[]): boolean {
  return values.has(ALL) || wanted.every((one) => values.has(one));
}

/** Formats rules as Kubernetes does, merging the verbs for each resource. */
export function describeRules(rules: readonly PolicyRule[]): string[] {
  const simple = new Map<string, PolicyRule>();
  const rest: PolicyRule[] = [];
  for (const rule of rules) {
    if (rule.resourceNames !== undefined || rule.nonResourceURLs !== undefined) {
      rest.push(rule);
      continue;
    }
    const key = `${rule.apiGroups![0]}/${rule.resources![0]}`;
    const known = simple.get(key);
    if (known === undefined) simple.set(key, { ...rule, verbs: [...rule.verbs] });
    else known.verbs.push(...rule.verbs);
  }
  return [...new Set([...simple.values(), ...rest].map(compact))].toSorted();
}

function compact(rule: PolicyRule): string {
  const parts: [string, readonly string[] | undefined][] = [
    ["APIGroups", rule.apiGroups],
    ["Resources", rule.resources],
    ["NonResourceURLs", rule.nonResourceURLs],
    ["ResourceNames", rule.resourceNames],
    ["Verbs", rule.verbs],
  ];
  const present = parts.filter(([, values]) => values !== undefined && values.length > 0);
  return `{${present.map(([name, values]) => `${name}:${quoted(values!)}`).join(", ")}}`;
}

/** Formats strings as Go does: `["a" "b"]`. */
export function quoted(texts: readonly string[]): string {
  return `[${texts.map((text) => JSON.stringify(text)).join(" ")}]`;
}
