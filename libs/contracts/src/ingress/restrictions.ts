/** Compares who may send requests under two sets of Ingresses, and carries restrictions from one set to the other. */
import { type HTTPIngressPath, type Ingress, PROXY_PREFIX, UNRESTRICTED } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { type IngressOptions, NGINX_PREFIX, isRestriction, parseIngressOptions } from "./options.ts";
import { literalStartOf, parseLiteralPath } from "./paths.ts";
import { wildcardOf } from "./text.ts";

/** The kinds of restrictions, named after their keys in `x-trireme`. External authentication counts as a password. */
export const RESTRICTIONS = ["password", "allow_list"] as const;
export type Restriction = (typeof RESTRICTIONS)[number];

type Annotations = Readonly<Record<string, string>>;

/** One path of an Ingress. */
interface Rule {
  readonly ingress: Ingress;
  readonly options: IngressOptions;
  /** Empty for all hosts. */
  readonly host: string;
  readonly item: HTTPIngressPath;
  readonly type: "exact" | "prefix" | "partial" | "regex" | "default";
  /** All paths that it matches start with this text. */
  readonly path: string;
  /** The steps that it takes to copy its annotations. */
  readonly weight: number;
}

/** Some requests that `before` restricts, and that `after` serves without that restriction. */
export interface Opening {
  readonly host: string;
  readonly path: string;
  readonly lost: readonly Restriction[];
  readonly before: Rule;
  readonly after: Rule;
}

/** Stands for the rest of a path that no rule names. */
const REST = "\0";
/** Bounds the time for a project's routes, which a tenant chooses. It suffices for 1,000 usual paths of one host. */
const MAX_STEPS = 200_000_000;
/** A comparison of two paths takes a further step for each character. */
const STEPS = { comparison: 16, annotation: 400 };
const MAX_OPENINGS = 2000;

const kindsOf = ({ authSecret, authUrl, sources }: IngressOptions): Restriction[] =>
  RESTRICTIONS.filter((kind) => (kind === "password" ? (authSecret ?? authUrl) : sources) !== undefined);

export const restrictionsOf = (annotations: Annotations | undefined): Restriction[] =>
  kindsOf(parseIngressOptions(annotations).options);

export const waivedRestrictions = ({ metadata }: Ingress): Restriction[] =>
  RESTRICTIONS.filter((kind) => metadata.annotations?.[UNRESTRICTED]?.split(",").some((one) => one.trim() === kind));

const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0);

function tooMany(): never {
  throw new TriremeError("Invalid", "the project has too many routes to compare their restrictions; divide it");
}

const withoutSlash = (path: string): string => path.replace(/\/$/, "");

function rulesOf(ingress: Ingress): Rule[] {
  const { options } = parseIngressOptions(ingress.metadata.annotations);
  const { defaultBackend, rules = [] } = ingress.spec ?? {};
  const annotations = Object.entries(ingress.metadata.annotations ?? {});
  const weight = sum(annotations.map(([key, text]) => STEPS.annotation + key.length + text.length));
  const own = rules.flatMap(({ host = "", http }) =>
    (http?.paths ?? []).map((item): Rule => {
      const literal = parseLiteralPath(item, options);
      const rule = { ingress, options, host, item, weight };
      if (typeof literal !== "object") return { ...rule, type: "regex", path: literalStartOf(item.path ?? "") };
      if (literal.isExact) return { ...rule, type: "exact", path: literal.path };
      if (options.hasPartialPaths) return { ...rule, type: "partial", path: literal.path };
      return { ...rule, type: "prefix", path: withoutSlash(literal.path) };
    }),
  );
  if (defaultBackend === undefined) return own;
  const item: HTTPIngressPath = { path: "/", pathType: "Prefix", backend: defaultBackend };
  const fallback = { ingress, options, item, weight, type: "default", path: "" } as const;
  const hosts = rules.length === 0 ? [""] : rules.map(({ host = "" }) => host);
  return [...own, ...hosts.map((host): Rule => ({ ...fallback, host }))];
}

/** Of two rules that match a request, the one with the higher rank gets it. */
function rankOf({ item, path, type }: Rule): number {
  if (type === "default") return -1;
  if (type === "exact") return Number.MAX_SAFE_INTEGER;
  return type === "regex" ? item.path!.length : path.length + Number(type === "prefix");
}

/** Returns the rules that apply to a host, in the order in which the proxy tries them. */
function rulesFor(byHost: ReadonlyMap<string, readonly Rule[]>, host: string): Rule[] {
  const own = host === "" ? [] : (byHost.get(host) ?? byHost.get(wildcardOf(host)) ?? []);
  return [own, byHost.get("") ?? []].flatMap((rules) => rules.toSorted((a, b) => rankOf(b) - rankOf(a)));
}

/** Returns paths that stand for all requests that a rule matches, apart from those of more specific rules. */
function samplesOf({ path, type }: Rule): string[] {
  if (type === "exact") return [path];
  if (type === "regex") return [path + REST];
  return [type === "partial" ? path + REST : `${path}/${REST}`, path || "/"];
}

/** Whether a rule matches a sample of `source`. An expression is not evaluated, and matches only its own sample. */
function matches({ item, path, type }: Rule, sample: string, source: Rule): boolean {
  if (type === "regex") return item.path === source.item.path;
  if (type === "exact") return sample === path;
  return (type === "partial" || (sample[path.length] ?? "/") === "/") && sample.startsWith(path);
}

/**
 * Returns the requests that lose a restriction. A request that is no longer served, or only redirected, loses none. Of
 * two equal rules, the earlier one applies. Throws Invalid if there are too many routes.
 */
export function openings(before: readonly Ingress[], after: readonly Ingress[]): Opening[] {
  const old = Map.groupBy(before.flatMap(rulesOf), ({ host }) => host);
  const next = Map.groupBy(after.flatMap(rulesOf), ({ host }) => host);
  if (![...old.values()].flat().some(({ options }) => kindsOf(options).length > 0)) return [];
  let steps = 0;
  let count = 0;
  return [...new Set([...old.keys(), ...next.keys()])].flatMap((host) => {
    const oldRules = rulesFor(old, host);
    const nextRules = rulesFor(next, host);
    const all = [...oldRules, ...nextRules];
    // Each rule is compared with all others, and a rollback may give it the annotations of any other.
    const heaviest = all.reduce((most, { weight }) => Math.max(most, weight), 0);
    steps += all.length * (heaviest + sum(all.map(({ item }) => STEPS.comparison + (item.path?.length ?? 0))));
    if (steps > MAX_STEPS) tooMany();
    const found = all.flatMap((source) =>
      samplesOf(source).flatMap((sample): Opening[] => {
        const was = oldRules.find((rule) => matches(rule, sample, source));
        const is = nextRules.find((rule) => matches(rule, sample, source));
        if (was === undefined || is === undefined || is.options.redirect !== undefined) return [];
        const lost = kindsOf(was.options).filter((kind) => !kindsOf(is.options).includes(kind));
        const { path } = rankOf(was) > rankOf(is) ? was : is;
        return lost.length === 0 ? [] : [{ host, path: path || "/", lost, before: was, after: is }];
      }),
    );
    const distinct = [...Map.groupBy(found, (one) => one.after).values()].flatMap((same) => [
      ...new Map(same.map((one) => [one.before, one])).values(),
    ]);
    count += distinct.length;
    return count > MAX_OPENINGS ? tooMany() : distinct;
  });
}

interface Route {
  readonly host: string;
  readonly item: HTTPIngressPath;
  readonly annotations: Annotations;
}

/** Returns a route for the requests of an opening, with the backend of `after` and the restrictions of `before`. */
function closingRoute({ after, before, host, lost }: Opening): Route {
  const kept = Object.entries(before.ingress.metadata.annotations ?? {}).filter(
    ([key, text]) =>
      isRestriction(key, text) && lost.includes(key.endsWith("-source-range") ? "allow_list" : "password"),
  );
  const { [UNRESTRICTED]: _waived, ...own } = after.ingress.metadata.annotations ?? {};
  const annotations: Record<string, string> = { ...own, ...Object.fromEntries(kept) };
  if (coversRule(before, after)) return { host, item: after.item, annotations };

  const partial = `${PROXY_PREFIX}partial-paths`;
  if (before.type === "partial") annotations[partial] = "true";
  else delete annotations[partial];
  const { backend } = after.item;
  if (before.type === "regex") {
    annotations[`${NGINX_PREFIX}use-regex`] = "true";
    return { host, item: { ...before.item, backend }, annotations };
  }
  const pathType = before.type === "exact" ? "Exact" : "Prefix";
  const { rewrite } = after.options;
  if (rewrite?.group === undefined) return { host, item: { path: before.path || "/", pathType, backend }, annotations };
  // The rewrite replaces the prefix of `after`, so the rest of the longer path joins its target.
  const target = withoutSlash(rewrite.path) + before.path.slice(withoutSlash(after.path).length);
  annotations[`${NGINX_PREFIX}rewrite-target`] = pathType === "Exact" ? target : `${withoutSlash(target)}/$2`;
  if (pathType === "Exact") return { host, item: { path: before.path, pathType, backend }, annotations };
  const path = `${withoutSlash(before.path)}(/|$)(.*)`;
  return { host, item: { path, pathType: "ImplementationSpecific", backend }, annotations };
}

/** Whether `inner` is at least as specific as `outer`. The proxy cannot hold two rules that differ only in a slash. */
const coversRule = (outer: Rule, inner: Rule): boolean =>
  rankOf(inner) >= rankOf(outer) ||
  ([outer, inner].every(({ type }) => type === "prefix" || type === "partial") &&
    withoutSlash(outer.path) === withoutSlash(inner.path));

/**
 * Returns the Ingresses that replace `ingress`, so that `opened` keep their restrictions. Annotations apply to a whole
 * Ingress, so each set of them needs one. The first keeps the name, and the others take theirs from `newName`.
 */
export function withRestrictions(ingress: Ingress, opened: readonly Opening[], newName: () => string): Ingress[] {
  const own = opened.filter(({ after }) => after.ingress === ingress);
  if (own.length === 0) return [ingress];
  const { metadata } = ingress;
  const { defaultBackend, ...spec } = ingress.spec;
  const { ingressClassName } = own[0]!.before.ingress.spec ?? {};
  const closing = own.map(closingRoute);
  const open = rulesOf(ingress)
    .filter(
      (rule) => rule.type !== "default" && !closing.some(({ host, item }) => host === rule.host && item === rule.item),
    )
    .map(({ host, item }): Route => ({ host, item, annotations: metadata.annotations ?? {} }));
  // One rule may replace several restricted ones, of which the first applies.
  const distinct = Map.groupBy([...open, ...closing], ({ host, item }) => `${host} ${item.pathType} ${item.path}`);
  const routes = [...distinct.values()].map((same) => ({
    ...same[0]!,
    annotations: Object.assign({}, ...same.toReversed().map(({ annotations }) => annotations)) as Annotations,
  }));
  const groups = [...Map.groupBy(routes, ({ annotations }) => JSON.stringify(annotations)).values()];
  return groups.map((group, index) => ({
    ...ingress,
    metadata: { ...metadata, name: index === 0 ? metadata.name : newName(), annotations: group[0]!.annotations },
    spec: {
      ...spec,
      // Another controller may ignore the restrictions.
      ...(ingressClassName && { ingressClassName }),
      ...(index === 0 && defaultBackend && { defaultBackend }),
      rules: group.map(({ host, item }) => ({ ...(host !== "" && { host }), http: { paths: [item] } })),
    },
  }));
}
