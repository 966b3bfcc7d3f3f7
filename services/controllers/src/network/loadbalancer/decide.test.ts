import type { Node, Service } from "@trireme/api";
import { ANNOUNCED, HOST_SOCKETS, announcedBy } from "@trireme/contracts";
import { expect, it } from "vitest";
import { type LoadBalancerState, decideLoadBalancers } from "./decide.ts";

const node = (name: string, address: string, status = "True", labels: Record<string, string> = {}): Node => ({
  metadata: { name, labels },
  status: { addresses: [{ type: "InternalIP", address }], conditions: [{ type: "Ready", status }] },
});

interface Given extends Partial<Service["spec"]> {
  readonly has?: readonly string[];
  readonly port?: number;
  /** The allocated TCP ports. */
  readonly listed?: readonly number[];
}

const service = (name: string, { has = [], port = 80, listed = [port], ...spec }: Given = {}): Service => ({
  metadata: { name, namespace: "default", creationTimestamp: "2026-01-01T00:00:00Z" },
  spec: { type: "LoadBalancer", ports: [{ port }], ...spec },
  status: {
    loadBalancer: { ingress: has.map((ip) => ({ ip, ports: listed.map((one) => ({ port: one, protocol: "TCP" })) })) },
  },
});

const deleted = (of: Service): Service => ({
  ...of,
  metadata: { ...of.metadata, deletionTimestamp: "2026-01-02T00:00:00Z" },
});

const nodes = [
  node("n2", "192.0.2.22"),
  node("n1", "192.0.2.21"),
  node("n3", "192.0.2.23", "Unknown"),
  node("n4", "192.0.2.24", "True", { "node.kubernetes.io/exclude-from-external-load-balancers": "" }),
];
const both = ["192.0.2.21", "192.0.2.22"];

/** Returns, by Service name, the assigned addresses or the reason why the Service is pending. */
function decide(services: readonly Service[], more: Partial<LoadBalancerState> = {}): Record<string, unknown> {
  const { updates, waiting } = decideLoadBalancers({
    services,
    nodes,
    setting: "nodes",
    endpointNodes: () => new Set(),
    hostPortOwner: () => undefined,
    grants: () => undefined,
    ...more,
  });
  return Object.fromEntries([
    ...updates.map(({ addresses, service: { metadata } }) => [metadata.name, addresses]),
    ...waiting.map(({ reason, service: { metadata } }) => [`${metadata.name} waits`, reason]),
  ]);
}

const local = service("a", { externalTrafficPolicy: "Local" });
const inUse = "port 80/TCP on the nodes is already in use by Service default/b";
const removed = ["192.0.2.99"];
const listening = (address: unknown): Partial<LoadBalancerState> => {
  const annotations = {
    [HOST_SOCKETS]: JSON.stringify({ addresses: [], listeners: [{ protocol: "tcp", address, port: 80 }] }),
  };
  return { nodes: [...nodes, { metadata: { name: "n5", annotations } }] };
};
const program = "port 80/TCP on the nodes is already in use by a program";
const tenant = { grants: () => [] };
const TABLE: readonly [name: string, services: Service[], expected: object, more?: Partial<LoadBalancerState>][] = [
  ["assigns the addresses of Ready nodes", [service("a")], { a: both }],
  ["changes nothing without need", [service("a", { has: both })], {}],
  ["removes the address of a failed node", [service("a", { has: [...both, "192.0.2.23"] })], { a: both }],
  [
    "keeps the addresses while no node is Ready",
    [service("a", { has: both })],
    { "a waits": "no node is Ready" },
    { nodes: [] },
  ],
  ["ignores Services with a class", [service("a", { loadBalancerClass: "example.com/x" })], {}],
  [
    "leaves all to another controller",
    [service("a"), service("b", { has: ["198.51.100.1"] })],
    {},
    { setting: "none" },
  ],
  ["clears the addresses of other types", [service("a", { type: "ClusterIP", has: both })], { a: [] }],
  ["the older of two Services gets a port", [service("c"), service("b")], { b: both, "c waits": inUse }],
  ["a Service keeps its port", [service("a"), service("b", { has: both })], { "a waits": inUse }],
  [
    "other ports and protocols are free",
    [service("a", { has: both }), service("b", { ports: [{ port: 80, protocol: "UDP" }] }), service("c", { port: 81 })],
    { b: both, c: both },
  ],
  [
    "host ports of other namespaces are taken",
    [service("a")],
    { "a waits": "port 80/TCP on the nodes is already in use by pod x/y" },
    { hostPortOwner: () => "x/y" },
  ],
  [
    "Local uses the nodes with endpoints",
    [local],
    { a: ["192.0.2.22"] },
    { endpointNodes: () => new Set(["n2", "n3"]) },
  ],
  ["Local without endpoints uses all nodes", [local], { a: both }],
  ["a Service in deletion loses its ports", [deleted(service("a", { has: removed }))], { a: [] }],
  [
    "an older Service cannot move to an allocated port",
    [service("a", { has: removed, listed: [81] }), service("b", { has: both })],
    { a: [], "a waits": inUse },
  ],
  [
    "a port stays allocated until it has left the status",
    [
      service("a"),
      service("b", { has: both, port: 81, listed: [80] }),
      deleted(service("c", { has: both, port: 82 })),
      service("d", { port: 82 }),
    ],
    { "a waits": inUse, b: both, c: [], "d waits": "port 82/TCP on the nodes is already in use by Service default/c" },
  ],
  [
    "a conflict of an added port leaves the other ports open",
    [service("a", { has: both, listed: [81], ports: [{ port: 80 }, { port: 81 }] }), service("b", { has: both })],
    { "a waits": inUse },
  ],
  [
    "a tenant needs a grant, also after it had an address of its own",
    [service("a", { has: ["198.51.100.1"], listed: [] }), service("b", { port: 81 })],
    { a: [], "a waits": "the namespace has no grant for 80/TCP", b: both },
    { grants: () => ["81/TCP"] },
  ],
  [
    "a tenant loses its port to a program",
    [service("a", { has: both })],
    { a: [], "a waits": program },
    { ...tenant, ...listening("0.0.0.0") },
  ],
  ["a program on loopback takes no port", [service("a", { has: both })], {}, { ...tenant, ...listening("127.0.0.1") }],
  [
    "others keep their port beside a program, also of a malformed report",
    [service("a", { has: both })],
    {},
    listening(7),
  ],
  [
    "a tenant loses its port to a host port",
    [service("a", { has: both })],
    { a: [], "a waits": "port 80/TCP on the nodes is already in use by pod x/y" },
    { ...tenant, hostPortOwner: () => "x/y" },
  ],
];

const pooled = (name: string, ip: string, by: string, spec: Given = {}): Service => ({
  ...service(name, spec),
  status: {
    loadBalancer: { ingress: [{ ip }] },
    conditions: [
      { type: ANNOUNCED, status: "True", reason: "NodeSelected", message: announcedBy(by), lastTransitionTime: "" },
    ],
  },
});

it("assigns addresses of a pool, each to one node until that fails", () => {
  const pool = (...services: Service[]): unknown => {
    const state = { services, nodes, setting: "198.51.100.1-198.51.100.3", endpointNodes: () => new Set<string>() };
    const { updates, waiting } = decideLoadBalancers({ ...state, hostPortOwner: () => undefined, grants: () => [] });
    return [
      ...updates.map(({ addresses, node: by, service: { metadata } }) => [metadata.name, ...addresses, by].join(" ")),
      ...waiting.map(({ service: { metadata } }) => `${metadata.name} waits`),
    ];
  };
  const a = pooled("a", "198.51.100.1", "n1");
  const b = pooled("b", "198.51.100.2", "n2");
  expect(pool(service("a"), service("b"))).toEqual(["a 198.51.100.1 n1", "b 198.51.100.2 n2"]);
  expect(pool(a, b), "unchanged").toEqual([]);
  expect(pool(a, pooled("b", "198.51.100.2", "n3")), "n3 is not Ready").toEqual(["b 198.51.100.2 n2"]);
  expect(pool(b, service("c", { loadBalancerIP: "198.51.100.3" }), service("d"), service("e"))).toEqual([
    "c 198.51.100.3 n1",
    "d 198.51.100.1 n1",
    "e waits",
  ]);
  const wants = (name: string, last: number, spec: Given = {}) =>
    service(name, { loadBalancerIP: `198.51.100.${last}`, ...spec });
  const annotated = (of: Service, annotations: Record<string, string>): Service => ({
    ...of,
    metadata: { ...of.metadata, annotations },
  });
  expect(pool(service("a"), wants("b", 1)), "requests first").toEqual(["a 198.51.100.2 n1", "b 198.51.100.1 n2"]);
  expect(pool(a, wants("b", 1), wants("c", 9)), "unavailable").toEqual(["b waits", "c waits"]);
  const moved = annotated(a, { "metallb.universe.tf/loadBalancerIPs": "2001:db8::1, 198.51.100.2" });
  expect(pool(moved), "a changed request").toEqual(["a 198.51.100.2 n1"]);
  expect(pool(moved, b), "a keeps its address").toEqual(["a waits"]);
  const sharing = [
    a,
    wants("b", 1, { port: 53 }),
    wants("c", 1, { port: 53 }),
    wants("d", 1, { port: 54, externalTrafficPolicy: "Local" }),
  ].map((one) => annotated(one, { "metallb.io/allow-shared-ip": "key" }));
  expect(pool(...sharing, wants("e", 1, { port: 55 }))).toEqual(["b 198.51.100.1 n1", "c waits", "d waits", "e waits"]);
});

it("lists external addresses first and once, instead of the internal ones", () => {
  const behindNat = ["192.0.2.31", "192.0.2.32"].map((address) => {
    const one = node(address, address);
    one.status?.addresses?.push({ type: "ExternalIP", address: "203.0.113.7" });
    return one;
  });
  expect(decide([service("a")], { nodes: [...nodes, ...behindNat] })).toEqual({ a: ["203.0.113.7", ...both] });
});

it.each(TABLE)("%s", (_, services, expected, more) => {
  expect(decide(services, more)).toEqual(expected);
});

it("lists the virtual IP first, unless its holder may lack the pods that a Service requires", () => {
  const virtualIp = "192.0.2.100";
  const ingress = { ...local, metadata: { name: "ingress", namespace: "kube-system" } };
  expect(decide([service("a")], { virtualIp })).toEqual({ a: [virtualIp, ...both] });
  expect(decide([ingress], { virtualIp })).toEqual({ ingress: [virtualIp, ...both] });
  expect(decide([local], { virtualIp })).toEqual({ a: both });
});
