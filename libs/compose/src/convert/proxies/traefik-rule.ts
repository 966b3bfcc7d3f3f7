import { canonicalHost } from "@trireme/api";
import { HOST, type Match } from "./route.ts";

/** One alternative of a rule. */
export interface RuleMatch extends Match {
  /** The paths of negated matchers. */
  readonly except: readonly Match[];
  /** The arguments of `ClientIP`. */
  readonly clients?: readonly string[];
}

type Term = Partial<RuleMatch>;

const TOKEN = /`[^`]*`|"[^"]*"|&&|\|\||\w+|\S/g;
/** Bounds the expansion of `&&` over `||`, and the nesting. */
const MAX_TERMS = 1000;
const ANY_HOST = /^(?:\^?\.[*+]\$?|\{\w+:\.[*+]\})$/;
const ANY_SUBDOMAIN = /^\^?(?:\{\w+(?::[^}]*)?\}|\(?(?:\.|\[[^\]]+\])[*+]\)?)\\?\./;
const PATH = /^\/[\w/.~@:%+,=-]*$/;

/** Returns the alternatives of a rule of Traefik 2 or 3. Calls `fail` with the part that an Ingress cannot express. */
export function parseRule(rule: string, fail: (part: string) => never): RuleMatch[] {
  const tokens: string[] = rule.match(TOKEN) ?? [];
  const skip = (token: string): boolean => tokens[0] === token && tokens.shift() !== undefined;
  const expect = (token: string): true => skip(token) || fail(tokens[0] ?? "its end");
  const either = (): Term[] => {
    const terms = both();
    while (skip("||")) terms.push(...both());
    return terms;
  };
  const both = (): Term[] => {
    let terms = single();
    while (skip("&&")) {
      const right = single();
      if (terms.length * right.length > MAX_TERMS) fail("so many alternatives");
      terms = terms.flatMap((a) => right.map((b) => intersect(a, b) ?? fail("two matchers of one kind joined by &&")));
    }
    return terms;
  };
  const single = (): Term[] => {
    if (skip("!")) {
      const terms = single();
      if (terms.some(({ clients, except, host }) => (clients ?? except ?? host) !== undefined)) fail("this negation");
      return [{ except: terms.map(complete) }];
    }
    if (skip("(")) {
      const terms = either();
      expect(")");
      return terms;
    }
    const name = tokens.shift() ?? "";
    const values: string[] = [];
    expect("(");
    do values.push(/^[`"](.*).$/s.exec(tokens.shift() ?? "")?.[1] ?? fail(`${name} without backquotes`));
    while (skip(","));
    expect(")");
    if (name.toLowerCase() === "clientip") return [{ clients: values }];
    return values.map((value) => termOf(name.toLowerCase(), value) ?? fail(`${name}(\`${value}\`)`));
  };
  if (tokens.length > MAX_TERMS) fail("so many matchers");
  const terms = either();
  if (tokens[0] !== undefined) fail(tokens[0]);
  return terms.map(complete);
}

const complete = (term: Term): RuleMatch => ({ host: "", path: "/", type: "prefix", except: [], ...term });

function intersect(a: Term, b: Term): Term | undefined {
  if ((["host", "path", "clients"] as const).some((key) => key in a && key in b)) return undefined;
  return { ...a, ...b, except: [...(a.except ?? []), ...(b.except ?? [])] };
}

function termOf(matcher: string, value: string): Term | undefined {
  if (matcher === "hostregexp" && ANY_HOST.test(value)) return { host: "" };
  if (matcher === "host" || matcher === "hostheader" || matcher === "hostregexp") {
    const literal = value.replace(ANY_SUBDOMAIN, "*.").replaceAll(/^\^|\\(?=\.)|\$$/g, "");
    const host = canonicalHost(matcher === "hostregexp" ? literal : value);
    return HOST.test(host) ? { host } : undefined;
  }
  if (matcher !== "path" && matcher !== "pathprefix") return undefined;
  // Traefik 2's idiom for a prefix that ends with its segment.
  const path = value.replace(/\{\w+:\$\|\/\.\*\}$/, "");
  if (!PATH.test(path)) return undefined;
  if (path !== value) return { path, type: "prefix" };
  return { path, type: matcher === "path" ? "exact" : path.endsWith("/") ? "prefix" : "partial" };
}
