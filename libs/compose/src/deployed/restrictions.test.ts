/**
 * Goal: a release that removes a restriction is found, and a rollback keeps it. Method: convert two files, and compare
 * their objects. The routes of a rollback are planned as the ingress proxy does.
 */
import { type Ingress, type KubeObject, type Service, UNRESTRICTED } from "@trireme/api";
import { COMPOSE_MANAGER, NAME_LABEL, NGINX_PREFIX, planIngresses } from "@trireme/contracts";
import { expect, it } from "vitest";
import { projectOf } from "../../testing/project.ts";
import { ingressesOf } from "../convert/ingress.ts";
import { convert } from "../index.ts";
import { restrictionProblems, withKeptRestrictions } from "./restrictions.ts";

type Services = Record<string, object>;

const MIDDLEWARES = [
  `traefik.http.middlewares.auth.basicauth.users=ada:$$apr1$$salt$$${"a".repeat(22)}`,
  "traefik.http.middlewares.lan.ipallowlist.sourcerange=10.0.0.0/8",
  "traefik.http.middlewares.strip.stripprefix.prefixes=/app",
];

const own = (host: string | string[], keys = {}) => ({ "x-trireme": { host, ...keys } });
const locked = (host: string | string[]) => own(host, { password: "LOGIN" });

/** A service with a router for each of `routes`, which is a path of a.test and its middlewares. */
function routed(...routes: string[]) {
  const labels = routes.flatMap((route, index) => {
    const [path, middlewares = ""] = route.split(" ");
    const router = `traefik.http.routers.r${index}`;
    return [`${router}.rule=Host(\`a.test\`) && PathPrefix(\`${path}\`)`, `${router}.middlewares=${middlewares}`];
  });
  return { labels: [...labels, ...MIDDLEWARES] };
}

function objectsOf(services: Services): KubeObject[] {
  const all = Object.entries(services).map(([key, one]) => [key, { image: "app", expose: [80], ...one }]);
  return [...convert(projectOf(JSON.stringify({ services: Object.fromEntries(all) })), { target: "trireme" }).objects];
}

const membersOf = (services: Services): KubeObject[] =>
  objectsOf(services).map((one) => ({
    ...one,
    metadata: { ...one.metadata, uid: "1", managedFields: [{ manager: COMPOSE_MANAGER }] },
  }));

const versionOf = (services: Services) => ({ name: "shop", objects: objectsOf(services), inactive: [] });

function routesOf(objects: readonly KubeObject[]): string[] {
  const serviceOf = (_: string, name: string) =>
    objects.find(({ kind, metadata }) => kind === "Service" && metadata.name === name) as Service;
  const plan = planIngresses(ingressesOf(objects), serviceOf);
  expect(plan.problems.map(({ message }) => message)).toEqual([]);
  const lines = plan.routes.map(({ host, isPartial, path, target }) => {
    const { backend, options } = plan.targets.find(({ name }) => name === target)!;
    const to = backend!.service.metadata.name + (options.rewrite?.path ?? "");
    const parts = [host + path + (isPartial ? "*" : ""), to, options.authSecret && "password", options.sources];
    return parts.filter(Boolean).join(" ");
  });
  return lines.toSorted();
}

/** The services before and after, the problem of that release, and the routes if it is a rollback. */
const OPENINGS: [string, Services, Services, string, string[]][] = [
  [
    "no password",
    { web: locked(["a.test", "b.test"]) },
    { web: own(["a.test", "c.test"]) },
    "a.test/ would lose its password",
    ["a.test/ web password", "c.test/ web"],
  ],
  [
    "a host that moves to another service",
    { web: locked("a.test") },
    { web: {}, next: own("a.test") },
    "a.test/ would lose its password",
    ["a.test/ next password"],
  ],
  [
    "a more specific path",
    { web: locked("a.test") },
    { web: locked("a.test"), api: own("a.test/api") },
    "a.test/api would lose its password",
    ["a.test/ web password", "a.test/api api password"],
  ],
  [
    "a path that falls to an open route",
    { web: routed("/", "/admin auth") },
    { web: routed("/") },
    "a.test/admin would lose its password",
    ["a.test/ web", "a.test/admin* web password"],
  ],
  [
    "a path that falls to a rewritten route",
    { web: routed("/app/ strip", "/app/admin/ auth,strip") },
    { web: routed("/app/ strip") },
    "a.test/app/admin would lose its password",
    ["a.test/app web/", "a.test/app/admin web/admin/ password"],
  ],
  [
    "a host below a wildcard",
    { web: locked("*.a.test") },
    { api: own("api.a.test") },
    "api.a.test/ would lose its password",
    ["api.a.test/ api password"],
  ],
  [
    "a host that falls to a wildcard",
    { web: own("*.a.test"), admin: locked("admin.a.test") },
    { web: own("*.a.test") },
    "admin.a.test/ would lose its password",
    ["*.a.test/ web", "admin.a.test/ web password"],
  ],
  [
    "a password in place of an allow list",
    { web: routed("/ lan") },
    { web: own("a.test", { password: "LOGIN" }) },
    "a.test/ would lose its allow list",
    ["a.test/ web password 10.0.0.0/8"],
  ],
];

it.each(OPENINGS)("stops a release with %s", (_, before, after, message) => {
  expect(restrictionProblems(membersOf(before), objectsOf(after)).map((one) => one.message)).toEqual([message]);
});

it.each(OPENINGS)("keeps the restriction in a rollback to %s", (_, before, after, _message, routes) => {
  const members = membersOf(before);
  const version = withKeptRestrictions(versionOf(after), members);
  expect(routesOf(version.objects)).toEqual(routes);
  expect(restrictionProblems(members, version.objects)).toEqual([]);
  expect(withKeptRestrictions(version, members)).toBe(version);
});

it.each<[string, Services, Services]>([
  ["says none", { web: locked("a.test") }, { web: own("a.test", { password: "none" }) }],
  [
    "says none beside labels",
    { web: routed("/ lan") },
    { web: { ...routed("/"), "x-trireme": { allow_list: "none" } } },
  ],
  ["changes the password", { web: routed("/ auth") }, { web: locked("a.test") }],
  ["removes the host", { web: locked("a.test") }, { web: {} }],
  ["redirects the host", { web: locked("a.test") }, { web: own("b.test", { redirect_from: "a.test" }) }],
  ["keeps an open path", { web: routed("/ auth", "/public") }, { web: routed("/ auth", "/public", "/public/a") }],
])("permits a release that %s", (_, before, after) => {
  expect(restrictionProblems(membersOf(before), objectsOf(after))).toEqual([]);
});

it("takes none only for its own kind and service, and names the key that is missing", () => {
  const after = { web: own("a.test", { password: "none" }), api: own("a.test/api", { allow_list: "none" }) };
  expect(restrictionProblems(membersOf({ web: routed("/ auth,lan") }), objectsOf(after)).map(({ fix }) => fix)).toEqual(
    [
      expect.stringContaining("`allow_list: none` to x-trireme of the service web"),
      expect.stringContaining("`password: none` to x-trireme of the service api"),
    ],
  );
});

it("finds an expression and a default backend that open a route", () => {
  const backend = { service: { name: "web", port: { number: 80 } } };
  const ingress = (spec: object, annotations = {}) =>
    ({ kind: "Ingress", metadata: { name: "web", annotations }, spec }) as Ingress;
  const paths = [{ path: "/(admin|ops)/.*", pathType: "ImplementationSpecific", backend }];
  const before = ingress({ rules: [{ host: "a.test", http: { paths } }] }, { [`${NGINX_PREFIX}auth-secret`]: "users" });
  const fallback = ingress({ defaultBackend: backend });
  expect(restrictionProblems([before, fallback], [before, fallback])).toEqual([]);
  expect(restrictionProblems([before, fallback], [fallback])).toHaveLength(1);
});

const series = <T>(length: number, one: (index: number) => T): T[] => Array.from({ length }, (_, index) => one(index));
const PASSWORD = { [`${NGINX_PREFIX}auth-secret`]: "users" };

function manifest(annotations: object, texts: string[], hosts = ["a.test"]): Ingress[] {
  const paths = texts.map((path) => ({ path, pathType: "Prefix", backend: {} }));
  const rules = hosts.map((host) => ({ host, http: { paths } }));
  return [{ kind: "Ingress", metadata: { name: "web", annotations }, spec: { rules } } as Ingress];
}

const usualPaths = series(1000, (index) => `/api/v1/things/${index}`);
const longPaths = series(500, (index) => `/${"a".repeat(1000)}${index}`);
const manyHosts = series(3000, (index) => `h${index}.test`);
const manyAnnotations = Object.fromEntries(series(20_000, (index) => [`k${index}`, ""]));

it.each([
  ["long paths", manifest(PASSWORD, longPaths)],
  ["many annotations", manifest(manyAnnotations, usualPaths.slice(0, 100))],
  ["many hosts that lose a password", manifest({}, ["/"], manyHosts)],
])("refuses to compare a tenant's %s, which would block the controller", (_, after) => {
  expect(() => restrictionProblems(manifest(PASSWORD, ["/"], [""]), after)).toThrow("too many routes");
});

it("compares 1,000 usual paths, and reads a long annotation in linear time", () => {
  expect(restrictionProblems(manifest(PASSWORD, usualPaths), manifest(PASSWORD, usualPaths))).toEqual([]);
  const after = manifest({ [UNRESTRICTED]: `${" ".repeat(250_000)}allow_list , password` }, ["/"]);
  expect(restrictionProblems(manifest(PASSWORD, ["/"]), after)).toEqual([]);
});

it("keeps the users of a password in a rollback, although its target says none", () => {
  const members = membersOf({ web: routed("/ auth") });
  const { objects } = withKeptRestrictions(versionOf({ web: own("a.test", { password: "none" }) }), members);
  const secretsOf = (all: readonly KubeObject[]) => all.filter(({ kind }) => kind === "Secret");
  expect(routesOf(objects)).toEqual(["a.test/ web password"]);
  expect(secretsOf(objects)).toEqual(secretsOf(objectsOf({ web: routed("/ auth") })));
});

it("widens the route of /admin in a rollback, since the proxy cannot hold a second one for /adminX", () => {
  const members = membersOf({ web: routed("/", "/admin auth") });
  const { objects } = withKeptRestrictions(versionOf({ web: own("a.test"), admin: own("a.test/admin") }), members);
  expect(routesOf(objects)).toEqual(["a.test/ web", "a.test/admin* admin password"]);
});

it("applies the kept route of a skipped service", () => {
  const members = membersOf({ web: own("a.test"), admin: locked("a.test/admin") });
  const { objects } = withKeptRestrictions(versionOf({ web: own("a.test") }), members, ["web"]);
  expect(ingressesOf(objects).map(({ metadata }) => [metadata.name, metadata.labels?.[NAME_LABEL]])).toEqual([
    ["web.kept-1", undefined],
    ["web", "web"],
  ]);
});
