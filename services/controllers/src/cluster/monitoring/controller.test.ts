import { ENDPOINTSLICES, type EndpointSlice, NODES, type Resource, SERVICES, type Service } from "@trireme/api";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { MonitoringController } from "./controller.ts";
import { COMPONENTS } from "./decide.ts";

it("enqueues each component once for a burst of new nodes, and not after it has stopped", () => {
  const cluster = new FakeCluster();
  const queued: string[] = [];
  const stop = new MonitoringController(cluster.context).watch((key) => queued.push(key));
  const all = COMPONENTS.map(({ name }) => name);
  const join = (name: string): void => {
    cluster.put(NODES, { metadata: { name } });
    cluster.deliver();
  };
  expect(queued.splice(0)).toEqual(all);
  join("n1");
  cluster.clock.advance(1999);
  join("n2");
  expect(queued).toEqual([]);
  cluster.clock.advance(1);
  expect(queued.splice(0)).toEqual(all);
  join("n3");
  stop();
  cluster.clock.advance(2000);
  expect(queued).toEqual([]);
});

it("never creates the Service kube-state-metrics, and serves that of an older release until it has a selector", async () => {
  const cluster = new FakeCluster();
  const controller = new MonitoringController(cluster.context);
  const endpointsWith = async (spec?: Service["spec"]) => {
    const metadata = { name: "kube-state-metrics", namespace: "kube-system" };
    if (spec) cluster.put(SERVICES as Resource, { metadata, spec } as Service);
    cluster.deliver();
    await controller.reconcile(metadata.name);
    const slices = cluster.list("endpointslices") as EndpointSlice[];
    return slices.find((one) => one.metadata.namespace === "kube-system")?.endpoints?.length;
  };
  const servers = { metadata: { name: "kubernetes", namespace: "default" }, endpoints: [{ addresses: ["10.0.0.1"] }] };
  cluster.put(ENDPOINTSLICES as Resource, servers);
  const selector = { app: "add-on" };
  expect([await endpointsWith(), cluster.list("services")]).toEqual([undefined, []]);
  expect(await endpointsWith({ selector })).toBeUndefined();
  expect(await endpointsWith({})).toBe(1);
  expect(await endpointsWith({ selector })).toBe(0);
});
