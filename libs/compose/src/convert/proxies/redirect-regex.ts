import { compilePattern } from "@trireme/cel";
import { type Match, type Route, coversPath, withRedirect, withoutSlash } from "./route.ts";

/** Bounds the expansion of alternatives. */
const MAX_PATHS = 16;
/** Two ends of a URL that have nothing in common. */
const SAMPLES = ["/tri0/a.b?c=d", "/1"];

/**
 * Applies a redirect by regular expression to a route. The ingress proxy is shared, so it runs no tenant's expression.
 * Instead, the expression is evaluated here for sample URLs, to find the paths that redirect to a fixed URL or to another
 * host. Returns undefined if the expression has another effect.
 */
export function redirectByRegex(
  route: Route,
  regex: string,
  replacement: string,
  isPermanent: boolean,
): Route[] | undefined {
  const pattern = compilePattern(regex);
  if (typeof pattern === "string") return undefined;
  const host = route.host.replace("*", "tri0") || "tri0.invalid";
  const targetOf = (uri: string): string | undefined => {
    const url = `${route.scheme}://${host}${uri}`;
    return pattern.test(url) ? pattern.replace(url, replacement) : undefined;
  };
  /** Returns the value of the annotation: undefined if no sample matches, and null if there is no such value. */
  const locationOf = ({ path, type }: Match): string | null | undefined => {
    const uris = type === "exact" ? [path] : SAMPLES.map((end) => withoutSlash(path) + end);
    const [first, ...others] = uris.map(targetOf);
    if (others.every((other) => other === first)) return first;
    const base = first?.slice(0, -uris[0]!.length);
    return uris.every((uri) => targetOf(uri) === base + uri) ? `${base}$request_uri` : null;
  };
  const redirect = (match: Match, location: string): Route[] | undefined => {
    if (location === `https://${host}$request_uri`) return [{ ...route, ...match, redirectsToHttps: true }];
    if (location.includes("tri0")) return undefined;
    const url = location.startsWith("/") ? `${route.scheme}://${route.host}${location}` : location;
    // As in Traefik, a redirect keeps a POST.
    return [withRedirect({ ...route, ...match }, url, isPermanent ? 308 : 307)];
  };
  const whole = locationOf(route);
  if (whole !== undefined) return whole === null ? undefined : redirect(route, whole);
  const routes: Route[] = [];
  for (const path of new Set(["/", ...literalPaths(regex)])) {
    const prefix = { host: route.host, path, type: "prefix" } as const;
    const exact = { host: route.host, path, type: "exact" } as const;
    if (!coversPath(route, exact)) continue;
    const below = locationOf(prefix);
    // Without a wildcard, the expression is meant for the path itself.
    if (below === null && /\.[*+]\)?\$?$/.test(regex)) return undefined;
    const location = below ?? locationOf(exact);
    const found = location ? redirect(below ? prefix : exact, location) : [];
    if (found === undefined) return undefined;
    routes.push(...found);
  }
  // An expression for another host or scheme has no effect on this route.
  const isUnderstood = routes.length > 0 || !/[[\]{}]|\\[dw]/.test(pathPart(regex));
  return isUnderstood ? [...routes, route] : undefined;
}

function pathPart(regex: string): string {
  const text = regex.replaceAll(/\\([./-])/g, "$1").replaceAll(/\[\^[^\]]*\]/g, ".");
  return /\/.*/.exec(text.replace(/^.*?:\/\//, ""))?.[0] ?? "";
}

/** Returns the literal beginnings of the paths that an expression matches. */
function literalPaths(regex: string): string[] {
  const group = /\((?:\?:)?([\w/.|-]+)\)/;
  const expand = (text: string): string[] =>
    group
      .exec(text)?.[1]
      ?.split("|")
      .map((choice) => text.replace(group, choice)) ?? [text];
  let texts = [pathPart(regex)];
  while (texts.length < MAX_PATHS && group.test(texts[0]!)) texts = texts.flatMap(expand);
  return texts.flatMap((text) => {
    const path = /^\/(?:[\w/-]|\.(?![*+]))*/.exec(text)?.[0];
    return path === undefined ? [] : [withoutSlash(path) || "/", path];
  });
}
