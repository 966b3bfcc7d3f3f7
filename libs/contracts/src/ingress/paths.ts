import type { HTTPIngressPath } from "@trireme/api";
import type { IngressOptions } from "./options.ts";
import { type PlainPath, ROOT, type UrlPath, parsePlainPath, parseUrlPath } from "./text.ts";

/** An Ingress path that needs no regular expression. */
export interface LiteralPath {
  readonly path: UrlPath;
  readonly isExact: boolean;
  /** Set if the path ends with a group that captures the remainder after this prefix. */
  readonly prefix?: PlainPath;
}

/** Regex suffixes that make a path a prefix, each with the index of the group that captures the rest of the path. */
const REST: readonly (readonly [end: string, group: 1 | 2])[] = [
  ["(/|$)(.*)", 2],
  ["/()(.*)", 2],
  ["/(.*)", 1],
  ["/?(.*)", 1],
];
/** Regex metacharacters, which are rare in URL paths. */
const EXPRESSION = /[()[\]{}*?|^\\]/;

/** Parses a path. Returns undefined if it is a regular expression, and the reason if it is invalid. */
export function parseLiteralPath(
  { path: text = "", pathType }: HTTPIngressPath,
  { rewrite, usesRegex }: IngressOptions,
): LiteralPath | string | undefined {
  const isExact = pathType === "Exact";
  for (const [end, group] of isExact ? [] : REST) {
    if (!text.endsWith(end) || rewrite?.path.includes("$") || (rewrite?.group ?? group) !== group) continue;
    const prefix = parsePlainPath(text.slice(0, -end.length) || "/");
    if (prefix !== undefined) return { path: prefix, isExact, prefix };
  }
  const plain = isExact ? text : text.replace(/\/\.?\*$/, "/") || ROOT;
  if (!isExact && (EXPRESSION.test(plain) || (usesRegex && /[+$]/.test(plain)))) return undefined;
  const path = parseUrlPath(plain);
  return path === undefined ? 'it must start with "/" and have only printable ASCII characters' : { path, isExact };
}

/** Returns a prefix of all paths that a regular expression matches. */
export function literalStartOf(text: string): PlainPath {
  const hasOuterAlternative = /(?:^|\))[^()]*\|/.test(text);
  const [start = ""] = /^[\w/-]*(?![*?{])/.exec(text) ?? [];
  return (hasOuterAlternative ? undefined : parsePlainPath(start)) ?? ROOT;
}
