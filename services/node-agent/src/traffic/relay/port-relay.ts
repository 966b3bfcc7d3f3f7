import { rmSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { NetworkPolicy, Node, Pod, Service } from "@trireme/api";
import { type Clock, backoffDelay } from "@trireme/base";
import type { Informer } from "@trireme/controller";
import { ANY_ADDRESS, LOOPBACK, allowsLoopback } from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";
import { ConfigFiles, writeGroupFile } from "../ingress/config-files.ts";
import { Haproxy } from "../ingress/haproxy.ts";
import type { HealthByPort } from "../proxy/health-checks.ts";
import { relayedPorts } from "../proxy/ipv6-ports.ts";
import { loopbackRoutes } from "../proxy/loopback-ports.ts";
import { HEALTH_TTL_MS, MAX_NAMESPACE_PORTS, type RelayPort, admitPorts, relayFiles } from "./render.ts";

/** Delay that batches bursts of changes. */
const GAP_MS = 200;
/** Minimum interval between reloads. */
const RELOAD_GAP_MS = 1000;
/** Interval for renewing the health, and for retrying ports that another process uses. */
const REFRESH_MS = HEALTH_TTL_MS / 3;
const RETRY_BACKOFF = { baseMs: RELOAD_GAP_MS, maxMs: REFRESH_MS };

export interface PortRelayOptions {
  /** Directory for the configuration files and sockets. */
  readonly dir: string;
  readonly address: string;
  readonly informers: {
    readonly nodes: Pick<Informer<Node>, "list">;
    readonly services: Informer<Service>;
    readonly policies: Informer<NetworkPolicy>;
    /** The pods bound to this node. */
    readonly pods: Informer<Pod>;
  };
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * Configures the processes that serve the ports which nftables cannot: those on IPv6 and loopback, and health checks.
 * The supervisor runs each while it has a configuration.
 */
export class PortRelay {
  private readonly options: PortRelayOptions;
  private readonly haproxy: Haproxy;
  private readonly files: ConfigFiles;
  private readonly firstHealth = Promise.withResolvers<void>();
  private health: HealthByPort = new Map();
  private failures = 0;
  /** Whether the next update will be scheduled by the one in progress, or by the first one. */
  private isSyncing = true;
  private isStale = false;
  private reloadedAt = Number.NEGATIVE_INFINITY;
  private stopped = false;
  private cancel: (() => void) | undefined;

  constructor(options: PortRelayOptions) {
    this.options = options;
    this.haproxy = new Haproxy(options.dir);
    this.files = new ConfigFiles(options.dir);
  }

  /** Waits for all inputs, since a partial configuration would close ports. */
  async start(): Promise<void> {
    const { pods, policies, services } = this.options.informers;
    await Promise.all([pods.synced, policies.synced, services.synced, this.firstHealth.promise]);
    if (this.stopped) return;
    for (const informer of [policies, services]) informer.onChange(() => this.requestUpdate());
    pods.onChange(({ object }) => object.spec.hostNetwork && this.requestUpdate());
    await this.sync();
  }

  /** Stops syncing and leaves the processes running. */
  stop(): void {
    this.stopped = true;
    this.cancel?.();
  }

  setHealth(health: HealthByPort): void {
    if (!isDeepStrictEqual(health, this.health)) this.requestUpdate();
    this.health = health;
    this.firstHealth.resolve();
  }

  private requestUpdate(): void {
    if (!this.isSyncing && !this.isStale) this.schedule(GAP_MS);
    this.isStale = true;
  }

  private schedule(delayMs: number): void {
    const { clock } = this.options;
    const gap = this.reloadedAt + RELOAD_GAP_MS - clock.monotonic();
    this.cancel?.();
    this.cancel = this.stopped ? undefined : clock.after(Math.max(delayMs, gap), () => void this.sync());
  }

  private async sync(): Promise<void> {
    this.isSyncing = true;
    this.isStale = false;
    let delay = REFRESH_MS;
    try {
      const { tcp = [], udp = [] } = Object.groupBy(this.wantedPorts(), ({ protocol }) => protocol);
      this.updateUdp(udp);
      await this.updateTcp(tcp);
      this.failures = 0;
    } catch (err) {
      this.options.log.error("failed to configure port relay", { err });
      delay = backoffDelay(RETRY_BACKOFF, this.failures++);
    }
    this.isSyncing = false;
    this.schedule(this.isStale ? GAP_MS : delay);
  }

  private wantedPorts(): RelayPort[] {
    const { address: host, informers, log } = this.options;
    const services = informers.services.list();
    const ipv6 = relayedPorts(services, informers.policies.list(), informers.pods.list(), informers.nodes.list());
    const { ports, exceeding } = admitPorts([
      ...[...this.health].flatMap(([port, { service }]) =>
        [ANY_ADDRESS, "::"].map((address) => ({ namespace: service.namespace, protocol: "tcp", address, port })),
      ),
      ...loopbackRoutes(services),
      ...[...ipv6].map(([port, service]) => ({
        namespace: service.metadata.namespace ?? "",
        protocol: "tcp",
        address: "::",
        port,
        target: { host, port },
        isRemoteOnly: !allowsLoopback(service, { protocol: "tcp", address: LOOPBACK, port }),
      })),
    ]);
    for (const namespace of exceeding) log.warn("too many ports to relay", { namespace, limit: MAX_NAMESPACE_PORTS });
    return ports;
  }

  private updateUdp(routes: readonly RelayPort[]): void {
    const path = join(this.options.dir, "udp.json");
    if (routes.length > 0) writeGroupFile(path, JSON.stringify(routes));
    else rmSync(path, { force: true });
  }

  private async updateTcp(wanted: readonly RelayPort[]): Promise<void> {
    const { clock, dir, log } = this.options;
    const ports = await this.haproxy.availablePorts(wanted, log);
    if (ports.length === 0) {
      this.files.clear();
      // During a graceful stop, one idle connection would keep the supervisor from starting the next process.
      return this.haproxy.signal("SIGTERM");
    }
    const files = relayFiles(dir, ports, this.health, clock.now());
    const running = await this.haproxy.structure();
    if (this.files.current !== files.version) await this.files.replace(files, (path) => this.haproxy.check(path));
    if (running !== files.structure) {
      this.reloadedAt = clock.monotonic();
      await this.haproxy.load(files, running !== undefined, clock);
    }
    await this.haproxy.changeMaps(files);
  }
}
