/** Planned moves of the pods of compose services, with the real apiserver, scheduler and controllers. */
import {
  DEPLOYMENTS,
  type KubeObject,
  NODES,
  PODS,
  type Pod,
  RESOURCEQUOTAS,
  WARM_UP_SECONDS,
  isPodReady,
} from "@trireme/api";
import { createPrng, sleepOn } from "@trireme/base";
import { FORECAST_RESOURCES, handOver, setUnschedulable } from "@trireme/controller";
import { silentLogger } from "@trireme/telemetry";
import { describe, expect, it } from "vitest";
import { SimulatedCluster } from "./cluster.ts";
import { forecast } from "./forecast.ts";
import { RELIABLE_NETWORK } from "./network.ts";
import { VirtualTime } from "./virtual-time.ts";

function service(name: string, replicas: number, spec = {}): KubeObject {
  const metadata = { labels: { name }, annotations: { [WARM_UP_SECONDS]: "6" } };
  const template = { metadata, spec: { containers: [{ name, image: "app:1" }] } };
  return {
    metadata: { name },
    spec: { replicas, minReadySeconds: 6, selector: { matchLabels: { name } }, template, ...spec },
  } as KubeObject;
}

/** Starts the services on the node a, beside the cordoned nodes b and c. No pod becomes ready on `brokenNode`. */
async function startCluster(services: KubeObject[], brokenNode?: string) {
  const time = new VirtualTime(Date.parse("2026-01-01T00:00:00Z"));
  const model = ({ spec }: Pod) => ({
    startMs: spec.nodeName === brokenNode ? Infinity : 7000,
    runMs: Infinity,
    stopMs: 1000,
  });
  const options = { time, model, objects: [], relayed: [], network: RELIABLE_NETWORK, log: silentLogger };
  const cluster = await time.run(SimulatedCluster.create({ ...options, prng: createPrng(1) }));
  const wait = (seconds: number) => time.run(sleepOn(time, seconds * 1000));
  const status = {
    allocatable: { cpu: "1", memory: "1Gi", pods: "9" },
    conditions: [{ type: "Ready", status: "True" }],
  };
  const join = (name: string, unschedulable = false) =>
    time.run(
      cluster.client.resource(NODES).create({ metadata: { name }, spec: { unschedulable }, status } as KubeObject),
    );
  for (const name of ["a", "b", "c"]) await join(name, name !== "a");
  cluster.start("scheduler");
  const leader = cluster.start("controllers");
  for (const one of services) await time.run(cluster.client.resource(DEPLOYMENTS, "default").create(one));
  await wait(20);
  const active = (): Pod[] => cluster.api.objects(PODS).filter(({ metadata }) => !metadata.deletionTimestamp);
  const seen = { created: 0, fewestReady: Infinity, most: 0 };
  cluster.api.onChange(PODS, ({ before }) => {
    if (before === undefined) seen.created += 1;
    seen.fewestReady = Math.min(seen.fewestReady, active().filter(isPodReady).length);
    seen.most = Math.max(seen.most, active().length);
  });
  const nodesOf = (name: string): string =>
    active()
      .flatMap(({ metadata, spec }) => (metadata.labels?.["name"] === name ? (spec.nodeName ?? "?") : []))
      .toSorted()
      .join("");
  const uncordon = (node: string) => time.run(setUnschedulable(cluster.client, node, false));
  return { cluster, join, leader, nodesOf, seen, time, uncordon, wait };
}

describe("spreading", { timeout: 120_000 }, () => {
  it("replaces one pod at a time, a minute after an uncordon, and the new pod first", async () => {
    const { nodesOf, seen, uncordon, wait } = await startCluster([service("web", 3), service("api", 2)]);
    await uncordon("b");
    await uncordon("c");
    await wait(59);
    expect(seen.created).toBe(0);
    await wait(90);
    expect(nodesOf("web")).toBe("abc");
    expect(nodesOf("api")).toMatch(/^a[bc]$/);
    expect(seen).toEqual({ created: 3, fewestReady: 5, most: 6 });
  });

  it("moves a replica to a node that has joined", async () => {
    const { join, nodesOf, wait } = await startCluster([service("web", 2)]);
    await join("d");
    await wait(90);
    expect(nodesOf("web")).toBe("ad");
  });

  it("keeps the old pod if the new one never becomes ready, and does not try again", async () => {
    const { nodesOf, seen, uncordon, wait } = await startCluster([service("web", 2)], "b");
    await uncordon("b");
    await wait(700);
    expect(nodesOf("web")).toBe("aa");
    expect(seen).toEqual({ created: 1, fewestReady: 2, most: 3 });
  });

  it("moves nothing when new controllers find replicas together, as after an upgrade", async () => {
    const { cluster, leader, seen, uncordon, wait } = await startCluster([service("web", 2)]);
    leader.isAlive = false;
    await uncordon("b");
    cluster.start("controllers", "upgraded");
    await wait(120);
    expect(seen.created).toBe(0);
  });
});

describe("a drain", { timeout: 120_000 }, () => {
  type Started = Awaited<ReturnType<typeof startCluster>>;

  /** Drains the node a, and returns the seconds that this took. */
  async function drain({ cluster, time }: Started): Promise<number> {
    const start = time.now();
    await time.run(cluster.drain(["a"], {}, () => {}));
    return (time.now() - start) / 1000;
  }

  function predict({ cluster, time }: Started) {
    const objects = FORECAST_RESOURCES.flatMap((resource) => cluster.api.objects(resource));
    return forecast({ whatIf: { type: "drain", nodes: ["a"], options: {} }, objects, nowMs: time.now() });
  }

  it("starts the replacements first, also of a single replica, and predicts that", async () => {
    const started = await startCluster([service("web", 2), service("api", 1)]);
    await started.uncordon("b");
    const moves = [{ to: "b" }, { to: "b" }, { to: "b" }];
    expect(await predict(started)).toMatchObject({ moves, unavailable: [], failures: [] });
    expect(await drain(started)).toBeLessThan(20);
    expect(started.nodesOf("web") + started.nodesOf("api")).toBe("bbb");
    expect(started.seen).toEqual({ created: 3, fewestReady: 3, most: 6 });
  });

  it("lets the node take pods again after an uncordon, without its agent", async () => {
    const started = await startCluster([service("web", 1)]);
    await drain(started);
    await started.uncordon("a");
    await started.wait(20);
    expect(started.nodesOf("web")).toBe("a");
  });

  it("has the same steps as a shutdown, which sets no cordon", async () => {
    const { cluster, nodesOf, seen, time, uncordon } = await startCluster([service("web", 2), service("api", 1)]);
    await uncordon("b");
    const sleep = (ms: number) => sleepOn(time, ms);
    await time.run(handOver({ client: cluster.client, now: () => time.now(), sleep, deadline: Infinity }, "a"));
    expect(nodesOf("web") + nodesOf("api")).toBe("bbb");
    expect(seen).toEqual({ created: 3, fewestReady: 3, most: 6 });
  });

  it("never runs two pods of a service that stops first", async () => {
    const started = await startCluster([service("web", 1, { strategy: { type: "Recreate" } })]);
    await started.uncordon("b");
    await drain(started);
    expect(started.seen).toEqual({ created: 1, fewestReady: 0, most: 1 });
  });

  it("does not wait for a replacement that no node can take", async () => {
    const started = await startCluster([service("web", 1)]);
    expect(await drain(started)).toBeLessThan(5);
    expect(started.nodesOf("web")).toBe("?");
  });

  it("evicts a pod after three minutes if its replacement is late", async () => {
    const started = await startCluster([service("web", 1)], "b");
    await started.uncordon("b");
    expect(await drain(started)).toBeCloseTo(180, -1);
    expect(started.nodesOf("web")).toBe("b");
    expect(started.seen.created).toBe(1);
  });

  it("is predicted to complete if a quota rejects the replacement", async () => {
    const started = await startCluster([service("web", 1)]);
    const quota = { metadata: { name: "one" }, spec: { hard: { pods: "1" } } };
    await started.time.run(started.cluster.client.resource(RESOURCEQUOTAS, "default").create(quota));
    await started.uncordon("b");
    await started.wait(5);
    expect(await predict(started)).toMatchObject({ moves: [{ from: "a", to: "b" }], failures: [] });
  });
});
