import { join } from "node:path";
import {
  type EndpointSlice,
  type Ingress,
  type IngressClass,
  type Ipv4Cidr,
  type Node,
  type NodeCondition,
  type WireguardKey,
  internalIpv4,
  isExcludedFromLoadBalancers,
  parseIpv4,
  parseIpv4Cidr,
} from "@trireme/api";
import type { Clock } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import type { EventRecorder, Informer } from "@trireme/controller";
import type { ClusterSettings } from "@trireme/contracts";
import { DEFAULT_RANGES, readHostFile } from "@trireme/machine";
import type { Logger } from "@trireme/telemetry";
import type { NodeCache } from "../cluster/informers.ts";
import { isHeartbeat } from "../model/heartbeats.ts";
import type { Drainer } from "./drain/drainer.ts";
import { IngressProxy, type IngressProxyOptions } from "./ingress/ingress-proxy.ts";
import type { AgentMetrics } from "../metrics.ts";
import type { LiveConfig } from "../cluster/live-config.ts";
import type { LostNodes } from "./lost-nodes.ts";
import { type NodeNetwork, apiTargets } from "./proxy/node-network.ts";
import { ServiceProxy } from "./proxy.ts";
import type { ConfigWatcher } from "../cluster/config-watch.ts";
import { VirtualIp } from "./address/virtual-ip.ts";
import { reportRejections } from "./ingress/rejections.ts";
import { Announcer } from "./network/announcer.ts";
import { Detours } from "./network/detours.ts";
import { HostSocketsWatcher, foreignPorts, freePorts } from "./network/host-sockets.ts";
import { conflist, writeConflist } from "./network/pod-network.ts";
import { Routes, readLinks } from "./network/routes.ts";
import { Tunnels } from "./network/tunnels.ts";
import { wireguardKey } from "./network/wireguard.ts";
import { PortRelay, type PortRelayOptions } from "./relay/port-relay.ts";

const RETRY_MS = 1000;

export interface NetworkOptions {
  readonly client: ApiClient;
  readonly config: {
    readonly name: string;
    readonly address: string;
    readonly dir: string;
    readonly externalAddress?: string | undefined;
  };
  readonly informers: PortRelayOptions["informers"] & {
    readonly nodes: NodeCache;
    readonly slices: Informer<EndpointSlice>;
    readonly ingresses: Informer<Ingress>;
    readonly ingressClasses: Informer<IngressClass>;
  };
  readonly settings: Pick<LiveConfig<ClusterSettings>, "current" | "onChange" | "synced">;
  readonly servers: { readonly servers: readonly { readonly name: string; readonly address: string }[] };
  readonly drainer: Pick<Drainer, "applied">;
  readonly lostNodes: Pick<LostNodes, "dead" | "onChange" | "resetFormerPrimaries">;
  /** Watches Ingress TLS Secrets. */
  readonly watcher: ConfigWatcher;
  readonly tls: { readonly ca: Buffer };
  readonly events: Pick<EventRecorder, "warning">;
  readonly archive: IngressProxyOptions["archive"];
  readonly metrics: AgentMetrics;
  readonly clock: Clock;
  readonly log: Logger;
}

/** The node's network: CNI configuration, routes to other nodes' pods, and Service rules. */
export class Network {
  /** Whether the cluster has removed this machine. */
  isRemoved = false;
  private readonly options: NetworkOptions;
  private readonly tunnels: Tunnels;
  private readonly routes: Routes;
  private readonly detours: Detours;
  private readonly proxy: ServiceProxy;
  private readonly announcer: Announcer;
  private readonly virtualIp: VirtualIp;
  private readonly sockets: HostSocketsWatcher;
  /** Public key of the node's WireGuard device. */
  readonly publicKey: WireguardKey;
  private readonly ingress: IngressProxy;
  private readonly relay: PortRelay;
  private podCidr: Ipv4Cidr | undefined;
  /** MTU for new pods. */
  private mtu: number | undefined;
  private configured = Promise.resolve();
  private hasStarted = false;
  private stopped = false;

  constructor(options: NetworkOptions) {
    const { clock, config, drainer, events, informers, log, metrics, settings, watcher } = options;
    const keyFile = join(config.dir, "wireguard.key");
    const ranges = readHostFile(config.dir) ?? DEFAULT_RANGES;
    const isEncrypted = (): boolean => settings.current["network.encryption"] === "wireguard";
    this.options = options;
    this.publicKey = wireguardKey(keyFile);
    this.tunnels = new Tunnels(config.address, ranges, keyFile, clock);
    this.detours = this.createDetours(isEncrypted);
    this.routes = new Routes({
      self: config.name,
      address: config.address,
      ranges,
      nodes: informers.nodes,
      tunnels: this.tunnels,
      isEncrypted,
      detours: () => this.detours.current,
      onPaths: ({ podMtu }) => this.setMtu(podMtu),
      clock,
      log,
    });
    this.announcer = new Announcer({
      node: config.name,
      address: config.address,
      services: informers.services,
      elected: () => this.virtualIp.elected,
      clock,
      log,
    });
    this.virtualIp = this.createVirtualIp();
    this.sockets = new HostSocketsWatcher({
      node: config.name,
      address: config.address,
      isServer: () => options.servers.servers.some(({ address }) => address === config.address),
      nodes: informers.nodes,
      client: options.client,
      onChange: () => this.hasStarted && this.proxy.requestUpdate(),
      clock,
      log,
    });
    this.ingress = new IngressProxy({
      node: config.name,
      dir: join(config.dir, "ingress"),
      address: config.address,
      informers,
      network: () => this.nodeNetwork(),
      onProxiedPorts: () => this.proxy.requestUpdate(),
      onRejected: (uids) =>
        void reportRejections(options.client, informers.nodes.get("", config.name), uids).catch((err: unknown) =>
          log.warn("failed to report rejected ingresses", { err }),
        ),
      settings,
      watcher,
      tls: options.tls,
      archive: options.archive,
      events,
      clock,
      log,
    });
    this.relay = new PortRelay({ dir: join(config.dir, "relay"), address: config.address, informers, clock, log });
    this.proxy = new ServiceProxy({
      node: config.name,
      services: informers.services,
      slices: informers.slices,
      network: () => this.nodeNetwork(),
      drainer,
      ingress: this.ingress,
      onHealth: (health) => this.relay.setHealth(health),
      onPrimaries: (fronts) => options.lostNodes.resetFormerPrimaries(fronts),
      events,
      metrics,
      clock,
      log,
    });
  }

  private createDetours(isEncrypted: () => boolean): Detours {
    const { clock, config, informers, log, servers } = this.options;
    return new Detours({
      address: config.address,
      nodes: informers.nodes,
      servers: () => servers.servers,
      isEncrypted,
      onChange: () => this.routes.requestUpdate(),
      clock,
      log,
    });
  }

  private createVirtualIp(): VirtualIp {
    const { clock, config, informers, log, servers, settings } = this.options;
    return new VirtualIp({
      config,
      settings,
      nodes: informers.nodes,
      servers: () => servers.servers.map(({ address }) => address),
      isServing: () => this.proxy.isInstalled,
      isRemoved: () => this.isRemoved,
      onRound: () => this.announcer.followElection(),
      onMove: (ip) => void this.proxy.deferConnections(ip),
      clock,
      log,
    });
  }

  /** The node's part in the election of the virtual IP's holder, if it has one. */
  get holderCondition(): NodeCondition | undefined {
    return this.virtualIp.condition;
  }

  /** The requests that the node's ingress proxy has served. */
  get traffic(): IngressProxy["traffic"] {
    return this.ingress.traffic;
  }

  /** Why pods on some nodes are unreachable, or undefined if there is no known problem. */
  get problem(): string | undefined {
    return this.routes.problem;
  }

  /** Resolves once the first sync has started. Waits for the informers, since partial rules would reject traffic. */
  async start(): Promise<void> {
    const { config, informers, settings } = this.options;
    const { nodes, services, slices } = informers;
    // With the cached settings: a holder must renew its address even if the API is unavailable.
    this.virtualIp.start();
    settings.onChange(() => !this.stopped && this.virtualIp.start());
    await Promise.all([nodes.synced, services.synced, slices.synced, settings.synced, this.sockets.start()]);
    if (this.stopped) return;
    this.hasStarted = true;
    nodes.onChange(({ object, old, type }) => {
      // Nodes report an unchanged status periodically, which needs no update.
      if (type === "modified" && old !== undefined && isHeartbeat(old, object)) return;
      if (object.metadata.name === config.name && type !== "deleted") this.onNode(object);
      this.routes.requestUpdate();
      this.detours.update();
      this.proxy.requestUpdate();
    });
    services.onChange(() => {
      this.proxy.requestUpdate();
      this.announcer.requestUpdate();
    });
    slices.onChange(() => this.proxy.requestUpdate());
    this.options.lostNodes.onChange(() => this.proxy.requestUpdate());
    settings.onChange(() => {
      this.routes.requestUpdate();
      this.detours.update();
      this.proxy.requestUpdate();
    });
    this.routes.start();
    this.detours.update();
    this.announcer.requestUpdate();
    this.proxy.requestUpdate();
    void this.ingress.start();
    void this.relay.start();
  }

  /** Stops syncing. Leaves the rules in place so that Services keep working while the agent is down. */
  stop(): void {
    this.stopped = true;
    this.routes.stop();
    this.detours.stop();
    this.proxy.stop();
    this.virtualIp.stop();
    this.announcer.stop();
    this.sockets.stop();
    this.ingress.stop();
    this.relay.stop();
  }

  /** Restores the table of the Service proxy. Returns false if it has not been installed yet. */
  repairServices(): boolean {
    return this.proxy.repair();
  }

  /** Restores the packet filter of the tunnel. Returns false if there is no tunnel. */
  repairTunnel(): boolean {
    if (!this.tunnels.expireFilter()) return false;
    void this.routes.sync();
    return true;
  }

  /** Configures the pod network when the node's pod CIDR is assigned or changes. */
  onNode(node: Node): void {
    const cidr = parseIpv4Cidr(node.spec?.podCIDR);
    if (cidr === undefined || cidr === this.podCidr) return;
    this.podCidr = cidr;
    this.configure();
    if (!this.hasStarted) return;
    this.routes.requestUpdate();
    this.proxy.requestUpdate();
  }

  private setMtu(mtu: number): void {
    if (mtu === this.mtu) return;
    this.mtu = mtu;
    this.configure();
  }

  /** Writes the CNI configuration. Running pods keep their MTU. */
  private configure(): void {
    this.configured = this.configured.then(() => this.writeConfiguration());
  }

  private async writeConfiguration(): Promise<void> {
    const { podCidr } = this;
    if (this.stopped || podCidr === undefined) return;
    const { clock, config, log } = this.options;
    try {
      // Compute the MTU here if the first route sync has not done so yet.
      const mtu = (this.mtu ??= this.routes.paths(await readLinks()).podMtu);
      await writeConflist(join(config.dir, "cni"), conflist(podCidr, mtu, join(config.dir, "ipam")));
      log.info("pod network configured", { podCidr, mtu });
    } catch (error) {
      log.error("failed to configure pod network", { err: error });
      clock.after(RETRY_MS, () => this.configure());
    }
  }

  /** Returns the cluster's node addresses, server addresses and pod CIDRs, skipping invalid values. */
  private nodeNetwork(): NodeNetwork {
    const { config, informers, servers, settings } = this.options;
    const { podCidr } = this;
    const nodes = informers.nodes.list();
    const address = parseIpv4(config.address);
    const externalAddress = parseIpv4(config.externalAddress);
    const own = informers.nodes.get("", config.name);
    const zone = own?.metadata.labels?.["topology.kubernetes.io/zone"];
    const valid = <T>(values: readonly (T | undefined)[]): T[] =>
      [...new Set(values.filter((value) => value !== undefined))].toSorted();
    const ip = parseIpv4(settings.current["network.virtual-ip"]);
    const slice = informers.slices.get("default", "kubernetes");
    const sockets = this.sockets.current;
    return {
      ...(ip && { virtualIp: { ip, servers: apiTargets(slice, address, settings.current["network.virtual-ip-api"]) } }),
      podCidrs: valid([...nodes.map((node) => parseIpv4Cidr(node.spec?.podCIDR)), podCidr]),
      allowsMetadata: settings.current["network.cloud-metadata"] === "allow",
      loadBalancer: settings.current["services.load-balancer"],
      isExcluded: own !== undefined && isExcludedFromLoadBalancers(own),
      nodes: valid([...nodes.map(internalIpv4), address]),
      proxiedPorts: this.ingress.proxiedPorts,
      deadNodes: this.options.lostNodes.dead,
      servers: valid(servers.servers.map((server) => parseIpv4(server.address))),
      ...(podCidr === undefined ? {} : { podCidr }),
      ...(address === undefined ? {} : { address }),
      ...(externalAddress === undefined ? {} : { externalAddress }),
      ...(sockets && {
        addresses: valid(sockets.addresses.map((one) => parseIpv4(one))),
        freePorts: freePorts(sockets),
        foreignPorts: foreignPorts(sockets),
      }),
      ...(zone === undefined ? {} : { zone }),
    };
  }
}
