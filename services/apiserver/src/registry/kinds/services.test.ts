/** Goal: IPAddress objects match the cluster IPs of Services. */
import { IPADDRESSES, type KubeObject, type Resource, SERVICECIDRS, SERVICES, type Service } from "@trireme/api";
import { createMemoryStore } from "@trireme/store-client";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { ADMIN, type Fixture, startPipeline } from "../../../testing/fixture.ts";

const RESOURCE = IPADDRESSES as Resource;
const store = createMemoryStore();
let fixture: Fixture;
beforeEach(async () => {
  fixture = await startPipeline(store);
});
afterEach(() => fixture.cache.stop());

async function addresses(from = fixture): Promise<Record<string, unknown>> {
  const { items } = await from.pipeline.list(ADMIN, { resource: RESOURCE }, {});
  return Object.fromEntries(
    items.map(({ object }) => {
      const { metadata, spec } = object as KubeObject & { spec: { parentRef: { name: string } } };
      return [metadata.name, spec.parentRef.name];
    }),
  );
}

describe("IPAddresses", () => {
  it("exist while a Service has the address", async () => {
    const spec = { ports: [{ port: 80 }] };
    const service = (await fixture.create({
      apiVersion: "v1",
      kind: "Service",
      metadata: { name: "web" },
      spec,
    } as unknown as KubeObject)) as Service;
    const address = service.spec.clusterIP!;
    expect(await addresses()).toEqual({ "10.96.0.1": "kubernetes", [address]: "web" });
    const target = { resource: SERVICES as Resource, namespace: "default", name: "web" };
    await fixture.pipeline.delete(ADMIN, target, {});
    expect(await addresses()).toEqual({ "10.96.0.1": "kubernetes" });
  });

  it("are in the ServiceCIDR of the cluster", async () => {
    const { object } = await fixture.pipeline.get(ADMIN, { resource: SERVICECIDRS as Resource, name: "kubernetes" });
    expect(object).toMatchObject({
      spec: { cidrs: ["10.96.0.0/16"] },
      status: { conditions: [{ type: "Ready", status: "True" }] },
    });
  });
});
