// The load of the part `api`, on the first server. Values are operations per second.
import { sleep } from "@trireme/base";
import { Client, type Reply, isOk, textOf, until } from "./client.ts";
import type { Host } from "./hosts.ts";
import { type Job, type Load, type Reading, cpuSecondsOf } from "./load.ts";

const VALUE = "x".repeat(1000);
const WATCHERS = 200;
/** Lets the controllers process new nodes. */
const NODES_SETTLE_MS = 10_000;

const CONTAINERS = [
  {
    name: "web",
    image: "example.test/web:1",
    ports: [{ containerPort: 8080 }],
    env: [
      { name: "A", value: "1" },
      { name: "B", value: "2" },
    ],
    readinessProbe: { httpGet: { path: "/", port: 8080 } },
    resources: { requests: { cpu: "10m", memory: "16Mi" } },
  },
];

export type Request = (index: number) => Promise<Reply>;

/** Sends `count` requests from clients that each wait for a reply before the next request. Returns the latencies. */
export async function sendAll(clients: number, count: number, send: Request): Promise<Record<string, number>> {
  const latencies = new Float64Array(count);
  const indexes = latencies.keys();
  let failed = 0;
  const loop = async (): Promise<void> => {
    for (const index of indexes) {
      const sentAt = performance.now();
      const reply = await send(index);
      latencies[index] = performance.now() - sentAt;
      if (!isOk(reply) && failed++ === 0) console.error(`status ${reply.status}: ${textOf(reply).slice(0, 200)}`);
    }
  };
  await Promise.all(Array.from({ length: clients }, loop));
  latencies.sort();
  return { p50Ms: latencies[count >> 1]!, p99Ms: latencies[Math.floor(count * 0.99)]!, failed };
}

/** Like {@link sendAll}, for requests that later turns depend on. */
export async function prepare(clients: number, count: number, send: Request): Promise<void> {
  const { failed } = await sendAll(clients, count, send);
  if (failed !== 0) throw new Error(`${failed} of ${count} requests failed`);
}

/**
 * Measures `count` operations. Failed ones do not count. `cpuMs` is that of all servers per operation, until `settle`
 * has waited for the work that the operations leave to controllers.
 */
export async function measure(
  servers: readonly Host[],
  figure: string,
  count: number,
  run: () => Promise<Record<string, number> | void>,
  settle?: () => Promise<void>,
): Promise<Reading[]> {
  const cpuBefore = cpuSecondsOf(servers);
  const usageBefore = process.cpuUsage();
  const startedAt = performance.now();
  const details = (await run()) ?? {};
  const value = ((count - (details["failed"] ?? 0)) * 1000) / (performance.now() - startedAt);
  await settle?.();
  const cpuMs = ((cpuSecondsOf(servers) - cpuBefore) * 1000) / count;
  const { user, system } = process.cpuUsage(usageBefore);
  return [{ figure, value, details: { cpuMs, ...details, loadCpuMs: (user + system) / 1000 / count } }];
}

function createConfigMaps(client: Client, namespace: string, prefix: string): Request {
  return (i) =>
    client.send("POST", `${namespace}/configmaps`, { metadata: { name: `${prefix}-${i}` }, data: { a: VALUE } });
}

async function measureWatches(client: Client, servers: readonly Host[], writes: number): Promise<Reading[]> {
  const namespace = await client.createNamespace("fan");
  const marker = Buffer.from('"fan-');
  const events = WATCHERS * writes;
  let received = 0;
  const onLine = (line: Buffer): void => {
    received += Number(line.includes(marker));
  };
  const closers: (() => void)[] = [];
  while (closers.length < WATCHERS) closers.push(await client.watch(`${namespace}/configmaps`, onLine));
  const readings = await measure(servers, `events to ${WATCHERS} watchers`, events, async () => {
    await prepare(4, writes, createConfigMaps(client, namespace, "fan"));
    await until("all events", () => received >= events, 2);
  });
  for (const close of closers) close();
  return readings;
}

/** Measures the controllers and the scheduler: the nodes have no agents, and the pods tolerate all taints. */
async function measureBinding(client: Client, servers: readonly Host[], replicas: number): Promise<Reading[]> {
  const capacity = { cpu: "32", memory: "128Gi", pods: "110" };
  await prepare(8, replicas / 20, (i) =>
    client.send("POST", "/api/v1/nodes", {
      metadata: { name: `paper-${i}`, labels: { paper: "yes", "kubernetes.io/hostname": `paper-${i}` } },
      status: { capacity, allocatable: capacity, conditions: [{ type: "Ready", status: "True" }] },
    }),
  );
  await sleep(NODES_SETTLE_MS);
  const namespace = await client.createNamespace("bind");
  const apps = "/apis/apps/v1/namespaces/bind";
  const spec = { nodeSelector: { paper: "yes" }, tolerations: [{ operator: "Exists" }], containers: CONTAINERS };
  const labels = { app: "web" };
  const list = async (path: string) =>
    (await client.call<{ items: { status?: { replicas?: number } }[] }>("GET", path)).items;
  const isBound = async (): Promise<boolean> =>
    (await list(`${apps}/replicasets`))[0]?.status?.replicas === replicas &&
    (await list(`${namespace}/pods?limit=1&fieldSelector=spec.nodeName%3D`)).length === 0;
  return measure(servers, `Deployment to ${replicas.toLocaleString("en")} bound Pods`, replicas, async () => {
    await client.call("POST", `${apps}/deployments`, {
      metadata: { name: "web" },
      spec: { replicas, selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
    });
    await until("all pods to be bound", isBound);
  });
}

export async function* apiLoad({ cluster: { servers, credentials }, isSmall }: Job): Load {
  const client = new Client(servers[0]!.address, credentials);
  const scaled = (count: number): number => (isSmall ? Math.ceil(count / 10) : count);
  const requests = (figure: string, clients: number, count: number, send: Request) =>
    measure(servers, figure, scaled(count), () => sendAll(clients, scaled(count), send));
  const namespace = await client.createNamespace("load");
  const createPods =
    (prefix: string): Request =>
    (i) =>
      client.send("POST", `${namespace}/pods`, {
        metadata: { name: `${prefix}-${i}` },
        spec: { schedulerName: "none", containers: CONTAINERS },
      });
  const getConfigMap: Request = (i) => client.send("GET", `${namespace}/configmaps/many-${i % scaled(4000)}`);
  const applyLabel: Request = (i) => {
    const pod = { apiVersion: "v1", kind: "Pod", metadata: { name: `many-${i}`, labels: { a: "b" } } };
    return client.send("PATCH", `${namespace}/pods/many-${i}?fieldManager=load`, pod, "application/apply-patch+yaml");
  };
  const listPods: Request = () => client.send("GET", `${namespace}/pods`);

  await sendAll(64, scaled(2000), createConfigMaps(client, namespace, "warm"));
  yield requests("create ConfigMap, 1 client", 1, 700, createConfigMaps(client, namespace, "one"));
  yield requests("create ConfigMap, 64 clients", 64, 4000, createConfigMaps(client, namespace, "many"));
  yield requests("get, 64 clients", 64, 10_000, getConfigMap);
  await sendAll(64, scaled(500), createPods("warm"));
  yield requests("create Pod, 64 clients", 64, 1500, createPods("many"));
  yield requests("server-side apply, 16 clients", 16, 1000, applyLabel);
  yield requests(`list ${scaled(2000).toLocaleString("en")} Pods`, 1, 15, listPods);
  yield measureWatches(client, servers, scaled(300));
  yield measureBinding(client, servers, scaled(2000));
}
