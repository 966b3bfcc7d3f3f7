import { searchAccepted } from "../network/search-accepted.ts";
import type { RuleGroups } from "./rule-cache.ts";
import type { PortRule } from "./service-rules.ts";

/** The rules of one Service. */
interface Group {
  readonly key: string;
  readonly rules: readonly PortRule[];
}

/**
 * Finds the Services whose rules nft rejects, and omits them until their rules change. This is defensive: no known
 * input triggers it.
 */
export class AcceptedRules {
  /** Rules of the rejected Services. */
  private rejected = new Map<string, string>();

  /** Filters out rules that nft is known to reject. Unchanged groups keep their array identity. */
  knownGroups(groups: RuleGroups): RuleGroups {
    return this.rejected.size === 0 ? groups : onlyRules(groups, this.known([...groups.values()].flat()));
  }

  /** Filters out rules that nft is known to reject. */
  known(rules: readonly PortRule[]): readonly PortRule[] {
    if (this.rejected.size === 0) return rules;
    const groups = groupsOf(rules);
    this.rejected = new Map(
      groups.flatMap(({ key, rules: own }) => {
        const text = this.rejected.get(key);
        return text !== undefined && text === JSON.stringify(own) ? [[key, text]] : [];
      }),
    );
    return groups.filter(({ key }) => !this.rejected.has(key)).flatMap((group) => group.rules);
  }

  /**
   * Returns the accepted rules and the keys of the rejected Services. Returns undefined if nft rejects even an empty
   * table, in which case no Service is at fault.
   */
  async search(
    rules: readonly PortRule[],
    accepts: (rules: readonly PortRule[]) => Promise<boolean>,
  ): Promise<{ readonly rules: PortRule[]; readonly rejected: string[] } | undefined> {
    const rulesOf = (groups: readonly Group[]): PortRule[] => groups.flatMap((group) => group.rules);
    const found = await searchAccepted(groupsOf(rules), (groups) => accepts(rulesOf(groups)));
    if (found === undefined) return undefined;
    for (const { key, rules: own } of found.rejected) this.rejected.set(key, JSON.stringify(own));
    return { rules: rulesOf(found.accepted), rejected: [...found.rejected, ...found.skipped].map(({ key }) => key) };
  }
}

/** Returns the groups with only the given rules. */
export function onlyRules(groups: RuleGroups, rules: readonly PortRule[]): RuleGroups {
  const kept = new Set(rules);
  return new Map(
    [...groups].map(([key, own]) => [key, own.every((rule) => kept.has(rule)) ? own : own.filter((r) => kept.has(r))]),
  );
}

function groupsOf(rules: readonly PortRule[]): Group[] {
  const groups = Map.groupBy(rules, ({ key }) => key.slice(0, key.lastIndexOf(":")));
  return [...groups].map(([key, own]) => ({ key, rules: own }));
}
