/** Goal: an autoscaler follows the requests of all nodes, and never scales down on a part of them. */
import {
  DEPLOYMENTS,
  HORIZONTALPODAUTOSCALERS,
  INGRESSCLASSES,
  INGRESSES,
  type KubeObject,
  NODES,
  SERVICES,
} from "@trireme/api";
import { UsageCache } from "@trireme/bus";
import type { ApiClient } from "@trireme/client";
import { HTTP_PORT, INGRESS_CONTROLLER, NAME_LABEL, PART_OF_LABEL, WARM_UP_SECONDS } from "@trireme/contracts";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { AutoscalerController } from "./controller.ts";

const object = {
  describedObject: { apiVersion: "v1", kind: "Service", name: "web" },
  metric: { name: "requests-per-second" },
  target: { type: "AverageValue", averageValue: "10" },
};
const spec = {
  scaleTargetRef: { apiVersion: "apps/v1", kind: "Deployment", name: "web" },
  maxReplicas: 20,
  metrics: [{ type: "Object", object }],
  behavior: { scaleDown: { stabilizationWindowSeconds: 0 } },
};

interface Variant {
  readonly ingressClassName?: string;
  /** Those of the autoscaler. */
  readonly labels?: Record<string, string>;
  readonly podAnnotations?: Record<string, string>;
  readonly serviceAnnotations?: Record<string, string>;
}

/**
 * Reconciles an autoscaler of 4 replicas. `rates` are those of two ready nodes, null for one without a sample. In the
 * last two seconds, twice as many have arrived.
 */
async function reconcile(rates: readonly (number | null)[], variant: Variant = {}) {
  const { ingressClassName = "own", labels = {}, podAnnotations = {}, serviceAnnotations = {} } = variant;
  const cluster = new FakeCluster();
  const usage = new UsageCache(cluster.clock);
  const put = (resource: typeof NODES, metadata: object, rest: object) =>
    cluster.put(resource, { metadata, ...rest } as KubeObject);
  const metadata = { namespace: "shop", name: "web" };
  put(HORIZONTALPODAUTOSCALERS, { ...metadata, labels }, { spec });
  const template = { metadata: { annotations: podAnnotations }, spec: { containers: [] } };
  put(DEPLOYMENTS, metadata, { spec: { replicas: 4, selector: { matchLabels: { app: "web" } }, template } });
  put(SERVICES, { ...metadata, annotations: serviceAnnotations }, { spec: {} });
  put(INGRESSCLASSES, { name: "own" }, { spec: { controller: INGRESS_CONTROLLER } });
  put(INGRESSES, metadata, { spec: { ingressClassName, defaultBackend: { service: { name: "web" } } } });
  put(NODES, { name: "lost" }, { status: { conditions: [{ type: "Ready", status: "Unknown" }] } });
  for (const [index, rate] of rates.entries()) {
    const node = `n${index}`;
    put(NODES, { name: node }, { status: { conditions: [{ type: "Ready", status: "True" }] } });
    const means = { latest: 2 * (rate ?? 0), recent: rate ?? 0, long: rate ?? 0 };
    const demand = rate ? { "shop/web": { arrivals: means, answers: means, open: means } } : {};
    const machine = { atMs: 0, windowMs: 1, cpuMillis: 0, memoryBytes: 0, pods: {} };
    if (rate !== null) usage.set({ v: 1, node, ...machine, traffic: {}, demand });
  }
  cluster.deliver();
  let scale = { spec: { replicas: 4 }, status: { replicas: 4 } };
  const subresource = async (_method: string, _name: string, _path: string, body = scale) => (scale = body);
  const client = {
    raw: async () => ({ status: 404, body: Buffer.from("{}") }),
    resource: (resource: typeof NODES) => ({ ...cluster.context.client.resource(resource, "shop"), subresource }),
  } as unknown as ApiClient;
  const custom = { resourceForKind: () => undefined };
  const outcome = await new AutoscalerController({ ...cluster.context, client }, { usage, custom }).reconcile(
    "shop/web",
  );
  return { ...outcome, replicas: scale.spec.replicas, event: cluster.events.join() };
}

it.each([
  ["adds up the nodes", [25, 35], 6, "requests-per-second above target"],
  ["takes no requests for zero", [0, 0], 1, "below target"],
  ["scales up on the requests of some nodes", [70, null], 7, "above target"],
  ["does not scale down on the requests of some nodes", [10, null], 4, "some nodes do not report"],
  ["does not scale down without samples", [null, null], 4, "no node reports"],
])("%s", async (_, rates, replicas, event) => {
  expect(await reconcile(rates)).toEqual({ replicas, event: expect.stringContaining(event), requeueAfterMs: 3000 });
});

it("does not take a Service behind another ingress controller for idle", async () => {
  const event = expect.stringContaining("no Ingress routes to web, and no APIService serves");
  expect(await reconcile([0, 0], { ingressClassName: "other" })).toEqual({
    replicas: 4,
    event,
    requeueAfterMs: 15_000,
  });
});

it("counts the requests for a Service with an HTTP port, without an Ingress", async () => {
  const variant = { ingressClassName: "other", serviceAnnotations: { [HTTP_PORT]: "80" } };
  expect(await reconcile([25, 35], variant)).toMatchObject({ replicas: 6 });
});

const COMPOSE_POD = { [WARM_UP_SECONDS]: "6" };
const OF_SERVICE = { [PART_OF_LABEL]: "shop", [NAME_LABEL]: "web" };

it.each<[string, Variant, number, number]>([
  ["the autoscaler of a compose file", { labels: OF_SERVICE, podAnnotations: COMPOSE_POD }, 12, 500],
  ["a hand-written autoscaler of a compose service", { podAnnotations: COMPOSE_POD }, 6, 3000],
  ["a manifest with the same labels", { labels: OF_SERVICE }, 6, 3000],
])("chooses the rules for %s", async (_, variant, replicas, requeueAfterMs) => {
  expect(await reconcile([25, 35], variant)).toMatchObject({ replicas, requeueAfterMs });
});
