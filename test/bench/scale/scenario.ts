import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import {
  CONFIGMAPS,
  DEPLOYMENTS,
  type Deployment,
  NODES,
  type Node,
  PODS,
  type Pod,
  isNodeReady,
  isPodReady,
} from "@trireme/api";
import { sleep } from "@trireme/base";
import { type Informer, createInformerFactory } from "@trireme/controller";
import { SETTINGS_CONFIGMAP } from "@trireme/contracts";
import { createLogger } from "@trireme/telemetry";
import { type Access, createAccess } from "../../../services/cli/src/shared/access/access.ts";
import { createToken } from "../../../services/cli/src/shared/access/tokens.ts";
import { type ServerStatus, adminCredentials, settledStatus, tri, triOk } from "../../e2e/cluster.ts";
import { expectThat, within } from "../../e2e/process.ts";
import { memoryOf } from "../memory/readings.ts";
import { cpuMs, startServers } from "../schedule/cluster.ts";
import { type HollowNode, shareObjects, startHollowNode } from "./hollow-node.ts";

const CONCURRENT_JOINS = 2;
/** Timeout of each phase. */
const TIMEOUT_MS = 4 * 60_000;
const MIB = 1024 * 1024;

interface Size {
  readonly nodes: number;
  readonly podsPerNode: number;
}

export interface Scenario extends Size {
  /** Length of the periods in which CPU time is measured. */
  readonly idleMs: number;
  readonly report: (figure: string, unit: string, value: number, baseline?: number) => void;
}

/**
 * Joins hollow nodes to three new servers, runs pods on them, kills a server and deletes the pods. Returns the nodes
 * that were not Ready at some time, and the pods that were evicted.
 */
export function runScenario(scenario: Scenario): Promise<{ notReady: string[]; evicted: string[] }> {
  return withServers(scenario, measure);
}

/** Runs `work` while hollow nodes run the pods of this many Deployments. */
export function withHollowPods(size: Size, deployments: number, work: () => Promise<void>): Promise<void> {
  return withServers(size, async (run) => {
    const total = size.nodes * size.podsPerNode;
    await joinNodes(run);
    const api = run.access.client.resource<Deployment>(DEPLOYMENTS, "default");
    for (let i = 0; i < deployments; i++) await api.create(deploymentOf(total / deployments, `hollow-${i}`));
    await until("all pods are ready", () => run.observed.pods.list().filter(isPodReady).length === total);
    await work();
  });
}

/** Runs `work` with three new servers, and removes them afterwards. */
async function withServers<S extends Size, T>(scenario: S, work: (run: S & Servers) => Promise<T>): Promise<T> {
  // In memory, since the fsync of one node's keys would block all nodes.
  const dir = mkdtempSync("/dev/shm/hollow-");
  const hollow: HollowNode[] = [];
  shareObjects();
  await tri(["down", "--purge"]);
  try {
    // The first server starts alone, so that it leads the store and all elections.
    await startServers(1, scenario.nodes);
    await triOk("up", "--servers", "3", "--nodes", "0");
    const { servers } = await settledStatus();
    const { server: _, ...identity } = await adminCredentials();
    const access = createAccess(
      servers.map(({ endpoints }) => endpoints.https),
      identity,
    );
    const observer = createInformerFactory({ client: access.client });
    const nodes = observer.informer<Node>(NODES);
    const pods = observer.informer<Pod>(PODS);
    observer.start();
    try {
      return await work({ ...scenario, access, servers, dir, hollow, observed: { nodes, pods } });
    } finally {
      observer.stop();
      access.client.close();
    }
  } finally {
    await Promise.all(hollow.map((node) => node.stop()));
    rmSync(dir, { recursive: true });
    await tri(["down", "--purge"]);
  }
}

type Run = Scenario & Servers;

interface Servers {
  readonly access: Access;
  readonly servers: readonly ServerStatus[];
  readonly dir: string;
  readonly hollow: HollowNode[];
  readonly observed: { readonly nodes: Informer<Node>; readonly pods: Informer<Pod> };
}

async function measure(run: Run): ReturnType<typeof runScenario> {
  const { access, nodes, observed, podsPerNode, report } = run;
  const notReady = new Set<string>();
  const deleted = new Set<string>();
  observed.nodes.onChange(({ object }) => isNodeReady(object) || notReady.add(object.metadata.name));
  observed.pods.onChange(({ object: { metadata } }) => metadata.deletionTimestamp && deleted.add(metadata.name));
  const empty = await idleUsage(run);

  let elapsed = stopwatch();
  await joinNodes(run);
  await until("all nodes are Ready", () => observed.nodes.list().filter(isNodeReady).length === nodes);
  report("join all nodes", "s", elapsed());

  elapsed = stopwatch();
  const replicas = nodes * podsPerNode;
  const deployments = access.client.resource<Deployment>(DEPLOYMENTS, "default");
  await deployments.create(deploymentOf(replicas));
  await until("all pods are ready", () => observed.pods.list().filter(isPodReady).length === replicas);
  report(`start ${replicas} pods`, "s", elapsed());

  const loaded = await idleUsage(run);
  report("CPU of all servers", "cores", loaded.cores, empty.cores);
  report("CPU of all servers per node", "millicores", (1000 * (loaded.cores - empty.cores)) / nodes);
  report("memory of the largest server", "MiB", loaded.mib, empty.mib);
  report("memory of the largest server per node", "MiB", (loaded.mib - empty.mib) / nodes);
  report("CPU of the hollow nodes", "cores", loaded.ownCores);

  await loseServer(run);
  // A new leader of the controllers needs 5 s to detect a silent node, and 5 s more to evict its pods.
  await sleep(1.5 * run.idleMs);
  const evicted = [...deleted];

  elapsed = stopwatch();
  const scaleDown = { type: "merge", body: { spec: { replicas: 0 } } } as const;
  await within(TIMEOUT_MS, "a write succeeds", () => deployments.patch("hollow", scaleDown));
  await until("all pods are deleted", () => observed.pods.list().length === 0);
  report(`delete ${replicas} pods`, "s", elapsed());
  return { notReady: [...notReady], evicted };
}

async function joinNodes({ access, dir, hollow, nodes, servers }: Size & Servers): Promise<void> {
  const log = createLogger("hollow", { level: "warn", sink: (line) => void process.stderr.write(line) });
  const remaining = Array.from({ length: nodes }, (_, i) => i + 1).values();
  const work = async (): Promise<void> => {
    for (const i of remaining) {
      // RFC 2544 reserves these addresses for benchmarks. Nothing listens on them.
      const name = `hollow${String(i).padStart(4, "0")}`;
      const address = `198.18.${i >> 8}.${i & 255}`;
      const token = await createToken(access, "node", TIMEOUT_MS, { address });
      const host = { name, address, role: "node", dir: join(dir, name), cgroup: `/${name}` } as const;
      hollow.push(await startHollowNode(host, { join: servers[0]!.endpoints.https, token }, log.child({ node: name })));
    }
  };
  await Promise.all(Array.from({ length: CONCURRENT_JOINS }, work));
}

/** Kills the server that leads the relay, and waits until all nodes have recovered. */
async function loseServer({ access, hollow, report }: Run): Promise<void> {
  const { elections, servers } = await settledStatus();
  const victim = servers.find(({ name }) => name === elections["relay"])!;
  const led = Object.values(elections).filter((name) => name === victim.name).length + Number(victim.leader);
  report("loss of a server: its leaderships, with the store", "of 4", led);
  const survivors = servers.filter((server) => server !== victim);
  const elapsed = stopwatch();
  const cpuBefore = cpuMs(survivors);
  await triOk("host", "kill", victim.name);

  const { name, namespace } = SETTINGS_CONFIGMAP;
  const change = { type: "merge", body: { data: { "pods.pids-limit": "4321" } } } as const;
  const maps = access.client.resource(CONFIGMAPS, namespace);
  const { metadata } = await within(TIMEOUT_MS, "a write succeeds", () => maps.patch(name, change));
  report("loss of a server: first write", "s", elapsed());
  const hasChange = ({ settings }: HollowNode) => String(settings.data?.get("pods.pids-limit")) === "4321";
  await until("all nodes have received the write", () => hollow.every(hasChange));
  report("loss of a server: all nodes receive the write", "s", elapsed());
  const informers = hollow.flatMap((node) => Object.values(node.informers)).filter((one) => "revision" in one);
  await until("all informers are current", () =>
    informers.every((one) => one.revision >= Number(metadata.resourceVersion)),
  );
  report("loss of a server: all watches are re-established", "s", elapsed());
  report("loss of a server: CPU time of the others", "s", (cpuMs(survivors) - cpuBefore) / 1000);
}

async function idleUsage({ idleMs, servers }: Run): Promise<{ cores: number; ownCores: number; mib: number }> {
  // Pending events and garbage collection would count otherwise.
  await sleep(idleMs);
  const elapsed = stopwatch();
  const before = cpuMs(servers);
  const own = process.cpuUsage();
  await sleep(idleMs);
  const { user, system } = process.cpuUsage(own);
  const memory = servers.map(({ pids }) => Object.values(pids).reduce((sum, pid) => sum + memoryOf(pid).pss, 0));
  const cores = (cpuMs(servers) - before) / 1000 / elapsed();
  return { cores, ownCores: (user + system) / 1e6 / elapsed(), mib: Math.max(...memory) / MIB };
}

function deploymentOf(replicas: number, name = "hollow"): Deployment {
  const labels = { app: name };
  const containers = [{ name: "app", image: "hollow:1", resources: { requests: { cpu: "10m", memory: "64Mi" } } }];
  const template = { metadata: { labels }, spec: { containers } };
  return { metadata: { name }, spec: { replicas, selector: { matchLabels: labels }, template } };
}

function until(what: string, isTrue: () => boolean): Promise<void> {
  return within(TIMEOUT_MS, what, () => expectThat(isTrue(), "not yet"));
}

/** Returns a function that returns the seconds since this call. */
function stopwatch(): () => number {
  const started = performance.now();
  return () => (performance.now() - started) / 1000;
}
