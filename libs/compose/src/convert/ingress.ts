import { type Ingress, type KubeObject, ROLLBACK_ON_ERRORS, UNRESTRICTED, podSpecOf, toBase64 } from "@trireme/api";
import { HOST_VARIABLE, HTPASSWD_KEY, NGINX_PREFIX, PROXY_PREFIX } from "@trireme/contracts";
import { checksum, sortedByKey } from "../names.ts";
import type { Context } from "./context.ts";
import { awaitedConditions } from "./dependencies.ts";
import { containerPorts } from "./ports.ts";
import type { Proxy } from "./proxies/detect.ts";
import { ownRoutes, waivedBy, withoutReplaced } from "./proxies/own.ts";
import { keyOf, resolveRoutes } from "./proxies/resolve.ts";
import { type Route, coversPath, isRedirect, protectionOf, withoutSlash } from "./proxies/route.ts";
import { proxyRoutes } from "./proxies/sources.ts";

type ServedRoute = Route & { readonly backend: NonNullable<Route["backend"]> };

/** The class of Trireme's ingress proxy. */
const OWN_CLASS = "trireme";
export const TLS_ACME = "kubernetes.io/tls-acme";
/**
 * The annotations of every route. Traefik and a published port do not limit the time for a response, which long polling
 * and event streams rely on.
 */
export const ROUTE_DEFAULTS = { [`${NGINX_PREFIX}proxy-read-timeout`]: "3600" };

/** Adds the Ingresses for `x-trireme.host` and for the settings of reverse proxies. */
export function addIngresses(context: Context, proxies: readonly Proxy[]): void {
  const services = [...context.services.values()];
  const converted = proxyRoutes(context, proxies);
  const own = services.flatMap((one) => ownRoutes(context, one));
  // The names of x-trireme.host keep their order, whatever their priorities are: the first is in a variable of the pods.
  const positions = new Map(own.map(({ origin }, index) => [origin, index]));
  const resolved = resolveRoutes([...own, ...withoutReplaced(converted)])
    .toSorted((a, b) => (positions.get(a.origin) ?? -1) - (positions.get(b.origin) ?? -1))
    .flatMap(withExactRewrite);
  for (const { backend } of resolved) backend?.service.routed.push(backend.port);
  // A redirect needs no backend, but an Ingress does.
  const service = services.find(({ routed }) => routed.length > 0) ?? services[0];
  const spare = service && { service, port: service.routed[0] ?? containerPorts(service.source)[0]?.port ?? 80 };
  const routes = resolved.flatMap(({ backend = spare, ...route }): ServedRoute[] =>
    backend ? [{ ...route, backend }] : [],
  );
  for (const { note } of routes.length === 0 ? proxies : [])
    note("image", "adapted", "no service of this project has a route");
  for (const [{ note }, group] of Map.groupBy(routes, ({ origin }) => origin)) {
    const urls = group.map(({ host, path, scheme }) => `${scheme}://${host || "*"}${path}`);
    note("routine", `an Ingress for ${[...new Set(urls)].join(", ")}`);
  }
  addObjects(context, routes);
}

/** The rewrite of a prefix would turn the prefix itself into a path with a trailing slash. */
function withExactRewrite(route: Route, _: number, all: readonly Route[]): Route[] {
  const exact: Route = { ...route, type: "exact" };
  const needsOwn = route.rewrite?.endsWith("/") === false && !all.some((other) => keyOf(other) === keyOf(exact));
  return needsOwn ? [route, exact] : [route];
}

function annotationsOf(route: Route, all: readonly Route[]): Record<string, string> {
  const { rewrite, type } = route;
  const isRegex = rewrite !== undefined && type !== "exact";
  const containsProtected = all.some(
    (other) =>
      other.host === route.host &&
      other.type === "partial" &&
      coversPath(route, other) &&
      ![protectionOf(route), ""].includes(protectionOf(other)),
  );
  return Object.fromEntries(
    sortedByKey(
      Object.entries({
        ...ROUTE_DEFAULTS,
        ...route.annotations,
        ...(rewrite !== undefined && {
          [`${NGINX_PREFIX}rewrite-target`]: isRegex
            ? `${withoutSlash(rewrite)}/$${route.path === "/" ? 1 : 2}`
            : rewrite,
        }),
        ...(isRegex && { [`${NGINX_PREFIX}use-regex`]: "true" }),
        ...(type === "partial" && { [`${PROXY_PREFIX}partial-paths`]: "true" }),
        ...(containsProtected && { [`${NGINX_PREFIX}auth-partial-paths`]: "true" }),
      }),
    ),
  );
}

function ruleOf({ backend, host, path, rewrite, type }: ServedRoute): object {
  const match =
    type === "exact"
      ? { path, pathType: "Exact" }
      : rewrite === undefined
        ? { path, pathType: "Prefix" }
        : { path: path === "/" ? "/(.*)" : `${withoutSlash(path)}(/|$)(.*)`, pathType: "ImplementationSpecific" };
  const service = { name: backend.service.name, port: { number: backend.port } };
  return { host: host || undefined, http: { paths: [{ ...match, backend: { service } }] } };
}

function rollbackAnnotation(context: Context, hasRoutes: boolean): Record<string, string> {
  const { root } = context.project;
  const key = "x-trireme.rollback_on_errors";
  if (!root.isTrue(key)) return {};
  const note = context.report.noteFor("", root);
  const services = [...context.services.values()];
  const task = services.find((one) => awaitedConditions(context, one).has("completed"));
  const checksPath = services.some(({ source }) => source.given("x-trireme.site_check")?.text.includes("/"));
  if (!hasRoutes) note(key, "ignored", "only requests for a host are counted; add x-trireme.host");
  else if (task !== undefined && !checksPath)
    note(
      key,
      "ignored",
      `if ${task.key} runs in a release; add x-trireme.site_check with a path that reads the database`,
    );
  return { [ROLLBACK_ON_ERRORS]: "true" };
}

/** Adds an Ingress for each service and set of annotations, since annotations apply to all rules of an Ingress. */
function addObjects(context: Context, routes: readonly ServedRoute[]): void {
  const isProtected = routes.some((route) => protectionOf(route) !== "");
  // Another controller would ignore the restrictions. The open routes may lead to the same paths, so they get the class too.
  const ingressClassName = isProtected ? OWN_CLASS : undefined;
  const secureHosts = (some: readonly Route[]): string[] => [
    ...new Set(some.flatMap(({ host, scheme }) => (scheme === "https" && host) || [])),
  ];
  const rollback = rollbackAnnotation(context, routes.length > 0);
  const stored = storedCertificates(routes);
  const certified = new Set(stored.keys());
  const ingresses = [...Map.groupBy(routes, ({ backend }) => backend.service)].flatMap(([service, own]) => {
    const sorted = own.toSorted((a, b) => a.path.length - b.path.length);
    const groups = [...Map.groupBy(sorted, (route) => JSON.stringify(annotationsOf(route, routes))).values()];
    // The first Ingress of a service requests the certificates for all its hosts.
    const hosts = secureHosts(own).filter((host) => !certified.has(host));
    for (const host of hosts) certified.add(host);
    return groups.map((group, index) => ({
      service,
      group,
      hosts: index === 0 ? hosts : [],
      name: index === 0 ? service.name : `${service.name}.${checksum(keyOf(group[0]!))}`,
    }));
  });
  // Restrictions are applied before the open routes that contain their paths.
  const isOpen = ({ group }: (typeof ingresses)[number]): number => Number(protectionOf(group[0]!) === "");
  for (const { group, hosts, name, service } of ingresses.toSorted((a, b) => isOpen(a) - isOpen(b))) {
    const route = group[0]!;
    if (route.users?.htpasswd !== undefined) {
      const data = { [HTPASSWD_KEY]: toBase64(new TextEncoder().encode(route.users.htpasswd)) };
      context.add("Secret", route.users.secret, { source: context.project.root }, { data });
    }
    if (context.isPortable && protectionOf(route) !== "")
      route.origin.note(
        "adapted",
        `the project's Ingresses have the class ${OWN_CLASS}, because other controllers may ignore its restrictions`,
      );
    const others = secureHosts(group).filter((host) => !hosts.includes(host));
    const tls = route.certificate ? [{ hosts: others, secretName: route.certificate }] : tlsOf(hosts, others);
    const waived = waivedBy(service.source).join();
    context.add("Ingress", name, service, {
      annotations: {
        ...(hosts.length > 0 && { [TLS_ACME]: "true" }),
        ...annotationsOf(route, routes),
        ...rollback,
        ...(waived && { [UNRESTRICTED]: waived }),
      },
      spec: { ingressClassName, tls, rules: group.map(ruleOf) },
    });
  }
}

/** Returns the stored certificate of each host that has one. */
function storedCertificates(routes: readonly Route[]): Map<string, string> {
  const stored = new Map<string, string>();
  for (const { certificate, host, origin } of routes) {
    if (certificate === undefined) continue;
    if ((stored.get(host) ?? certificate) !== certificate)
      origin.at.fail(`${host} has two certificates`, "name the same secret in each x-trireme.certificate");
    stored.set(host, certificate);
  }
  return stored;
}

/** Returns the `spec.tls` with a certificate for each of `hosts`. Another Ingress requests those of `others`. */
export function tlsOf(hosts: readonly string[], others: readonly string[]): object[] | undefined {
  const tls = [
    ...hosts.map((host) => ({
      hosts: [host],
      secretName: host.startsWith("*") ? `${host.slice(2)}-tls.wildcard` : `${host}-tls`,
    })),
    { hosts: others },
  ].filter((one) => one.hosts.length > 0);
  return tls.length > 0 ? tls : undefined;
}

export const ingressesOf = (objects: readonly KubeObject[]) =>
  objects.filter(({ kind }) => kind === "Ingress") as Ingress[];

export const pathsOf = ({ spec }: Ingress) =>
  (spec?.rules ?? []).flatMap(({ host, http }) =>
    (http?.paths ?? []).map(({ backend }) => ({ host, ...backend.service })),
  );

/** Sets {@link HOST_VARIABLE} in the containers to which a host name leads, and removes it from the others. */
export function setHostVariables(objects: readonly KubeObject[]): void {
  const paths = ingressesOf(objects)
    .filter(({ metadata: { annotations = {} } }) => !isRedirect({ annotations }))
    .flatMap(pathsOf);
  for (const container of objects.flatMap((one) => podSpecOf(one)?.containers ?? [])) {
    const value = paths.find(({ host, name }) => name === container.name && host && !host.startsWith("*"))?.host;
    const others = (container.env ?? []).filter(({ name }) => name !== HOST_VARIABLE);
    container.env = value === undefined ? others : [{ name: HOST_VARIABLE, value }, ...others];
    if (container.env.length === 0) delete container.env;
  }
}
