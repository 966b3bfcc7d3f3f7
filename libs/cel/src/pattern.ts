import { RE2JS, RE2JSException } from "re2js";

/** Limits on the length of a pattern, and on its length with all repetitions written out. Compiling takes 2 µs for each. */
const MAX_PATTERN_LENGTH = 5000;
const MAX_EXPANDED_LENGTH = 20_000;
/** Size of a compiled pattern up to which its states are cached. */
const CACHED_SIZE = 1000;
/** Compiled patterns kept for reuse. One takes about 20 kB. */
const CACHED_PATTERNS = 256;

/** A regular expression in RE2 syntax. Matching takes time linear in the text, for every pattern. */
export class Pattern {
  /** Work per character of text: about 100 ns for most patterns, and up to 800 ns for patterns that have many states. */
  readonly weight: number;
  private readonly compiled: RE2JS;
  private readonly size: number;

  constructor(source: string) {
    this.compiled = RE2JS.compile(source);
    this.size = this.compiled.programSize();
    this.weight = 1 + this.size / 50;
  }

  /** Returns the work of a test in units of 100 ns. The states of large patterns are not cached, so that each character may add one. */
  costOf(text: string): number {
    const states = this.size > CACHED_SIZE ? Math.min(text.length, this.size) : 0;
    return text.length * this.weight + (states * this.size) / 4;
  }

  /** Returns whether the pattern matches any part of the text. */
  test(text: string): boolean {
    return this.compiled.test(text);
  }

  /** Returns the matches in the text, one by one. */
  *matches(text: string): Generator<string> {
    const matcher = this.compiled.matcher(text);
    while (matcher.find()) yield matcher.group() ?? "";
  }
}

/** Least recently used first. */
const cache = new Map<string, Pattern>();

/** Compiles a regular expression, or returns the reason why it is invalid. Recently used patterns are cached. */
export function compilePattern(source: string): Pattern | string {
  const known = cache.get(source);
  if (known !== undefined) cache.delete(source);
  const pattern = known ?? parse(source);
  if (typeof pattern === "string") return pattern;
  cache.set(source, pattern);
  if (cache.size > CACHED_PATTERNS) cache.delete(cache.keys().next().value!);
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

/** Returns the number of characters and classes in a pattern if repetitions such as `a{1,63}` are written out. */
function expandedLength(source: string): number {
  // The lengths of the open groups, and of the part that a repetition applies to.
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
