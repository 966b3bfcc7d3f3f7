/** Label and field selectors, in the syntax of `kubectl -l` and `--field-selector` and as `LabelSelector` objects. */
import { TriremeError, ownValue } from "@trireme/base";
import { labelValueProblems, qualifiedNameProblems } from "../values/names.ts";
import { shorten } from "../values/shorten.ts";
import { type LabelOperator, type LabelRequirement, type Labels, SelectorMatcher } from "./selector-matcher.ts";

export type { LabelOperator, LabelRequirement, Labels } from "./selector-matcher.ts";

/** The fields of a `LabelSelector` that matching uses. Typed LabelSelectors are assignable to it. */
export interface LabelSelectorShape {
  readonly matchLabels?: Readonly<Record<string, string>> | undefined;
  readonly matchExpressions?:
    | readonly { readonly key: string; readonly operator: string; readonly values?: readonly string[] | undefined }[]
    | undefined;
}

/** One comma-separated term of a field selector. */
export interface FieldRequirement {
  readonly field: string;
  readonly op: "=" | "!=";
  readonly value: string;
}

/** Parses a label selector. The empty string selects everything. Throws BadRequest if the selector is malformed. */
export function parseLabelSelector(text: string): LabelRequirement[] {
  return new LabelSelectorParser(text).parse();
}

class LabelSelectorParser {
  private readonly text: string;
  private readonly tokens: readonly Token[];
  private at = 0;

  constructor(text: string) {
    this.text = text;
    this.tokens = tokenize(text);
  }

  parse(): LabelRequirement[] {
    const requirements: LabelRequirement[] = [];
    if (this.tokens.length === 0) return requirements;
    for (;;) {
      requirements.push(this.requirement());
      const token = this.tokens[this.at];
      if (token === undefined) return requirements;
      if (token.text !== ",") this.fail(`found '${token.text}', expected ','`);
      this.at += 1;
      if (this.at === this.tokens.length) this.fail("found end of text, expected a label key after ','");
    }
  }

  private fail(why: string): never {
    return refuse(this.text, why);
  }

  private word(expected: string): string {
    const token = this.tokens[this.at];
    if (token?.kind !== "word") return this.fail(`found '${token?.text ?? "end of text"}', expected ${expected}`);
    this.at += 1;
    return token.text;
  }

  private requirement(): LabelRequirement {
    if (this.tokens[this.at]?.text === "!") {
      this.at += 1;
      return { key: this.key(), op: "!", values: [] };
    }
    const key = this.key();
    const token = this.tokens[this.at];
    if (token === undefined || token.text === ",") return { key, op: "exists", values: [] };
    this.at += 1;
    switch (token.text) {
      case "=":
      case "==":
        return { key, op: "=", values: [this.single()] };
      case "!=":
        return { key, op: "!=", values: [this.single()] };
      case "in":
      case "notin":
        return { key, op: token.text, values: this.set() };
      case ">":
      case "<": {
        const value = this.single();
        if (!/^-?\d+$/.test(value)) this.fail(`'${value}' after '${token.text}' must be an integer`);
        return { key, op: token.text, values: [value] };
      }
      default:
        return this.fail(`found '${token.text}', expected: in, notin, =, ==, !=, gt, lt`);
    }
  }

  private key(): string {
    const key = this.word("a label key");
    if (qualifiedNameProblems(key).length > 0) this.fail(`'${key}' is not a valid label key`);
    return key;
  }

  private value(): string {
    const value = this.word("a label value");
    if (labelValueProblems(value).length > 0) this.fail(`'${value}' is not a valid label value`);
    return value;
  }

  private single(): string {
    const token = this.tokens[this.at];
    return token === undefined || token.text === "," ? "" : this.value();
  }

  private set(): string[] {
    const open = this.tokens[this.at]?.text;
    if (open !== "(") this.fail(`found '${open ?? "end of text"}', expected '('`);
    this.at += 1;
    const values: string[] = [];
    for (;;) {
      const token = this.tokens[this.at];
      // As in Kubernetes, `(a,)` contains an empty value.
      values.push(token?.text === "," || token?.text === ")" ? "" : this.value());
      const next = this.tokens[this.at];
      this.at += 1;
      if (next?.text === ")") return values;
      if (next?.text !== ",") this.fail(`found '${next?.text ?? "end of text"}', expected ',' or ')'`);
    }
  }
}

/** Cache of compiled selectors, keyed by object identity. Selectors must not be mutated after first use. */
const matchers = new WeakMap<object, SelectorMatcher>();

function matcherOf(selector: object, requirementsOf: () => readonly LabelRequirement[]): SelectorMatcher {
  let matcher = matchers.get(selector);
  if (matcher === undefined) {
    matcher = new SelectorMatcher(requirementsOf());
    matchers.set(selector, matcher);
  }
  return matcher;
}

/** Returns whether labels meet all requirements. */
export function requirementsMatch(requirements: readonly LabelRequirement[], labels: Labels): boolean {
  return matcherOf(requirements, () => requirements).matches(labels);
}

/** Returns whether labels match a `LabelSelector`. An empty selector matches everything, an absent one nothing. */
export function labelSelectorMatches(selector: LabelSelectorShape | undefined | null, labels: Labels): boolean {
  if (selector === undefined || selector === null) return false;
  return matcherOf(selector, () => labelSelectorRequirements(selector)).matches(labels);
}

/** Returns the requirements of a `LabelSelector`, sorted by key as in Kubernetes' output. */
export function labelSelectorRequirements(selector: LabelSelectorShape | undefined | null): LabelRequirement[] {
  const fromLabels = Object.entries(selector?.matchLabels ?? {}).map(([key, value]): LabelRequirement => ({
    key,
    op: "=",
    values: [value],
  }));
  const all = [...fromLabels, ...(selector?.matchExpressions ?? []).map(fromExpression)];
  return all.toSorted((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0));
}

/** Formats a selector such as `app=web,tier in (a,b),!old`. An empty selector is an empty string. */
export function formatLabelSelector(
  selector: LabelSelectorShape | readonly LabelRequirement[] | undefined | null,
): string {
  const requirements = isRequirements(selector) ? selector : labelSelectorRequirements(selector);
  return requirements.map(formatRequirement).join(",");
}

/** Parses a field selector such as `spec.nodeName=a,status.phase!=Failed`. Throws BadRequest if it is malformed. */
export function parseFieldSelector(text: string): FieldRequirement[] {
  return splitEscaped(text).map((term) => {
    const match = /^\s*([A-Za-z0-9_.[\]/-]+)\s*(!=|==|=)(.*)$/s.exec(term);
    if (match === null) refuse(text, `'${term}' is not of the form field=value or field!=value`, "field");
    const [, field = "", op, raw = ""] = match!;
    const value = raw.trim().replaceAll(/\\([\\,=])/g, "$1");
    return { field, op: op === "!=" ? "!=" : "=", value };
  });
}

/** Returns whether all requirements are met. `get` returns undefined for absent fields. */
export function fieldsMatch(
  requirements: readonly FieldRequirement[],
  get: (field: string) => string | undefined,
): boolean {
  return requirements.every(({ field, op, value }) => ((get(field) ?? "") === value) === (op === "="));
}

interface Token {
  readonly kind: "word" | "operator";
  readonly text: string;
}

function tokenize(text: string): Token[] {
  const tokens: Token[] = [];
  const pattern = /\s*(?:(==|!=|=|!|<|>|\(|\)|,)|([^\s=!<>(),]+))/y;
  const source = text.trimEnd();
  let end = 0;
  while (end < source.length) {
    pattern.lastIndex = end;
    const match = pattern.exec(source);
    if (match === null) return refuse(text, `unexpected character '${source.slice(end).trimStart()[0]}'`);
    tokens.push(match[1] === undefined ? { kind: "word", text: match[2]! } : { kind: "operator", text: match[1] });
    end = pattern.lastIndex;
  }
  return tokens;
}

function splitEscaped(text: string): string[] {
  const terms: string[] = [];
  let term = "";
  for (let i = 0; i < text.length; i++) {
    const char = text[i]!;
    if (char === "\\") {
      term += char + (text[i + 1] ?? "");
      i += 1;
    } else if (char === ",") {
      terms.push(term);
      term = "";
    } else {
      term += char;
    }
  }
  terms.push(term);
  return terms.filter((one) => one.trim() !== "");
}

const EXPRESSION_OPERATORS: Readonly<Record<string, LabelOperator>> = {
  In: "in",
  NotIn: "notin",
  Exists: "exists",
  DoesNotExist: "!",
  Gt: ">",
  Lt: "<",
};

function fromExpression(expression: {
  readonly key: string;
  readonly operator: string;
  readonly values?: readonly string[] | undefined;
}): LabelRequirement {
  const op = ownValue(EXPRESSION_OPERATORS, expression.operator);
  if (op === undefined) {
    throw new TriremeError("BadRequest", `"${expression.operator}" is not a valid label selector operator`);
  }
  return { key: expression.key, op, values: expression.values ?? [] };
}

function formatRequirement({ key, op, values }: LabelRequirement): string {
  if (op === "exists") return key;
  if (op === "!") return `!${key}`;
  if (op === "in" || op === "notin") return `${key} ${op} (${values.toSorted().join(",")})`;
  return `${key}${op}${values[0] ?? ""}`;
}

function isRequirements(value: unknown): value is readonly LabelRequirement[] {
  return Array.isArray(value);
}

function refuse(text: string, why: string, kind = "label"): never {
  throw new TriremeError("BadRequest", `unable to parse ${kind} selector "${shorten(text)}": ${shorten(why)}`);
}
