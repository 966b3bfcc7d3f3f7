import { mkdirSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import type { ActorSystem } from "@trireme/actor";
import type { Node, Pod, Service } from "@trireme/api";
import type { Clock, Cutoff } from "@trireme/base";
import type { Informer } from "@trireme/controller";
import { ContentStore, type Cri, watchRuntimeEvents } from "@trireme/cri";
import { type ClusterSettings, SETTINGS_CONFIGMAP, clusterSettings, isMemberHeartbeat } from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";
import { cgroupRoots, criFolderOf, findKubeletDir } from "@trireme/machine";
import { StateFile } from "@trireme/system";
import type { AgentConfig } from "./config.ts";
import type { Drainer } from "./traffic/drain/drainer.ts";
import { EvictionManager, type EvictionManagerOptions } from "./node/eviction/eviction-manager.ts";
import { PodUsage } from "./node/eviction/pod-usage.ts";
import { readDisk, readSignals } from "./node/eviction/signals.ts";
import { bundledImage } from "./pods/images/bundled-image.ts";
import { ImageCollector, type ImageCollectorOptions } from "./pods/images/image-collector.ts";
import { ImagePuller } from "./pods/images/image-puller.ts";
import type { PushedImages } from "./pods/images/pushed-images.ts";
import { PullRecords } from "./pods/images/pull-records.ts";
import { type SecretReader, nodeCredentials } from "./pods/images/pull-secrets.ts";
import { writeRegistryConfig } from "./pods/images/registry-config.ts";
import { DiskOwner, type Stock } from "./runtime/disk-owner.ts";
import { LogFiles } from "./runtime/logs/log-files.ts";
import { LogRotation } from "./runtime/logs/rotation.ts";
import type { AgentMetrics } from "./metrics.ts";
import { UsageReader } from "./node/metrics/measured.ts";
import { type Compute, readAllocatable } from "./node/allocatable.ts";
import type { NodeHealth } from "./node/node-object.ts";
import { LiveConfig } from "./cluster/live-config.ts";
import { NO_TENANTS, type TenantSource } from "./cluster/tenants.ts";
import { PodAdmission } from "./pods/admission.ts";
import { removeLeftovers } from "./pods/leftovers.ts";
import { ManifestStore } from "./pods/manifest-store.ts";
import type { PodEvents } from "./model/lifecycle/messages.ts";
import { withReportedResources } from "./model/lifecycle/resize.ts";
import type { BridgePorts } from "./traffic/network/bridge-ports.ts";
import type { PolicyGate } from "./traffic/policy/enforcer.ts";
import { guardedExec } from "./runtime/exec-output.ts";
import { ImageQuarantine, runtimeKills } from "./runtime/image-quarantine.ts";
import { PodCgroups } from "./runtime/pod-cgroups.ts";
import { PodHost, readResolvConf } from "./runtime/pod-host.ts";
import { PodPauses } from "./runtime/pod-pauses.ts";
import { PodSet } from "./pods/pod-set.ts";
import { RecordShares } from "./runtime/record-shares.ts";
import { RuntimeIndex } from "./runtime/runtime-index.ts";
import { RuntimeRepair } from "./runtime/runtime-repair.ts";
import { sandboxSeccompFile } from "./runtime/sandbox-seccomp.ts";
import { UserNamespaces, findUserNamespaceObstacle } from "./runtime/user-namespaces.ts";
import { Prober } from "./pods/probes/prober.ts";
import { PodArchive } from "./pods/records/pod-archive.ts";
import { ContainerRunner } from "./pods/runner/containers.ts";
import { LifecycleHooks } from "./pods/runner/hooks.ts";
import { PodRunner } from "./pods/runner/pod-runner.ts";
import { PodVolumes } from "./pods/runner/pod-volumes.ts";
import { Resizer } from "./pods/runner/resizer.ts";
import { SandboxRunner } from "./pods/runner/sandboxes.ts";
import { ServiceLinks } from "./pods/runner/service-links.ts";
import { StartQueue } from "./pods/runner/start-queue.ts";
import type { RuntimeHandlers } from "./pods/runner/runtime-handlers.ts";
import { NodeShutdown, type NodeShutdownOptions } from "./node/shutdown/node-shutdown.ts";
import type { StatusSink } from "./pods/status/status-writer.ts";
import type { ClaimSource } from "./storage/volumes/claims.ts";
import type { ConfigSource } from "./cluster/config-source.ts";
import type { ConfigWatcher } from "./cluster/config-watch.ts";
import { LiveFiles } from "./storage/volumes/live-files.ts";
import { DirectStreams } from "./runtime/direct-streams.ts";
import { parseResolvConf } from "./runtime/pod-files.ts";
import type { VolumePlugin } from "./storage/volumes/plugin.ts";
import type { TokenSource } from "./storage/volumes/tokens.ts";
import { Volumes } from "./storage/volumes/volumes.ts";

/**
 * Used to derive the default for `--parallel-starts`. On two CPUs, eight concurrent starts take as long overall as
 * three, and delay the first pods.
 */
const STARTS_PER_CPU = 2;
const MAX_STARTS = 8;
const BUDGET_RETRY_MS = 60_000;

/** The kubelet's API dependencies. Tests substitute fakes. */
export interface KubeletApi {
  /** The pods that are bound to this node. */
  readonly pods: Pick<Informer<Pod>, "synced" | "get" | "list" | "onChange">;
  readonly services: Pick<Informer<Service>, "hasSynced" | "list">;
  readonly nodes: Pick<Informer<Node>, "get" | "list">;
  readonly statuses: StatusSink;
  readonly config: ConfigSource;
  /** Reads image pull secrets. */
  readonly secrets: SecretReader;
  readonly watcher: ConfigWatcher;
  readonly claims: ClaimSource;
  readonly tokens: TokenSource;
  readonly runtimes: RuntimeHandlers;
}

export interface KubeletOptions extends Pick<NodeShutdownOptions, "departure"> {
  /** Returns the project in whose shares a namespace counts. */
  readonly projectOf?: (namespace: string) => string;
  readonly tenants?: TenantSource;
  readonly config: Pick<
    AgentConfig,
    "name" | "address" | "dir" | "criSocket" | "cgroupParent" | "clusterDnsDomain" | "parallelStarts" | "shutdownFile"
  > &
    Partial<Pick<AgentConfig, "withServer">>;
  /** The directory that pods get for the hostPath /var/log, if it is another one. */
  readonly varLog?: string;
  readonly api: KubeletApi;
  readonly plugins?: readonly VolumePlugin[];
  readonly cri: Cri;
  readonly drainer: Pick<Drainer, "drain">;
  readonly images: Pick<PushedImages, "includes" | "problem" | "provide"> & ImageCollectorOptions["pushed"];
  readonly policies: PolicyGate;
  readonly ports: Pick<BridgePorts, "bind">;
  /** Returns what the owner of the disk may delete besides images and logs. */
  readonly stocks?: () => readonly Stock[];
  /** Throws if fencing or the disk budget forbids the start of the pod's containers. */
  readonly permit?: (pod: Pod) => Promise<void>;
  readonly actors: Pick<ActorSystem, "spawn">;
  readonly events: PodEvents;
  readonly metrics: AgentMetrics;
  readonly cutoff: Cutoff;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Runs the pods of one node. */
export class Kubelet {
  readonly allocatable: Compute;
  readonly index: RuntimeIndex;
  readonly volumes: Volumes;
  readonly host: PodHost;
  readonly prober: Prober;
  readonly pauses: PodPauses;
  readonly puller: ImagePuller;
  readonly collector: ImageCollector;
  readonly disk: DiskOwner;
  readonly settings: LiveConfig<ClusterSettings>;
  readonly evictions: EvictionManager;
  readonly cgroups: PodCgroups;
  readonly usage: PodUsage;
  readonly archive: PodArchive;
  readonly pods: PodSet;
  readonly direct: DirectStreams;
  readonly quarantine: ImageQuarantine;
  readonly users: UserNamespaces;
  /** The runtime for the commands of probes and hooks. */
  readonly commands: Cri;
  private readonly options: KubeletOptions;
  private readonly tenants: TenantSource;
  private readonly pullRecords: PullRecords;
  private readonly live: LiveFiles;
  private readonly logFiles: LogFiles;
  private readonly rotation: LogRotation;
  private readonly shutdown: NodeShutdown;
  private readonly content: ContentStore;
  private readonly repair: RuntimeRepair;
  private readonly logRoot: string;
  private cancelRetry: (() => void) | undefined;
  private unwatch: (() => void) | undefined;

  constructor(options: KubeletOptions) {
    const { api, clock, config, cri, events, log } = options;
    const { name, address, dir, cgroupParent } = config;
    const node = { name, address };
    this.options = options;
    this.logRoot = join(dir, "pods");
    this.allocatable = readAllocatable(config.withServer ?? false);
    this.tenants = options.tenants ?? NO_TENANTS;
    const pidsLimit = (): number => this.settings.current["pods.pids-limit"];
    this.cgroups = new PodCgroups(cgroupParent, pidsLimit, undefined, (project) => this.tenants.of(project)?.budget);
    this.host = this.createHost(node);
    this.settings = new LiveConfig({
      watcher: api.watcher,
      configMap: SETTINGS_CONFIGMAP,
      parse: clusterSettings,
      file: join(dir, "settings.json"),
      log,
    });
    this.pullRecords = new PullRecords(new StateFile(join(dir, "image-pulls.json")), clock, log);
    const kills = runtimeKills(cgroupParent);
    this.direct = new DirectStreams(options);
    this.quarantine = new ImageQuarantine({ ...options, kills });
    this.commands = { ...cri, execSync: guardedExec(options, kills) };
    this.content = new ContentStore(config.criSocket);
    this.puller = this.createPuller();
    this.disk = new DiskOwner({
      stocks: () => [this.collector.stock, this.archive.stock(), ...(options.stocks?.() ?? [])],
      readDisk: (path) => readDisk(path, this.settings.current),
      log,
    });
    const sources = { records: this.pullRecords, pushed: options.images, disk: this.disk };
    this.collector = new ImageCollector({ ...options, ...this.subjects(), ...sources });
    this.volumes = new Volumes({
      ...api,
      root: join(dir, "volumes"),
      node: name,
      localPathRoot: join(dir, "local-path"),
      plugins: options.plugins,
      varLog: options.varLog,
      kubeletDir: findKubeletDir(dir),
    });
    this.live = new LiveFiles({ watcher: api.watcher, volumes: this.volumes, host: this.host, clock, log });
    this.index = new RuntimeIndex(cri, this.volumes, (uid) => this.cgroups.budgetMessage(uid));
    this.repair = new RuntimeRepair({ ...options, ...config, kills });
    this.users = new UserNamespaces(cri, () => findUserNamespaceObstacle(dir));
    this.pauses = new PodPauses(cgroupParent, cgroupRoots(), this.cgroups);
    this.prober = new Prober({ cri: this.commands, events, clock, pauses: this.pauses });
    const { host, settings } = this;
    const archive = new PodArchive({ ...options, dir: join(dir, "records/pods"), node: name, host, settings });
    this.archive = archive;
    this.logFiles = new LogFiles({ host, archive, linkRoot: join(dir, "containers"), log });
    this.rotation = new LogRotation({ cri, index: this.index, files: this.logFiles, clock, log });
    this.pods = new PodSet({
      ...options,
      node,
      source: api.pods,
      statuses: api.statuses,
      index: this.index,
      runner: this.createRunner(),
      prober: this.prober,
      archive,
      manifests: new ManifestStore(join(dir, "manifests"), clock, log),
    });
    this.usage = this.createUsage();
    this.evictions = this.createEvictionManager();
    this.shutdown = new NodeShutdown({
      ...options,
      ...this.subjects(),
      file: config.shutdownFile,
      processesOf: (uid) => this.cgroups.processesOf(uid),
    });
  }

  /** Node pressure, shutdown state and missing images. Excludes container runtime health. */
  get health(): Pick<NodeHealth, "pressures" | "isDiskFull" | "isShuttingDown" | "imageProblem"> {
    const { isDiskFull, pressures } = this.evictions;
    return { isDiskFull, pressures, isShuttingDown: this.shutdown.isActive, imageProblem: this.options.images.problem };
  }

  /** Returns the callbacks shared by the components that terminate pods. */
  private subjects(): Pick<EvictionManagerOptions, "pods" | "node" | "end"> {
    const { api, config } = this.options;
    return {
      pods: () => api.pods.list(),
      node: () => api.nodes.get("", config.name),
      end: (pod, end) => this.pods.end(pod, end),
    };
  }

  private createPuller(): ImagePuller {
    const { api, config, images, log } = this.options;
    return new ImagePuller({
      ...this.options,
      quarantine: this.quarantine,
      secrets: api.secrets,
      nodeCredentials: (image) => nodeCredentials(join(config.dir, "docker-config.json"), image, log),
      records: this.pullRecords,
      pushed: images,
      makeRoom: () => this.collector.makeRoomForPull(),
      bundled: bundledImage({ ...this.options, store: this.content }),
    });
  }

  private createHost(node: PodHost["node"]): PodHost {
    const { api, config } = this.options;
    return new PodHost({
      node,
      logRoot: this.logRoot,
      cgroups: this.cgroups,
      seccompFile: sandboxSeccompFile(config.dir),
      clusterDomain: config.clusterDnsDomain,
      hostDns: parseResolvConf(readResolvConf()),
      allocatable: this.allocatable,
      nodes: api.nodes,
      services: api.services,
    });
  }

  private createUsage(): PodUsage {
    const { api, config, cri, log } = this.options;
    const { cgroups, host, index } = this;
    const memory = new UsageReader({ cgroups, index, pods: api.pods });
    const roots = { volumeRoot: join(config.dir, "volumes"), runtimeRoot: criFolderOf(config) };
    return new PodUsage({ cri, index, memory, cgroups, host, ...roots, log });
  }

  private createEvictionManager(): EvictionManager {
    const { config } = this.options;
    const { disk, settings, usage } = this;
    return new EvictionManager({
      ...this.options,
      ...this.subjects(),
      settings,
      readSignals: () => readSignals(config.dir),
      freeDisk: () => disk.makeRoom(config.dir, 0, "pressure"),
      usage,
    });
  }

  /** Adopts running pods, then watches the API. Resolves after the initial list. */
  async start(): Promise<void> {
    const { api, config, log } = this.options;
    mkdirSync(this.logRoot, { recursive: true });
    this.limitMemory();
    this.applyBudgets();
    this.tenants.onChange(() => this.applyBudgets());
    this.configureRegistries();
    this.settings.onChange(() => {
      this.cgroups.updateLimits();
      this.configureRegistries();
      void this.archive.trim();
    });
    this.settings.start();
    this.archive.start();
    api.pods.onChange(({ type, object, old }) => {
      if (type === "modified" && !isMemberHeartbeat(object, old)) this.live.update(object);
      // The node may no longer read the ConfigMaps and Secrets of this pod, although its containers may still run.
      else if (type === "deleted") void this.live.drop(object.metadata.uid ?? "");
    });
    this.rotation.start();
    this.unwatch = watchRuntimeEvents({
      socket: config.criSocket,
      onEvent: (event) => this.pods.onEvent(event),
      onGap: () => {
        void this.repair.afterDisconnect();
        this.pods.relist();
      },
    });
    await this.repair.start();
    await this.pods.start();
    // These components need the node's complete pod list, so they cannot start earlier.
    void this.direct.discardEarlier(api.pods.list(), this.index);
    this.collector.start();
    this.evictions.start();
    this.shutdown.start();
    for (const pod of api.pods.list())
      this.cgroups.updateShares(withReportedResources(pod), this.index.get(pod.metadata.uid ?? "")?.containers ?? []);
    // Waits for the logs of deleted pods to be moved, which would otherwise be removed as leftovers.
    await this.archive.trim();
    const bound = new Set(api.pods.list().map((pod) => pod.metadata.uid));
    const isKnown = (uid: string): boolean => bound.has(uid) || this.pods.has(uid);
    await removeLeftovers({ volumes: this.volumes, cgroups: this.cgroups, logRoot: this.logRoot, isKnown, log });
  }

  /** Stops the kubelet and leaves pods running. */
  stop(): void {
    this.unwatch?.();
    this.cancelRetry?.();
    this.repair.stop();
    this.content.close();
    this.rotation.stop();
    this.archive.stop();
    this.collector.stop();
    this.evictions.stop();
    this.shutdown.stop();
    this.pods.stop();
    this.live.stop();
    this.settings.stop();
  }

  private limitMemory(): void {
    try {
      this.cgroups.limitMemory(this.allocatable.memoryBytes);
    } catch (err) {
      // Cgroup v1 rejects a limit below the usage of running pods.
      this.options.log.error("failed to limit the memory of pods", { err });
    }
  }

  private applyBudgets(): void {
    const { clock, log } = this.options;
    this.cancelRetry?.();
    const accounts = this.cgroups.updateBudgets();
    if (accounts.length === 0) return;
    log.warn("budget is below the usage or limits of running containers", { accounts });
    this.cancelRetry = clock.after(BUDGET_RETRY_MS, () => this.applyBudgets());
  }

  private configureRegistries(): void {
    const { config, log } = this.options;
    try {
      writeRegistryConfig(join(config.dir, "containerd/certs.d"), this.settings.current["images.registries"], log);
    } catch (err) {
      log.error("failed to write image registry configuration", { err });
    }
  }

  private createRunner(): PodRunner {
    const { api, clock, config, cri, drainer, events, log, metrics, permit, policies, ports } = this.options;
    const { cgroups, host, index, live, settings, tenants } = this;
    const perGroup = config.parallelStarts || Math.min(MAX_STARTS, STARTS_PER_CPU * availableParallelism());
    // The spare slot serves other namespaces while the runtime calls of one hang.
    const parallel = { perGroup, total: perGroup + 1, groupOf: this.options.projectOf };
    const volumes = new PodVolumes({ cri, host, volumes: this.volumes, live, archive: this.archive });
    const hooks = new LifecycleHooks({ cri: this.commands, index, events, clock, log });
    const links = new ServiceLinks(api.services, this.volumes);
    const shared = { cri, cgroups, index, host, volumes, parallel, clock, users: this.users };
    return new PodRunner({
      sandboxes: new SandboxRunner({ ...shared, tenants, runtimes: api.runtimes }),
      containers: new ContainerRunner({
        ...shared,
        content: this.content,
        quarantine: this.quarantine,
        records: new RecordShares(cri, tenants),
        hooks,
        links,
        logs: this.logFiles,
        direct: this.direct,
        settings,
        permit,
        policies,
        ports,
        events,
        config: api.config,
      }),
      images: this.puller,
      hooks,
      volumes,
      cgroups,
      resizer: new Resizer(cri, cgroups),
      admission: new PodAdmission({
        pods: () => api.pods.list(),
        node: () => ({
          node: api.nodes.get("", config.name),
          allowedSysctls: settings.current["pods.allowed-unsafe-sysctls"],
          isShuttingDown: this.shutdown.isActive,
          tenancyOf: (namespace) => tenants.of(namespace),
        }),
        events,
        clock,
      }),
      // A pod with a slot occupies either a sandbox creation or a container start, which are limited separately.
      starts: new StartQueue(
        { initial: Math.ceil(perGroup / STARTS_PER_CPU), max: 2 * perGroup },
        clock,
        parallel.groupOf,
      ),
      drainer,
      statuses: api.statuses,
      events,
      metrics,
      clock,
      log,
    });
  }
}
