import { type Resolution, type Zone, type ZoneRecord, resolve } from "./zone.ts";

/** Maximum length of a CNAME chain of ExternalName Services. Guards against cycles. */
const MAX_ALIASES = 8;

export interface Followed {
  readonly result: Resolution;
  /** An out-of-zone CNAME target that must be resolved upstream to complete the response. */
  readonly target?: string;
}

/** Looks up a name. A and AAAA queries follow ExternalName CNAMEs, because libc resolvers do not follow them. */
export function resolveWithAliases(
  zone: Zone,
  question: { readonly name: string; readonly type: string },
  source = "",
): Followed {
  const first = resolve(zone, question, source);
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
