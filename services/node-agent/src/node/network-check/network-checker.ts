import { once } from "node:events";
import { readFile } from "node:fs/promises";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { TLSSocket } from "node:tls";
import { startProgram } from "@trireme/system";
import { sendJson } from "../../cluster/http-json.ts";
import {
  HTTP_STATUS,
  type Ipv4,
  type Node,
  ipv4Contains,
  parseIpv4Cidr,
  type Service,
  isNodeReady,
  isUnicastIpv4,
  parseIpv4,
  statusOf,
} from "@trireme/api";
import { TriremeError, errorFrom } from "@trireme/base";
import type { Informer } from "@trireme/controller";
import {
  type FirewallChain,
  INGRESS_SERVICE,
  NETWORK_CHECK_PATH,
  type NetworkCheck,
  type PathResult,
} from "@trireme/contracts";
import { runTool, tryTool } from "@trireme/machine";
import type { ServingTls } from "@trireme/pki";
import type { Logger, PathHandler } from "@trireme/telemetry";
import type { AgentConfig } from "../../config.ts";
import { Peers } from "../../pods/images/peers.ts";
import { callerOf } from "../../cluster/peer-identity.ts";
import { parseResolvConf } from "../../runtime/pod-files.ts";
import { attempt } from "./attempt.ts";
import {
  type Addresses,
  CHECK_TABLE,
  type Destination,
  OUTSIDE_QUERY,
  type Path,
  checkTable,
  droppingChains,
  pathsOf,
  resultOf,
} from "./paths.ts";
import { type Defer, type Probe, ProbePods } from "./probe-pods.ts";

/** Covers two retransmissions of a SYN. */
const ATTEMPT_MS = 4_000;
/** A failed path is tried again while packets are traced. The first packet may precede the start of the trace. */
const TRACE_MS = 2_500;
const MAX_TRACE_BYTES = 4 * 1024 * 1024;
/** Other nodes per check, chosen at random. Each starts a process. */
const MAX_PEERS = 3;
/** How long a node keeps a target for another node. */
const TARGET_MS = 45_000;
/** Maximum number of waiting checks and targets together. Each target takes an address of the pod CIDR. */
const MAX_REQUESTS = 16;
/** With systemd-resolved, only the second file has the nameservers that pods can reach. */
const RESOLV_CONFS = ["/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"];

export interface NetworkCheckerOptions {
  readonly config: Pick<AgentConfig, "name" | "address" | "dir" | "clusterDnsDomain">;
  readonly nodes: Pick<Informer<Node>, "get" | "list">;
  readonly services: Pick<Informer<Service>, "get">;
  readonly tls: ServingTls;
  readonly log: Logger;
}

type Probes = Readonly<Record<Path["from"], Probe>>;

/**
 * Sends packets through the node's network on request, for `tri doctor` and `tri why`.
 *
 * - `POST check` returns a {@link NetworkCheck}. Open to apiservers (`nodes/proxy`) and to this node's own certificate.
 * - `GET target` starts a probe pod, returns its address, and keeps it while the response is open. Open to nodes.
 */
export class NetworkChecker implements PathHandler {
  readonly prefix = NETWORK_CHECK_PATH;
  private readonly options: NetworkCheckerOptions;
  private readonly pods: ProbePods;
  private readonly peers: Peers;
  /** Checks share a table and a link, so they run one at a time. */
  private queue: Promise<unknown> = Promise.resolve();
  private requests = 0;

  constructor(options: NetworkCheckerOptions) {
    this.options = options;
    this.pods = new ProbePods(options.config.dir);
    this.peers = new Peers({ ...options, node: options.config.name });
  }

  /** Removes what a check left when an earlier agent exited. */
  start(): void {
    this.queue = this.pods
      .releaseStale()
      .then((count) => count > 0 && tryTool("nft", ["delete", "table", "ip", CHECK_TABLE]))
      .catch((err: unknown) => this.options.log.warn("failed to clean up after network check", { err }));
  }

  async handle(path: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
    this.requests += 1;
    try {
      await this.route(`${request.method} ${path}`, request, response);
    } catch (thrown) {
      if (response.headersSent) response.destroy();
      else sendJson(response, statusOf(thrown), HTTP_STATUS[errorFrom(thrown).code]);
    } finally {
      this.requests -= 1;
    }
  }

  private async route(operation: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { config, nodes } = this.options;
    const { node } = callerOf(request.socket as TLSSocket, nodes);
    if (this.requests > MAX_REQUESTS) throw new TriremeError("TooManyRequests", "too many network checks are running");
    if (operation === "GET target" && node !== undefined) return this.serveTarget(response);
    if (operation !== "POST check" || (node ?? config.name) !== config.name) {
      throw new TriremeError("Forbidden", "only apiservers and the node itself may check its network");
    }
    const hasOutside = new URL(request.url ?? "/", "https://node").searchParams.get("outside") === "true";
    const check = this.queue.then(() => this.withCleanup((defer) => this.check(hasOutside, defer)));
    this.queue = check.catch(() => undefined);
    sendJson(response, await check);
  }

  private serveTarget(response: ServerResponse): Promise<void> {
    const closed = once(response, "close");
    return this.withCleanup(async (defer) => {
      const { address } = await this.pods.startPod(defer);
      response.setTimeout(TARGET_MS, () => response.destroy()).write(address);
      await closed;
    });
  }

  /** Runs `work`, and then what it has deferred. */
  private async withCleanup<T>(work: (defer: Defer) => Promise<T>): Promise<T> {
    const deferred: (() => Promise<unknown>)[] = [];
    try {
      return await work((undo) => void deferred.push(undo));
    } finally {
      for (const undo of deferred.toReversed()) {
        await undo().catch((err: unknown) => this.options.log.warn("failed to clean up after network check", { err }));
      }
    }
  }

  private async check(hasOutside: boolean, defer: Defer): Promise<NetworkCheck> {
    const { config, services } = this.options;
    const node = parseIpv4(config.address)!;
    const api = parseIpv4(services.get("default", "kubernetes")?.spec.clusterIP);
    if (api === undefined) throw new TriremeError("ServiceUnavailable", "the agent has not listed the Services yet");
    const [pod, target, client, peers, outside] = await allSettled([
      this.pods.startPod(defer),
      this.pods.startPod(defer),
      this.pods.startClient(defer),
      Promise.all(
        this.peers
          .list()
          .slice(0, MAX_PEERS)
          .map((peer) => this.openTarget(peer, defer)),
      ),
      hasOutside ? reachableNameserver() : { skipped: "offline: no packet was sent beyond this machine" },
    ]);
    const probes = { pod: pod.address, target: target.address, client: client.address };
    const ingress = this.ingressAddress(node);
    const addresses: Addresses = { ...probes, node, api, ingress, outside, peers: new Map(peers.toSorted()) };
    await runTool("nft", ["-f", "-"], checkTable(addresses));
    defer(() => runTool("nft", ["delete", "table", "ip", CHECK_TABLE]));
    const paths = pathsOf(addresses, config.clusterDnsDomain);
    const first = await sendAll(paths, { pod, client }, ATTEMPT_MS);
    const failed = paths.filter((path) => first.get(path)!.status === "failed");
    if (failed.length === 0) return { paths: [...first.values()], droppedBy: [] };
    const trace = await startTrace(Object.values(probes), defer);
    const second = await sendAll(failed, { pod, client }, TRACE_MS);
    const droppedBy = [...second.values()].some(({ status }) => status === "failed") ? trace() : [];
    return { paths: paths.map((path) => second.get(path) ?? first.get(path)!), droppedBy };
  }

  /** Requests a probe pod from another node. */
  private async openTarget(peer: Node, defer: Defer): Promise<[name: string, Destination]> {
    const { name } = peer.metadata;
    try {
      const response = await this.peers.open(peer, `${NETWORK_CHECK_PATH}target`, TARGET_MS, ATTEMPT_MS * 2);
      defer(async () => response.destroy());
      response.on("error", () => undefined); // The path to a target that has ended fails.
      if (response.statusCode !== 200) return [name, { skipped: `its agent returned status ${response.statusCode}` }];
      response.socket.setTimeout(0);
      const [data] = await once(response, "data", { signal: AbortSignal.timeout(ATTEMPT_MS) });
      const address = parseIpv4(String(data));
      const podCidr = parseIpv4Cidr(peer.spec?.podCIDR);
      const isOfPeer = address !== undefined && podCidr !== undefined && ipv4Contains(podCidr, address);
      return [name, isOfPeer ? address : { skipped: "its agent returned no address of its pods" }];
    } catch (thrown) {
      return [name, { skipped: `port 10250 of its agent is not reachable: ${errorFrom(thrown).message}` }];
    }
  }

  /** Returns an address of the Ingress that this node translates itself. */
  private ingressAddress(own: Ipv4): Destination {
    const { config, nodes, services } = this.options;
    const service = services.get(INGRESS_SERVICE.namespace, INGRESS_SERVICE.name);
    if (service === undefined) return { skipped: "the cluster has no Ingress" };
    const node = nodes.get("", config.name);
    if (node === undefined || !isNodeReady(node)) return { skipped: "the node is not ready, so it serves no Ingress" };
    const addresses = service.status?.loadBalancer?.ingress?.flatMap(({ ip }) => parseIpv4(ip) ?? []) ?? [];
    // Packets for the node's external address arrive with its own.
    const isOwn = node.status?.addresses?.some((one) => addresses.includes(one.address as Ipv4));
    return isOwn ? own : (addresses[0] ?? { skipped: "the Ingress has no address" });
  }
}

/** Like `Promise.all`, but waits for all work before it throws, so that none defers its cleanup too late. */
async function allSettled<const T extends readonly unknown[]>(work: T) {
  await Promise.allSettled(work);
  return Promise.all(work);
}

/** Returns the machine's nameserver if it responds to the machine. No other address outside the cluster is contacted. */
async function reachableNameserver(): Promise<Destination> {
  const texts = await Promise.all(RESOLV_CONFS.map((file) => readFile(file, "utf8").catch(() => "")));
  const servers = parseResolvConf(texts.join("\n")).servers.flatMap((server) => parseIpv4(server) ?? []);
  const host = servers.find((server) => !server.startsWith("127.") && isUnicastIpv4(server));
  if (host === undefined) return { skipped: "this machine has no IPv4 nameserver outside itself; no packet was sent" };
  const failure = await attempt({ host, port: 53, query: OUTSIDE_QUERY, timeoutMs: TRACE_MS });
  return failure === null
    ? host
    : { skipped: `offline: this machine's nameserver ${host} does not respond (${failure})` };
}

async function sendAll(paths: readonly Path[], probes: Probes, timeoutMs: number): Promise<Map<Path, PathResult>> {
  const failures = new Map<Path, string | null | undefined>();
  const sendFrom = async (from: Path["from"]): Promise<void> => {
    const own = paths.filter((path) => path.from === from && typeof path.to === "string");
    const results = await probes[from].send(
      own.map(({ to, port, query }) => ({ host: to as Ipv4, port, query, timeoutMs })),
    );
    for (const [index, path] of own.entries()) failures.set(path, results[index]);
  };
  await Promise.all([sendFrom("pod"), sendFrom("client")]);
  return new Map(paths.map((path) => [path, resultOf(path, failures.get(path))]));
}

/** Starts to trace packets. Returns a function that returns the chains that have dropped those of the addresses. */
async function startTrace(addresses: readonly string[], defer: Defer): Promise<() => FirewallChain[]> {
  const child = startProgram(["nft", "monitor", "trace"], {
    endsWithParent: true,
    stdio: ["ignore", "pipe", "ignore"],
  });
  await once(child, "spawn");
  defer(async () => child.kill());
  let output = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => {
    if (output.length < MAX_TRACE_BYTES) output += text;
  });
  return () => droppingChains(output, addresses);
}
