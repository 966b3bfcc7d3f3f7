import { mkdir } from "node:fs/promises";
import { availableParallelism, totalmem } from "node:os";
import { join } from "node:path";
import { ActorSystem } from "@trireme/actor";
import type { Ipv4, Pod } from "@trireme/api";
import { errorFrom, systemClock as clock } from "@trireme/base";
import { delegatedAuthorizer } from "@trireme/client";
import { filterServers } from "@trireme/controller";
import { type Cri, createCri } from "@trireme/cri";
import { projectOfNamespace } from "@trireme/contracts";
import {
  DEFAULT_RANGES,
  findKubeletDir,
  findVarLog,
  mountLogs,
  readHostFile,
  writePodNamespace,
} from "@trireme/machine";
import { RetentionClock } from "@trireme/system";
import { type Logger, MetricsServer, type Registry, createRegistry } from "@trireme/telemetry";
import { ClusterConnection } from "./cluster/cluster-connection.ts";
import { Tenants } from "./cluster/tenants.ts";
import type { AgentConfig } from "./config.ts";
import { BackupHooks } from "./storage/backups/hooks.ts";
import { DiskBudgets, deletePromptly } from "./node/eviction/disk-budgets.ts";
import { hasRoom } from "./node/eviction/signals.ts";
import { type Repositories, createRepositories } from "./storage/repositories/repositories.ts";
import { Drainer } from "./traffic/drain/drainer.ts";
import { LeaseAcks } from "./traffic/drain/lease-acks.ts";
import { type Component, NodeData } from "./node-data.ts";
import { ImageSharing, type ImageSharingOptions } from "./pods/images/image-sharing.ts";
import { apiSecretReader } from "./pods/images/pull-secrets.ts";
import { Kubelet, type KubeletApi } from "./kubelet.ts";
import { PodLogs } from "./runtime/logs/pod-logs.ts";
import { AgentMetrics, registerGauges } from "./metrics.ts";
import { agentPages } from "./node/metrics/pages.ts";
import { BridgePorts } from "./traffic/network/bridge-ports.ts";
import { ConntrackShares } from "./traffic/network/conntrack-shares.ts";
import { LostNodes } from "./traffic/lost-nodes.ts";
import { Network } from "./traffic/network.ts";
import { PacketFilter } from "./traffic/packet-filter.ts";
import { NetworkChecker } from "./node/network-check/network-checker.ts";
import { Heartbeat } from "./node/heartbeat.ts";
import { CertificateRefresh } from "./cluster/certificate-refresh.ts";
import { ImageReport } from "./node/image-report.ts";
import { NodeKernel } from "./node/kernel.ts";
import { HealthReader, readMachine } from "./node/machine.ts";
import { PeerIdentity, rejectPeers } from "./cluster/peer-identity.ts";
import { Registration } from "./node/registration.ts";
import { GrpcServer } from "./node/server/grpc-server.ts";
import { StatusWriter } from "./pods/status/status-writer.ts";
import { PullFilter } from "./traffic/pull-filter.ts";
import { PolicyEnforcer } from "./traffic/policy/enforcer.ts";
import { Backlogs } from "./pods/probes/backlogs.ts";
import { RecordsHandler } from "./pods/records/records-handler.ts";
import { UsageRecorder } from "./pods/records/usage-recorder.ts";
import { PodStreams } from "./node/streams/pod-streams.ts";
import { UsageSampler } from "./runtime/usage/sampler.ts";
import { runtimeHandlers } from "./pods/runner/runtime-handlers.ts";
import { ApiClaimSource } from "./storage/volumes/claims.ts";
import { ApiConfigSource } from "./cluster/config-source.ts";
import { ApiConfigWatcher } from "./cluster/config-watch.ts";
import { SecondServerReporter } from "./storage/second-servers/reporter.ts";
import { VolumeManager } from "./storage/volume-manager.ts";
import { SizeLimits } from "./storage/volumes/size-limits.ts";
import { ApiTokenSource } from "./storage/volumes/tokens.ts";
import { DriverMounts } from "./storage/volumes/driver-mounts.ts";

/** The node agent: kubelet, Service proxy and node registration. */
export class Agent {
  private readonly config: AgentConfig;
  private readonly log: Logger;
  private readonly varLog: string;
  private readonly cri: Cri;
  private readonly pulls: PullFilter;
  private readonly cluster: ClusterConnection;
  private readonly peerIdentity: PeerIdentity;
  private readonly images: ImageSharing;
  private readonly drainer: Drainer;
  private readonly kubelet: Kubelet;
  private readonly volumeManager: VolumeManager;
  private readonly tenants: Tenants;
  private readonly diskBudgets: DiskBudgets;
  private readonly data: NodeData;
  private readonly network: Network;
  private readonly lostNodes: LostNodes;
  private readonly networkChecker: NetworkChecker;
  private readonly policies: PolicyEnforcer;
  private readonly ports: BridgePorts;
  private readonly repositories: Repositories;
  private readonly usage: UsageRecorder;
  private readonly metricsServer: MetricsServer;
  private readonly running: Component[] = [];
  private readonly retention: RetentionClock;
  private sizeLimits: SizeLimits | undefined;
  private isReady = false;

  constructor(config: AgentConfig, log: Logger, registry: Registry) {
    // The Service proxy has a metrics endpoint of its own, like kube-proxy.
    const proxyRegistry = createRegistry({ processMetrics: false });
    const metrics = new AgentMetrics(registry, proxyRegistry, clock);
    const shared = { metrics, clock, log };
    this.config = config;
    this.log = log;
    const ranges = readHostFile(config.dir) ?? DEFAULT_RANGES;
    this.pulls = new PullFilter({ ...config, ranges, warn: this.warn, clock });
    this.cri = this.createRuntime(metrics);
    this.cluster = new ClusterConnection(config, registry, clock, log);
    const { bus, client, events, informers, servers } = this.cluster;
    const acks = new LeaseAcks({ node: config.name, client, clock, log });
    this.drainer = new Drainer({ ...shared, ...informers, node: config.name, bus, acks, registry });
    const actors = new ActorSystem({ component: "node-agent", clock, log, registry });
    const api = this.kubeletApi();
    this.policies = new PolicyEnforcer({
      dir: config.dir,
      informers,
      settings: () => this.kubelet.settings.current,
      publish: (pod) => api.statuses.flush(pod),
      onAssigned: (address, namespace) => this.identifyToDns(address, namespace),
      clock,
      log,
    });
    this.ports = new BridgePorts({ cri: this.cri, warn: this.warn });
    const { cri, drainer, policies, ports, projectOf } = this;
    const { watcher } = api;
    const { criSocket, dir, name: node } = config;
    const tls = new PeerIdentity({ identity: this.cluster.tls, client, clock, log });
    this.peerIdentity = tls;
    const file = join(dir, "pushed-images.json");
    const resolve: ImageSharingOptions["resolve"] = (...request) => this.kubelet.puller.resolve(...request);
    const room: ImageSharingOptions["room"] = {
      makeRoom: (bytes, purpose) => this.kubelet.collector.makeRoom(bytes, purpose),
      checkRoom: (bytes) => this.kubelet.collector.checkRoom(bytes),
    };
    const connections = { client, criSocket, cri, tls, room, quarantine: this.quarantine };
    this.images = new ImageSharing({ ...shared, ...informers, ...connections, node, dir, file, resolve, projectOf });
    const { images } = this.images;
    this.tenants = new Tenants({ ...informers, file: join(dir, "tenants.json"), log });
    this.diskBudgets = this.createDiskBudgets();
    this.varLog = findVarLog(dir);
    this.retention = new RetentionClock({ file: join(dir, "retention-clock.json"), clock, log });
    const isOrphan = (uid: string): boolean => this.kubelet.pods.isGone(uid);
    this.volumeManager = new VolumeManager({ node, dir, cluster: this.cluster, isOrphan, clock, log });
    this.kubelet = new Kubelet({
      ...shared,
      varLog: this.varLog,
      cutoff: this.retention.cutoff,
      permit: (pod) => this.permit(pod),
      tenants: this.tenants,
      projectOf,
      stocks: () => this.data.stocks,
      departure: () => this.data.departure,
      plugins: this.volumeManager.plugins,
      config,
      api,
      cri,
      drainer,
      images,
      policies,
      ports,
      actors,
      events,
    });
    const proxyEvents = events.withComponent("kube-proxy");
    const { settings } = this.kubelet;
    settings.onChange(() => policies.requestUpdate());
    const own = { client, config, informers, servers, settings, drainer, watcher, tls, events: proxyEvents };
    this.lostNodes = new LostNodes({ node, nodes: informers.nodes, cri, warn: this.warn, clock, log });
    this.network = new Network({ ...shared, ...own, lostNodes: this.lostNodes, archive: this.kubelet.archive });
    this.networkChecker = new NetworkChecker({ ...informers, config, tls, log });
    this.usage = new UsageRecorder({ ...informers, file: join(dir, "records/usage"), node, clock, log });
    const { cluster } = this;
    this.repositories = createRepositories({ ...shared, node, dir, tls, cluster, settings, hasRoom: this.fitsBackup });
    this.data = this.createData();
    this.metricsServer = this.createMetricsServer(registry, proxyRegistry);
  }

  private readonly projectOf = (name: string): string =>
    projectOfNamespace(name, this.cluster.informers.namespaces.get("", name));

  private readonly quarantine: ImageSharingOptions["quarantine"] = {
    run: (...call) => this.kubelet.quarantine.run(...call),
  };

  /** Makes room for a part of another node's backup, and returns whether it fits. */
  private readonly fitsBackup = async (bytes: number): Promise<boolean> => {
    const { disk, settings } = this.kubelet;
    return (await disk.makeRoom(this.config.dir, bytes, "copy")) && hasRoom(this.config.dir, settings.current, bytes);
  };

  private readonly runFor = <T>(namespace: string, job: () => Promise<T>): Promise<T> =>
    this.kubelet.cgroups.runFor(this.tenants.of(namespace), job);

  /** Returns the client of the container runtime. All pulls pass the filter. */
  private createRuntime(metrics: AgentMetrics): Cri {
    const cri = createCri({
      socket: this.config.criSocket,
      observe: (operation, seconds, failed) => metrics.runtimeOperation(operation, seconds, failed),
    });
    return { ...cri, pullImage: (...request) => this.pulls.run(() => cri.pullImage(...request)) };
  }

  /** A full disk must not keep policies from being enforced. */
  private identifyToDns(address: Ipv4, namespace: string): void {
    try {
      writePodNamespace(this.config.dir, address, namespace);
    } catch (err) {
      this.log.error("failed to record the namespace of a pod address", { address, namespace, err });
    }
  }

  /** Records a Warning event on the Node. */
  private readonly warn = (reason: string, message: string): void => {
    const node = this.cluster.informers.nodes.get("", this.config.name);
    if (node !== undefined) this.cluster.events.warning(node, reason, message);
  };

  /** Resolves once all servers are listening. Node registration continues in the background. */
  async start(): Promise<void> {
    const { cluster, config, cri, kubelet, log, metricsServer, network } = this;
    const { address, dir, grpcPort: port, name } = config;
    const { bus, client, informers, tls } = cluster;
    const { cgroups, host, index } = kubelet;
    await mkdir(dir, { recursive: true });
    this.run(this.retention);
    this.run(this.repositories.held);
    await metricsServer.listen(config.httpsPort, address);
    await mountLogs(dir, this.varLog).catch((err: unknown) => log.warn("failed to mount container logs", { err }));
    const { policies, ports, projectOf, warn } = this;
    const kernel = new NodeKernel({ dir, warn, clock, log });
    const { settings } = kubelet;
    this.run(
      new PacketFilter({ dir, address, informers, settings, policies, ports, network, index, warn, clock, log }),
    );
    this.pulls.start();
    await this.run(kernel);
    const machine = await readMachine(
      { ...config, allocatable: kubelet.allocatable, wireguardKey: network.publicKey },
      cri,
    );
    await this.run(this.usage);
    this.run(cluster);
    this.run(this.peerIdentity);
    const refresh = (): Promise<void> => cluster.renewal.refresh().then(() => this.peerIdentity.refresh());
    this.run(new CertificateRefresh({ name, nodes: informers.nodes, refresh, client, clock, log }));
    this.run(this.images);
    this.run(this.drainer);
    this.startStorage();
    this.run(network).catch((err: unknown) => log.error("failed to start network", { err }));
    this.run(policies);
    void this.run(new ConntrackShares({ pods: () => policies.localPods(), projectOf, warn, clock, log }));
    this.run(this.lostNodes).catch((err: unknown) => log.error("failed to reset connections of earlier pods", { err }));
    // The rules of running pods may have been removed while no agent ran.
    ports.repair().catch((err: unknown) => log.error("failed to bind ports of running pods", { err }));
    this.networkChecker.start();
    this.run(kubelet).catch((err: unknown) => log.error("failed to start kubelet", { err }));
    const logs = new PodLogs({ host, index, pods: informers.pods, clock });
    const sessions = { cri, direct: kubelet.direct, pods: informers.pods, podsRoot: join(dir, "volumes"), log };
    const streams = new PodStreams(cri, index, sessions);
    const filter = filterServers(tls, informers.slices);
    await this.run(new GrpcServer({ address, port, tls, filter, logs, streams, pods: index, projectOf, log }));
    const health = new HealthReader(cri, kubelet, clock);
    const { nodes } = informers;
    const isStandalone = (): boolean =>
      this.config.withServer &&
      this.cluster.servers.servers.length === 1 &&
      nodes.hasSynced &&
      nodes.list().length === 1;
    void this.run(
      new Registration({
        images: new ImageReport(cri, clock, log),
        client,
        machine,
        health,
        bus,
        nodes,
        isStandalone,
        network,
        kernel,
        clock,
        log,
      }),
    ).then((node) => {
      this.run(new Heartbeat(bus, name, clock, isStandalone));
      const backlogs = new Backlogs({ pods: informers.pods, cri: kubelet.commands, pauses: kubelet.pauses, clock });
      const sources = { cgroups, index, dir, isStandalone, traffic: network.traffic };
      this.run(new UsageSampler({ ...sources, backlogs, bus, node: name, recorder: this.usage, clock, log }));
      this.isReady = true;
      log.info("agent ready", { podCidr: node.spec?.podCIDR });
    });
  }

  /** Stops all components. Pods keep running and traffic rules stay in place. */
  async stop(): Promise<void> {
    const stops: (() => void | Promise<void>)[] = [
      ...this.running.toReversed().map((component) => () => component.stop()),
      () => this.metricsServer.close(),
      () => this.cri.close(),
    ];
    for (const stop of stops) {
      try {
        await stop();
      } catch (error) {
        this.log.warn("failed to stop component", { err: errorFrom(error) });
      }
    }
  }

  /** Starts a component. `stop` stops all components in reverse order. */
  private run<T>(component: Component<T>): T {
    this.running.push(component);
    return component.start();
  }

  private startStorage(): void {
    const { config, kubelet, log } = this;
    const { client, events, informers } = this.cluster;
    for (const component of this.data.components) this.run(component);
    this.run(this.volumeManager);
    this.sizeLimits = new SizeLimits({
      node: config.name,
      localPathRoot: join(config.dir, "local-path"),
      podsRoot: join(config.dir, "volumes"),
      informer: informers.volumes,
      volumes: kubelet.volumes,
      pods: informers.pods,
      evict: (pod, message) => kubelet.evictions.end(pod, "emptydirfs.limit", message),
      client,
      events,
      clock,
      log,
    });
    this.run(this.sizeLimits);
    this.run(this.diskBudgets);
    this.run(new SecondServerReporter({ ...informers, node: config.name, client, clock, log }));
  }

  private createData(): NodeData {
    const { config, kubelet, log, projectOf, runFor, warn } = this;
    const { client, events, informers } = this.cluster;
    return new NodeData({
      node: config.name,
      dir: config.dir,
      settings: kubelet.settings,
      disk: kubelet.disk,
      volumes: kubelet.volumes,
      cgroups: kubelet.cgroups,
      pauses: kubelet.pauses,
      hooks: new BackupHooks(kubelet.commands, kubelet.index),
      drivers: new DriverMounts(findKubeletDir(config.dir), () => informers.pods.list()),
      store: this.repositories.store,
      unpackImage: (namespace, image) => this.images.unpack(namespace, image),
      cutoff: this.retention.cutoff,
      client,
      events,
      informers,
      projectOf,
      runFor,
      warn,
      clock,
      log,
    });
  }

  private async permit(pod: Pod): Promise<void> {
    this.diskBudgets.permit(pod);
    await this.data.permit(pod);
  }

  private createDiskBudgets(): DiskBudgets {
    const { pods, volumes } = this.cluster.informers;
    return new DiskBudgets({
      node: this.config.name,
      tenancyOf: (namespace) => this.tenants.of(namespace),
      pods: () => pods.list(),
      volumes: () => volumes.list(),
      standbyBytes: (name) => this.sizeLimits?.standbyBytes.get(name),
      measure: (some) => this.kubelet.usage.measureFiles(some),
      evict: (pod, message) => this.kubelet.evictions.end(pod, "budget.disk", message),
      remove: (pod) => deletePromptly(this.cluster.client, pod),
      clock,
      log: this.log,
    });
  }

  private kubeletApi(): KubeletApi & { readonly statuses: StatusWriter } {
    const { log } = this;
    const { client, informers } = this.cluster;
    const { nodes, pods, services } = informers;
    return {
      pods,
      services,
      nodes,
      statuses: new StatusWriter({ client, pods, clock, log }),
      config: new ApiConfigSource(client),
      secrets: apiSecretReader(client),
      watcher: new ApiConfigWatcher(client, clock, log),
      claims: new ApiClaimSource(client, () => nodes.get("", this.config.name), informers.volumes),
      tokens: new ApiTokenSource(client, clock, log, this.cluster.tls),
      runtimes: runtimeHandlers(client),
    };
  }

  private createMetricsServer(registry: Registry, proxy: Registry): MetricsServer {
    const { log } = this;
    const { dir, name } = this.config;
    const { client, informers, tls } = this.cluster;
    const { cgroups, index, prober, settings, volumes } = this.kubelet;
    const machine = { cpus: availableParallelism(), memoryBytes: totalmem() };
    const { pods } = informers;
    registerGauges(registry, name, index, tls, clock);
    const records = new RecordsHandler({ archive: this.kubelet.archive, usage: this.usage, nodes: informers.nodes });
    return new MetricsServer({
      tls: this.peerIdentity,
      filter: filterServers(this.peerIdentity, informers.slices),
      handlers: [...this.images.handlers, this.networkChecker, records, this.repositories.held],
      pages: agentPages({
        node: name,
        kubelet: registry,
        proxy,
        index,
        pods,
        prober,
        volumes,
        traffic: this.network.traffic,
        machine,
        cgroups,
        disk: { dir, volumes: informers.volumes, repository: () => settings.current["backup.repository"] },
        now: () => clock.now(),
      }),
      problems: () => (this.isReady ? [] : ["not ready yet"]),
      authorize: rejectPeers(delegatedAuthorizer(client, () => clock.monotonic(), name)),
      log,
    });
  }
}
