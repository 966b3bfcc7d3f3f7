/**
 * Goal: a Service's Endpoints and EndpointSlices agree, even if a user writes the Endpoints. Method: run both
 * controllers against the fake API.
 */
import {
  ENDPOINTS,
  ENDPOINTSLICES,
  type EndpointSlice,
  type Endpoints,
  PODS,
  type Pod,
  SERVICES,
  type Service,
} from "@trireme/api";
import { expect, it } from "vitest";
import { EndpointSliceController } from "../endpointslice/controller.ts";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { EndpointsController } from "./controller.ts";

const MANAGED = { "endpoints.kubernetes.io/managed-by": "endpoint-controller" };

function setup() {
  const cluster = new FakeCluster();
  const controllers = [new EndpointsController(cluster.context), new EndpointSliceController(cluster.context)];
  const queues = controllers.map((controller) => {
    const keys = new Set<string>();
    controller.watch((key) => void keys.add(key));
    return keys;
  });
  /** Delivers events and reconciles until nothing changes. */
  const settle = async (): Promise<void> => {
    for (let round = 0; round < 10; round++) {
      cluster.deliver();
      for (const [index, controller] of controllers.entries()) {
        const keys = [...queues[index]!];
        queues[index]!.clear();
        for (const key of keys) await controller.reconcile(key);
      }
    }
    expect(queues.every((keys) => keys.size === 0)).toBe(true);
  };
  const service = (spec: object): unknown =>
    cluster.put(SERVICES, { metadata: { name: "web", namespace: "default" }, spec } as Service);
  const pod = (name: string, podIP: string, status: "True" | "False", metadata = {}): unknown =>
    cluster.put(PODS, {
      metadata: { name, namespace: "default", labels: { app: "web" }, ...metadata },
      spec: { nodeName: "n1", containers: [{ name: "c", ports: [{ name: "http", containerPort: 8080 }] }] },
      status: { phase: "Running", podIP, conditions: [{ type: "Ready", status }] },
    } as Pod);
  const written = (): Endpoints | undefined => cluster.list("endpoints")[0] as Endpoints | undefined;
  const slices = (): EndpointSlice[] => cluster.list("endpointslices") as EndpointSlice[];
  return { cluster, settle, service, pod, written, slices };
}

const PORTS = [{ port: 80, targetPort: "http" }];

it("Endpoints follow the pods of a Service, and are deleted with it", async () => {
  const { cluster, settle, service, pod, written } = setup();
  service({ selector: { app: "web" }, ports: PORTS });
  pod("b", "10.0.0.2", "True");
  pod("a", "10.0.0.1", "True");
  pod("c", "10.0.0.3", "False");
  pod("d", "10.0.0.4", "True", { deletionTimestamp: "2026-11-22T10:00:00Z" });
  await settle();
  expect(written()?.metadata.labels).toEqual(MANAGED);
  expect(written()?.subsets).toMatchObject([
    {
      addresses: [{ ip: "10.0.0.1", nodeName: "n1", targetRef: { kind: "Pod", name: "a" } }, { ip: "10.0.0.2" }],
      notReadyAddresses: [{ ip: "10.0.0.3" }],
      ports: [{ port: 8080, protocol: "TCP" }],
    },
  ]);
  const writes = cluster.requests.filter((request) => request.endsWith(" endpoints")).length;
  expect(writes).toBe(1);
  cluster.remove(SERVICES, "default", "web");
  await settle();
  expect(written()).toBeUndefined();
});

it("EndpointSlices follow the Endpoints that a user writes for a Service without selector", async () => {
  const { cluster, settle, service, slices } = setup();
  service({ ports: PORTS });
  const put = (ip: string): unknown =>
    cluster.put(ENDPOINTS, {
      metadata: { name: "web", namespace: "default", labels: { team: "a" } },
      subsets: [{ addresses: [{ ip }], notReadyAddresses: [{ ip: "10.1.0.9" }], ports: [{ port: 5432 }] }],
    } as Endpoints);
  put("10.1.0.1");
  await settle();
  const [slice] = slices();
  expect(slice).toMatchObject({
    metadata: {
      labels: {
        team: "a",
        "kubernetes.io/service-name": "web",
        "endpointslice.kubernetes.io/managed-by": "endpointslicemirroring-controller.k8s.io",
      },
      ownerReferences: [{ kind: "Endpoints", name: "web" }],
    },
    ports: [{ name: "", port: 5432, protocol: "TCP" }],
  });
  put("10.1.0.2");
  await settle();
  expect(slices()).toHaveLength(1);
  expect(slices()[0]!.endpoints).toEqual(
    expect.arrayContaining([
      { addresses: ["10.1.0.2"], conditions: { ready: true } },
      { addresses: ["10.1.0.9"], conditions: { ready: false } },
    ]),
  );
  const labels = { "endpointslice.kubernetes.io/skip-mirror": "true" };
  cluster.put(ENDPOINTS, { metadata: { name: "web", namespace: "default", labels } } as Endpoints);
  await settle();
  expect(slices()).toEqual([]);
});

it("a Service that loses its selector keeps its endpoints until the user changes them", async () => {
  const { cluster, settle, service, pod, written, slices } = setup();
  service({ selector: { app: "web" }, ports: PORTS });
  pod("a", "10.0.0.1", "True");
  await settle();
  service({ ports: PORTS });
  await settle();
  expect(written()?.metadata.labels).toEqual({});
  expect(slices().map(({ endpoints }) => endpoints?.[0]?.addresses)).toEqual([["10.0.0.1"]]);
  cluster.put(ENDPOINTS, { ...written()!, subsets: [{ addresses: [{ ip: "10.1.0.1" }] }] } as Endpoints);
  await settle();
  expect(slices().map(({ endpoints }) => endpoints?.[0]?.addresses)).toEqual([["10.1.0.1"]]);
});

it("Endpoints without a Service belong to their user, and those of the API server follow its EndpointSlice", async () => {
  const { cluster, settle, written } = setup();
  const user = { metadata: { name: "own", namespace: "default" }, subsets: [{ addresses: [{ ip: "10.1.0.1" }] }] };
  cluster.put(ENDPOINTS, user as Endpoints);
  await settle();
  expect(written()).toMatchObject(user);
  cluster.remove(ENDPOINTS, "default", "own");
  cluster.put(SERVICES, { metadata: { name: "kubernetes", namespace: "default" }, spec: { ports: PORTS } } as Service);
  cluster.put(ENDPOINTSLICES, {
    metadata: { name: "kubernetes", namespace: "default", labels: { "kubernetes.io/service-name": "kubernetes" } },
    addressType: "IPv4",
    ports: [{ name: "https", port: 6443, protocol: "TCP" }],
    endpoints: [{ addresses: ["10.9.0.1"], conditions: { ready: true } }],
  } as EndpointSlice);
  await settle();
  const ports = [{ name: "https", port: 6443, protocol: "TCP" }];
  expect(written()?.subsets).toEqual([{ addresses: [{ ip: "10.9.0.1" }], ports }]);
  expect(cluster.list("endpointslices")).toHaveLength(1);
});
