import type { HTTPIngressPath } from "../kinds.ts";
import { type PlainPath, ROOT, type UrlPath, parsePlainPath, parseUrlPath } from "./text.ts";

/** A parsed Ingress path. */
export interface MatchedPath {
  readonly path: UrlPath;
  readonly isExact: boolean;
  /**
   * Set for regex paths. `prefix` is the literal part, and `group` is the capture group that matches the remainder: 2
   * for `/api(/|$)(.*)`, 1 for `/api/(.*)`.
   */
  readonly rest?: { readonly prefix: PlainPath; readonly group: 1 | 2 };
}

/** Supported regex suffixes, each with the index of the group that captures the rest of the path. */
const REST: readonly (readonly [end: string, group: 1 | 2])[] = [
  ["(/|$)(.*)", 2],
  ["/()(.*)", 2],
  ["/(.*)", 1],
  ["/?(.*)", 1],
];
/** Regex metacharacters, which are rare in URL paths. */
const EXPRESSION = /[()[\]{}*?|^\\]/;

/** Parses a path, or returns the reason why the proxy does not support it. */
export function parseIngressPath({ path: text = "", pathType }: HTTPIngressPath): MatchedPath | string {
  if (pathType === "Exact") {
    const path = parseUrlPath(text);
    return path === undefined ? invalid(text) : { path, isExact: true };
  }
  for (const [end, group] of REST) {
    if (!text.endsWith(end)) continue;
    const prefix = parsePlainPath(text.slice(0, -end.length) || "/");
    if (prefix !== undefined) return { path: prefix, isExact: false, rest: { prefix, group } };
  }
  const plain = text.replace(/\/\.?\*$/, "/");
  if (EXPRESSION.test(plain)) {
    return `path ${JSON.stringify(text)} is ignored: the only supported expressions are a path and (/|$)(.*) or /(.*)`;
  }
  const path = text === "" ? ROOT : parseUrlPath(plain);
  return path === undefined ? invalid(text) : { path, isExact: false };
}

function invalid(text: string): string {
  return `path ${JSON.stringify(text)} is ignored: it must start with "/" and have only printable ASCII characters`;
}
