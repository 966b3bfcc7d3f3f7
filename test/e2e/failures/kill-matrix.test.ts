/**
 * Goal: killing any single process causes no failed requests and loses no acknowledged writes. Method: kill -9 of each
 * agent, containerd, control process, store and nats-server in turn, during a stream of writes and a constant rate of
 * requests on new and reused connections, through the balancer and from a pod. Requests pass only through the kernel,
 * so none may fail. A write that the killed process was handling may fail; all acknowledged writes must exist, and new
 * ones must succeed.
 */
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { apiRequest, serverIdentity, towardsNodes } from "../api-request.ts";
import {
  type Any,
  applyText,
  cachedStatus,
  CLUSTER,
  type ClusterStatus,
  containerTask,
  ensureCluster,
  etcdctl,
  freshNamespace,
  getJson,
  isReady,
  kubectl,
  leaveNamespace,
  nodePortResponds,
} from "../cluster.ts";
import { type Load, expectNoneFailed, startLoad, sumOf } from "../load.ts";
import { expectThat, must, eventually } from "../process.ts";
import { type WriteReport, writeStream } from "../write-stream.ts";

const NS = "kill-matrix";
const NODE_PORT = 30192;
/** Requests per second for each of the two load generators. */
const RATES = { fresh: 25, kept: 25 };
/** At least this many writes are acknowledged between two kills. */
const WRITES_AFTER_KILL = 10;
const MANIFEST = `
apiVersion: apps/v1
kind: Deployment
metadata: { name: web, namespace: ${NS} }
spec:
  replicas: 3
  selector: { matchLabels: { app: web } }
  template:
    metadata: { labels: { app: web } }
    spec:
      terminationGracePeriodSeconds: 0
      containers:
        - name: web
          image: trireme.local/hello:1
          ports: [{ name: http, containerPort: 8080 }]
          readinessProbe: { httpGet: { path: /readyz, port: http }, periodSeconds: 1, timeoutSeconds: 10 }
          livenessProbe: { httpGet: { path: /livez, port: http }, periodSeconds: 1, timeoutSeconds: 10 }
          resources: { requests: { cpu: 10m, memory: 16Mi } }
---
apiVersion: v1
kind: Service
metadata: { name: web, namespace: ${NS} }
spec:
  type: NodePort
  selector: { app: web }
  ports: [{ name: http, port: 80, targetPort: http, nodePort: ${NODE_PORT} }]
---
apiVersion: v1
kind: Pod
metadata: { name: client, namespace: ${NS} }
spec:
  terminationGracePeriodSeconds: 0
  containers: [{ name: client, image: trireme.local/hello:1 }]
`;

type Host = ClusterStatus["servers"][number] | ClusterStatus["nodes"][number];

/** A process to kill, and a check that its replacement works. */
interface Kind {
  readonly name: string;
  readonly on: "servers" | "nodes";
  readonly works: (host: Host) => Promise<unknown>;
}

async function responds(address: string, path: string): Promise<void> {
  const { servers } = await cachedStatus();
  const own = serverIdentity(CLUSTER, servers[0]!.name, "scheduler");
  const identity = address.endsWith(":10250") ? towardsNodes(own, CLUSTER) : own;
  const { status } = await apiRequest(address, identity, { method: "GET", path });
  expectThat(status === 200, `${address}${path}: ${status}`);
}

const KINDS: readonly Kind[] = [
  { name: "agent", on: "nodes", works: ({ address }) => responds(`${address}:10250`, "/healthz") },
  {
    name: "containerd",
    on: "nodes",
    works: (host) => must("ctr", ["-a", (host as ClusterStatus["nodes"][number]).criSocket, "version"]),
  },
  { name: "control", on: "servers", works: ({ address }) => responds(`${address}:6443`, "/readyz") },
  {
    name: "store",
    on: "servers",
    works: async ({ address }) => {
      const { code, stderr } = await etcdctl(["endpoint", "health"], { endpoints: [`https://${address}:2379`] });
      expectThat(code === 0, stderr);
    },
  },
  { name: "nats", on: "servers", works: ({ address }) => greeting(address, 4222) },
];

/** Returns the first bytes that a server sends. */
function greeting(host: string, port: number): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host, port, timeout: 1_000 });
    socket.once("data", (data) => resolve(String(data)));
    socket.once("error", reject).once("timeout", () => reject(new Error("no greeting")));
    socket.once("data", () => socket.destroy()).once("timeout", () => socket.destroy());
  });
}

function pidOf(host: string, name: string): number {
  return (JSON.parse(readFileSync(`/var/lib/trireme/${CLUSTER}/hosts/${host}/run/${name}.pid`, "utf8")) as Any).pid;
}

/** Returns each container's fields that change on restart, for detecting restarts. */
async function containers(): Promise<string[]> {
  const pods = (await getJson("pods", "-n", NS)).items;
  for (const pod of pods) expectThat(isReady(pod), `${pod.metadata.name} is not Ready`);
  return pods
    .flatMap((pod: Any) => pod.status.containerStatuses)
    .map((c: Any) => `${c.containerID} ${c.restartCount} ${c.state.running?.startedAt}`)
    .toSorted();
}

async function nodesReady(): Promise<void> {
  for (const node of (await getJson("nodes")).items) expectThat(isReady(node), `${node.metadata.name} is not Ready`);
}

/** The results of one kill. */
interface Kill {
  readonly what: string;
  readonly at: number;
  readonly backMs: number;
}

async function killOne({ name, works }: Kind, host: Host): Promise<Kill> {
  const pid = pidOf(host.name, name);
  const at = performance.now();
  process.kill(pid, "SIGKILL");
  const backMs = await eventually(`${name} of ${host.name} works again`, async () => {
    expectThat(pidOf(host.name, name) !== pid, "no new process");
    await works(host);
    return Math.round(performance.now() - at);
  });
  await eventually("all nodes are Ready", nodesReady);
  return { what: `${host.name} ${name}`, at, backMs };
}

/** Returns the longest time without an acknowledged write, from just before `from` to `until`, in ms. */
function longestGap({ acknowledgedAt }: WriteReport, from: number, until: number): number {
  const before = acknowledgedAt.findLast((at) => at <= from) ?? from;
  const times = [before, ...acknowledgedAt.filter((at) => at > from && at <= until), until];
  return Math.round(Math.max(...times.slice(1).map((at, i) => at - times[i]!)));
}

describe("kill -9", () => {
  let clusterIP = "";
  let clientPid = 0;
  beforeAll(async () => {
    await ensureCluster();
    await freshNamespace(NS);
    await applyText(MANIFEST);
    await Promise.all([
      kubectl("rollout", "status", "deployment/web", "-n", NS, "--timeout=60s"),
      kubectl("wait", "pod/client", "-n", NS, "--for=condition=Ready", "--timeout=60s"),
    ]);
    await nodePortResponds(NODE_PORT);
    clusterIP = (await getJson("service", "web", "-n", NS)).spec.clusterIP;
    clientPid = (await containerTask(await getJson("pod", "client", "-n", NS))).pid;
  });
  afterAll(async () => {
    await leaveNamespace(NS);
  });

  it.each(KINDS)(
    "of each $name in turn causes no failed requests, no lost writes and no container restarts",
    async (kind) => {
      const hosts: readonly Host[] = (await cachedStatus())[kind.on];
      const before = await containers();
      const writes = await writeStream(NS);
      const loads: Load[] = [
        startLoad(`http://127.0.0.1:${NODE_PORT}/`, RATES),
        startLoad(`http://${clusterIP}/`, RATES, clientPid),
      ];
      const readResults = async () => sumOf(await Promise.all(loads.map((load) => load.results())));
      const kills: (Kill & { readonly until: number; readonly seen: Awaited<ReturnType<typeof readResults>> })[] = [];
      let seen = await readResults();
      for (const host of hosts) {
        const kill = await killOne(kind, host);
        expect(await eventually("all pods are Ready", containers)).toEqual(before);
        const goal = writes.acknowledged() + WRITES_AFTER_KILL;
        await eventually("writes go on", () => expectThat(writes.acknowledged() >= goal, "too few are acknowledged"));
        const now = await readResults();
        kills.push({ ...kill, until: performance.now(), seen: now });
      }
      const total = sumOf(await Promise.all(loads.map((load) => load.stop())));
      const written = await writes.stop();
      for (const { what, at, until, backMs, seen: now } of kills) {
        const requests = `${now.sent - seen.sent} sent, ${now.ok - seen.ok} ok, ${now.failed - seen.failed} failed`;
        const gap = longestGap(written, at, until);
        console.log(`${what}: works again after ${backMs} ms; requests ${requests}; longest gap of writes ${gap} ms`);
        seen = now;
      }
      console.log(
        `${kind.name}: requests ${JSON.stringify(total)}; writes ${written.acknowledged.length}, ${written.failed} failed`,
      );
      const kept = new Set((await getJson("configmaps", "-n", NS)).items.map((item: Any) => item.metadata.name));
      expect(written.acknowledged.filter((name) => !kept.has(name))).toEqual([]);
      expectNoneFailed(total, 100);
    },
  );
});
