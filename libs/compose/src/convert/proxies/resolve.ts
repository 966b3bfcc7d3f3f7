import { NGINX_PREFIX, wildcardOf } from "@trireme/contracts";
import { type Match, type Route, coversPath, protectionOf, refuse, withoutSlash } from "./route.ts";

/** Identifies the routes that conflict in an Ingress. */
export const keyOf = ({ host, path, type }: Match): string =>
  type === "exact" ? `${host} =${path}` : `${host} ${withoutSlash(path)}`;

/**
 * Returns one route per host and path. An Ingress has no priorities and no separate rules for HTTP: the most specific
 * host and path win. So routes that a higher priority hides are dropped, and each HTTP route is merged with its HTTPS one.
 */
export function resolveRoutes(routes: readonly Route[]): Route[] {
  const hosts = [...new Set(routes.map(({ host }) => host))];
  const all = routes.flatMap((route) =>
    hosts
      .filter((host) => host === route.host || route.host === "" || route.host === wildcardOf(host))
      .map((host) => ({ ...route, host })),
  );
  const ranked = all.toSorted(
    (a, b) => b.priority - a.priority || Number(protectionOf(b) !== "") - Number(protectionOf(a) !== ""),
  );
  const hides = (outer: Route, inner: Route): boolean =>
    outer.scheme === inner.scheme &&
    outer.host === inner.host &&
    (keyOf(outer) === keyOf(inner) ||
      (outer.priority > inner.priority &&
        coversPath(outer, inner) &&
        !outer.except?.some((one) => coversPath(one, inner)) &&
        protectionOf(inner) === ""));
  const visible = ranked.filter((route, rank) => {
    const winner = ranked.slice(0, rank).find((other) => hides(other, route));
    if (winner && protectionOf(route) !== "" && !coversPath(winner, route))
      refuse(
        route.origin,
        `the cluster's proxy cannot distinguish its path from that of ${winner.origin.name}`,
        "use one path for both",
      );
    return winner === undefined;
  });
  const merged = [...Map.groupBy(visible, keyOf).values()].flatMap(mergeSchemes);
  for (const { backend, host, origin, path, redirectsToHttps } of routes) {
    if (merged.some((one) => one.origin === origin)) continue;
    const winners = merged.filter((one) => one.host === host && coversPath(one, { host, path, type: "exact" }));
    if (backend === undefined && redirectsToHttps) {
      if (host !== "" && !merged.some((one) => one.host === host))
        origin.note("ignored", "it redirects to HTTPS, for which there is no route");
    } else if (winners[0] && !winners.some((one) => isSameBackend(one.backend, backend))) {
      origin.note("ignored", `${winners[0].origin.name} receives its requests`);
    }
  }
  return merged;
}

const isSameBackend = (a: Route["backend"], b: Route["backend"]): boolean =>
  a?.service === b?.service && a?.port === b?.port;

function mergeSchemes(pair: readonly Route[]): Route[] {
  const secure = pair.find(({ scheme }) => scheme === "https");
  const plain = pair.find(({ redirectsToHttps, scheme }) => scheme === "http" && !redirectsToHttps);
  const route = secure ?? plain;
  if (route === undefined) return [];
  const servesHttp =
    plain !== undefined && isSameBackend(plain.backend, route.backend) && protectionOf(plain) === protectionOf(route);
  if (plain !== undefined && !servesHttp)
    plain.origin.note("adapted", `redirects to HTTPS, where ${route.origin.name} has other settings`);
  // By default, the hosts of `spec.tls` redirect.
  const [key, text] = servesHttp ? ["ssl-redirect", "false"] : ["force-ssl-redirect", "true"];
  if (!servesHttp && route.host !== "") return [route];
  return [{ ...route, annotations: { ...route.annotations, [NGINX_PREFIX + key]: text } }];
}
