/**
 * Goal: no request loses a restriction in a rollback. Method: fast-check generates two sets of Ingresses. Both are
 * planned as the ingress proxy does, and a reference implementation of its lookup routes requests through them.
 */
import { type Ingress, PROXY_PREFIX, type Service } from "@trireme/api";
import { type IngressPlan, NGINX_PREFIX, planIngresses } from "@trireme/contracts";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { ingressesOf } from "../convert/ingress.ts";
import { restrictionProblems, withKeptRestrictions } from "./restrictions.ts";

const PATHS = ["/", "/ad", "/admin", "/admin/", "/adminX", "/admin/x"];
const REQUESTS = ["a.test", "b.test", "other"].flatMap((host) =>
  PATHS.flatMap((path) => ["", "Y", "/y"].map((rest) => ({ host, path: path + rest }))),
);
const ANNOTATIONS: [string, string][] = [
  [`${NGINX_PREFIX}auth-secret`, "users"],
  [`${NGINX_PREFIX}allowlist-source-range`, "10.0.0.0/8"],
  [`${PROXY_PREFIX}partial-paths`, "true"],
];
const BACKEND = { service: { name: "web", port: { number: 80 } } };
const SERVICE = { metadata: { name: "web" }, spec: { ports: [{ port: 80 }] } } as Service;

const rule = fc.record({
  host: fc.constantFrom("a.test", "a.test", "a.test", "*.test", undefined),
  path: fc.constantFrom(...PATHS),
  pathType: fc.constantFrom("Prefix", "Prefix", "Prefix", "Exact"),
});

const ingresses = fc
  .array(fc.record({ rules: fc.array(rule, { minLength: 1, maxLength: 2 }), annotations: fc.subarray(ANNOTATIONS) }), {
    maxLength: 4,
  })
  .map((all) =>
    all.map(({ annotations, rules }, index) => {
      const metadata = { namespace: "shop", name: `i${index}`, annotations: Object.fromEntries(annotations) };
      const spec = {
        rules: rules.map(({ host, ...item }) => ({ host, http: { paths: [{ ...item, backend: BACKEND }] } })),
      };
      return { kind: "Ingress", metadata, spec } as Ingress;
    }),
  );

/** Returns the options of the route that gets a request. */
function lookUp({ hosts, routes, targets }: IngressPlan, { host, path }: (typeof REQUESTS)[number]) {
  const site = [host, host.replace(/^[^.]*\./, "*.")].find((one) => hosts.has(one as never));
  const keyOf = (route: IngressPlan["routes"][number]): string =>
    route.isPartial ? route.path : route.path.replace(/\/?$/, "/");
  const [route] = [site, "*"].flatMap((pattern) => {
    const own = routes.filter((one) => one.host === pattern);
    const prefixes = own.filter((one) => !one.isExact && `${path}/`.startsWith(keyOf(one)));
    const exact = own.filter((one) => one.isExact && one.path === path);
    return [...exact, ...prefixes.toSorted((a, b) => keyOf(b).length - keyOf(a).length)];
  });
  return targets.find(({ name }) => name === route?.target)?.options;
}

/** Returns the requests that `after` serves without a restriction of `before`. */
function openedRequests(before: readonly Ingress[], after: readonly Ingress[]): string[] {
  const old = planIngresses(before, () => SERVICE);
  const next = planIngresses(after, () => SERVICE);
  return REQUESTS.flatMap((request) => {
    const was = lookUp(old, request);
    const is = lookUp(next, request);
    const isOpened = is && ((was?.authSecret && !is.authSecret) || (was?.sources && !is.sources));
    return isOpened ? request.host + request.path : [];
  });
}

it("keeps the restrictions of every request in a rollback", async () => {
  await fc.assert(
    fc.property(ingresses, ingresses, (members, objects) => {
      const version = withKeptRestrictions({ name: "shop", objects, inactive: [] }, members);
      expect(openedRequests(members, ingressesOf(version.objects))).toEqual([]);
    }),
    { numRuns: 1000 },
  );
});

it("stops a release exactly if a request would lose a restriction", async () => {
  await fc.assert(
    fc.property(ingresses, ingresses, (before, after) => {
      expect(restrictionProblems(before, after).length > 0).toBe(openedRequests(before, after).length > 0);
    }),
    { numRuns: 1000 },
  );
});
