import { CONFIGMAPS, type KubeObject, NODES, type Node, type Resource } from "@trireme/api";
import { PROVIDED_NODE_IP, SETTINGS_CONFIGMAP } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ADMIN, type Fixture, startPipeline } from "../../testing/fixture.ts";

const ADDRESS = "192.0.2.11";
const INTERNAL = { type: "InternalIP", address: ADDRESS };

let fixture: Fixture;
beforeAll(async () => {
  fixture = await startPipeline();
  const metadata = { name: "a", annotations: { [PROVIDED_NODE_IP]: ADDRESS } };
  await fixture.create({ apiVersion: "v1", kind: "Node", metadata, status: { addresses: [INTERNAL] } } as KubeObject);
});
afterAll(() => fixture.stop());

const patch = (resource: object, at: { name: string; subresource?: string }, body: object) =>
  fixture.pipeline.patch(ADMIN, { resource: resource as Resource, ...at }, { type: "merge", body });
const set = (address: string, more = {}) =>
  patch(CONFIGMAPS, SETTINGS_CONFIGMAP, { data: { "network.virtual-ip": address, ...more } });

it("accepts only a free address", async () => {
  await expect(set(ADDRESS)).rejects.toThrow("is the address of a server or node");
  await expect(set("10.96.0.9")).rejects.toThrow("is in the cluster's range");
  await expect(set("127.0.0.2")).rejects.toThrow("must be an IPv4 address");
  await expect(set("192.0.2.100", { "services.load-balancer": "192.0.2.96/28" })).rejects.toThrow("is in the pool");
  await set("192.0.2.100");
});

it("keeps Services away from the API's ports of the address", async () => {
  const spec = { externalIPs: ["192.0.2.100"], ports: [{ port: 6443 }] };
  const service = { apiVersion: "v1", kind: "Service", metadata: { name: "thief", namespace: "default" }, spec };
  await expect(fixture.create(service as KubeObject)).rejects.toThrow("reserved for the cluster");
});

it("keeps the InternalIP of a node whose cloud controller omits it", async () => {
  const addresses = [{ type: "ExternalIP", address: ADDRESS }];
  const { object } = await patch(NODES, { name: "a", subresource: "status" }, { status: { addresses } });
  expect((object as Node).status?.addresses).toEqual([INTERNAL, ...addresses]);
});
