/** Goal: each address leads to a port that its pod has, in each state. Method: convert files, and resolve the routes. */
import { type Ingress, type KubeObject, POD_TEMPLATE_HASH, type Pod, type Service, podTemplateOf } from "@trireme/api";
import { NAME_LABEL, NGINX_PREFIX, targetPortOf } from "@trireme/contracts";
import { expect, it } from "vitest";
import { projectOf } from "../../testing/project.ts";
import { convert } from "../index.ts";
import { idOf } from "./members.ts";
import { backendsOf, inSwitchOrder, interimForms, interruptions, isPublishing } from "./routes.ts";

type Services = Record<string, object>;

function objectsOf(services: Services): readonly KubeObject[] {
  const all = Object.entries(services).map(([key, one]) => [key, { image: "app", restart: "always", ...one }]);
  return convert(projectOf(JSON.stringify({ services: Object.fromEntries(all) })), { target: "trireme" }).objects;
}

/** Returns a pod of each service, named after the service and the version. */
function podsOf(objects: readonly KubeObject[], version: string): Pod[] {
  return objects.flatMap((one) => {
    const { metadata, spec } = podTemplateOf(one) ?? {};
    const labels = { ...metadata?.labels, [POD_TEMPLATE_HASH]: version };
    return spec ? { metadata: { ...metadata, name: `${one.metadata.name}${version}`, labels }, spec } : [];
  });
}

/** Returns the members after the first apply of a version, with the pods of all versions so far. */
function applied(...files: Services[]) {
  let members = objectsOf(files[0]!);
  let pods = podsOf(members, "1");
  let deferred: string[] = [];
  for (const [i, after] of files.slice(1).map(objectsOf).entries()) {
    const forms = interimForms({ before: members, after, pods });
    const written = after.flatMap((one) => (forms.has(idOf(one)) ? (forms.get(idOf(one)) ?? []) : one));
    members = [...new Map([...members, ...written].map((one) => [idOf(one), one])).values()];
    pods = [...pods, ...podsOf(written, String(i + 2))];
    deferred = [...forms.keys()];
    expect(interimForms({ before: members, after, pods }), "a repeated apply").toEqual(forms);
  }
  return { members, pods, deferred };
}

/** Describes each address with the pods and ports to which it leads. */
function routesAfter(...files: Services[]): string[] {
  const { members, pods } = applied(...files);
  const targets = (name: string, number: number): string => {
    const service = members.find((one) => idOf(one) === `Service/${name}`) as Service;
    const port = service.spec.ports!.find((one) => one.port === number)!;
    const own = pods.filter(({ metadata }) => metadata.labels![NAME_LABEL] === service.spec.selector![NAME_LABEL]);
    return own.map((pod) => `${pod.metadata.name}:${targetPortOf(service, port, pod)}`).join(" ");
  };
  return members.flatMap((one) => {
    if (isPublishing(one))
      return (one as Service).spec.ports!.map(({ port }) => `${port} ${targets(one.metadata.name, port)}`);
    return ((one.kind === "Ingress" && (one as Ingress).spec!.rules) || []).flatMap(({ host, http }) =>
      http!.paths.map(
        ({ backend: { service }, path }) => `${host}${path} ${targets(service!.name, service!.port!.number!)}`,
      ),
    );
  });
}

const at = (host: string | string[], port: number, keys = {}) => ({ "x-trireme": { host, port, ...keys } });
const WEB = { web: at("a.test", 8080) };
const LOCKED = { password: "LOGIN" };
const admitting = (host: string, range: string) => ({
  labels: {
    "traefik.enable": "true",
    "traefik.http.routers.web.rule": `Host(\`${host}\`)`,
    "traefik.http.routers.web.middlewares": "office",
    "traefik.http.middlewares.office.ipallowlist.sourcerange": range,
    "traefik.http.services.web.loadbalancer.server.port": "80",
  },
});
const published = (...ports: string[]) => ({ web: { ports } });

it.each<[string, Services[], string[]]>([
  ["another port", [WEB, { web: at("a.test", 3000) }], ["a.test/ web1:8080 web2:3000"]],
  ["its rollback", [WEB, { web: at("a.test", 3000) }, WEB], ["a.test/ web1:8080 web2:3000 web3:8080"]],
  [
    "a third port that supersedes it",
    [WEB, { web: at("a.test", 3000) }, { web: at("a.test", 4000) }],
    ["a.test/ web1:8080 web2:3000 web3:4000"],
  ],
  ["another host and port", [WEB, { web: at("b.test", 3000) }], ["a.test/ web1:8080 web2:3000"]],
  ["a second host", [WEB, { web: at(["a.test", "b.test"], 8080) }], ["a.test/ web1:8080 web2:8080"]],
  ["a path for a new service", [WEB, { ...WEB, api: at("a.test/api", 80) }], ["a.test/ web1:8080 web2:8080"]],
  ["a host that leaves a worker behind", [WEB, { web: {}, front: at("a.test", 80) }], ["a.test/ web1:8080"]],
  [
    "a new host of a new service",
    [WEB, { ...WEB, api: at("b.test", 80) }],
    ["a.test/ web1:8080 web2:8080", "b.test/ api2:80"],
  ],
  [
    "another port behind a password",
    [{ web: at("a.test", 8080, LOCKED) }, { web: at("a.test", 3000, LOCKED) }],
    ["a.test/ web1:8080 web2:3000"],
  ],
  [
    "a path that returns to the service of its host",
    [
      { ...WEB, api: at("a.test/api", 81) },
      { ...WEB, api: { expose: [82] } },
    ],
    ["a.test/api api1:81", "a.test/ web1:8080 web2:8080"],
  ],
  ["the target of a node port", [published("31000:80"), published("31000:81")], ["31000 web1:80 web2:81"]],
  ["a published number", [published("8080:80"), published("9090:80")], ["8080 web1:80 web2:80"]],
  ["a second published port", [published("8080:80"), published("8080:80", "9090:81")], ["8080 web1:80 web2:80"]],
  [
    "a host below a wildcard for a new service",
    [{ web: at("*.a.test", 80) }, { web: at("*.a.test", 80), api: at("api.a.test", 80) }],
    ["*.a.test/ web1:80 web2:80"],
  ],
  [
    "a host that leaves a service on which another depends",
    [
      { web: { ...WEB.web, expose: [81] }, job: { depends_on: ["web"] } },
      { web: { expose: [81] }, job: { depends_on: ["web"] }, front: at("a.test", 80) },
    ],
    ["a.test/ web1:8080 web2:8080"],
  ],
  ["a published number and its target", [published("8080:80"), published("9090:81")], ["8080 web1:80 web2:81"]],
])("until the pods have passed: %s", (_, files, routes) => {
  expect(routesAfter(...files)).toEqual(routes);
});

it.each<[string, Services, Services]>([
  ["another image", WEB, { web: { ...WEB.web, image: "next" } }],
  ["the target of a port that the pods record themselves", published("8080:80"), published("8080:81")],
  ["a new password", WEB, { web: at("a.test", 3000, LOCKED) }],
  ["a restricted host in place of an open one", WEB, { web: at("b.test", 3000, LOCKED) }],
  [
    "a password that moves from a host to one of its paths",
    { web: at("a.test", 80, LOCKED) },
    { web: at("a.test", 80), admin: at("a.test/admin", 80, LOCKED) },
  ],
  [
    "a narrower allow list beside another host",
    { web: admitting("a.test", "10.0.0.0/8") },
    { web: admitting("b.test", "10.1.0.0/16") },
  ],
  ["a password on a new path below an open one", WEB, { ...WEB, admin: at("a.test/admin", 80, LOCKED) }],
  [
    "a service that closes its public port, and keeps a restricted host",
    { web: { ...at("a.test", 80, LOCKED), ports: ["8080:80"] } },
    { web: at("a.test", 81, LOCKED) },
  ],
  ["a public port that moves to loopback", published("8080:80"), published("127.0.0.1:8080:80")],
  [
    "a restricted host in place of a public port",
    published("8080:80"),
    { web: { ...at("a.test", 80, LOCKED), ports: ["9090:81"] } },
  ],
])("nothing waits for %s", (_, before, after) => {
  expect(applied(before, after).deferred).toEqual([]);
});

it("admits visitors to the old and the new target of a node port", () => {
  const { members } = applied(published("31000:80"), published("31000:81"));
  const rules = [{}, { ports: [{ port: 81 }] }, { ports: [{ port: 80 }] }];
  expect(members.find(({ kind }) => kind === "NetworkPolicy")).toMatchObject({ spec: { ingress: rules } });
});

it("applies a restricted route first, and the new holder of a path before the old one", () => {
  const before = objectsOf({ a: at(["a.test", "a.test/b"], 80) });
  const after = objectsOf({ a: at("a.test", 80), b: at("a.test/b", 80), c: at("c.test", 80, LOCKED) });
  const ingresses = after.filter(({ kind }) => kind === "Ingress");
  expect(inSwitchOrder(ingresses, before).map(({ metadata }) => metadata.name)).toEqual(["c", "b", "a"]);
});

it.each<[string, Services, Services, string[]]>([
  ["another port", WEB, { web: at("a.test", 3000) }, []],
  ["a host that leaves a worker behind", WEB, { web: {}, front: at("a.test", 80) }, []],
  ["a new password alone", WEB, { web: at("a.test", 8080, LOCKED) }, []],
  [
    "a host that leaves a service with another host",
    WEB,
    { web: at("b.test", 81), front: at("a.test", 80) },
    ["web front a.test/ moves with downtime, because web no longer has port 8080"],
  ],
  [
    "another port with a new password",
    WEB,
    { web: at("a.test", 3000, LOCKED) },
    ["web web a.test/ moves with downtime, because routes change at once if a release changes who may reach them"],
  ],
  [
    "published ports for another service",
    published("53:53/udp", "8080:80"),
    { front: { ports: ["53:53/udp", "8080:80/udp"] } },
    ["web front port 53/udp moves with downtime, because web must release it first"],
  ],
])("the downtime of %s", (_, before, after, expected) => {
  const found = interruptions(objectsOf(before), objectsOf(after));
  expect(found.map(({ from, text, to }) => `${from} ${to} ${text}`)).toEqual(expected);
});

/** Returns the Service and the Ingress of a manifest. `backend` is the port to which the Ingress refers. */
function manifestOf(ports: object[], backend: object, path = {}, annotations = {}): KubeObject[] {
  const paths = [{ backend: { service: { name: "web", port: backend } }, ...path }];
  return [
    { kind: "Service", metadata: { name: "web" }, spec: { selector: { app: "web" }, ports } },
    { kind: "Ingress", metadata: { name: "web", annotations }, spec: { rules: [{ http: { paths } }] } },
  ] as object[] as KubeObject[];
}

it.each<[object, object, string[]]>([
  [{}, {}, ["kept-81-tcp 81", "kept-80-tcp 80"]],
  [{ name: "http" }, { name: "http" }, ["http 81", "kept-80-tcp 80"]],
  [{ name: "old" }, { name: "new" }, ["new 81", "old 80"]],
])("gives the ports %j and %j of a manifest distinct names while both are listed", (old, next, expected) => {
  const before = manifestOf([{ ...old, port: 80 }], { number: 80 });
  const after = manifestOf([{ ...next, port: 81 }], { number: 81 });
  const { ports = [] } = (interimForms({ before, after, pods: [] }).get("Service/web") as Service).spec;
  expect(ports.map(({ name, port }) => `${name} ${port}`)).toEqual(expected);
  expect(ports.map(({ port, targetPort = port }) => targetPort)).toEqual([81, 81]);
});

it.each<[string, object, object, boolean]>([
  ["the type of its path", { pathType: "Exact" }, {}, true],
  ["an option of the proxy", {}, { [`${NGINX_PREFIX}rewrite-target`]: "/new" }, true],
  ["another annotation", {}, { team: "shop" }, false],
])("an Ingress waits beside a new path if %s changes", (_, path, annotations, waits) => {
  const ports = [{ name: "http", port: 80 }];
  const [, added] = manifestOf(ports, { name: "http" }, { path: "/new" });
  const after = [...manifestOf(ports, { name: "http" }, path, annotations), { ...added!, metadata: { name: "new" } }];
  const forms = interimForms({ before: manifestOf(ports, { name: "http" }), after, pods: [] });
  expect([...forms.keys()]).toEqual([...(waits ? ["Ingress/web"] : []), "Ingress/new"]);
});

it("finds no route in an Ingress that the API would reject", () => {
  const paths = [{}, { backend: {} }, { backend: { service: { name: "web" } } }];
  const specs = [undefined, {}, { rules: [{}, { http: {} }, { http: { paths } }] }];
  expect(backendsOf(manifestOf([], { number: 80 }))).toEqual(["web"]);
  expect(backendsOf(specs.map((spec) => ({ kind: "Ingress", metadata: { name: "web" }, spec })))).toEqual([]);
});
