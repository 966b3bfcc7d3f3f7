/** Decides which of the settings for reverse proxies count. Docker runs one proxy, but a file may have those of several. */
import type { Context } from "../context.ts";
import { variablesOf } from "../environment.ts";
import { caddyRoutes } from "./caddy.ts";
import { type Proxy, inactiveProxy } from "./detect.ts";
import { nginxProxyRoutes } from "./nginx-proxy.ts";
import { type Route, protectionOf, refuse } from "./route.ts";
import { traefikRoutes } from "./traefik.ts";

const READERS = [
  ["traefik", traefikRoutes],
  ["nginx-proxy", nginxProxyRoutes],
  ["caddy", caddyRoutes],
] as const;

/** Returns the routes of the project's own proxies. Without one, the settings for any proxy count. */
export function proxyRoutes(context: Context, proxies: readonly Proxy[]): Route[] {
  const sources = READERS.map(([kind, routesOf]) => {
    const proxy = proxies.find((one) => one.kind === kind);
    const routes = proxy || proxies.length === 0 ? routesOf(context, proxies) : [];
    if (proxy === undefined && routes.length > 0)
      inactiveProxy(context.project, kind)?.fail(
        "this proxy may restrict the routes of other services, and its profile is not active",
        "activate it with --profile or COMPOSE_PROFILES, or remove the proxy",
      );
    // Traefik's ports are checked with its entry points.
    if (proxy && kind !== "traefik" && context.target !== "local") checkPublished(proxy, routes);
    return routes;
  });
  return sources.flatMap((routes) => {
    const others = sources.filter((one) => one !== routes).flat();
    return routes.filter((route) => isKept(route, others));
  });
}

/** Whether a route leaves the restrictions in force that the settings for other proxies give to its service. */
function isKept(route: Route, others: readonly Route[]): boolean {
  const service = route.backend?.service;
  if (service === undefined || protectionOf(route) !== "") return true;
  const restricted = others.find((one) => one.backend?.service === service && protectionOf(one) !== "");
  if (restricted) route.origin.note("ignored", `it would bypass the restrictions of ${restricted.origin.name}`);
  return restricted === undefined;
}

/** Fails for a host that no published port serves, as when only a tunnel reaches port 443. */
function checkPublished({ key, ports, source }: Proxy, routes: readonly Route[]): void {
  const variables = new Map(variablesOf(source, "environment"));
  const portOf = ({ scheme }: Route): number =>
    Number(variables.get(`${scheme.toUpperCase()}_PORT`)) || (scheme === "https" ? 443 : 80);
  for (const same of Map.groupBy(routes, ({ host }) => host).values()) {
    if (ports === undefined || same.some((route) => ports.has(portOf(route)))) continue;
    const fix = "publish that port, and give the routes that are not public a password or an allow list";
    refuse(same[0]!.origin, `${key} does not publish its port ${portOf(same[0]!)}`, fix);
  }
}
