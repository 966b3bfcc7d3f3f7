// Addresses, ports and names are passed to system tools on every node, so they must be validated even in `status`.
import {
  DEPLOYMENTS,
  ENDPOINTSLICES,
  type KubeObject,
  NODES,
  PODS,
  type Resource,
  SERVICES,
  decodeStrict,
} from "@trireme/api";
import { describe, expect, it } from "vitest";
import { applyDefaults, validateCreate, validateUpdate } from "../index.ts";

function object<T extends KubeObject>(resource: Resource<T>, body: object): T {
  const metadata = { name: "a", ...(resource.namespaced ? { namespace: "ns" } : {}) };
  return applyDefaults(resource, decodeStrict(resource, { metadata, ...body }).object);
}
const created = <T extends KubeObject>(resource: Resource<T>, body: object): string[] =>
  validateCreate(resource, object(resource, body)).map((e) => `${e.field}: ${e.message}`);
const updated = <T extends KubeObject>(resource: Resource<T>, old: object, body: object): string[] =>
  validateUpdate(resource, object(resource, body), object(resource, old)).map((e) => `${e.field}: ${e.message}`);

const COMMAND = "192.0.2.1\nroute add default via 192.0.2.9";
const at = (address: string, type = "InternalIP"): object => ({ status: { addresses: [{ type, address }] } });
const service = (spec: object, status: object = {}): object => ({
  spec: { type: "LoadBalancer", ports: [{ port: 80 }], ...spec },
  status,
});
const slice = (address: string, more: object = {}): object => ({
  addressType: "IPv4",
  endpoints: [{ addresses: [address], ...more }],
  ports: [{ port: 80 }],
});

describe("addresses in status", () => {
  it("of a Node are IP addresses or DNS names", () => {
    expect(created(NODES, at("192.0.2.1"))).toEqual([]);
    expect(created(NODES, at("2001:db8::1", "ExternalIP"))).toEqual([]);
    expect(created(NODES, at("node1.example.com", "Hostname"))).toEqual([]);
    const message = "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)";
    expect(updated(NODES, at("192.0.2.1"), at(COMMAND))).toEqual([
      `status.addresses[0].address: Invalid value: ${JSON.stringify(COMMAND)}: ${message}`,
    ]);
    expect(created(NODES, at("node1\n", "Hostname"))[0]).toContain("RFC 1123 subdomain");
    expect(created(NODES, { spec: { podCIDR: "10.0.0.0/24\n", podCIDRs: ["x"] } })).toHaveLength(2);
  });

  it("of a Pod and of a load balancer are IP addresses", () => {
    const pod = (status: object): object => ({ spec: { containers: [{ name: "c", image: "i" }] }, status });
    expect(updated(PODS, pod({}), pod({ podIP: "10.244.0.2", podIPs: [{ ip: "10.244.0.2" }] }))).toEqual([]);
    const bad = pod({ podIP: COMMAND, podIPs: [{ ip: "127.0.1" }], hostIP: "010.0.0.1", hostIPs: [{ ip: "x" }] });
    expect(updated(PODS, pod({}), bad).map((text) => text.split(":")[0])).toEqual([
      "status.podIP",
      "status.hostIP",
      "status.podIPs[0].ip",
      "status.hostIPs[0].ip",
    ]);
    const ingress = (entry: object): object => service({}, { loadBalancer: { ingress: [entry] } });
    expect(updated(SERVICES, service({}), ingress({ ip: "192.0.2.7", hostname: "lb.example.com" }))).toEqual([]);
    expect(updated(SERVICES, service({}), ingress({ ip: COMMAND }))).toHaveLength(1);
    expect(updated(SERVICES, service({}), ingress({ hostname: "192.0.2.7" }))[0]).toContain("must be a DNS name");
  });
});

describe("addresses of Services and endpoints", () => {
  it("are not loopback, link-local, multicast or unspecified", () => {
    expect(created(SERVICES, service({ externalIPs: ["192.0.2.7", "2001:db8::1"] }))).toEqual([]);
    const bad = {
      "127.0.0.1": "may not be in the loopback range (127.0.0.0/8, ::1/128)",
      "::1": "may not be in the loopback range (127.0.0.0/8, ::1/128)",
      "0.0.0.0": "may not be unspecified (0.0.0.0)",
      "169.254.169.254": "may not be in the link-local range (169.254.0.0/16, fe80::/10)",
      "224.0.0.1": "may not be in the multicast range (224.0.0.0/4, ff00::/8)",
      "::ffff:127.0.0.1": "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)",
    };
    for (const [ip, why] of Object.entries(bad)) {
      expect(created(SERVICES, service({ externalIPs: [ip] }))).toEqual([
        `spec.externalIPs[0]: Invalid value: "${ip}": ${why}`,
      ]);
    }
    expect(created(ENDPOINTSLICES, slice("10.244.0.2"))).toEqual([]);
    for (const ip of ["127.0.0.1", "169.254.169.254", "10.0.0.01", COMMAND]) {
      expect(created(ENDPOINTSLICES, slice(ip)), ip).toHaveLength(1);
    }
    expect(created(ENDPOINTSLICES, slice("10.244.0.2", { hostname: "a.b", nodeName: "n 1" }))).toHaveLength(2);
    expect(created(ENDPOINTSLICES, { ...slice("10.244.0.2"), ports: [{ port: 70_000 }] })).toHaveLength(1);
  });
});

describe("host ports", () => {
  const template = (ports: object[], more: object = {}): object => ({
    metadata: { labels: { app: "x" } },
    spec: { containers: [{ name: "c", image: "i", ports }], ...more },
  });
  const deployment = (...args: Parameters<typeof template>): object => ({
    spec: { selector: { matchLabels: { app: "x" } }, template: template(...args) },
  });

  it("are not those of the cluster, except with hostNetwork", () => {
    const port = (hostPort: number, protocol = "TCP"): object => ({ containerPort: hostPort, hostPort, protocol });
    expect(created(DEPLOYMENTS, deployment([port(80), port(443), port(6443, "UDP")]))).toEqual([]);
    for (const number of [53, 2379, 2380, 4222, 6222, 6443, 6444, 10_250, 10_251]) {
      expect(created(DEPLOYMENTS, deployment([port(number)]))).toEqual([
        `spec.template.spec.containers[0].ports[0].hostPort: Invalid value: ${number}: ` +
          `TCP port ${number} of a node is reserved for the cluster itself`,
      ]);
    }
    expect(created(DEPLOYMENTS, deployment([port(53, "UDP")]))).toHaveLength(1);
    expect(created(DEPLOYMENTS, deployment([port(6443)], { hostNetwork: true }))).toEqual([]);
  });
});

describe("names in a pod's files", () => {
  it("contain no line breaks", () => {
    const pod = (spec: object): object => ({ spec: { containers: [{ name: "c", image: "i" }], ...spec } });
    const dnsConfig = {
      searches: ["a.example.com.", "_tcp.example.com", "."],
      options: [{ name: "ndots", value: "2" }],
    };
    expect(created(PODS, pod({ dnsConfig, hostAliases: [{ ip: "192.0.2.1", hostnames: ["a.b"] }] }))).toEqual([]);
    expect(created(PODS, pod({ dnsConfig: { searches: ["a\nnameserver 192.0.2.1"] } }))).toHaveLength(1);
    expect(created(PODS, pod({ dnsConfig: { options: [{ name: "a b" }, {}] } }))).toHaveLength(2);
    expect(created(PODS, pod({ hostAliases: [{ ip: "192.0.2.1", hostnames: ["a\n192.0.2.2 b"] }] }))).toHaveLength(1);
  });
});

describe("an object that was stored before a new rule", () => {
  it("can be updated if the invalid field does not change", () => {
    const old = service({ externalIPs: ["127.0.0.1"] });
    expect(updated(SERVICES, old, service({ externalIPs: ["127.0.0.1"], sessionAffinity: "ClientIP" }))).toEqual([]);
    expect(updated(SERVICES, old, service({ externalIPs: ["192.0.2.7", "127.0.0.1"] }))).toEqual([]);
    expect(updated(SERVICES, old, service({ externalIPs: [] }))).toEqual([]);
    expect(updated(SERVICES, old, service({ externalIPs: ["127.0.0.2"] }))).toHaveLength(1);
  });
});
