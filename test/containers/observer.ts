import { apiRequest } from "../e2e/api-request.ts";
import type { Any } from "../e2e/cluster.ts";
import { fetchText } from "../e2e/http.ts";
import { expectThat, must } from "../e2e/process.ts";
import type { Access } from "./access.ts";
import { wrongCounts } from "./checks.ts";
import type { Host } from "./machines.ts";
import { NODE_PORT, POD_COUNT } from "./workload.ts";
import { NAMESPACE } from "./writers.ts";

/** Enough requests per node to hit pods on both nodes with a probability of about 99.99%. */
const REQUESTS_PER_NODE = 16;

/** Checks the state of the cluster from outside, with third-party clients where possible. */
export class Observer {
  private readonly access: Access;
  private readonly servers: readonly Host[];
  private readonly nodes: readonly Host[];

  constructor(access: Access, servers: readonly Host[], nodes: readonly Host[]) {
    this.access = access;
    this.servers = servers;
    this.nodes = nodes;
  }

  /** Sends a GET to the API of one server. */
  async get(server: Host, path: string): Promise<Any> {
    const { ca, admin } = this.access;
    const { status, body } = await apiRequest(`${server.address}:6443`, { ca, ...admin }, { method: "GET", path });
    expectThat(status === 200, `${server.name}: GET ${path}: ${status} ${JSON.stringify(body).slice(0, 200)}`);
    return body;
  }

  /** Sends a GET to all servers, and returns the first successful response. */
  async getAnywhere(path: string): Promise<Any> {
    return Promise.any(this.servers.map((server) => this.get(server, path)));
  }

  private etcdctl(args: readonly string[], endpoints: readonly Host[]): Promise<string> {
    const { cacert, cert, key } = this.access.operator;
    const urls = endpoints.map(({ address }) => `https://${address}:2379`).join(",");
    const flags = ["--cacert", cacert, "--cert", cert, "--key", key, "--endpoints", urls, "--command-timeout=3s"];
    return must("etcdctl", [...flags, ...args], { env: { ETCDCTL_API: "3" }, timeoutMs: 8_000 });
  }

  /** Returns the store leader with the highest term, and its followers. */
  async roles(): Promise<{ leader: Host; followers: readonly Host[] }> {
    const statuses = JSON.parse(await this.etcdctl(["endpoint", "status", "-w", "json"], this.servers)) as Any[];
    const newest = statuses.toSorted((a, b) => Number(b.Status.raftTerm) - Number(a.Status.raftTerm))[0];
    const leading = statuses.find(({ Status }) => Status.header.member_id === newest.Status.leader);
    const leader = this.servers.find(({ address }) => String(leading?.Endpoint).includes(`//${address}:`));
    expectThat(leader !== undefined, "no leader");
    return { leader, followers: this.servers.filter((server) => server !== leader) };
  }

  /** Throws unless all members are healthy and have the same data at one revision. */
  async storeIsConsistent(): Promise<void> {
    await this.etcdctl(["endpoint", "health"], this.servers);
    const statuses = JSON.parse(await this.etcdctl(["endpoint", "status", "-w", "json"], this.servers)) as Any[];
    const revision = Math.min(...statuses.map(({ Status }) => Number(Status.header.revision)));
    const output = await this.etcdctl(["endpoint", "hashkv", `--rev=${revision}`, "-w", "json"], this.servers);
    const hashes = (JSON.parse(output) as Any[]).map(({ HashKV }) => HashKV.hash);
    expectThat(
      hashes.length === this.servers.length && new Set(hashes).size === 1,
      `members differ at revision ${revision}: ${hashes.join(", ")}`,
    );
  }

  /**
   * Throws unless servers, nodes and pods are ready, and each container runs exactly once. Cheap checks come first,
   * since this is called often.
   */
  async converged(): Promise<void> {
    await Promise.all(this.servers.map((server) => this.get(server, "/readyz")));
    for (const node of (await this.getAnywhere("/api/v1/nodes")).items) {
      expectThat(isReady(node), `${node.metadata.name} is not Ready`);
    }
    const wanted = await this.containers();
    const running = (await Promise.all(this.nodes.map(runningContainers))).flat();
    const wrong = wrongCounts(running, wanted);
    expectThat(wrong.length === 0, wrong.join("; "));
    await this.storeIsConsistent();
    const targets = this.nodes.flatMap(({ address }) => Array.from({ length: REQUESTS_PER_NODE }, () => address));
    await Promise.all(targets.map((address) => fetchText(`http://${address}:${NODE_PORT}/`, 2_000)));
  }

  /** Throws if the node is Ready in the API. */
  async expectNotReady(node: Host): Promise<void> {
    expectThat(!isReady(await this.getAnywhere(`/api/v1/nodes/${node.name}`)), `${node.name} is Ready`);
  }

  /** Returns the containers of all pods. Throws unless all pods exist, are Ready, and none is being deleted. */
  async containers(): Promise<readonly string[]> {
    const pods: Any[] = (await this.getAnywhere(`/api/v1/namespaces/${NAMESPACE}/pods`)).items;
    for (const { metadata, status } of pods) {
      expectThat(metadata.deletionTimestamp === undefined, `${metadata.name} is being deleted`);
      expectThat(isReady({ status }), `${metadata.name} is not Ready`);
    }
    expectThat(pods.length === POD_COUNT, `${pods.length} pods instead of ${POD_COUNT}`);
    return pods.map(({ status }) => String(status.containerStatuses[0].containerID).replace(/^.*:\/\//, "")).toSorted();
  }

  /** Returns the current ConfigMap values, by name, as read from the given server. */
  async written(server: Host): Promise<ReadonlyMap<string, string>> {
    const list = await this.get(server, `/api/v1/namespaces/${NAMESPACE}/configmaps`);
    return new Map(list.items.map((item: Any) => [item.metadata.name, item.data?.value]));
  }
}

function isReady(object: Any): boolean {
  return (object.status?.conditions ?? []).some((c: Any) => c.type === "Ready" && c.status === "True");
}

const CTR = "ctr -a /var/lib/trireme/host/containerd/containerd.sock -n k8s.io";

/** Returns the ids of a node's running containers in containerd, without pod sandboxes. */
async function runningContainers(node: Host): Promise<string[]> {
  const both = `${CTR} tasks ls; echo --; ${CTR} containers ls -q 'labels."io.cri-containerd.kind"==container'`;
  const [tasks = "", containers = ""] = (await node.exec("sh", "-ec", both)).split("--\n");
  const ofPods = new Set(containers.split("\n"));
  const running = tasks.split("\n").map((line) => line.trim().split(/\s+/));
  return running.flatMap(([id = "", , state]) => (state === "RUNNING" && ofPods.has(id) ? [id] : []));
}
