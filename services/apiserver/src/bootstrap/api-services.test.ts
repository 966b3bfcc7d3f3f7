import { APISERVICES, type APIService, type KubeObject, type Resource } from "@trireme/api";
import { createMemoryStore } from "@trireme/store-client";
import { expect, it } from "vitest";
import { ADMIN, startPipeline } from "../../testing/fixture.ts";

const target = { resource: APISERVICES as Resource };

it("an APIService exists for each built-in group, and is deleted with the group", async () => {
  const store = createMemoryStore();
  const first = await startPipeline(store);
  const service = (name: string, labels: Record<string, string>): KubeObject => {
    const spec = { group: name.slice("v1.".length), version: "v1", groupPriorityMinimum: 1, versionPriority: 1 };
    return {
      apiVersion: "apiregistration.k8s.io/v1",
      kind: "APIService",
      metadata: { name, labels },
      spec,
    } as KubeObject;
  };
  // Simulate an APIService left behind by an older release.
  await first.create(service("v1.removed.example.com", { "kube-aggregator.kubernetes.io/automanaged": "onstart" }));
  await first.create(service("v1.own.example.com", {}));
  first.cache.stop();
  const second = await startPipeline(store);
  const { items } = await second.pipeline.list(ADMIN, target, {});
  const services = items.map(({ object }) => object as APIService);
  const names = services.map(({ metadata }) => metadata.name);
  expect(names).toEqual(expect.arrayContaining(["v1.", "v1.apps", "v2.autoscaling", "v1.own.example.com"]));
  expect(names).not.toContain("v1.removed.example.com");
  for (const { status } of services) expect(status?.conditions).toMatchObject([{ type: "Available", status: "True" }]);
  await second.stop();
});
