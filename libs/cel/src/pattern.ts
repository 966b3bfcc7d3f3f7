import { BoundedMap, ownValue } from "@trireme/base";
import { RE2JS, RE2JSException } from "re2js";

/** Maximum pattern length before and after expanding repetitions. Compiling takes about 2 µs per character. */
const MAX_PATTERN_LENGTH = 5000;
const MAX_EXPANDED_LENGTH = 20_000;
/** Largest compiled program size for which the regex engine caches automaton states. */
const CACHED_SIZE = 1000;
/** Maximum number of cached compiled patterns. Each takes about 20 kB. */
const CACHED_PATTERNS = 256;

/** A compiled RE2 regular expression. Matching time is always linear in the input length. */
export class Pattern {
  /** Relative cost per input character. A character takes about 100 ns, or up to 800 ns for complex patterns. */
  readonly weight: number;
  private readonly compiled: RE2JS;
  private readonly size: number;

  constructor(source: string) {
    this.compiled = RE2JS.compile(source);
    this.size = this.compiled.programSize();
    this.weight = 1 + this.size / 50;
  }

  /**
   * Returns the cost of matching `text`, in units of 100 ns. Automaton states are not cached for large patterns, so
   * each input character may create a new state.
   */
  costOf(text: string): number {
    const states = this.size > CACHED_SIZE ? Math.min(text.length, this.size) : 0;
    return text.length * this.weight + (states * this.size) / 4;
  }

  /** Returns whether the pattern matches any part of the text. */
  test(text: string): boolean {
    return this.compiled.test(text);
  }

  /** Replaces each match. The template can contain `$1`, `${1}`, `${name}` and `$$`. Unknown groups are empty. */
  replace(text: string, template: string): string {
    const matcher = this.compiled.matcher(text);
    const expand = (_: string, braced?: string, number?: string): string => {
      const name = braced ?? number;
      if (name === undefined) return "$";
      const index = ownValue(this.compiled.namedGroups(), name) ?? Number(name);
      return (index <= matcher.groupCount() && matcher.group(index)) || "";
    };
    let replaced = "";
    let end = 0;
    for (; matcher.find(); end = matcher.end()) {
      replaced += text.slice(end, matcher.start()) + template.replaceAll(/\$(?:\{(\w+)\}|(\d+)|\$)/g, expand);
    }
    return replaced + text.slice(end);
  }

  /** Yields each match in the text. */
  *matches(text: string): Generator<string> {
    const matcher = this.compiled.matcher(text);
    while (matcher.find()) yield matcher.group() ?? "";
  }
}

/** LRU cache of compiled patterns. */
const cache = new BoundedMap<string, Pattern>(CACHED_PATTERNS);

/** Compiles a regular expression, or returns the reason why it is invalid. Recently used patterns are cached. */
export function compilePattern(source: string): Pattern | string {
  const pattern = cache.get(source) ?? parse(source);
  if (typeof pattern === "string") return pattern;
  cache.set(source, pattern);
  return pattern;
}

function parse(source: string): Pattern | string {
  if (source.length > MAX_PATTERN_LENGTH) return `pattern is longer than ${MAX_PATTERN_LENGTH} characters`;
  if (expandedLength(source) > MAX_EXPANDED_LENGTH) return "expression too large";
  try {
    return new Pattern(source);
  } catch (error) {
    if (error instanceof RE2JSException) return error.message;
    throw error;
  }
}

const PART = /\\[pP]\{[^}]*\}|\\.|\[\^?\]?(?:\\.|[^\]\\])*\]|\{(\d+)(,?)(\d*)\}|[\s\S]/g;

/** Returns the number of characters and classes in a pattern after expanding repetitions such as `a{1,63}`. */
function expandedLength(source: string): number {
  // `groups` is a stack of lengths, one per open group. `last` is the length of the most recent repeatable item.
  const groups = [0];
  let last = 0;
  for (const [part, least, , most] of source.matchAll(PART)) {
    if (least !== undefined) {
      const times = Math.max(Number(least), Number(most || 0), 1);
      groups[groups.length - 1]! += last * (times - 1);
      last *= times;
    } else if (part === "(") {
      groups.push(0);
    } else if (part === ")" && groups.length > 1) {
      last = groups.pop()! + 2;
      groups[groups.length - 1]! += last;
    } else {
      last = 1;
      groups[groups.length - 1]!++;
    }
  }
  return groups.reduce((sum, length) => sum + length, 0);
}
