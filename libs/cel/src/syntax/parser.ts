import type { Entry, Expression } from "./expression.ts";
import { RESERVED, type Token, tokenize } from "./lexer.ts";
import { SourceError } from "./problem.ts";

/** Limits that bound the time and stack depth of parsing, type checking and evaluation. */
const MAX_SOURCE = 100_000;
const MAX_DEPTH = 250;

/** Binary operators by precedence, lowest first. `&&` and `||` take any number of operands. */
const LEVELS: readonly (readonly string[])[] = [
  ["||"],
  ["&&"],
  ["<", "<=", ">=", ">", "==", "!=", "in"],
  ["+", "-"],
  ["*", "/", "%"],
];

/** Parses an expression. Throws a {@link SourceError} on a syntax error. */
export function parse(source: string): Expression {
  if (source.length > MAX_SOURCE) {
    throw new SourceError(`expression code point size exceeds limit: size: ${source.length}, limit ${MAX_SOURCE}`, 0);
  }
  const parser = new Parser(tokenize(source));
  const expression = parser.expression();
  parser.expectEnd();
  return expression;
}

class Parser {
  private readonly tokens: readonly Token[];
  private position = 0;
  private depth = 0;

  constructor(tokens: readonly Token[]) {
    this.tokens = tokens;
  }

  expression(): Expression {
    return this.nested(() => {
      const condition = this.binary(0);
      const { at } = this.token;
      if (!this.accept("?")) return condition;
      const whenTrue = this.binary(0);
      this.expect(":");
      return { kind: "call", name: "_?_:_", args: [condition, whenTrue, this.expression()], at };
    });
  }

  expectEnd(): void {
    if (this.token.type !== "end") this.unexpected();
  }

  private get token(): Token {
    return this.tokens[this.position]!;
  }

  private nested<T>(parse: () => T): T {
    if (++this.depth > MAX_DEPTH) {
      throw new SourceError(`expression recursion limit exceeded: ${MAX_DEPTH}`, this.token.at);
    }
    const result = parse();
    this.depth--;
    return result;
  }

  private unexpected(expected?: string): never {
    const { text, at } = this.token;
    const hint = expected === undefined ? "" : `, expected '${expected}'`;
    throw new SourceError(`Syntax error: unexpected '${text}'${hint}`, at);
  }

  private is(text: string): boolean {
    return this.token.type === "symbol" && this.token.text === text;
  }

  private accept(text: string): boolean {
    if (!this.is(text)) return false;
    this.position++;
    return true;
  }

  private expect(text: string): void {
    if (!this.accept(text)) this.unexpected(text);
  }

  private binary(level: number): Expression {
    const operators = LEVELS[level];
    if (operators === undefined) return this.unary();
    let left = this.binary(level + 1);
    for (let length = 0; this.token.type === "symbol" && operators.includes(this.token.text); length++) {
      const { text, at } = this.token;
      this.position++;
      const right = this.binary(level + 1);
      const name = text === "in" ? "@in" : `_${text}_`;
      if (level < 2 && left.kind === "call" && left.name === name && length > 0) {
        (left.args as Expression[]).push(right);
      } else {
        left = { kind: "call", name, args: [left, right], at };
      }
      if (level >= 2 && length > MAX_DEPTH) throw new SourceError("expression has too many chained operators", at);
    }
    return left;
  }

  private unary(): Expression {
    const { text, at } = this.token;
    if (!this.is("!") && !this.is("-")) return this.member(this.primary());
    this.position++;
    const next = this.token;
    if (text === "-" && next.type === "literal" && (typeof next.value === "bigint" || typeof next.value === "number")) {
      this.position++;
      return this.member({ kind: "literal", value: -next.value, at });
    }
    const operand = this.nested(() => this.unary());
    return { kind: "call", name: text === "!" ? "!_" : "-_", args: [operand], at };
  }

  private member(start: Expression): Expression {
    let operand = start;
    for (let length = 0; ; length++) {
      const { at } = this.token;
      if (length > MAX_DEPTH) throw new SourceError("expression has too many chained field selections", at);
      if (this.accept(".?")) {
        operand = { kind: "select", operand, field: this.name(true), isOptional: true, at };
      } else if (this.accept(".")) {
        const nameAt = this.token.at;
        const name = this.name(true);
        operand = this.is("(")
          ? { kind: "call", target: operand, name, args: this.args(), at: nameAt }
          : { kind: "select", operand, field: name, isOptional: false, at };
      } else if (this.is("[") || this.is("[?")) {
        const name = this.is("[") ? "_[_]" : "_[?_]";
        this.position++;
        operand = { kind: "call", name, args: [operand, this.expression()], at };
        this.expect("]");
      } else {
        return operand;
      }
    }
  }

  /** Consumes an identifier. Reserved words are allowed if `isField` is set. */
  private name(isField = false): string {
    const { type, text, at } = this.token;
    if (type !== "identifier" || (text.startsWith("`") && !isField)) this.unexpected("identifier");
    if (!isField && RESERVED.has(text)) throw new SourceError(`reserved identifier: ${text}`, at);
    this.position++;
    return text.replaceAll("`", "");
  }

  private args(): Expression[] {
    this.expect("(");
    const args: Expression[] = [];
    while (!this.is(")")) {
      args.push(this.expression());
      if (!this.accept(",")) break;
    }
    this.expect(")");
    return args;
  }

  private primary(): Expression {
    const { type, at, value } = this.token;
    if (type === "literal") {
      this.position++;
      if (typeof value === "bigint" && value === 2n ** 63n) throw new SourceError("invalid int literal", at);
      return { kind: "literal", value: value!, at };
    }
    if (this.accept("(")) {
      const expression = this.expression();
      this.expect(")");
      return expression;
    }
    if (this.accept("[")) return { kind: "list", entries: this.entries("]"), at };
    // `[?x]` starts with the same token as an optional index.
    if (this.accept("[?")) return { kind: "list", entries: this.entries("]", undefined, true), at };
    if (this.accept("{")) return { kind: "map", entries: this.entries("}", () => this.expression()), at };
    this.accept(".");
    const name = this.name();
    if (this.is("(")) return { kind: "call", name, args: this.args(), at };
    return this.initializer(name) ?? { kind: "identifier", name, at };
  }

  /** Parses the rest of `a.b{field: value}` after `a`. Consumes nothing if no brace follows the qualified name. */
  private initializer(first: string): Expression | undefined {
    const start = this.position;
    let name = first;
    while (this.is(".") && this.tokens[this.position + 1]!.type === "identifier") {
      this.position++;
      name += `.${this.name(true)}`;
    }
    const { at } = this.token;
    if (this.accept("{")) {
      const field = (): Expression => ({ kind: "literal", at: this.token.at, value: this.name(true) });
      return { kind: "object", name, entries: this.entries("}", field), at };
    }
    this.position = start;
    return undefined;
  }

  private entries(end: string, readKey?: () => Expression, firstIsOptional = false): Entry[] {
    const entries: Entry[] = [];
    while (!this.is(end)) {
      const isOptional = this.accept("?") || (firstIsOptional && entries.length === 0);
      const key = readKey?.();
      if (key !== undefined) this.expect(":");
      entries.push({ ...(key && { key }), value: this.expression(), isOptional });
      if (!this.accept(",")) break;
    }
    this.expect(end);
    return entries;
  }
}
