import { CONFIGMAPS, type KubeObject, NAMESPACES, type Resource, SERVICES, type Service } from "@trireme/api";
import { GRANTS, HOST_IP, HOST_SOCKETS, INGRESS_SERVICE, PORT_CONFLICT, SETTINGS_CONFIGMAP } from "@trireme/contracts";
import { afterEach, beforeEach, expect, it } from "vitest";
import { ADMIN, type Fixture, startPipeline } from "../../testing/fixture.ts";

const NODE = "192.0.2.21";
const VPN = "198.51.100.21";
const LISTENERS = [
  { protocol: "tcp", address: "0.0.0.0", port: 80 },
  { protocol: "tcp", address: "0.0.0.0", port: 5432 },
  { protocol: "tcp", address: VPN, port: 30_500 },
];

let fixture: Fixture;
beforeEach(async () => {
  fixture = await startPipeline();
  const annotations = { [HOST_SOCKETS]: JSON.stringify({ addresses: [NODE, VPN], listeners: LISTENERS }) };
  const status = { addresses: [{ type: "InternalIP", address: NODE }] };
  await fixture.create({ apiVersion: "v1", kind: "Node", metadata: { name: "n", annotations }, status } as KubeObject);
  await fixture.create({ apiVersion: "v1", kind: "Namespace", metadata: { name: "shop" } });
});
afterEach(() => fixture.stop());

const grant = (...grants: string[]) =>
  fixture.pipeline.patch(
    ADMIN,
    { resource: NAMESPACES as Resource, namespace: undefined, name: "shop" },
    { type: "merge", body: { metadata: { annotations: { [GRANTS]: grants.join() } } } },
  );

function create(port: number, spec: Service["spec"] = {}, namespace = "shop") {
  const metadata = { namespace, name: `s${port}` };
  const service = { metadata, spec: { type: "LoadBalancer", ports: [{ port }], ...spec } };
  return fixture.create({ apiVersion: "v1", kind: "Service", ...service } as KubeObject);
}

function patch(name: string, body: object, { dryRun = false, subresource = undefined as string | undefined } = {}) {
  const target = { resource: SERVICES as Resource, namespace: "shop", name, ...(subresource && { subresource }) };
  return fixture.pipeline.patch(ADMIN, target, { type: "merge", body, dryRun });
}

function createIngress() {
  const metadata = { namespace: "shop", name: "web" };
  const spec = { rules: [{ host: "shop.example.com" }] };
  return fixture.create({ apiVersion: "networking.k8s.io/v1", kind: "Ingress", metadata, spec } as KubeObject);
}

const moveTo = (port: number) => ({ spec: { ports: [{ port }] } });

it("needs a grant for the port of a load balancer, by protocol and number, but not for a node port", async () => {
  await grant("8080/TCP");
  await create(8080);
  await create(80, { type: "NodePort" });
  await expect(create(8081)).rejects.toThrow("no grant for 8081/TCP");
  await expect(patch("s8080", moveTo(8081))).rejects.toThrow("no grant for 8081/TCP");
  await expect(create(1, { ports: [{ port: 8080, protocol: "UDP" }] })).rejects.toThrow("no grant for 8080/UDP");
  await expect(patch("s80", { spec: { type: "LoadBalancer" } })).rejects.toThrow("80/TCP is reserved");
});

it.each([80, 443, 22, 6443, 8443])("ignores a grant for port %d", async (port) => {
  await grant(`${port}/TCP`, `203.0.113.1:${port}/TCP`);
  await expect(create(port)).rejects.toThrow("cannot be granted");
  await expect(create(port, { type: "ClusterIP", externalIPs: ["203.0.113.1"] })).rejects.toThrow("cannot be granted");
});

it("rejects a granted port of a program or of another namespace", async () => {
  await grant("5432/TCP", `${NODE}:5432/TCP`, "8080/TCP", "8081/TCP");
  const program = "is already in use by a program on a node";
  await expect(create(5432)).rejects.toThrow(program);
  await expect(create(5432, { type: "ClusterIP", externalIPs: [NODE] })).rejects.toThrow(program);
  await expect(create(1, { type: "NodePort", ports: [{ port: 1, nodePort: 30_500 }] })).rejects.toThrow(program);
  await create(8080);
  await create(8081, {}, "default");
  const conflict = "port 8081/TCP is already published by another project";
  await expect(patch("s8080", moveTo(8081))).rejects.toThrow(conflict);
  expect((await patch("s8080", moveTo(8081), { dryRun: true })).warnings).toEqual([PORT_CONFLICT + conflict]);
});

it("rejects the port of a program as a health check port, which the firewall would open", async () => {
  await grant();
  const spec = { loadBalancerClass: "example.com/none", externalTrafficPolicy: "Local", healthCheckNodePort: 30_500 };
  await expect(create(1, spec)).rejects.toThrow("port 30500/TCP is already in use by a program");
});

it("rejects the first Ingress while a program has port 80", async () => {
  await grant();
  await expect(createIngress()).rejects.toThrow("port 80/TCP is already in use by a program");
});

it("admits an Ingress once the proxy has its ports, even if another Service waits for them", async () => {
  await grant();
  await create(80, {}, "default");
  const proxy = { metadata: INGRESS_SERVICE, spec: { type: "LoadBalancer", ports: [{ port: 80 }] } };
  await fixture.create({ apiVersion: "v1", kind: "Service", ...proxy } as KubeObject);
  await expect(createIngress()).rejects.toThrow("port 80/TCP is already published by another project");
  const target = { resource: SERVICES as Resource, ...INGRESS_SERVICE, subresource: "status" };
  const body = { status: { loadBalancer: { ingress: [{ ip: NODE }] } } };
  await fixture.pipeline.patch(ADMIN, target, { type: "merge", body });
  await createIngress();
});

it("keeps the ports of an existing Service, and adds none during its deletion", async () => {
  await create(80);
  await grant();
  await patch("s80", { metadata: { finalizers: ["example.com/hold"], annotations: { [HOST_IP]: "0.0.0.0" } } });
  await fixture.pipeline.delete(ADMIN, { resource: SERVICES as Resource, namespace: "shop", name: "s80" }, {});
  await expect(patch("s80", moveTo(443))).rejects.toThrow("443/TCP is reserved");
});

it("needs no grant for a load balancer with an address of its own", async () => {
  await grant();
  await create(8080, { loadBalancerClass: "example.com/other" });
  await patch("s8080", moveTo(443));
  await patch("s8080", { status: { loadBalancer: { ingress: [{ ip: NODE }] } } }, { subresource: "status" });
  await expect(patch("s8080", moveTo(8081))).rejects.toThrow("no grant for 8081/TCP");
  const data = { "services.load-balancer": "203.0.113.0/28" };
  const settings = { resource: CONFIGMAPS as Resource, ...SETTINGS_CONFIGMAP };
  await fixture.pipeline.patch(ADMIN, settings, { type: "merge", body: { data } });
  await create(80);
});

it("admits all ports in a namespace without grants", async () => {
  await create(80, {}, "default");
  await create(80);
  await create(5432);
});
