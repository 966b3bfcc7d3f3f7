/** Goal: Ingresses, IngressClasses and NetworkPolicies are validated and printed as in Kubernetes. */
import { applyDefaults, validateCreate, validateUpdate } from "@trireme/api-machinery";
import { describe, expect, it } from "vitest";
import {
  INGRESSCLASSES,
  INGRESSES,
  type KubeObject,
  NETWORKPOLICIES,
  type Resource,
  SERVICES,
  tableFor,
} from "../../index.ts";

function objectOf(resource: Resource, spec: object, annotations = {}): KubeObject {
  const namespace = resource.namespaced ? { namespace: "default" } : {};
  return applyDefaults(resource, { metadata: { name: "web", ...namespace, annotations }, spec } as KubeObject);
}

const problems = (resource: unknown, spec: object, annotations = {}): string[] => {
  const of = resource as Resource;
  return validateCreate(of, objectOf(of, spec, annotations)).map(({ field, message }) => `${field}: ${message}`);
};
const cells = (resource: unknown, spec: object, status?: object): unknown[] => {
  const object = { ...objectOf(resource as Resource, spec), status } as KubeObject;
  return tableFor(resource as Resource, [object], { now: 0 }).rows[0]!.cells;
};

const service = { service: { name: "web", port: { number: 80 } } };
const path = (fields: object): object => ({ path: "/", pathType: "Prefix", backend: service, ...fields });
const rule = (fields: object): object => ({ rules: [{ http: { paths: [path(fields)] } }] });

describe("an Ingress", () => {
  const AT = "spec.rules[0].http.paths[0]";
  it.each<[string, object, string[]]>([
    ["needs a backend", {}, ["spec: Invalid value: []: either `defaultBackend` or `rules` must be specified"]],
    ["has valid paths", rule({ path: "/a/b" }), []],
    ["may have a path of the controller's form", rule({ path: "/a//b", pathType: "ImplementationSpecific" }), []],
    ["has absolute paths", rule({ path: "a" }), [`${AT}.path: Invalid value: "a": must be an absolute path`]],
    [
      "has unambiguous paths",
      rule({ path: "/a/../b/." }),
      [
        `${AT}.path: Invalid value: "/a/../b/.": must not contain '/../'`,
        `${AT}.path: Invalid value: "/a/../b/.": cannot end with '/.'`,
      ],
    ],
    ["has a path type", rule({ pathType: "" }), [`${AT}.pathType: Required value`]],
    [
      "has one kind of backend",
      rule({ backend: { ...service, resource: { kind: "Bucket", name: "b" } } }),
      [`${AT}.backend: Invalid value: "": cannot set both resource and service backends`],
    ],
    [
      "names a port",
      { defaultBackend: { service: { name: "web" } } },
      ["spec.defaultBackend: Required value: port name or number is required"],
    ],
    [
      "has host names",
      { rules: [{ host: "10.0.0.1" }, { host: "*.example.com" }] },
      ['spec.rules[0].host: Invalid value: "10.0.0.1": must be a DNS name, not an IP address'],
    ],
    [
      "has host names in ASCII",
      { rules: [{ host: "bücher.test" }] },
      ['spec.rules[0].host: Invalid value: "bücher.test": must be written in its ASCII form, "xn--bcher-kva.test"'],
    ],
  ])("%s", (_, spec, expected) => {
    expect(problems(INGRESSES, spec)).toEqual(expected);
  });

  it("has one class", () => {
    const spec = { defaultBackend: service, ingressClassName: "a" };
    expect(problems(INGRESSES, spec, { "kubernetes.io/ingress.class": "b" })).toEqual([
      'metadata.annotations.kubernetes.io/ingress.class: Invalid value: "b": must match `ingressClassName` when both are specified',
    ]);
  });

  it("is printed with hosts, addresses and ports", () => {
    const status = { loadBalancer: { ingress: [{ ip: "10.0.0.2" }, { hostname: "lb" }] } };
    const spec = { ingressClassName: "a", rules: [{ host: "a.b" }], tls: [{}] };
    expect(cells(INGRESSES, spec, status)).toEqual(["web", "a", "a.b", "10.0.0.2,lb", "80, 443", "<unknown>"]);
    expect(cells(INGRESSES, { defaultBackend: service })).toEqual(["web", "<none>", "*", "", "80", "<unknown>"]);
  });
});

describe("an IngressClass", () => {
  it("has an immutable controller with a domain", () => {
    const valid = { controller: "example.com/a" };
    expect(problems(INGRESSCLASSES, valid)).toEqual([]);
    expect(problems(INGRESSCLASSES, {})).toEqual(["spec.controller: Required value"]);
    expect(problems(INGRESSCLASSES, { controller: "a" })).toEqual([
      'spec.controller: Invalid value: "a": must be a domain-prefixed path (such as "acme.io/foo")',
    ]);
    const resource = INGRESSCLASSES as Resource;
    const changed = objectOf(resource, { controller: "example.com/b" });
    expect(validateUpdate(resource, changed, objectOf(resource, valid))).toMatchObject([{ field: "spec.controller" }]);
  });

  it("has parameters with a scope", () => {
    const parameters = { kind: "Settings", name: "s", apiGroup: "example.com" };
    const spec = { controller: "example.com/a", parameters };
    expect(cells(INGRESSCLASSES, spec)[2]).toBe("Settings.example.com/s");
    expect(problems(INGRESSCLASSES, { ...spec, parameters: { ...parameters, scope: "Namespace" } })).toEqual([
      "spec.parameters.namespace: Required value: `parameters.scope` is set to 'Namespace'",
    ]);
  });
});

describe("a NetworkPolicy", () => {
  it("restricts egress if it has egress rules", () => {
    const defaulted = objectOf(NETWORKPOLICIES as Resource, { egress: [{ ports: [{ port: 53 }] }] });
    expect(defaulted).toMatchObject({
      spec: { podSelector: {}, policyTypes: ["Ingress", "Egress"], egress: [{ ports: [{ protocol: "TCP" }] }] },
    });
    expect(cells(NETWORKPOLICIES, { podSelector: { matchLabels: { a: "b" } } })).toEqual(["web", "a=b", "<unknown>"]);
  });

  const from = (peer: object): object => ({ ingress: [{ from: [peer] }] });
  const ports = (port: object): object => ({ ingress: [{ ports: [port] }] });
  const PEER = "spec.ingress[0].from[0]";
  const PORT = "spec.ingress[0].ports[0]";
  it.each<[object, string[]]>([
    [from({ ipBlock: { cidr: "10.0.0.0/8", except: ["10.1.0.0/16"] } }), []],
    [from({}), [`${PEER}: Required value: must specify a peer`]],
    [
      from({ podSelector: {}, ipBlock: { cidr: "10.0.0.0/8" } }),
      [`${PEER}: Forbidden: may not specify both ipBlock and another peer`],
    ],
    [
      from({ ipBlock: { cidr: "10.0.0.0/8", except: ["11.0.0.0/16"] } }),
      [`${PEER}.ipBlock.except[0]: Invalid value: "11.0.0.0/16": must be a strict subset of \`cidr\``],
    ],
    [ports({ port: 80, endPort: 90 }), []],
    [
      ports({ port: 80, endPort: 70 }),
      [`${PORT}.endPort: Invalid value: 80: must be greater than or equal to \`port\``],
    ],
    [
      ports({ port: "http", endPort: 90 }),
      [`${PORT}.endPort: Invalid value: 90: may not be specified when \`port\` is non-numeric`],
    ],
    [
      { policyTypes: ["Both"] },
      ['spec.policyTypes[0]: Unsupported value: "Both": supported values: "Egress", "Ingress"'],
    ],
  ])("%j: %j", (spec, expected) => {
    expect(problems(NETWORKPOLICIES, spec)).toEqual(expected);
  });
});

const times = (count: number, item: unknown): unknown[] => Array.from({ length: count }, () => item);

it.each<[field: string, limit: number, resource: unknown, spec: (count: number) => object]>([
  ["spec.rules", 1000, INGRESSES, (count) => ({ rules: times(count, {}) })],
  ["spec.rules", 1000, INGRESSES, (count) => ({ rules: [{ http: { paths: times(count, path({})) } }] })],
  ["spec.tls", 1000, INGRESSES, (count) => ({ ...rule({}), tls: [{ hosts: times(count, "a.example") }] })],
  ["spec.tls", 100, INGRESSES, (count) => ({ rules: times(10, {}), tls: times(count, {}) })],
  ["spec.ingress", 2000, NETWORKPOLICIES, (count) => ({ ingress: times(count, {}) })],
  ["spec.egress", 1999, NETWORKPOLICIES, (count) => ({ egress: [{ ports: times(count, { port: 80 }) }] })],
  [
    "spec.loadBalancerSourceRanges",
    2500,
    SERVICES,
    (count) => ({
      type: "LoadBalancer",
      ports: [80, 81].map((port) => ({ name: `p${port}`, port })),
      loadBalancerSourceRanges: times(count, "192.0.2.0/24"),
    }),
  ],
])("%s is limited to %i items, since nodes have rules for each", (field, limit, resource, spec) => {
  expect(problems(resource, spec(limit))).toEqual([]);
  expect(problems(resource, spec(limit + 1))).toEqual([expect.stringContaining(`${field}: `)]);
});

it("limits the selector of a Service to 64 labels", () => {
  const spec = (length: number) => ({
    ports: [{ port: 80 }],
    selector: Object.fromEntries(Array.from({ length }, (_, i) => [`label${i}`, "a"])),
  });
  expect(problems(SERVICES, spec(64))).toEqual([]);
  expect(problems(SERVICES, spec(65))).toEqual([expect.stringContaining("spec.selector: ")]);
});
