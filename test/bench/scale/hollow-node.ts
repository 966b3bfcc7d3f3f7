// A node without a container runtime and a network, as in Kubernetes' kubemark. It consists of those components of the
// agent that send requests to the servers, and of the node's DNS server.
import { join } from "node:path";
import type { WireguardKey } from "@trireme/api";
import { type Clock, systemClock } from "@trireme/base";
import { type StreamMessage, streamCodec } from "@trireme/bus";
import type { ApiObject } from "@trireme/client";
import type { Cri } from "@trireme/cri";
import { SETTINGS_CONFIGMAP } from "@trireme/contracts";
import { type JoinOptions, type Machine, PORTS, joinCluster } from "@trireme/machine";
import { type Logger, createRegistry } from "@trireme/telemetry";
import { ObjectStore } from "../../../libs/controller/src/object-store.ts";
import { ImageList } from "../../../services/node-agent/src/pods/images/image-list.ts";
import { endpointsFor } from "../../../libs/machine/src/processes/processes.ts";
import { ClusterDns } from "../../../services/dns/src/app.ts";
import { ClusterConnection } from "../../../services/node-agent/src/cluster/cluster-connection.ts";
import { Drainer } from "../../../services/node-agent/src/traffic/drain/drainer.ts";
import { LeaseAcks } from "../../../services/node-agent/src/traffic/drain/lease-acks.ts";
import type { AgentInformers } from "../../../services/node-agent/src/cluster/informers.ts";
import { readAllocatable } from "../../../services/node-agent/src/node/allocatable.ts";
import { Heartbeat } from "../../../services/node-agent/src/node/heartbeat.ts";
import { ImageReport } from "../../../services/node-agent/src/node/image-report.ts";
import { HealthReader, readMachine } from "../../../services/node-agent/src/node/machine.ts";
import { Registration } from "../../../services/node-agent/src/node/registration.ts";
import { UsageSampler } from "../../../services/node-agent/src/runtime/usage/sampler.ts";
import { ApiConfigWatcher, type WatchedConfig } from "../../../services/node-agent/src/cluster/config-watch.ts";
import { eventually } from "../../e2e/process.ts";
import { HollowPods } from "./hollow-pods.ts";

/** A healthy runtime without images. */
const RUNTIME = {
  version: async () => ({ runtimeName: "hollow", runtimeVersion: "1" }),
  status: async () => ({ conditions: ["RuntimeReady", "NetworkReady"].map((type) => ({ type, status: true })) }),
  listImages: async () => [],
} as unknown as Cri;

const KUBELET = {
  health: { pressures: new Set<never>(), isShuttingDown: false },
  users: { problem: async () => "hollow" },
};

/** Real machines start at different times, so their periodic tasks do not coincide. */
const MAX_UPTIME_MS = 60_000;

/** Number of decoded events that are kept. All nodes receive an event within moments. */
const MAX_SHARED_EVENTS = 2000;

/**
 * Makes this process decode an event and store an object once for all its nodes. Otherwise it would need the CPU and
 * memory of all machines, which grow with the square of their number. The load on the servers is the same.
 */
export function shareObjects(): void {
  shareDecodedEvents();
  shareListedObjects();
}

function shareListedObjects(): void {
  const latest = new Map<string | undefined, ApiObject>();
  const share = (object: ApiObject): ApiObject => {
    const { uid, resourceVersion } = object.metadata;
    if (latest.get(uid)?.metadata.resourceVersion !== resourceVersion) latest.set(uid, object);
    return latest.get(uid)!;
  };
  const replace = ObjectStore.prototype.replace;
  ObjectStore.prototype.replace = function (objects: readonly ApiObject[]) {
    return replace.call(this, objects.map(share));
  };
}

function shareDecodedEvents(): void {
  const decode = streamCodec.decode.bind(streamCodec);
  const decoded = new Map<string, StreamMessage>();
  streamCodec.decode = (payload) => {
    const key = Buffer.from(payload.buffer, payload.byteOffset, payload.length).toString("latin1");
    if (decoded.size >= MAX_SHARED_EVENTS) decoded.clear();
    const message = decoded.get(key) ?? decode(payload);
    decoded.set(key, message);
    return message;
  };
}

export interface HollowNode {
  readonly informers: AgentInformers;
  /** A ConfigMap that every agent watches through the API. */
  readonly settings: WatchedConfig;
  stop(): Promise<void>;
}

/** Joins a machine with its own keys. Resolves once its Node is registered. The token must name its address. */
export async function startHollowNode(host: Machine, token: JoinOptions, log: Logger): Promise<HollowNode> {
  const { name, address, dir } = host;
  // A busy server rejects a join with "try again".
  const { servers } = await eventually(`${name} joins`, () => joinCluster(host, token));
  const uptimeMs = Math.random() * MAX_UPTIME_MS;
  const clock: Clock = { ...systemClock, monotonic: () => systemClock.monotonic() + uptimeMs };
  const config = {
    name,
    address,
    pkiDir: join(dir, "pki"),
    serversFile: undefined,
    clusterDnsDomain: "cluster.local",
    apiServers: endpointsFor(servers, host, PORTS.https).split(","),
    natsUrls: endpointsFor(servers, host, PORTS.natsClient).split(","),
  };
  const registry = () => createRegistry({ processMetrics: false });
  const cluster = new ClusterConnection(config, registry(), clock, log);
  const { bus, client, informers } = cluster;
  const shared = { ...informers, node: name, bus, client, clock, log };
  const drainer = new Drainer({ ...shared, acks: new LeaseAcks(shared), metrics: { podDrain: () => {} } });
  const watcher = new ApiConfigWatcher(client, clock, log);
  const pods = new HollowPods({ node: host, cluster, watcher, drainer, clock, log });
  const dns = new ClusterDns(
    { ...config, address: "127.0.0.1", port: 0, metricsPort: 0, isClient: () => true },
    log,
    registry(),
  );
  const wireguardKey = Buffer.alloc(32, name).toString("base64") as WireguardKey;
  const registration = new Registration({
    ...shared,
    machine: await readMachine(
      { ...host, wireguardKey, runtimeReleases: "", allocatable: readAllocatable(false) },
      RUNTIME,
    ),
    health: new HealthReader(RUNTIME, KUBELET, clock),
    images: new ImageReport(RUNTIME, clock, log),
    kernel: { problem: undefined },
    network: { onNode: () => {}, isRemoved: false, problem: undefined },
  });
  const heartbeat = new Heartbeat(bus, name, clock);
  const idle = { index: { running: () => [] }, traffic: { sample: async () => ({ traffic: {}, demand: {} }) } };
  const sampler = new UsageSampler({ ...shared, ...idle, cgroups: { pathOf: () => host.cgroup }, dir: host.dir });

  cluster.start();
  drainer.start();
  const settings = watcher.watch({ kind: "ConfigMap", ...SETTINGS_CONFIGMAP }, SETTINGS_CONFIGMAP.namespace, () => {});
  const images = new ImageList({ client, file: join(dir, "pushed-images.json"), clock, log });
  images.start(() => {});
  await Promise.all([dns.start(), registration.start().then((node) => pods.start(node)), informers.slices.synced]);
  heartbeat.start();
  sampler.start();
  // The Service proxy has no rules to apply, so it acknowledges each change at once.
  informers.slices.onChange(() => drainer.applied(informers.slices.list()));
  const stop = async (): Promise<void> => {
    for (const part of [sampler, heartbeat, pods, registration, drainer, settings, images]) part.stop();
    await Promise.all([dns.stop(), cluster.stop()]);
  };
  return { informers, settings, stop };
}
