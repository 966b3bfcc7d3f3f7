/**
 * Regular expressions in Ingress paths. The proxy matches them by backtracking, in threads that all namespaces share.
 * Only a subset of PCRE is accepted, for which the worst case can be computed from the expression.
 */
import type { RegexSource } from "./text.ts";

/** The proxy rejects requests with a longer path. As in ingress-nginx. */
export const MAX_REQUEST_PATH = 8192;
const MAX_LENGTH = 512;
/** Of nested groups. PCRE has a limit too. */
const MAX_DEPTH = 16;
/** A step compares one character. */
const MAX_STEPS = 500_000;

export interface PathRegex {
  /** The expression without anchor and flags. Literal punctuation is escaped as `\xNN`. */
  readonly source: RegexSource;
  /** Upper bound of the steps to match any path. */
  readonly steps: number;
}

interface Characters {
  readonly source: string;
  /** Set if only this character matches, in either case. */
  readonly literal?: string;
  readonly min: number;
  readonly max: number;
}

interface Group {
  readonly branches: Term[][];
  readonly isLookahead: boolean;
  isOptional: boolean;
}

type Term = Characters | Group | "$";

const CHARACTER = String.raw`\\[^A-Za-z\d]|[^\\[\]]`;
const CLASS_ITEM = new RegExp(String.raw`(\\[dwsDWS])|(${CHARACTER})(?:-(${CHARACTER}))?`, "gy");
const TOKEN = new RegExp(
  [
    String.raw`(?<open>\((?:\?[:=!])?)`,
    String.raw`(?<mark>\)\??|[|$])`,
    String.raw`(?:(?<any>\.|\\[dwsDWS])|\[(?<items>(?:\\.|[^\\\]])+)\]|(?<one>\\[^A-Za-z\d]|[^\\[\]{}*+?^]))` +
      String.raw`(?<repeat>(?:[*+?]|\{(?<from>\d{1,3})(?<to>,\d{0,3})?\})\??)?`,
  ].join("|"),
  "gy",
);

/** Parses an expression, or returns the reason why the proxy does not support it. */
export function parsePathRegex(text: string): PathRegex | string {
  if (text.length > MAX_LENGTH) return `a regular expression may have at most ${MAX_LENGTH} characters`;
  const parsed = /^\/[!-~]*$/.test(text) ? parse(text) : undefined;
  if (parsed === undefined) {
    return "the regular expression is invalid, or has a repeated group, a backreference, a lookbehind or a flag";
  }
  const { steps } = costOf([parsed.root], 1, [MATCH]);
  if (steps > MAX_STEPS) return "the regular expression may backtrack too much; use [^/]+ instead of .* before its end";
  return { source: parsed.source as RegexSource, steps };
}

function parse(text: string): { readonly root: Group; readonly source: string } | undefined {
  const root: Group = { branches: [[]], isLookahead: false, isOptional: false };
  const groups = [root];
  let source = "";
  let length = 0;
  for (const token of text.matchAll(TOKEN)) {
    const { mark, open, repeat = "" } = token.groups!;
    const group = groups.at(-1)!;
    const terms = group.branches.at(-1)!;
    length += token[0].length;
    source += open ?? mark ?? "";
    if (open !== undefined) {
      if (groups.length > MAX_DEPTH) return undefined;
      groups.push({ branches: [[]], isLookahead: /[=!]/.test(open), isOptional: false });
      terms.push(groups.at(-1)!);
    } else if (mark === "|") group.branches.push([]);
    else if (mark === "$") terms.push(mark);
    else if (mark !== undefined) {
      if (groups.pop() === root) return undefined;
      group.isOptional = mark === ")?";
    } else {
      const characters = charactersOf(token.groups!);
      if (characters === undefined || characters.min > characters.max) return undefined;
      terms.push(characters);
      source += characters.source + repeat;
    }
  }
  return length === text.length && groups.length === 1 ? { root, source: `(?:${source})` } : undefined;
}

function charactersOf({
  any,
  from,
  items,
  one,
  repeat = "",
  to,
}: Partial<Record<string, string>>): Characters | undefined {
  const min = Number(from ?? !/^[*?]/.test(repeat));
  const isUnbounded = to === "," || /^[*+]/.test(repeat);
  const max = isUnbounded ? MAX_REQUEST_PATH : Number(to?.slice(1) ?? from ?? 1);
  if (one !== undefined) return { source: escaped(one), literal: one.at(-1)!, min, max };
  const source = any ?? classOf(items!);
  return source === undefined ? undefined : { source, min, max };
}

function classOf(text: string): string | undefined {
  const body = text.replace(/^\^/, "");
  const items = [...body.matchAll(CLASS_ITEM)];
  const isOrdered = items.every(([, , first, last]) => last === undefined || first!.at(-1)! <= last.at(-1)!);
  if (body === "" || !isOrdered || items.map(([item]) => item).join("") !== body) return undefined;
  const parts = items.map(([, named, first, last]) => named ?? escaped(first!) + (last ? `-${escaped(last)}` : ""));
  return `[${body === text ? "" : "^"}${parts.join("")}]`;
}

/** Escapes a character, which may have a backslash before it. */
function escaped(text: string): string {
  const character = text.at(-1)!;
  return /[\w/]/.test(character) ? character : String.raw`\x${character.codePointAt(0)!.toString(16)}`;
}

/** The start of the rest of an expression: a literal character or one of the constants below. */
type Start = string;
const MATCH = "match";
const END_OF_PATH = "end";
const UNKNOWN = "unknown";

function startsOf(terms: readonly Term[], after: readonly Start[]): readonly Start[] {
  return terms.reduceRight((next, term) => {
    if (term === "$") return [END_OF_PATH];
    if ("source" in term) return [...new Set([term.literal ?? UNKNOWN, ...(term.min === 0 ? next : [])])];
    if (term.isLookahead) return [UNKNOWN];
    return [
      ...new Set([...term.branches.flatMap((branch) => startsOf(branch, next)), ...(term.isOptional ? next : [])]),
    ];
  }, after);
}

/** Returns the steps to try the terms `entries` times, and how often the matcher can continue after them. */
function costOf(terms: readonly Term[], entries: number, after: readonly Start[]): { steps: number; exits: number } {
  const following = [after];
  for (const term of terms.slice(1).toReversed()) following.push(startsOf([term], following.at(-1)!));
  let steps = 0;
  let exits = entries;
  for (const term of terms) {
    const next = following.pop()!;
    steps += exits;
    if (term === "$") continue;
    if ("branches" in term) {
      const costs = term.branches.map((branch) => costOf(branch, exits, term.isLookahead ? [UNKNOWN] : next));
      const branchExits = costs.reduce((sum, cost) => sum + cost.exits, term.isOptional ? exits : 0);
      steps += costs.reduce((sum, cost) => sum + cost.steps, branchExits);
      if (!term.isLookahead) exits = branchExits;
    } else if (term.min === term.max || next.every((start) => start === MATCH)) {
      // A repetition at the end of the expression runs to its maximum only once.
      steps += exits * Math.max(0, term.min - 1);
    } else {
      // Backtracking tries the start of the rest after each length, but gets further only if both can match a character.
      steps += exits * term.max * next.length;
      const own = new RegExp(term.source, "i");
      if (next.some((start) => start === UNKNOWN || (start.length === 1 && own.test(start)))) {
        exits *= term.max - term.min + 1;
      }
    }
    if (steps > MAX_STEPS) return { steps, exits: 1 };
  }
  return { steps, exits };
}
