// The load of the parts `pods` and `dead-node`, from the first node's network. Values are seconds.
import { get } from "node:http";
import type { Node, Pod, Service } from "@trireme/api";
import { signalGroup } from "@trireme/machine";
import { must } from "../../e2e/process.ts";
import { Client, until } from "./client.ts";
import type { Cluster } from "./clusters.ts";
import { type Job, type Load, type Reading, cpuSecondsOf } from "./load.ts";

const NAMESPACE = "/api/v1/namespaces/bench";
const DEPLOYMENTS = "/apis/apps/v1/namespaces/bench/deployments";
const OLD_IMAGE = "trireme.local/hello:1";
const NEW_IMAGE = "trireme.local/hello:2";
const NAME = "web";
const LABELS = { app: NAME };
const PORT = 8080;
const POLL_MS = 10;
const ATTEMPT_TIMEOUT_MS = 1000;
/** Trireme's default. Kubernetes' default of 300 s would only add a constant to its figure. */
const TOLERATION_SECONDS = 5;

function deploymentOf(replicas: number): object {
  const container = {
    name: NAME,
    image: OLD_IMAGE,
    readinessProbe: { httpGet: { path: "/", port: PORT }, periodSeconds: 1 },
    resources: { requests: { cpu: "10m", memory: "8Mi" } },
  };
  const tolerations = ["not-ready", "unreachable"].map((state) => ({
    key: `node.kubernetes.io/${state}`,
    operator: "Exists",
    effect: "NoExecute",
    tolerationSeconds: TOLERATION_SECONDS,
  }));
  const spec = { terminationGracePeriodSeconds: 1, tolerations, containers: [container] };
  return {
    metadata: { name: NAME },
    spec: { replicas, selector: { matchLabels: LABELS }, template: { metadata: { labels: LABELS }, spec } },
  };
}

function isReady({ metadata, status }: Pod | Node): boolean {
  const conditions: readonly { type: string; status: string }[] = status?.conditions ?? [];
  const condition = conditions.find(({ type }) => type === "Ready");
  return metadata.deletionTimestamp === undefined && condition?.status === "True";
}

/** Waits for a response. Attempts overlap, because those that precede the Service's rules get no reply. */
async function firstResponse(host: string): Promise<void> {
  let hasResponded = false;
  const attempt = (): boolean => {
    if (hasResponded) return true;
    get({ host, port: PORT, agent: false, signal: AbortSignal.timeout(ATTEMPT_TIMEOUT_MS) }, (response) => {
      hasResponded ||= response.resume().statusCode === 200;
    }).on("error", () => undefined);
    return false;
  };
  await until("a response of the Service", attempt, POLL_MS);
}

class Scenarios {
  private readonly cluster: Cluster;
  private readonly client: Client;
  private readonly pods = new Map<string, Pod>();

  constructor(cluster: Cluster) {
    this.cluster = cluster;
    this.client = new Client(cluster.servers[0]!.address, cluster.credentials);
  }

  /** Waits for the nodes, watches the pods, and warms up each node with a pod. */
  async prepare(): Promise<void> {
    const count = this.cluster.nodes.length;
    await until("ready nodes", async () => {
      const { items } = await this.client.call<{ items: Node[] }>("GET", "/api/v1/nodes");
      return items.filter((node) => isReady(node) && (node.spec?.taints ?? []).length === 0).length === count;
    });
    await this.client.createNamespace("bench");
    await this.client.watch(`${NAMESPACE}/pods`, (line) => {
      const { type, object } = JSON.parse(line.toString()) as { type: string; object: Pod };
      if (type === "DELETED") this.pods.delete(object.metadata.name!);
      else if (type !== "BOOKMARK") this.pods.set(object.metadata.name!, object);
    });
    await this.apply(count);
    await this.remove();
  }

  async threePodsAndService(): Promise<Reading[]> {
    const applied = await this.measure("apply to 3 ready pods", () => this.apply(3));
    const served = await this.measure("new Service to its first response", async () => {
      const service = { metadata: { name: NAME }, spec: { selector: LABELS, ports: [{ port: PORT }] } };
      const { spec } = await this.client.call<Service>("POST", `${NAMESPACE}/services`, service);
      await firstResponse(spec!.clusterIP!);
    });
    await this.client.call("DELETE", `${NAMESPACE}/services/${NAME}`);
    await this.remove();
    return [applied, served];
  }

  /** The update has the default strategy, and ends once all new pods are ready. */
  async thirtyPodsAndUpdate(): Promise<Reading[]> {
    const applied = await this.measure("apply to 30 ready pods", () => this.apply(30));
    const updated = await this.measure("rolling update of 30 pods", async () => {
      const patch = [{ op: "replace", path: "/spec/template/spec/containers/0/image", value: NEW_IMAGE }];
      await this.client.call("PATCH", `${DEPLOYMENTS}/${NAME}`, patch, "application/json-patch+json");
      await this.untilReady(30, ({ spec }) => spec.containers[0]!.image === NEW_IMAGE);
    });
    await this.remove();
    return [applied, updated];
  }

  /** The last node is disconnected and stopped for good. As after a power failure, it closes no connections. */
  async deadNode(): Promise<Reading[]> {
    const { name, netns, cgroup } = this.cluster.nodes.at(-1)!;
    const replicas = 3 * this.cluster.nodes.length;
    const isElsewhere = ({ spec }: Pod): boolean => spec.nodeName !== name;
    await this.apply(replicas);
    const lostPods = [...this.pods.values()].filter((pod) => !isElsewhere(pod)).length;
    if (lostPods === 0) throw new Error(`no pod was scheduled to ${name}`);
    const { figure, value } = await this.measure("dead node to replaced pods", async () => {
      await must("ip", ["-n", netns, "link", "set", "eth0", "down"]);
      signalGroup(cgroup, "SIGSTOP");
      await this.untilReady(replicas, isElsewhere);
    });
    await this.remove(isElsewhere);
    return [{ figure, value, details: { lostPods, tolerationSeconds: TOLERATION_SECONDS } }];
  }

  /** The CPU time of the nodes includes their containers. */
  private async measure(figure: string, run: () => Promise<void>): Promise<Reading> {
    const { servers, nodes } = this.cluster;
    const serversBefore = cpuSecondsOf(servers);
    const nodesBefore = cpuSecondsOf(nodes);
    const startedAt = performance.now();
    await run();
    const value = (performance.now() - startedAt) / 1000;
    const serversCpuSeconds = cpuSecondsOf(servers) - serversBefore;
    return { figure, value, details: { serversCpuSeconds, nodesCpuSeconds: cpuSecondsOf(nodes) - nodesBefore } };
  }

  private async apply(replicas: number): Promise<void> {
    await this.client.call("POST", DEPLOYMENTS, deploymentOf(replicas));
    await this.untilReady(replicas, () => true);
  }

  private untilReady(count: number, matches: (pod: Pod) => boolean): Promise<void> {
    const ready = (): number => [...this.pods.values()].filter((pod) => matches(pod) && isReady(pod)).length;
    return until(`${count} ready pods`, () => ready() >= count, POLL_MS);
  }

  /** Deletes the Deployment, so that its probes take no CPU from the other cluster. Waits for the matching pods. */
  private async remove(matches: (pod: Pod) => boolean = () => true): Promise<void> {
    await this.client.call("DELETE", `${DEPLOYMENTS}/${NAME}`);
    await until("the deletion of the pods", () => ![...this.pods.values()].some(matches));
  }
}

export async function* podLoad({ cluster, rounds }: Job): Load {
  const scenarios = new Scenarios(cluster);
  await scenarios.prepare();
  yield [];
  for (let round = 0; round < rounds; round++) {
    yield scenarios.threePodsAndService();
    yield scenarios.thirtyPodsAndUpdate();
  }
}

export async function* deadNodeLoad({ cluster }: Job): Load {
  const scenarios = new Scenarios(cluster);
  await scenarios.prepare();
  yield scenarios.deadNode();
}
