import { IPV6_PORTS, type NetworkPolicy, type Pod, type Service } from "@trireme/api";
import { INGRESS_SERVICE } from "@trireme/contracts";
import { expect, it } from "vitest";
import { ingressIpv6Ports, relayedPorts } from "./ipv6-ports.ts";

const nodes = [{ metadata: { name: "n" }, status: { addresses: [{ type: "InternalIP", address: "192.0.2.1" }] } }];
const service = (spec: Partial<Service["spec"]> = {}, requested = "80"): Service => ({
  metadata: { namespace: "ns", name: "web", annotations: { [IPV6_PORTS]: requested } },
  spec: {
    type: "LoadBalancer",
    selector: { app: "web" },
    ports: [{ port: 80, targetPort: 8080, nodePort: 30_080 }],
    ...spec,
  },
  status: { loadBalancer: { ingress: [{ ip: "192.0.2.1" }] } },
});

it.each<[string, Service, number[]]>([
  ["a load balancer", service(), [30_080, 80]],
  ["a Service that requests no IPv6", { ...service(), metadata: { name: "web" } }, []],
  [
    "a Service that requests it for some ports",
    service({ ports: [80, 81, 82].map((port) => ({ port })) }, "82, 80"),
    [80, 82],
  ],
  ["a pending load balancer", { ...service(), status: {} }, [30_080]],
  [
    "a load balancer with an address of another controller",
    { ...service(), status: { loadBalancer: { ingress: [{ ip: "192.0.2.9" }] } } },
    [30_080],
  ],
  ["source ranges", service({ loadBalancerSourceRanges: ["192.0.2.0/24"] }), [30_080]],
  ["UDP", service({ ports: [{ port: 80, protocol: "UDP" }] }), []],
  ["a cluster IP", service({ type: "ClusterIP" }), []],
  ["the ingress proxy", { ...service(), metadata: { ...service().metadata, ...INGRESS_SERVICE } }, []],
])("selects the relayed ports of %s", (_, one, expected) => {
  expect([...relayedPorts([one], [], [], nodes).keys()]).toEqual(expected);
});

it.each<[string, object, boolean]>([
  ["denies all", {}, false],
  ["admits some clients", { ingress: [{ from: [{ podSelector: {} }] }] }, false],
  ["opens another port", { ingress: [{ ports: [{ port: 80 }] }] }, false],
  ["may select some pods", { podSelector: { matchLabels: { tier: "a" } } }, false],
  ["opens the port", { podSelector: { matchLabels: { app: "web" } }, ingress: [{ ports: [{ port: 8080 }] }] }, true],
  ["selects other pods", { podSelector: { matchLabels: { app: "db" } } }, true],
  ["restricts egress", { policyTypes: ["Egress"] }, true],
])("does not bypass a policy that %s", (_, spec, isRelayed) => {
  const policy = { metadata: { namespace: "ns" }, spec: { podSelector: {}, policyTypes: ["Ingress"], ...spec } };
  expect(relayedPorts([service()], [policy as NetworkPolicy], [], nodes).has(80)).toBe(isRelayed);
});

it("leaves ports to pods with hostNetwork, and to the ingress proxy only once it has addresses", () => {
  const pod = { metadata: {}, spec: { hostNetwork: true, containers: [{ ports: [{ containerPort: 80 }] }] } } as Pod;
  expect([...relayedPorts([service()], [], [pod], nodes).keys()]).toEqual([30_080]);
  expect([service(), { ...service(), status: {} }, undefined].map(ingressIpv6Ports)).toEqual([[80], [], []]);
});
