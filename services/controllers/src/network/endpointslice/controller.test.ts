import { type EndpointSlice, NODES, type Node, PODS, type Pod, SERVICES, type Service } from "@trireme/api";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { EndpointSliceController } from "./controller.ts";

it.each([
  [49, 0],
  [200, 200],
  [1000, 500],
])("with %i nodes, the writes for a Service are %i ms apart", async (nodes, periodMs) => {
  const cluster = new FakeCluster();
  const controller = new EndpointSliceController(cluster.context);
  for (let i = 0; i < nodes; i++) cluster.put(NODES, { metadata: { name: `n${i}` } } as Node);
  const spec = { selector: { app: "web" }, ports: [{ port: 80, targetPort: 80 }] };
  cluster.put(SERVICES, { metadata: { name: "web", namespace: "default" }, spec } as unknown as Service);
  let pods = 0;
  /** Adds a pod, and returns the number of endpoints and the delay of the next reconcile. */
  const addPod = async (): Promise<[number | undefined, number | undefined]> => {
    pods += 1;
    cluster.put(PODS, {
      metadata: { name: `p${pods}`, namespace: "default", labels: spec.selector },
      spec: { nodeName: "n1", containers: [{ name: "c" }] },
      status: { phase: "Running", podIP: `10.0.0.${pods}` },
    } as unknown as Pod);
    cluster.deliver();
    const outcome = await controller.reconcile("default/web");
    return [(cluster.list("endpointslices")[0] as EndpointSlice).endpoints?.length, outcome?.requeueAfterMs];
  };
  expect(await addPod()).toEqual([1, undefined]);
  expect(await addPod()).toEqual(periodMs === 0 ? [2, undefined] : [1, periodMs]);
  cluster.clock.advance(periodMs);
  expect(await addPod()).toEqual([3, undefined]);
});
