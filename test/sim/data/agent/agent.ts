import { join } from "node:path";
import { HOSTNAME_LABEL, NODES, type Node, formatTime, isNodeReady } from "@trireme/api";
import { sleep } from "@trireme/base";
import { heartbeatCodec, heartbeatSubject } from "@trireme/bus";
import type { ApiClient } from "@trireme/client";
import {
  type BackupOwner,
  type ClusterSettings,
  LOCAL_PATH_ROOT,
  NODE_SHUTTING_DOWN,
  ownersOnNode,
} from "@trireme/contracts";
import { createEventRecorder, createInformerFactory } from "@trireme/controller";
import { RetentionClock } from "@trireme/system";
import { type AgentInformers, informersOf } from "../../../../services/node-agent/src/cluster/informers.ts";
import { NodeData } from "../../../../services/node-agent/src/node-data.ts";
import { readDisk } from "../../../../services/node-agent/src/node/eviction/signals.ts";
import { NodeShutdown } from "../../../../services/node-agent/src/node/shutdown/node-shutdown.ts";
import { DiskOwner } from "../../../../services/node-agent/src/runtime/disk-owner.ts";
import { BackupHooks } from "../../../../services/node-agent/src/storage/backups/hooks.ts";
import { destinationsOf } from "../../../../services/node-agent/src/storage/repositories/destinations.ts";
import {
  type OpenOffSite,
  SnapshotStore,
} from "../../../../services/node-agent/src/storage/repositories/snapshot-store.ts";
import { ApiClaimSource } from "../../../../services/node-agent/src/storage/volumes/claims.ts";
import { DriverMounts } from "../../../../services/node-agent/src/storage/volumes/driver-mounts.ts";
import { Volumes } from "../../../../services/node-agent/src/storage/volumes/volumes.ts";
import { createLogger } from "../../control/run.ts";
import { notSimulated } from "../machine/globals.ts";
import { CGROUPS, type Process } from "../machine/machine.ts";
import { Kubelet, type KubeletOptions, attempt } from "./kubelet.ts";
import { createPauses } from "./pauses.ts";
import type { Destination, Repositories } from "./repositories.ts";
import type { Servers } from "./servers.ts";

const DIR = "/data";
export const LOCAL_PATH = join(DIR, "local-path");
export const SHUTDOWN_FILE = "/run/shutdown";
export const BUCKET = "bucket";

export interface AgentOptions extends Pick<KubeletOptions, "entrypoint"> {
  readonly servers: Servers;
  readonly repositories: Repositories;
  readonly settings: ClusterSettings;
  /** Returns the holder of a node's name, or of {@link BUCKET}. */
  readonly destination: (name: string) => Destination;
  /** Whether each period of retention has passed. */
  readonly isExpiring: () => boolean;
}

/** Returns the Node that an agent registers. */
export function nodeManifest(name: string, memoryGiB: number): Node {
  const capacity = { cpu: "4", memory: `${memoryGiB}Gi`, pods: "110" };
  return {
    metadata: { name, labels: { [HOSTNAME_LABEL]: name }, annotations: { [LOCAL_PATH_ROOT]: LOCAL_PATH } },
    status: {
      capacity,
      allocatable: capacity,
      addresses: [{ type: "InternalIP", address: `192.0.2.1${name.at(-1)}` }],
    },
  };
}

/** One process of an agent: the real code for users' data, with the identity of its node. Create it in its process. */
export class Agent {
  readonly process: Process;
  private readonly options: AgentOptions;
  private readonly client: ApiClient;
  private readonly informers: AgentInformers;
  private readonly data: NodeData;
  private readonly shutdown: NodeShutdown;

  constructor(process: Process, options: AgentOptions) {
    const { machine } = process;
    const { disk, name: node } = machine;
    const user = { name: `system:node:${node}`, groups: ["system:nodes", "system:authenticated"] };
    const client = options.servers.connect(process, user);
    const log = createLogger(machine.context.time, (line) => machine.note(line));
    const shared = { node, client, clock: process, log };
    const factory = createInformerFactory({ client, clock: process });
    const informers = informersOf(factory, node);
    this.process = process;
    this.options = options;
    this.client = client;
    this.informers = informers;
    disk.makeFolders(DIR);
    const { pods } = informers;
    const events = createEventRecorder({ ...shared, component: "kubelet", host: node });
    const volumes = new Volumes({
      node,
      pods,
      root: join(DIR, "volumes"),
      localPathRoot: LOCAL_PATH,
      claims: new ApiClaimSource(client, () => this.node, informers.volumes),
      config: { get: notSimulated },
      tokens: { get: notSimulated },
    });
    const retention = new RetentionClock({ ...shared, file: undefined });
    const owner = new DiskOwner({
      stocks: () => this.data.stocks,
      readDisk: (at) => readDisk(at, options.settings),
      log,
    });
    const freeDisk = (): Promise<boolean> => owner.makeRoom(DIR, 0, "pressure");
    this.data = new NodeData({
      ...shared,
      disk: owner,
      dir: DIR,
      informers,
      volumes,
      events,
      store: this.createStore(),
      settings: { current: options.settings, onChange() {} },
      cgroups: { uids: () => [...disk.get(CGROUPS).entries.keys()], directoriesOf: (uid) => [join(CGROUPS, uid)] },
      pauses: createPauses(process),
      hooks: new BackupHooks({ execSync: notSimulated }, { readPod: notSimulated }),
      drivers: new DriverMounts("/var/lib/kubelet", () => pods.list()),
      cutoff: (periodMs) => (options.isExpiring() ? process.now() : retention.cutoff(periodMs)),
      unpackImage: async () => ({ status: "found", blobs: [], isPulled: true }),
      projectOf: (namespace) => namespace,
      runFor: (_, job) => job(),
      warn: (reason, message) => this.node && events.warning(this.node, reason, message),
    });
    this.shutdown = new NodeShutdown({
      ...shared,
      events,
      file: SHUTDOWN_FILE,
      departure: () => this.data.departure,
      pods: () => pods.list(),
      node: () => this.node,
      processesOf: (uid) => Number(machine.containerIn(uid) !== undefined),
      // The model of the kubelet ends all pods at once.
      end() {},
    });
    const isShuttingDown = (): boolean => this.shutdown.isActive;
    factory.start();
    this.shutdown.start();
    for (const component of this.data.components) component.start();
    process.run(() =>
      new Kubelet({ ...options, process, client, pods, volumes, data: this.data, freeDisk, isShuttingDown }).start(),
    );
    process.run(() => this.sendHeartbeats());
  }

  /** Stops the components in order, as after SIGTERM. */
  terminate(): void {
    this.process.run(async () => {
      for (const component of this.data.components.toReversed()) await component.stop();
      this.process.defer(() => (this.process.isAlive = false));
    });
  }

  /** Returns the owners whose repositories this agent serves to a node. */
  ownersOn(node: string): BackupOwner[] {
    const { namespaces, volumes } = this.informers;
    return ownersOnNode(node, volumes.list(), (name) => namespaces.get("", name));
  }

  private get node(): Node | undefined {
    return this.informers.nodes.get("", this.process.machine.name);
  }

  private createStore(): SnapshotStore {
    const { informers, process } = this;
    const { destination, repositories, servers, settings } = this.options;
    const node = process.machine.name;
    const gateway: OpenOffSite = async (claim, options) => ({
      holder: repositories.connect(destination(BUCKET)),
      held: { ...options, path: `${claim}/`, password: "" },
    });
    return new SnapshotStore({
      ...destinationsOf(node, informers, (name) => repositories.connect(destination(name))),
      node,
      cacheDir: join(DIR, "restic"),
      settings: () => settings,
      gateways: () => [gateway],
      namespace: (name) => informers.namespaces.get("", name),
      synced: () => Promise.all([informers.nodes.synced, informers.namespaces.synced]),
      warn: (_, message) => process.machine.note(message),
      async passwordOf() {
        servers.checkReachable(process);
        return "";
      },
    });
  }

  private async sendHeartbeats(): Promise<never> {
    const { client, process } = this;
    const { servers } = this.options;
    const { bootedAt, name: node } = process.machine;
    const nodeInfo = { kubeletVersion: "v1", bootID: String(bootedAt) };
    const startedAtMs = process.now();
    for (let sequence = 1; ; await sleep(1000)) {
      if (this.node === undefined || !servers.isReachableFrom(process)) continue;
      const heartbeat = heartbeatCodec.encode({ v: 1, node, sequence: sequence++, startedAtMs });
      servers.cluster.bus.connect(process, servers).publish(heartbeatSubject(node), heartbeat);
      const isReady = !this.shutdown.isActive;
      if (isNodeReady(this.node) === isReady && this.node.status?.nodeInfo?.bootID === nodeInfo.bootID) continue;
      const now = formatTime(process.now());
      const ready = isReady ? { status: "True", message: null } : { status: "False", message: NODE_SHUTTING_DOWN };
      const conditions = [{ type: "Ready", ...ready, lastHeartbeatTime: now, lastTransitionTime: now }];
      const body = { status: { conditions, nodeInfo } };
      await attempt(client.resource(NODES).patch(node, { type: "strategic", subresource: "status", body }));
    }
  }
}
