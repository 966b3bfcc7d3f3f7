import type { Node, Service } from "@trireme/api";
import { MAX_WAIT_SECONDS } from "@trireme/contracts";
import { UdpRelay } from "@trireme/machine";
import { replaceFileSync } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";
import { type NodeTarget, nodePortsOf, orderNodes, readyNodesOf } from "./decide.ts";
import { Forwarder, type Target } from "./forwarder.ts";

const LOCALHOST = "127.0.0.1";
/** Nodes are one hop away. Short enough for a client's request to succeed on another node. */
const CONNECT_TIMEOUT_MS = 300;
/** Interval between retries while another program holds the port. */
const RETRY_LISTEN_MS = 1_000;

interface Listener {
  readonly forwarder: Forwarder;
  /** The local port: the NodePort itself, or any free one when that is taken. */
  local?: number;
  retry?: NodeJS.Timeout;
}

/**
 * Listens on 127.0.0.1 on every NodePort and forwards to Ready nodes. Another cluster or program may hold the port, so
 * the local port of each NodePort is written to a file.
 */
export class NodePorts {
  private readonly listeners = new Map<number, Listener>();
  private readonly relays = new Map<number, UdpRelay>();
  private nodes: readonly NodeTarget[] = [];
  private readonly failedAt = new Map<string, number>();
  private turn = 0;
  private readonly file: string;
  private readonly log: Logger;

  constructor(file: string, log: Logger) {
    this.file = file;
    this.log = log;
    this.publish();
  }

  setNodes(nodes: readonly Node[]): void {
    this.nodes = readyNodesOf(nodes);
    const names = new Set(this.nodes.map((node) => node.name));
    for (const name of this.failedAt.keys()) if (!names.has(name)) this.failedAt.delete(name);
  }

  setServices(services: readonly Service[]): void {
    const wanted = nodePortsOf(services);
    for (const [port, listener] of this.listeners) {
      if (wanted.has(port)) continue;
      clearTimeout(listener.retry);
      listener.forwarder.close();
      this.listeners.delete(port);
      this.log.info("node port closed", { port });
    }
    for (const port of wanted) if (!this.listeners.has(port)) this.open(port);
    this.relayUdp(nodePortsOf(services, "UDP"));
    this.publish();
  }

  close(): void {
    for (const listener of this.listeners.values()) {
      clearTimeout(listener.retry);
      listener.forwarder.close();
    }
    this.listeners.clear();
    this.relayUdp(new Set());
  }

  /** A UDP port that is taken is tried again at the next change of a Service. */
  private relayUdp(wanted: ReadonlySet<number>): void {
    const close = (port: number): void => {
      this.relays.get(port)?.close();
      this.relays.delete(port);
    };
    for (const port of this.relays.keys()) if (!wanted.has(port)) close(port);
    for (const port of wanted) {
      if (this.relays.has(port)) continue;
      const relay = new UdpRelay(LOCALHOST, () => this.targets(port)[0]).listen(port, (err) => {
        this.log.warn("failed to listen on node port", { port, protocol: "UDP", err });
        close(port);
      });
      this.relays.set(port, relay);
    }
  }

  private open(port: number): void {
    const forwarder = new Forwarder({
      targets: () => this.targets(port),
      connectTimeoutMs: CONNECT_TIMEOUT_MS,
      // The nodes ignore connections while these wait for the next pod.
      retryMs: MAX_WAIT_SECONDS * 1000,
      onConnectFailure: (target) => void this.failedAt.set(target.key, performance.now()),
    });
    const listener: Listener = { forwarder };
    this.listeners.set(port, listener);
    void this.listen(port, listener);
  }

  private async listen(port: number, listener: Listener): Promise<void> {
    for (const local of [port, 0]) {
      try {
        listener.local = await listener.forwarder.listen(local, LOCALHOST);
        if (this.listeners.get(port) !== listener) listener.forwarder.close();
        this.log.info("node port opened", { port, local: listener.local });
        this.publish();
        return;
      } catch (thrown) {
        this.log.warn("failed to listen on node port", { port, local, err: thrown });
      }
    }
    listener.retry = setTimeout(() => void this.listen(port, listener), RETRY_LISTEN_MS);
  }

  private targets(port: number): Target[] {
    this.turn += 1;
    const ordered = orderNodes(this.nodes, this.turn, this.failedAt, performance.now());
    return ordered.map((node) => ({ key: node.name, host: node.address, port }));
  }

  private publish(): void {
    const ports: Record<string, number> = {};
    for (const [port, { local }] of this.listeners) if (local !== undefined) ports[port] = local;
    try {
      replaceFileSync(this.file, `${JSON.stringify(ports)}\n`, { sync: "none" });
    } catch (err) {
      this.log.warn("failed to write the list of node ports", { file: this.file, err });
    }
  }
}
