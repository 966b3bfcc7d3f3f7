import { type Resolution, type Zone, type ZoneRecord, resolve } from "./zone.ts";

/** Longest chain of ExternalName Services that refer to each other. Breaks cycles. */
const MAX_ALIASES = 8;

export interface Followed {
  readonly result: Resolution;
  /** A name outside of the zone whose addresses complete the response. */
  readonly target?: string;
}

/**
 * Looks up a name. For addresses, the response contains those of an ExternalName Service's target as well: the resolvers of C
 * libraries do not query for it. Pure.
 */
export function resolveWithAliases(zone: Zone, question: { readonly name: string; readonly type: string }): Followed {
  const first = resolve(zone, question);
  if (question.type !== "A" && question.type !== "AAAA") return { result: first };
  const chain: ZoneRecord[] = [];
  for (let result = first; ;) {
    const records = result.type === "records" ? result.records : [];
    const [alias] = records;
    if (alias?.type !== "CNAME" || chain.length === MAX_ALIASES) {
      if (chain.length === 0) return { result };
      return { result: { type: "records", records: [...chain, ...records], additionals: [] } };
    }
    chain.push(alias);
    result = resolve(zone, { name: alias.data, type: question.type });
    if (result.type !== "notzone") continue;
    return { result: { type: "records", records: chain, additionals: [] }, target: alias.data };
  }
}
