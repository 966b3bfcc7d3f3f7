import type { Ingress, IngressClass, Service } from "@trireme/api";
import { inLinearTime } from "@trireme/fixtures";
import { describe, expect, it } from "vitest";
import { managedIngresses } from "./class.ts";
import { planIngresses } from "./plan.ts";

interface Given {
  readonly annotations?: Readonly<Record<string, string>>;
  readonly created?: string;
  readonly host?: string;
  readonly path?: string;
  readonly type?: string;
  readonly port?: number;
  readonly tls?: readonly { readonly hosts?: string[]; readonly secretName?: string }[];
}

function ingress(name: string, given: Given = {}): Ingress {
  const { annotations = {}, created = "2026-01-01T00:00:00Z", host = "a.example", path = "/", port = 80, tls } = given;
  const backend = { service: { name: "web", port: { number: port } } };
  const nginx = Object.entries(annotations).map(([key, text]) => [`nginx.ingress.kubernetes.io/${key}`, text]);
  return {
    metadata: { name, namespace: "n", creationTimestamp: created, annotations: Object.fromEntries(nginx) },
    spec: {
      rules: [{ host, http: { paths: [{ path, pathType: given.type ?? "Prefix", backend }] } }],
      ...(tls === undefined ? {} : { tls }),
    },
  } as Ingress;
}

const web = { metadata: { name: "web", namespace: "n" }, spec: { ports: [{ name: "http", port: 80 }] } } as Service;
const planOf = (...ingresses: Ingress[]) =>
  planIngresses(ingresses, (namespace, name) => (namespace === "n" && name === "web" ? web : undefined));
const routesOf = (...ingresses: Ingress[]): string[] =>
  planOf(...ingresses).routes.map(({ host, isExact, path, target }) => `${isExact ? "=" : ""}${host}${path} ${target}`);
const messagesOf = (...ingresses: Ingress[]): string[] => planOf(...ingresses).problems.map(({ message }) => message);

describe("routes", () => {
  it.each<[what: string, given: Given, route: string]>([
    ["a prefix", { path: "/shop" }, "a.example/shop n:x:web:80"],
    ["an exact path", { path: "/shop", type: "Exact" }, "=a.example/shop n:x:web:80"],
    ["a wildcard", { host: "*.example" }, "*.example/ n:x:web:80"],
    ["all hosts", { host: "" }, "*/ n:x:web:80"],
    ["all paths below one", { path: "/shop/.*", type: "ImplementationSpecific" }, "a.example/shop/ n:x:web:80"],
    ["all paths", { path: "/*", type: "ImplementationSpecific" }, "a.example/ n:x:web:80"],
    ["no path", { path: "", type: "ImplementationSpecific" }, "a.example/ n:x:web:80"],
    [
      "a removed prefix",
      { path: "/v1/api(/|$)(.*)", annotations: { "rewrite-target": "/$2" } },
      "a.example/v1/api n:x:web:80:v1:api",
    ],
  ])("has %s", (_, given, route) => {
    expect(routesOf(ingress("x", given))).toEqual([route]);
    expect(messagesOf(ingress("x", given))).toEqual([]);
  });

  it.each<[what: string, given: Given]>([
    ["a line break in a path", { path: "/a\n*/ evil" }],
    ["a space in a path", { path: "/a other:backend" }],
    ["an expression with a repeated group", { path: "/(a|b)+/.*", type: "ImplementationSpecific" }],
    ["a host with a slash", { host: "a.example/x" }],
  ])("ignores and reports %s, and serves other Ingresses", (_, given) => {
    const other = ingress("other", { host: "b.example" });
    expect(routesOf(ingress("x", given), other)).toEqual(["b.example/ n:other:web:80"]);
    expect(messagesOf(ingress("x", given), other)).toHaveLength(1);
  });

  it("belong to the older Ingress if two have the same path", () => {
    const older = ingress("z");
    const newer = ingress("a", { created: "2026-01-02T00:00:00Z" });
    expect(routesOf(newer, older)).toEqual(["a.example/ n:z:web:80"]);
    expect(messagesOf(newer, older)).toEqual([
      "path / of host a.example is ignored: it conflicts with the older Ingress n/z",
    ]);
  });

  it("differ by the last slash of exact paths", () => {
    const both = [ingress("a", { path: "/x", type: "Exact" }), ingress("b", { path: "/x/", type: "Exact" })];
    expect(routesOf(...both)).toHaveLength(2);
  });

  it("do not lead to a canary instead of the main Ingress", () => {
    const canary = ingress("a", { annotations: { canary: "true" }, port: 81 });
    expect(routesOf(canary, ingress("main"))).toEqual(["a.example/ n:main:web:80"]);
  });

  it("lead to the same backend if Ingresses have equal options", () => {
    const annotations = { "proxy-read-timeout": "9" };
    const first = ingress("a");
    const equal = ingress("b", { host: "b" });
    const other = ingress("c", { host: "c", annotations });
    expect(routesOf(first, equal, other)).toEqual(["a.example/ n:a:web:80", "b/ n:a:web:80", "c/ n:c:web:80"]);
    expect(planOf(first, equal, other).targets.map(({ name }) => name)).toEqual(["n:a:web:80", "n:c:web:80"]);
  });

  it("lead to a default backend for all other requests of the Ingress's hosts, and for unknown hosts", () => {
    const one = ingress("x", { path: "/shop" });
    const spec = { ...one.spec, defaultBackend: { service: { name: "web", port: { name: "http" } } } };
    expect(routesOf({ ...one, spec })).toEqual([
      "a.example/shop n:x:web:80",
      "a.example/ n:x:web:http",
      "_/ n:x:web:http",
    ]);
    expect(routesOf({ ...one, spec }, ingress("y")), "a newer rule").toContain("a.example/ n:x:web:80");
    expect(routesOf({ ...one, spec: { defaultBackend: spec.defaultBackend } })).toEqual(["*/ n:x:web:http"]);
  });
});

describe("annotations", () => {
  it.each<[key: string, text: string, options: object]>([
    ["backend-protocol", "grpc", { protocol: "GRPC" }],
    ["proxy-body-size", "8m", { maxBodyBytes: 8_388_608 }],
    ["proxy-read-timeout", "120", { readSeconds: 120 }],
    ["session-cookie-max-age", "172800", { cookieSeconds: 172_800 }],
    ["ssl-redirect", "false", { redirectsTls: false }],
    ["whitelist-source-range", "10.0.0.0/8, 192.0.2.1, ::/0", { sources: ["10.0.0.0/8", "192.0.2.1/32", "::/0"] }],
    ["rewrite-target", "/new", { rewrite: { path: "/new" } }],
  ])("%s: %s", (key, text, options) => {
    expect(planOf(ingress("x", { annotations: { [key]: text } })).targets[0]?.options).toEqual(options);
  });

  it.each([
    ["session-cookie-name", "a b"],
    ["rewrite-target", "/%[env(HOME)]"],
    ["rewrite-target", "/a\n  server evil 192.0.2.1:80"],
    ["permanent-redirect", "https://a.example/%[env(HOME)]"],
    ["permanent-redirect", "https://a.example/' if TRUE"],
    ["upstream-vhost", "$host"],
    ["cors-allow-origin", "https://a.example, -f /etc/passwd"],
    ["cors-allow-headers", "a\n  server evil"],
    ["configuration-snippet", "return 200;"],
    ["__proto__", "x"],
  ])("reports %s: %j and serves the Ingress", (key, text) => {
    const plan = planOf(ingress("x", { annotations: { [key]: text } }));
    expect(plan.targets[0]).toMatchObject({ options: {}, backend: { service: web } });
    expect(plan.problems.map(({ message }) => message)).toEqual([expect.stringContaining(key)]);
  });

  it.each([
    ["denylist-source-range", "all"],
    ["auth-type", "basic"],
    ["configuration-snippet", "auth_request /check;"],
    ["auth-url", "https://auth.example"],
    ["auth-url", "http://web.n.svc/' if FALSE"],
    ["auth-signin", "https://auth.example"],
    ["auth-signin", "https://$remote_user"],
    ["whitelist-source-range", "10.0.0.0/8; deny"],
  ])("serves no Ingress whose access would be unrestricted without %s", (key, text) => {
    const plan = planOf(ingress("x", { annotations: { [key]: text } }));
    expect(plan.targets[0]).not.toHaveProperty("backend");
    expect(plan.problems.map(({ reason }) => reason)).toEqual(["AnnotationIgnored", "AccessNotRestricted"]);
  });
});

it.each([
  ["ingress.kubernetes.io/auth-type", "basic", false],
  ["ingress.kubernetes.io/whitelist-source-range", "10.0.0.0/8", false],
  ["alb.ingress.kubernetes.io/auth-type", "oidc", false],
  ["haproxy.org/auth-secret", "users", false],
  ["nginx.org/basic-auth-secret", "users", false],
  ["haproxy.org/timeout-server", "5s", true],
  ["example.com/auth-team", "a", true],
  ["nginx.ingress.kubernetes.io/enable-global-auth", "false", true],
])("%s: %s, Ingress served: %s", (key, text, isServed) => {
  const one = ingress("x");
  const { problems, targets } = planOf({ ...one, metadata: { ...one.metadata, annotations: { [key]: text } } });
  expect(targets[0]?.backend !== undefined).toBe(isServed);
  expect(problems.map(({ reason }) => reason)).toEqual(isServed ? [] : ["AnnotationIgnored", "AccessNotRestricted"]);
});

it.each([
  [undefined, false],
  ["a, b", false],
  ["a, n", true],
  ["*", true],
])("auth-url with a Service of another namespace that allows %s: served %s", (allowed, isServed) => {
  const annotations = allowed === undefined ? {} : { "ingress.trireme.dev/auth-namespaces": allowed };
  const one = ingress("x", { annotations: { "auth-url": "http://web.sso.svc/check", "auth-cache-key": "$cookie" } });
  const { targets } = planIngresses([one], () => ({ ...web, metadata: { ...web.metadata, annotations } }));
  expect(targets.filter(({ backend }) => backend !== undefined)).toHaveLength(isServed ? 2 : 0);
});

it.each([
  ["/admin/(a|b)+", "/admin/"],
  ["/admins?/(a)+", "/admin"],
  ["/a(b)+|/c", "/"],
  ["/my files", "/my"],
])("closes the start of the ignored path %s of a restricted Ingress", (path, start) => {
  const restricted = ingress("x", { path, annotations: { "auth-secret": "users" } });
  expect(routesOf(ingress("open"), restricted)).toContain(`a.example${start} n:closed`);
});

it("selects the TCP port of a Service that has the same number for UDP", () => {
  const ports = [{ name: "quic", port: 80, protocol: "UDP" }, ...web.spec.ports!];
  const { targets } = planIngresses([ingress("x")], () => ({ ...web, spec: { ports } }));
  expect(targets[0]?.backend?.port.name).toBe("http");
});

it("reports missing Services and ports", () => {
  expect(messagesOf(ingress("x", { port: 81 }))).toEqual(["Service web: has no port 81"]);
  expect(planIngresses([ingress("x")], () => undefined).problems[0]?.message).toBe("Service web: not found");
});

it("finds the certificate of each host, the older one first", () => {
  const wildcard = ingress("w", { host: "a.b.example", tls: [{ hosts: ["*.b.example"], secretName: "w" }] });
  const all = ingress("x", { tls: [{ secretName: "x" }], created: "2026-01-02T00:00:00Z" });
  const plan = planOf(all, wildcard, ingress("y", { host: "plain.example" }));
  expect(plan.certificates.map(({ host, secret }) => `${host} ${secret}`)).toEqual(["*.b.example w", "a.example x"]);
  expect([...plan.hosts]).toEqual([
    ["a.b.example", true],
    ["plain.example", false],
    ["a.example", true],
  ]);
});

it("manages the Ingresses of its classes, and those without a class", () => {
  const ofClass = (name: string, ingressClassName?: string): Ingress =>
    ({ metadata: { name }, spec: { ingressClassName } }) as Ingress;
  const annotated: Pick<Ingress, "metadata"> = {
    metadata: { name: "old", annotations: { "kubernetes.io/ingress.class": "trireme" } },
  };
  const metadata = { name: "trireme", annotations: { "ingressclass.kubernetes.io/is-default-class": "true" } };
  const classes = [
    { metadata, spec: { controller: "trireme.dev/ingress" } },
    { metadata: { name: "nginx" }, spec: { controller: "k8s.io/ingress-nginx" } },
  ] as IngressClass[];
  const all = [
    ofClass("a", "trireme"),
    ofClass("b", "nginx"),
    ofClass("c"),
    ofClass("d", "unknown"),
    annotated as Ingress,
  ];
  expect(managedIngresses(all, classes).map((one) => one.metadata.name)).toEqual(["a", "c", "old"]);
});

describe("limits", () => {
  it("50,000 hosts with TLS are planned in linear time", () => {
    const rules = Array.from({ length: 50_000 }, (_, i) => ({ host: `h${i}.example` }));
    const spec = { rules, tls: [{}], defaultBackend: { service: { name: "web", port: { number: 80 } } } };
    expect(inLinearTime(() => planOf({ ...ingress("x"), spec })).hosts.size).toBe(rules.length);
  });

  it("a namespace has 200 regular expressions, and fewer that backtrack", () => {
    const countOf = (end: string): number =>
      planOf(...Array.from({ length: 201 }, (_, i) => ingress(`i${i}`, { path: `/${i}${end}` }))).regexRoutes.length;
    expect(countOf("(a|b)")).toBe(200);
    expect(countOf(".*abcdefghij")).toBeLessThan(25);
  });

  it("a namespace has certificates for 10,000 hosts", () => {
    const tls = [{ hosts: Array.from({ length: 10_002 }, (_, i) => `h${i}.example`), secretName: "s" }];
    const { certificates, problems } = planOf(ingress("x", { tls }));
    expect(certificates).toHaveLength(10_000);
    expect(problems).toMatchObject([{ message: expect.stringContaining("at most 10000 hosts") }]);
  });

  it("a namespace has 250 Secrets with certificates", () => {
    const tls = Array.from({ length: 251 }, (_, i) => ({ hosts: [`h${i}.example`], secretName: `s${i}` }));
    const other = ingress("y", { host: "b.example", tls: [{ secretName: "s" }] });
    other.metadata.namespace = "other";
    const { certificates, problems } = planOf(ingress("x", { tls }), other);
    expect(certificates.slice(-2).map(({ secret }) => secret)).toEqual(["s249", "s"]);
    expect(problems[0]?.message).toContain("Secret s250 is ignored");
  });

  it("an Ingress with more than 250 source ranges is not served", () => {
    const backendWith = (count: number): unknown => {
      const annotations = { "allowlist-source-range": Array(count).fill("192.0.2.1").join() };
      return planOf(ingress("x", { annotations })).targets[0]?.backend;
    };
    expect(backendWith(250)).toBeDefined();
    expect(backendWith(251)).toBeUndefined();
  });
});

it("the backends of a namespace have a total size, beyond which requests are rejected", () => {
  const ranges = Array.from({ length: 250 }, (_, index) => `10.100.100.${index}`).join();
  const annotations = { "rewrite-target": "/$2", "whitelist-source-range": ranges };
  const many = Array.from({ length: 300 }, (_, index) =>
    ingress(`i${index}`, { annotations, path: `/p${index}(/|$)(.*)` }),
  );
  const other = { ...many[0]!, metadata: { ...many[0]!.metadata, namespace: "z" } };
  const { problems, routes, targets } = planIngresses([...many, other], () => web);
  expect(JSON.stringify(targets.map(({ options }) => options)).length).toBeLessThan(1_100_000);
  expect(routes).toHaveLength(300);
  expect(targets.filter(({ backend }) => backend === undefined)).toEqual([{ name: "n:too-large", options: {} }]);
  expect(targets.at(-1)).toMatchObject({ name: expect.stringMatching(/^z:/), backend: { service: web } });
  expect(problems[0]?.message).toContain("the backends of a namespace");
});
