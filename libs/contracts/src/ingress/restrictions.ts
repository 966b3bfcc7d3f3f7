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
      const isPartial = options.hasPartialPaths && !literal.path.endsWith("/");
      if (isPartial) return { ...rule, type: "partial", path: literal.path };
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

/** The proxy holds one rule for each key of a host. So the prefix `/a` excludes the partial one, which matches `/ab`. */
function keyOf(host: string, { item, path, type }: Rule): string {
  return [host, type === "partial" ? "prefix" : type, type === "regex" ? item.path : path].join(" ");
}

/** Returns the rules that the proxy holds, by their keys. Of two rules with one key, the earlier one applies. */
function heldRules(ingresses: readonly Ingress[]): Map<string, Rule> {
  const byKey = Map.groupBy(ingresses.flatMap(rulesOf), (rule) => keyOf(rule.host, rule));
  return new Map([...byKey].map(([key, [first]]) => [key, first!]));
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
 * Returns the requests that lose a restriction. A request that is no longer served, or only redirected, loses none.
 * Throws Invalid if there are too many routes.
 */
export function openings(before: readonly Ingress[], after: readonly Ingress[]): Opening[] {
  const old = Map.groupBy(heldRules(before).values(), ({ host }) => host);
  const next = Map.groupBy(heldRules(after).values(), ({ host }) => host);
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

/** Returns a route that matches as `shape` does, and that is otherwise `base` with the restrictions of the opening. */
function closingRoute({ before, host, lost }: Opening, shape: Rule, base: Rule): Route {
  const kept = Object.entries(before.ingress.metadata.annotations ?? {}).filter(
    ([key, text]) =>
      isRestriction(key, text) && lost.includes(key.endsWith("-source-range") ? "allow_list" : "password"),
  );
  const { [UNRESTRICTED]: _waived, ...own } = base.ingress.metadata.annotations ?? {};
  const annotations: Record<string, string> = { ...own, ...Object.fromEntries(kept) };
  if (rankOf(shape) === rankOf(base) && keyOf(host, shape) === keyOf(host, base))
    return { host, item: base.item, annotations };

  const partial = `${PROXY_PREFIX}partial-paths`;
  if (shape.type === "partial") annotations[partial] = "true";
  else delete annotations[partial];
  const { backend } = base.item;
  if (shape.type === "regex") {
    annotations[`${NGINX_PREFIX}use-regex`] = "true";
    return { host, item: { ...shape.item, backend }, annotations };
  }
  const pathType = shape.type === "exact" ? "Exact" : "Prefix";
  const { rewrite } = base.options;
  if (rewrite?.group === undefined) return { host, item: { path: shape.path || "/", pathType, backend }, annotations };
  // The rewrite replaces the prefix of `base`, so the rest of the longer path joins its target.
  const target = withoutSlash(rewrite.path) + shape.path.slice(withoutSlash(base.path).length);
  annotations[`${NGINX_PREFIX}rewrite-target`] = pathType === "Exact" ? target : `${withoutSlash(target)}/$2`;
  if (pathType === "Exact") return { host, item: { path: shape.path, pathType, backend }, annotations };
  return { host, item: { path: `${shape.path}(/|$)(.*)`, pathType: "ImplementationSpecific", backend }, annotations };
}

/**
 * Returns the Ingresses that replace each of `ingresses`, with one restricted route for each key that has an opening.
 * That route may take requests from others, so the caller must compare the result again. Annotations apply to a whole
 * Ingress, so each set of them needs one. The first keeps the name, and the others take theirs from `newName`.
 */
export function withRestrictions(
  ingresses: readonly Ingress[],
  opened: readonly Opening[],
  newName: (ingress: Ingress) => string,
): Ingress[][] {
  const held = heldRules(ingresses);
  const closing = new Map<string, { readonly opening: Opening; readonly route: Route; readonly owner: Ingress }>();
  for (const opening of opened) {
    const { after, before, host } = opening;
    const shape = rankOf(before) > rankOf(after) && keyOf(host, before) !== keyOf(host, after) ? before : after;
    const key = keyOf(host, shape);
    const base = held.get(key) ?? after;
    if (!closing.has(key))
      closing.set(key, { opening, route: closingRoute(opening, shape, base), owner: base.ingress });
  }
  const byOwner = Map.groupBy(closing.values(), ({ owner }) => owner);
  return ingresses.map((ingress) => {
    const own = byOwner.get(ingress) ?? [];
    const rules = rulesOf(ingress).filter(({ type }) => type !== "default");
    const unchanged = rules.filter((rule) => !closing.has(keyOf(rule.host, rule)));
    if (own.length === 0 && unchanged.length === rules.length) return [ingress];
    const { annotations = {} } = ingress.metadata;
    const routes = [
      ...unchanged.map(({ host, item }) => ({ host, item, annotations })),
      ...own.map(({ route }) => route),
    ];
    // Another controller may ignore the restrictions.
    const className = own[0]?.opening.before.ingress.spec?.ingressClassName;
    return divided(ingress, routes, className, () => newName(ingress));
  });
}

/** Returns a copy of an Ingress for each set of annotations among `routes`. */
function divided(
  ingress: Ingress,
  routes: readonly Route[],
  ingressClassName: string | undefined,
  newName: () => string,
): Ingress[] {
  const { metadata } = ingress;
  const { defaultBackend, ...spec } = ingress.spec;
  const groups = [...Map.groupBy(routes, ({ annotations }) => JSON.stringify(annotations)).values()];
  return groups.map((group, index) => ({
    ...ingress,
    metadata: { ...metadata, name: index === 0 ? metadata.name : newName(), annotations: group[0]!.annotations },
    spec: {
      ...spec,
      ...(ingressClassName && { ingressClassName }),
      ...(index === 0 && defaultBackend && { defaultBackend }),
      rules: group.map(({ host, item }) => ({ ...(host !== "" && { host }), http: { paths: [item] } })),
    },
  }));
}
