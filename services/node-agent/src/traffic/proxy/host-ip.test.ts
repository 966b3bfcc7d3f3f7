import type { EndpointSlice, Ipv4, Ipv4Cidr, Service } from "@trireme/api";
import { HOST_IP, IPV6_PORTS } from "@trireme/contracts";
import { expect, it } from "vitest";
import { foreignListeners, foreignPorts, freePorts } from "../network/host-sockets.ts";
import { relayedPorts } from "./ipv6-ports.ts";
import { loopbackRoutes } from "./loopback-ports.ts";
import { serviceTable } from "./render.ts";
import { portRules } from "./service-rules.ts";

const OWN = "172.30.0.21" as Ipv4;
const OTHER = "172.30.0.22" as Ipv4;
const service = (port: number, hostIp = "0.0.0.0"): Service => ({
  metadata: { name: "web", namespace: "default", annotations: hostIp === "" ? {} : { [HOST_IP]: hostIp } },
  spec: { type: hostIp.startsWith("127.") ? "ClusterIP" : "LoadBalancer", clusterIP: "10.96.0.10", ports: [{ port }] },
  status: { loadBalancer: { ingress: [{ ip: OWN }, { ip: OTHER }] } },
});
const listeners = [22, 53].map((port) => ({ protocol: "tcp", address: OWN, port, program: "" }));
const network = {
  address: OWN,
  podCidrs: ["10.244.0.0/16" as Ipv4Cidr],
  servers: [],
  nodes: [OWN, OTHER],
  freePorts: freePorts({ addresses: [OWN], listeners: foreignListeners(listeners, OWN, false) }),
};

it("shares a cluster port only on request, on the node's own address, and not with sshd", () => {
  const addressesOf = (one: Service) => portRules([one], [], "n1", network)[0]!.loadBalancerIPs;
  expect([service(53), service(53, ""), service(22), service(6443)].map(addressesOf)).toEqual([[OWN], [], [], []]);
});

it("publishes a port on all addresses only if the load balancer has it on the node's address", () => {
  const slice: EndpointSlice = {
    metadata: { name: "web", namespace: "default", labels: { "kubernetes.io/service-name": "web" } },
    addressType: "IPv4",
    ports: [{ port: 80 }],
    endpoints: [{ addresses: ["10.244.1.2"] }],
  };
  const published = (one: Service): string[] => [
    ...serviceTable(portRules([one], [slice], "n1", network)).sets.get("service-published-ports")!.elements,
  ];
  expect(published(service(80))).toEqual(["tcp . 80 : goto ext/10.96.0.10/tcp/80"]);
  expect(published(service(22)), "sshd has the port").toEqual([]);
  const pooled = { ...service(80), status: { loadBalancer: { ingress: [{ ip: "172.30.0.200" }] } } };
  expect(published(pooled), "an address of the pool").toEqual([]);
  const restricted = service(80);
  restricted.spec.loadBalancerSourceRanges = ["192.0.2.0/24"];
  expect(published(restricted), "source ranges apply").toEqual(["tcp . 80 : goto lb/10.96.0.10/tcp/80"]);
});

it("leaves a further address to the program that has bound it", () => {
  const on = (address: string) => ({ protocol: "tcp", address, port: 80, program: "" });
  const sockets = { addresses: [OWN], listeners: [OWN, "0.0.0.0", "::", "127.0.0.53", "10.8.0.1"].map(on) };
  expect(foreignPorts(sockets)).toEqual(["10.8.0.1 . tcp . 80"]);
});

it("leaves a further address to a Service that names it, also while that has no pods", () => {
  const named = service(80, "10.8.0.1");
  named.spec = { ...named.spec, type: "ClusterIP", externalIPs: ["10.8.0.1"] };
  const { elements } = serviceTable(portRules([named], [], "n1", network)).sets.get("foreign-ports")!;
  expect([...elements]).toEqual(["10.8.0.1 . tcp . 80"]);
});

it("keeps the cluster's DNS reachable while a Service on port 53 has no pods", () => {
  const refused = serviceTable(portRules([service(53)], [], "n1", network)).sets.get("refused-addresses")!;
  expect([...refused.elements].join()).not.toContain(OWN);
});

it.each([
  [{ ready: true }, ["10.244.1.2"]],
  [{ ready: false, serving: true, terminating: true }, undefined],
])("prefers a local pod that is %j only if it is ready", (conditions, expected) => {
  const slice: EndpointSlice = {
    metadata: { name: "web", namespace: "default", labels: { "kubernetes.io/service-name": "web" } },
    addressType: "IPv4",
    ports: [{ port: 80 }],
    endpoints: [
      { addresses: ["10.244.1.2"], nodeName: "n1", conditions },
      { addresses: ["10.244.2.2"], nodeName: "n2" },
    ],
  };
  expect(portRules([service(80)], [slice], "n1", network)[0]!.localTargets?.map(({ ip }) => ip)).toEqual(expected);
});

it("listens on loopback, but never on the ports of sshd and the cluster", () => {
  const services = [service(80), service(81, "127.0.0.2"), service(82, ""), service(22), service(6443, "127.0.0.1")];
  expect(loopbackRoutes(services).map(({ address, port }) => `${address}:${port}`)).toEqual([
    "127.0.0.1:80",
    "127.0.0.2:81",
  ]);
});

it("serves only the allocated ports of a load balancer, even if its status names a removed node", () => {
  const frozen = service(80);
  frozen.metadata.annotations = { ...frozen.metadata.annotations, [IPV6_PORTS]: "80,81" };
  frozen.spec.ports = [{ port: 80 }, { port: 81 }, { port: 81, protocol: "UDP" }];
  frozen.status = { loadBalancer: { ingress: [{ ip: "172.30.0.99", ports: [{ port: 81, protocol: "TCP" }] }] } };
  const rules = portRules([frozen], [], "n1", { ...network, loadBalancer: "nodes" });
  const served = rules.filter(({ loadBalancerIPs }) => loadBalancerIPs.includes(OWN));
  expect(served).toMatchObject([{ port: 81, protocol: "tcp" }]);
  expect(loopbackRoutes([frozen])).toMatchObject([{ port: 81, protocol: "tcp" }]);
  const node = { metadata: { name: "n" }, status: { addresses: [{ type: "InternalIP", address: "172.30.0.99" }] } };
  expect([...relayedPorts([frozen], [], [], [node]).keys()]).toEqual([81]);
});

it("serves a status without ports only at its own addresses", () => {
  const foreign = { ...service(80), status: { loadBalancer: { ingress: [{ ip: OTHER }] } } };
  expect(portRules([foreign], [], "n1", { ...network, loadBalancer: "nodes" })[0]!.loadBalancerIPs).toEqual([OTHER]);
});
