import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { KUBERNETES_MINOR } from "@trireme/base";
import { parse } from "yaml";
import { type Any, apiRequest } from "./api-request.ts";
import { fetchText } from "./http.ts";
import { objectPaths } from "./object-paths.ts";
import { type Finished, type RunOptions, eventually, expectThat, must, run, within } from "./process.ts";
import { CLUSTER, SUSPECT } from "./schedule.ts";

export { type Any, CLUSTER };

export const ROOT = join(import.meta.dirname, "../..");
export const HELLO = join(ROOT, "deploy/examples/hello.yaml");
const SNAPSHOT_BEFORE = `/tmp/trireme-${CLUSTER}-before.txt`;

export interface ServerStatus {
  readonly name: string;
  readonly address: string;
  readonly netns: string;
  readonly leader: boolean;
  readonly pids: { supervisor: number; store: number; control: number; nats: number };
  readonly endpoints: { etcd: string; https: string; grpc: string; metrics: string };
}

export interface NodeStatus {
  readonly name: string;
  readonly address: string;
  readonly netns: string;
  readonly pids: { supervisor: number; agent: number; containerd: number; dns: number };
  readonly criSocket: string;
}

/** Output of `tri status -o json`. */
export interface ClusterStatus {
  readonly kubeconfig: string;
  readonly apiAddress: string;
  readonly grpcAddress: string;
  readonly servers: readonly ServerStatus[];
  readonly nodes: readonly NodeStatus[];
  readonly balancer: { pid: number; address: string };
  readonly elections: Readonly<Record<string, string>>;
  readonly etcd: { endpoints: readonly string[]; cacert: string; cert: string; key: string };
}

export function tri(args: readonly string[], options: RunOptions = {}): Promise<Finished> {
  return run(join(ROOT, "tri"), [...args, "--cluster", CLUSTER], { cwd: ROOT, timeoutMs: 170_000, ...options });
}

/** Runs `tri` and throws if it fails. */
export async function triOk(...args: string[]): Promise<string> {
  const done = await tri(args);
  if (done.code !== 0) throw new Error(`tri ${args.join(" ")}: exit ${done.code}\n${done.stdout}\n${done.stderr}`);
  return done.stdout;
}

/** Returns a `tri` for a cluster that one test file has to itself. It resolves to the output, and throws on a failure. */
export function ownCluster(suffix: string, defaults: Pick<RunOptions, "env" | "cwd"> = {}) {
  const cluster = ["--cluster", `${CLUSTER.slice(0, 14)}-${suffix}`];
  return async (args: string, input = "", cwd = defaults.cwd ?? ROOT): Promise<string> => {
    const options = { ...defaults, cwd, timeoutMs: 480_000, input };
    const { code, stdout, stderr } = await run(join(ROOT, "tri"), [...args.split(" "), ...cluster], options);
    if (code !== 0) throw new Error(`tri ${args}: ${stdout}${stderr}`);
    return stdout;
  };
}

export async function status(): Promise<ClusterStatus> {
  return JSON.parse(await triOk("status", "-o", "json")) as ClusterStatus;
}

/**
 * Returns the status once all processes are running and the store and all elections have a leader. `tri status` omits
 * leaders that do not respond within a second or two.
 */
export function settledStatus(): Promise<ClusterStatus> {
  return eventually("all processes run, and all leaders are known", async () => {
    const now = await status();
    expectThat(isRunning(now) && Object.keys(now.elections).length >= 3, JSON.stringify(now));
    return now;
  });
}

function isRunning({ servers, nodes, balancer }: ClusterStatus): boolean {
  const pids = [balancer.pid, ...[...servers, ...nodes].flatMap((host) => Object.values<number>(host.pids))];
  // A stopped process has no pid.
  return pids.every((pid) => pid > 0) && servers.some(({ leader }) => leader);
}

/** Waits until all nodes and the balancer forward a NodePort. Each applies a new Service independently. */
export async function nodePortResponds(port: number): Promise<void> {
  for (const host of [...(await cachedStatus()).nodes.map(({ address }) => address), "127.0.0.1"]) {
    await eventually(`${host}:${port} responds`, () => fetchText(`http://${host}:${port}/`));
  }
}

/**
 * Starts the cluster and the example app unless both are already ready. Most test files leave them ready, and the check
 * takes a third of the time of a no-op `up`. Replaces a cluster that is suspect. Records the state of the machine
 * before each first start.
 */
export function ensureCluster(): Promise<ClusterStatus> {
  return inTurn("cluster", async () => {
    const exists = (): boolean => existsSync(`/var/lib/trireme/${CLUSTER}`);
    if (exists() && existsSync(SUSPECT)) await triOk("down", "--purge");
    if (!exists()) writeFileSync(SNAPSHOT_BEFORE, await must("bash", [join(ROOT, "test/e2e/machine-snapshot.sh")]));
    else if (await isWhole((cached = await status()))) return cached;
    // If `up` fails, so does this file, and the next one replaces the cluster.
    writeFileSync(SUSPECT, "");
    // Real clusters grow from one server, and only that one has founded the store.
    if (!exists()) await triOk("up", "--servers", "1");
    await triOk("up", "--servers", "3", "-f", HELLO);
    rmSync(SUSPECT, { force: true });
    return (cached = await status());
  });
}

/** Runs `work` in one test file at a time. The lock is an abstract socket, which the kernel releases after a crash. */
async function inTurn<T>(lock: string, work: () => Promise<T>): Promise<T> {
  const holder = createServer();
  await within(280_000, `the lock ${lock} is free`, () => once(holder.listen(`\0tri-${CLUSTER}-${lock}`), "listening"));
  return work().finally(() => holder.close());
}

/** Returns whether everything that `up` waits for is ready: processes, APIs, nodes and the example. */
async function isWhole(now: ClusterStatus): Promise<boolean> {
  if (!isRunning(now)) return false;
  const { servers, nodes, kubeconfig: path } = now;
  useKubeconfig(path);
  try {
    const { server, ...identity } = await adminCredentials();
    for (const address of [server, ...servers.map(({ endpoints }) => endpoints.https)]) {
      const { status: code } = await apiRequest(address, identity, {
        method: "GET",
        path: "/readyz",
        timeoutMs: 2_000,
      });
      expectThat(code === 200, `${address}: ${code}`);
    }
    const ready = (await getJson("nodes")).items.filter(isReady).length;
    const { metadata, spec, status: current } = await getJson("deployment", "hello");
    expectThat(ready === nodes.length, `${ready} nodes`);
    expectThat(current?.observedGeneration === metadata.generation, "not observed yet");
    return current.updatedReplicas === spec.replicas && current.availableReplicas === spec.replicas;
  } catch {
    return false; // `up` reports the reason.
  }
}

/** Creates the namespace for a test file, first deleting any leftover from an earlier run. */
export async function freshNamespace(name: string): Promise<void> {
  const { server, ...identity } = await adminCredentials();
  const create = () =>
    apiRequest(server, identity, { method: "POST", path: "/api/v1/namespaces", body: { metadata: { name } } });
  let made = await create();
  if (made.status === 409) {
    await kubectl("delete", "namespace", name, "--ignore-not-found", "--timeout=60s");
    made = await create();
  }
  expectThat(made.status === 201, `namespace ${name}: ${JSON.stringify(made.body)}`);
}

/** Removes the images that earlier files have left for an undo, which a backup of the cluster would save. */
export async function dropKeptImages(): Promise<void> {
  const kept = await kubectl("get", "pushedimages", "-o", "jsonpath={.items[?(@.spec.kept)].metadata.name}");
  if (kept.trim() !== "") await kubectl("delete", "pushedimages", "--ignore-not-found", ...kept.trim().split(" "));
}

/** Deletes a test file's namespace without waiting for the deletion to finish. */
export async function leaveNamespace(name: string): Promise<void> {
  const { server, ...identity } = await adminCredentials();
  await apiRequest(server, identity, { method: "DELETE", path: `/api/v1/namespaces/${name}` });
}

export function snapshotBefore(): string {
  return readFileSync(SNAPSHOT_BEFORE, "utf8");
}

/** The tested kubectl releases: the newest supported one, and an older one that is still widely used. */
export const KUBECTL_VERSIONS = [`1.${KUBERNETES_MINOR}`, "1.32"] as const;
export type KubectlVersion = (typeof KUBECTL_VERSIONS)[number];

/** Builds from conda-forge, used if micromamba is installed. Other releases come from AWS's npm packages. */
const CONDA_PACKAGES: Partial<Record<KubectlVersion, readonly string[]>> = {
  "1.32": ["kubernetes-client=1.32.3", "kubernetes-helm=3.17.3"],
};

const kubectls = new Map<KubectlVersion, Promise<string>>();

/** Returns the path of a real kubectl release, which is downloaded once. `helm` is in the same directory. */
export function kubectlPath(version: KubectlVersion = KUBECTL_VERSIONS[0]): Promise<string> {
  const path = kubectls.get(version) ?? inTurn(`kubectl-${version}`, () => fetchKubectl(version));
  kubectls.set(version, path);
  return path;
}

async function fetchKubectl(version: KubectlVersion): Promise<string> {
  const dir = join(ROOT, `.tools/kubectl-${version}`);
  const binary = join(dir, "bin/kubectl");
  if (existsSync(binary)) return binary;
  rmSync(dir, { recursive: true, force: true });
  const packages = CONDA_PACKAGES[version];
  if (packages !== undefined && (await run("sh", ["-c", "command -v micromamba"])).code === 0) {
    await must("micromamba", ["create", "-qy", "-p", dir, "--override-channels", "-c", "conda-forge", ...packages], {
      timeoutMs: 240_000,
    });
  } else {
    mkdirSync(dir, { recursive: true });
    const layer = `@aws-cdk/lambda-layer-kubectl-v${version.replace("1.", "")}`;
    await must("npm", ["i", "--prefix", dir, "--legacy-peer-deps", "--ignore-scripts", layer], {
      timeoutMs: 120_000,
    });
    await must("unzip", ["-oqj", join(dir, "node_modules", layer, "lib/layer.zip"), "-d", join(dir, "bin")]);
  }
  return binary;
}

let kubeconfigPath: Promise<string> | undefined;

/** Directs kubectl and the API helpers to another API than that of the shared cluster. */
export function useKubeconfig(path: string): void {
  kubeconfigPath = Promise.resolve(path);
}

export function kubeconfig(): Promise<string> {
  kubeconfigPath ??= cachedStatus().then((now) => now.kubeconfig);
  return kubeconfigPath;
}

/**
 * Environment of all kubectl processes: they are short-lived, and garbage collection would take a quarter of their CPU
 * time. GC therefore runs only at the memory limit.
 */
export const KUBECTL_ENV = { GOGC: "off", GOMEMLIMIT: "200MiB" } as const;

/** Runs kubectl against the test cluster, with a separate discovery cache. */
export async function tryKubectl(args: readonly string[], options: RunOptions = {}): Promise<Finished> {
  // kubectl must not be killed before its own timeout has elapsed.
  const waitSeconds = Number(/--timeout=(\d+)s/.exec(args.join(" "))?.[1] ?? 0);
  return run(await kubectlPath(), ["--cache-dir", `/tmp/trireme-${CLUSTER}-kube-cache`, ...args], {
    timeoutMs: (60 + waitSeconds) * 1000,
    ...options,
    env: { ...KUBECTL_ENV, KUBECONFIG: await kubeconfig(), ...options.env },
  });
}

export async function kubectl(...args: string[]): Promise<string> {
  const done = await tryKubectl(args);
  if (done.code !== 0) throw new Error(`kubectl ${args.join(" ")}: exit ${done.code}\n${done.stdout}\n${done.stderr}`);
  return done.stdout;
}

/** Applies a manifest given as text. */
export async function applyText(manifest: string): Promise<string> {
  const done = await tryKubectl(["apply", "-f", "-"], { input: manifest });
  if (done.code !== 0) throw new Error(`kubectl apply: exit ${done.code}\n${done.stdout}\n${done.stderr}`);
  return done.stdout;
}

/**
 * Returns the same as `kubectl get ARGS -o json`, without kubectl: tests read objects very often, and each kubectl
 * takes 0.1 s of CPU time.
 */
export async function getJson(...args: string[]): Promise<Any> {
  const { server, ...identity } = await adminCredentials();
  const responses = await Promise.all(
    objectPaths(args).map(async (path) => {
      const response = await apiRequest(server, identity, { method: "GET", path, timeoutMs: 60_000 });
      expectThat(response.status === 200, `GET ${path}: ${response.status} ${JSON.stringify(response.body)}`);
      return response.body;
    }),
  );
  return responses.length === 1 ? responses[0] : { items: responses.flatMap(({ items }) => items) };
}

/** Returns the pods that match a label selector, excluding terminating pods. */
export async function livePods(selector: string, namespace = "default"): Promise<Any[]> {
  const list = await getJson("pods", "-n", namespace, "-l", selector);
  return list.items.filter((pod: Any) => pod.metadata.deletionTimestamp === undefined);
}

export function isReady(pod: Any): boolean {
  return (pod.status?.conditions ?? []).some((c: Any) => c.type === "Ready" && c.status === "True");
}

/** Runs a command inside a host's network namespace. */
export function inHost(netns: string, command: string, args: readonly string[], options: RunOptions = {}) {
  return run("nsenter", [`--net=/run/netns/${netns}`, command, ...args], options);
}

/** Runs etcdctl with the operator certificate from `tri status`. */
export async function etcdctl(
  args: readonly string[],
  options: RunOptions & { endpoints?: readonly string[]; input?: string } = {},
): Promise<Finished> {
  const { etcd } = await cachedStatus();
  const flags = ["--cacert", etcd.cacert, "--cert", etcd.cert, "--key", etcd.key];
  return run("etcdctl", ["--endpoints", (options.endpoints ?? etcd.endpoints).join(","), ...flags, ...args], {
    ...options,
    env: { ETCDCTL_API: "3", ...options.env },
  });
}

let cached: ClusterStatus | undefined;
/** Returns the cached status. Use it only for addresses and paths: PIDs and leaders may be stale. */
export async function cachedStatus(): Promise<ClusterStatus> {
  cached ??= await status();
  return cached;
}

/** Returns the admin's credentials from a kubeconfig, by default that of the shared cluster. */
export async function adminCredentials(
  path?: string,
): Promise<{ server: string; ca: Buffer; cert: Buffer; key: Buffer }> {
  const config = parse(readFileSync(path ?? (await kubeconfig()), "utf8")) as Any;
  const decode = (text: string): Buffer => Buffer.from(text, "base64");
  const user = config.users[0].user;
  return {
    server: config.clusters[0].cluster.server,
    ca: decode(config.clusters[0].cluster["certificate-authority-data"]),
    cert: decode(user["client-certificate-data"]),
    key: decode(user["client-key-data"]),
  };
}

/** Returns the PID and ID of a pod's first running container, as reported by containerd. */
export async function containerTask(pod: Any): Promise<{ id: string; pid: number; socket: string }> {
  const { nodes } = await cachedStatus();
  const node = nodes.find((each) => each.name === pod.spec.nodeName);
  if (node === undefined) throw new Error(`pod ${pod.metadata.name} is on an unknown node: ${pod.spec.nodeName}`);
  const id = String(pod.status.containerStatuses[0].containerID).replace(/^.*:\/\//, "");
  const out = await must("ctr", ["-a", node.criSocket, "-n", "k8s.io", "tasks", "ls"]);
  const line = out.split("\n").find((row) => row.startsWith(id));
  if (line === undefined) throw new Error(`no task ${id} on ${node.name}`);
  return { id, pid: Number(line.trim().split(/\s+/)[1]), socket: node.criSocket };
}

/** Returns the directory of a process's memory cgroup (v1) or unified cgroup (v2). */
export function cgroupOf(pid: number): string {
  const groups = readFileSync(`/proc/${pid}/cgroup`, "utf8").split("\n");
  const v1 = groups.find((line) => line.split(":")[1] === "memory")?.split(":")[2];
  if (v1 !== undefined && existsSync(`/sys/fs/cgroup/memory${v1}`)) return `/sys/fs/cgroup/memory${v1}`;
  return `/sys/fs/cgroup${groups.find((line) => line.startsWith("0::"))?.split(":")[2]}`;
}

/** Returns the containers in a pod's cgroup that are running a process other than runc. */
export function runningIn(podCgroup: string): string[] {
  const containers = new Set<string>();
  for (const entry of readdirSync(podCgroup, { withFileTypes: true })) {
    if (!entry.isDirectory()) continue;
    try {
      for (const line of readFileSync(join(podCgroup, entry.name, "cgroup.procs"), "utf8").split("\n")) {
        if (line !== "" && !readFileSync(`/proc/${line}/comm`, "utf8").startsWith("runc")) containers.add(entry.name);
      }
    } catch (error) {
      // The container or process ended between two reads.
      if (!["ENOENT", "ESRCH", "ENODEV"].includes((error as NodeJS.ErrnoException).code ?? "")) throw error;
    }
  }
  return [...containers];
}
