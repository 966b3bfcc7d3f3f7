import type { Ingress, Node, Service } from "@trireme/api";
import { expect, it } from "vitest";
import { BACKEND_WAIT_MS, awaitsBackend, ingressService, ingressSlice, staleIngresses } from "./decide.ts";

const node = (name: string, address: string, status: string): Node => ({
  metadata: { name },
  status: { addresses: [{ type: "InternalIP", address }], conditions: [{ type: "Ready", status }] },
});

it("the Service leads to the proxies of the nodes", () => {
  const service = { ...ingressService("nodes"), metadata: { ...ingressService("nodes").metadata, uid: "s" } };
  const nodes = [node("n1", "192.0.2.21", "True"), node("n2", "192.0.2.22", "Unknown")];
  const slice = ingressSlice(service, nodes, undefined)!;
  expect(slice.ports?.map(({ name, port }) => `${name} ${port}`)).toEqual(["http 10880", "https 10843"]);
  expect(slice.endpoints?.map(({ addresses, conditions }) => [addresses[0], conditions?.ready])).toEqual([
    ["192.0.2.21", true],
    ["192.0.2.22", false],
  ]);
  expect(slice.endpoints?.[1]?.conditions, "its own node still uses it").toMatchObject({
    serving: true,
    terminating: true,
  });
  expect(
    slice.endpoints?.map(({ hints }) => hints?.forNodes),
    "pods use the proxy of their node",
  ).toEqual(slice.endpoints?.map(({ nodeName }) => [{ name: nodeName }]));
  expect(ingressSlice(service, nodes, slice), "nothing to write").toBeUndefined();
});

it("Ingresses have the addresses of the Service", () => {
  const withAddresses = <T>(...ips: string[]): T =>
    ({ metadata: { name: ips.join() }, status: { loadBalancer: { ingress: ips.map((ip) => ({ ip })) } } }) as T;
  const current = withAddresses<Ingress>("192.0.2.21");
  const other = withAddresses<Ingress>("192.0.2.22");
  const stale = staleIngresses([current, other], withAddresses<Service>("192.0.2.21"));
  expect(stale.map(({ metadata, status }) => [metadata.name, status])).toEqual([["192.0.2.22", current.status]]);
  expect(staleIngresses([current], undefined)[0]?.status).toEqual({ loadBalancer: { ingress: [] } });
});

it("a new Ingress waits a limited time for its first backend", () => {
  const metadata = { name: "a", creationTimestamp: "1970-01-01T00:00:00Z" };
  const ingress = { metadata, spec: { defaultBackend: { service: { name: "web" } } } } as Ingress;
  expect(awaitsBackend(ingress, () => undefined, 0)).toBe(true);
  expect(awaitsBackend(ingress, () => ingressService("nodes"), 0)).toBe(false);
  expect(awaitsBackend(ingress, () => undefined, BACKEND_WAIT_MS)).toBe(false);
});

it("Ingresses have the host name of a load balancer, and follow its change", () => {
  const behind = <T>(hostname: string): T =>
    ({ metadata: { name: "web" }, status: { loadBalancer: { ingress: [{ hostname }] } } }) as T;
  const service = behind<Service>("new.example.com");
  expect(staleIngresses([behind("old.example.com")], service)).toEqual([behind("new.example.com")]);
  expect(staleIngresses([behind("new.example.com")], service)).toEqual([]);
});
