import { basename, dirname } from "node:path";
import { ENDPOINTSLICES, type EndpointSlice, NODES, type Node, SERVICES, type Service } from "@trireme/api";
import { createApiClient } from "@trireme/client";
import { ServerDirectory } from "@trireme/controller";
import type { BalancerConfig } from "@trireme/machine";
import { LiveIdentity } from "@trireme/pki";
import type { Logger } from "@trireme/telemetry";
import { Forwarder, type Target } from "./forwarder.ts";
import { HealthChecker, type WatchedServer } from "./health.ts";
import { mirror } from "./mirror.ts";
import { NodePorts } from "./node-ports.ts";

const LOCALHOST = "127.0.0.1";
/** Servers are one hop away, so a server that takes longer to accept a connection is assumed to be down. */
const CONNECT_TIMEOUT_MS = 500;

/** Forwards the two API ports and all NodePorts. */
export class Balancer {
  private readonly config: BalancerConfig;
  private readonly log: Logger;
  private readonly https: Forwarder;
  private readonly grpc: Forwarder;
  private readonly health: HealthChecker;
  private readonly stopping = new AbortController();
  private servers: readonly WatchedServer[] = [];
  private turn = 0;

  constructor(config: BalancerConfig, log: Logger) {
    this.config = config;
    this.log = log;
    const forwarderTo = (port: number): Forwarder =>
      new Forwarder({ targets: () => this.apiTargets(port), connectTimeoutMs: CONNECT_TIMEOUT_MS });
    this.https = forwarderTo(config.serverHttpsPort);
    this.grpc = forwarderTo(config.serverGrpcPort);
    this.health = new HealthChecker({
      servers: [],
      port: config.serverHttpsPort,
      caFile: config.caFile,
      certFile: config.certFile,
      keyFile: config.keyFile,
      hasClients: () => this.https.connections + this.grpc.connections > 0,
      hasSent: (name, ms) => this.https.hasSent(name, ms) || this.grpc.hasSent(name, ms),
      listener: {
        onChange: (server, inRotation) => {
          log.info(inRotation ? "server added to rotation" : "server removed from rotation", { server: server.name });
        },
        onUnresponsive: (server) => {
          log.warn("server unresponsive, resetting its connections", { server: server.name });
          for (const forwarder of [this.https, this.grpc]) forwarder.resetConnections(server.name);
        },
      },
    });
  }

  async start(): Promise<void> {
    const { config, log } = this;
    const directory = new ServerDirectory({
      apiServers: config.servers.map((server) => `${server.address}:${config.serverHttpsPort}`),
      natsUrls: [],
      file: config.serversFile,
      writes: true,
      log,
    });
    this.setServers(directory.servers);
    await Promise.all([this.https.listen(config.httpsPort, LOCALHOST), this.grpc.listen(config.grpcPort, LOCALHOST)]);
    log.info("listening", { https: config.httpsPort, grpc: config.grpcPort });
    const nodePorts = new NodePorts(config.nodePortsFile, log);
    const tls = new LiveIdentity({ dir: dirname(config.certFile), name: basename(config.certFile, ".crt") }, (err) => {
      log.error("failed to reload certificate, keeping the previous one", { err });
    });
    tls.onChange(() => this.health.setTls(tls));
    const client = createApiClient({
      servers: directory.apiServers,
      tls,
      userAgent: "trireme-balancer",
      http2: true,
    });
    directory.addClient(client, directory.apiServers);
    directory.onChange((listed) => this.setServers(listed));
    const { signal } = this.stopping;
    const options = { isApiReady: async () => (await this.readyServers()).length > 0, log, signal };
    const slices = client.resource<EndpointSlice>(ENDPOINTSLICES, "default");
    const ofServers = { ...options, fieldSelector: "metadata.name=kubernetes" };
    void mirror(slices, "endpointslices", ([slice]) => slice && directory.update(slice), ofServers);
    void mirror(client.resource<Service>(SERVICES), "services", (all) => nodePorts.setServices(all), options);
    void mirror(client.resource<Node>(NODES), "nodes", (all) => nodePorts.setNodes(all), options);
    signal.addEventListener("abort", () => {
      client.close();
      tls.close();
      nodePorts.close();
    });
  }

  stop(): void {
    this.stopping.abort();
    this.health.stop();
    this.https.close();
    this.grpc.close();
  }

  private setServers(listed: readonly WatchedServer[]): void {
    this.servers = withConfigured(listed, this.config.servers);
    this.health.setServers(this.servers);
  }

  private async readyServers(): Promise<WatchedServer[]> {
    await this.health.refresh();
    return this.servers.filter(({ name }) => this.health.isReady(name));
  }

  /** Returns the servers to try for a new connection, in round-robin order. */
  private async apiTargets(port: number): Promise<Target[]> {
    const ready = await this.readyServers();
    // If all servers fail their health check, the check itself may be at fault: keep trying them all.
    const candidates = ready.length > 0 ? ready : this.servers;
    this.turn += 1;
    return candidates.map((_, i) => {
      const { name, address } = candidates[(this.turn + i) % candidates.length]!;
      return { key: name, host: address, port };
    });
  }
}

/**
 * Merges the configured servers, which may not all have joined yet, with the discovered ones. A server in both lists is
 * matched by address and keeps its configured name, so that it is not counted twice.
 */
export function withConfigured(
  listed: readonly WatchedServer[],
  configured: readonly WatchedServer[],
): readonly WatchedServer[] {
  return [...configured, ...listed.filter((one) => !configured.some(({ address }) => address === one.address))];
}
