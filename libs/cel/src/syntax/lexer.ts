import { Uint } from "../values/values.ts";
import { SourceError } from "./problem.ts";

export interface Token {
  /** `symbol` covers operators, brackets and keywords. */
  readonly type: "identifier" | "symbol" | "literal" | "end";
  readonly text: string;
  readonly value?: bigint | number | string | boolean | null | Uint | Uint8Array;
  readonly at: number;
}

/** Words that cannot be identifiers. */
export const RESERVED: ReadonlySet<string> = new Set(
  "as break const continue else for function if import let loop package namespace return var void while".split(" "),
);
const LITERALS = new Map<string, boolean | null>([
  ["true", true],
  ["false", false],
  ["null", null],
]);

// Token patterns, written so that each regular expression matches in linear time.
const BLANK = /(?:[ \t\r\n\f]|\/\/[^\n]*)+/y;
const WORD = /[A-Za-z_][A-Za-z0-9_]*/y;
const ESCAPED_WORD = /`[A-Za-z0-9_.\-/ ]+`/y;
const NUMBER = /0[xX][0-9a-fA-F]+[uU]?|(?:\d+(?:\.\d+)?|\.\d+)(?:[eE][+-]?\d+)?[uU]?/y;
const STRING_START = /(?:[rR][bB]?|[bB][rR]?)?("""|'''|"|')/y;
const SYMBOL = /&&|\|\||[<>=!]=|\.\?|\[\?|[-+*/%<>!?:.,()[\]{}]/y;

const MAX_INT = 2n ** 63n;

/** Splits an expression into tokens. Throws a {@link SourceError} on an invalid token. */
export function tokenize(source: string): Token[] {
  const tokens: Token[] = [];
  const match = (pattern: RegExp, at: number): string | undefined => {
    pattern.lastIndex = at;
    return pattern.exec(source)?.[0];
  };
  for (let at = 0; at < source.length;) {
    const blank = match(BLANK, at);
    if (blank !== undefined) {
      at += blank.length;
      continue;
    }
    const token = match(STRING_START, at) === undefined ? tokenAt(source, at, match) : stringAt(source, at);
    tokens.push(token);
    at += token.text.length;
  }
  tokens.push({ type: "end", text: "<EOF>", at: source.length });
  return tokens;
}

function tokenAt(source: string, at: number, match: (pattern: RegExp, at: number) => string | undefined): Token {
  const word = match(WORD, at);
  if (word !== undefined) {
    if (LITERALS.has(word)) return { type: "literal", text: word, value: LITERALS.get(word)!, at };
    return { type: word === "in" ? "symbol" : "identifier", text: word, at };
  }
  const number = match(NUMBER, at);
  if (number !== undefined) return { type: "literal", text: number, value: numberOf(number, at), at };
  const text = match(SYMBOL, at) ?? match(ESCAPED_WORD, at);
  if (text !== undefined) return { type: text.startsWith("`") ? "identifier" : "symbol", text, at };
  throw new SourceError(`Syntax error: token recognition error at: '${source.slice(at, at + 10)}'`, at);
}

function numberOf(text: string, at: number): bigint | number | Uint {
  const isUint = /[uU]$/.test(text);
  const digits = isUint ? text.slice(0, -1) : text;
  if (!/^0[xX]/.test(text) && /[.eE]/.test(digits)) return Number(digits);
  const value = BigInt(digits);
  // Allow 2^63, the magnitude of the minimum int64. The parser checks the sign.
  if (value > (isUint ? 2n * MAX_INT - 1n : MAX_INT)) throw new SourceError("invalid int literal", at);
  return isUint ? new Uint(value) : value;
}

function stringAt(source: string, at: number): Token {
  STRING_START.lastIndex = at;
  const [start, quote] = STRING_START.exec(source)! as unknown as [string, string];
  const isRaw = /^[bB]?[rR]/.test(start);
  const isBytes = /^[rR]?[bB]/.test(start);
  let end = at + start.length;
  while (!source.startsWith(quote, end)) {
    if (end >= source.length || (quote.length === 1 && source[end] === "\n")) {
      throw new SourceError(`Syntax error: token recognition error at: '${source.slice(at, at + 20)}'`, at);
    }
    end += !isRaw && source[end] === "\\" ? 2 : 1;
  }
  const body = source.slice(at + start.length, end);
  const text = source.slice(at, end + quote.length);
  const content = isRaw ? body : unescape(body, at, isBytes);
  // In bytes literals, octal and hex escapes denote raw bytes. `unescape` maps them to private-use code points.
  return { type: "literal", text, value: isBytes ? bytesOf(content) : content, at };
}

const ESCAPES: Readonly<Record<string, string>> = {
  a: "\x07",
  b: "\b",
  f: "\f",
  n: "\n",
  r: "\r",
  t: "\t",
  v: "\v",
};
const ESCAPE = /\\(?:([xX][0-9a-fA-F]{2}|[0-3][0-7]{2})|(u[0-9a-fA-F]{4}|U[0-9a-fA-F]{8})|([\s\S]?))/g;
/** Start of the Unicode private-use range that represents escaped bytes. */
const BYTE = 0xf700;

function unescape(body: string, at: number, isBytes: boolean): string {
  return body.replaceAll(ESCAPE, (_, byte?: string, character?: string, other = "") => {
    if (byte !== undefined) {
      const code = /^[xX]/.test(byte) ? Number.parseInt(byte.slice(1), 16) : Number.parseInt(byte, 8);
      return String.fromCharCode(isBytes ? BYTE + code : code);
    }
    if (character !== undefined) {
      const code = Number.parseInt(character.slice(1), 16);
      if (code <= 0x10ffff && !(code >= 0xd800 && code < 0xe000)) return String.fromCodePoint(code);
    }
    if (Object.hasOwn(ESCAPES, other)) return ESCAPES[other]!;
    if (/^[\\'"`?]$/.test(other)) return other;
    throw new SourceError("Syntax error: invalid escape sequence in a string literal", at);
  });
}

function bytesOf(content: string): Uint8Array {
  const encoder = new TextEncoder();
  return Uint8Array.from(
    Array.from(content).flatMap((character) => {
      const code = character.codePointAt(0)!;
      return code >= BYTE && code < BYTE + 256 ? [code - BYTE] : [...encoder.encode(character)];
    }),
  );
}
