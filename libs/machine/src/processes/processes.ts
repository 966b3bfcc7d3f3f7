import { availableParallelism, totalmem } from "node:os";
import { dirname } from "node:path";
import { EXIT_REMOVED, REPLACEMENTS_FILE } from "@trireme/base";
import { natsMonitorHost } from "@trireme/bus";
import { CLIENT_AUTHORITIES_FILE, type ServerAddress } from "@trireme/pki";
import { type HostFile, hasHadStore, initialStore } from "../host-file.ts";
import { ALLOW_LIST_FILES, type Machine, POD_NAMESPACES, PORTS, isNode } from "../machine.ts";
import { findProgram } from "../required-programs.ts";
import { containerdCommand } from "./containerd-launch.ts";
import { JEMALLOC_ENVIRONMENT } from "./jemalloc.ts";
import { removedFileOf } from "./removed.ts";
import { USERS } from "./sandbox.ts";
import { type ChildSpec, SPEC_VERSION, type Sandbox, type SupervisorSpec } from "./supervisor-spec.ts";

/** Locations of the programs that a host runs. */
export interface Programs {
  /** Path of the Node.js binary. */
  readonly node: string;
  /** Directory that contains the JavaScript bundles (`.build`). */
  readonly bundles: string;
  /** Whether servers run without nats-server. Their components then watch the API. */
  readonly withoutNats?: boolean;
  /** The versions that a node reports. As a flag of the agent, they make an upgrade of the runtime restart it. */
  readonly runtimeReleases?: string;
  /** Whether Node runs with the machine's jemalloc. */
  readonly hasJemalloc?: boolean;
}

/** High priority, so that other processes do not delay heartbeats. Ignored without CAP_SYS_NICE. */
const STORE_NICE = -10;

/**
 * The kernel shares the processors among threads, and one thread serves all requests, including the renewals of Leases
 * and fences. At this priority it weighs as much as three.
 */
const CONTROL_NICE = -5;

/**
 * Threads that compile code and collect garbage. Node starts four on any machine, which on a small one compete with the
 * main thread and delay requests.
 */
const BACKGROUND_THREADS = Math.max(1, Math.min(4, availableParallelism() - 1));

/** Flags of all services. `collection.ts` of libs/base calls `gc` and an experimental Node API. */
const NODE_FLAGS = ["--disable-warning=ExperimentalWarning", "--expose-gc", `--v8-pool-size=${BACKGROUND_THREADS}`];

/**
 * Makes glibc's malloc return a freed buffer of `mappedKib` or more to the kernel, and reuse smaller ones. Unless the
 * thresholds are fixed, glibc raises them up to 32 MiB after a large allocation.
 */
const mallocSettings = (mappedKib: number, spareKib: number) => ({
  MALLOC_MMAP_THRESHOLD_: String(mappedKib * 1024),
  MALLOC_TRIM_THRESHOLD_: String(spareKib * 1024),
  MALLOC_ARENA_MAX: "2",
});

/** Node allocates small buffers from pools of 64 KiB. */
export const NODE_ENVIRONMENT = mallocSettings(64, 128);

/** Fresh pages would take a fifth of the CPU time of a large write. The blocks of `BlockAllocator` are still mapped. */
export const STORE_ENVIRONMENT = mallocSettings(512, 4096);
const CONTROL_ENVIRONMENT = mallocSettings(2048, 4096);

/** The processes that get jemalloc. Their settings for glibc apply on a machine without it. */
const WITH_JEMALLOC: ReadonlySet<string> = new Set(["store", "control", "agent"]);

/**
 * With a limit of 2 GiB or more, V8 lets a heap grow fourfold between collections instead of twofold. On small machines
 * its default is lower. The control process limits its growth instead.
 */
const HEAP_LIMIT = totalmem() > 4 * 1024 ** 3 ? ["--max-old-space-size=2000"] : [];

/**
 * Keep the store's memory close to the size of its data. V8 starts no full collection until the heap and the new
 * buffers reach the initial size. Without it, each 10 MB of values would cause one.
 */
export const STORE_NODE_FLAGS = [
  ...NODE_FLAGS,
  "--max-semi-space-size=2",
  "--initial-old-space-size=36",
  ...HEAP_LIMIT,
];

/**
 * By default, the young generation of each thread grows to 128 MB under load, and the old one fourfold between
 * collections. The initial size is only for the main thread: its `main.ts` resets the flag before a worker starts.
 */
const CONTROL_NODE_FLAGS = [
  ...NODE_FLAGS,
  "--max-semi-space-size=4",
  "--initial-old-space-size=56",
  "--heap-growing-percent=60",
];

/** Without a limit, the young generation is most of the agent's growth during a burst of releases. */
const AGENT_NODE_FLAGS = [...NODE_FLAGS, "--max-semi-space-size=4"];

/** Node flags for processes that hold little state and need only a small young generation. */
export const SMALL_NODE_FLAGS = [...NODE_FLAGS, "--max-semi-space-size=2"];

const pair = (name: string): string[] => [`pki/${name}.key`, `pki/${name}.crt`];

/** What the unprivileged processes of a host may access. */
const ACCESS: Partial<Record<keyof typeof USERS, Omit<Sandbox, "user" | "dir">>> = {
  control: {
    owns: ["pki", "audit", "history"],
    reads: ["jobs", "hooks"],
    outputs: ["admin.kubeconfig", "servers.json", ALLOW_LIST_FILES.server, "majority-lost.json"],
  },
  store: {
    owns: ["store", dirname(REPLACEMENTS_FILE)],
    inputs: ["servers.json", "pki/store-ca.crt", "pki/peer-ca.crt", ...pair("store-server"), ...pair("peer")],
    // Once root has filled an ext4 disk, other users cannot reuse the blocks that they free, such as the WAL's reserve.
    capability: "sys_resource",
  },
  nats: {
    inputs: [
      "pki/nats.conf",
      `pki/${CLIENT_AUTHORITIES_FILE}.crt`,
      "pki/peer-ca.crt",
      ...pair("nats-route"),
      ...pair("nats"),
    ],
  },
  dns: {
    inputs: [...Object.values(ALLOW_LIST_FILES), "pki/nats-creds/dns.json", "pki/ca.crt", ...pair("dns")],
    reads: [POD_NAMESPACES],
    capability: "net_bind_service",
  },
  ingress: { reads: ["ingress"], owns: ["ingress/run"], capability: "net_bind_service" },
  relay: { reads: ["relay"], owns: ["relay/run"], capability: "net_bind_service" },
  "udp-relay": { inputs: ["relay/udp.json"], capability: "net_bind_service" },
};

/** Returns the work that needs root, and that the supervisor of a server therefore does for its control process. */
export function dutiesOf(
  file: HostFile,
  host: Machine,
  programs: Programs,
): Pick<SupervisorSpec, "job" | "firewallsOf"> {
  if (host.role !== "server" || file.phase !== "joined") return {};
  const command = ["nice", programs.node, `${programs.bundles}/backup-job.mjs`, host.dir];
  const opensFirewalls = !isNode(host) && !host.address.startsWith("127.");
  return { job: { socket: jobSocketOf(host), command }, ...(opensFirewalls && { firewallsOf: host.dir }) };
}

export function jobSocketOf(host: Pick<Machine, "dir">): string {
  return `${host.dir}/jobs/backup.sock`;
}

/** Returns the processes to run on a host, in start order. */
export function childrenOf(file: HostFile, host: Machine, programs: Programs): ChildSpec[] {
  const server = host.role === "server" ? serverChildren(file, host, programs) : [];
  const node = isNode(host) && file.phase === "joined" ? nodeChildren(file, host, programs) : childrenBeforeJoin(host);
  const children = [...server, ...node, ...(file.phase === "joined" ? [monitor(host, programs)] : [])];
  return programs.hasJemalloc ? children.map(withJemalloc) : children;
}

function withJemalloc(spec: ChildSpec): ChildSpec {
  return WITH_JEMALLOC.has(spec.name) ? { ...spec, env: { ...spec.env, ...JEMALLOC_ENVIRONMENT } } : spec;
}

/** The monitor has a high priority, so that a busy machine still responds. */
function monitor(host: Machine, { node, bundles }: Programs): ChildSpec {
  const flags = [`--dir=${host.dir}`, `--address=${host.address}`, ...(isNode(host) ? ["--on-node"] : [])];
  const command = [node, ...SUPERVISOR_NODE_FLAGS, `${bundles}/monitor.mjs`, ...flags];
  return { ...child(host, "monitor", command), nice: STORE_NICE };
}

/** Returns the processes to run before a host has joined. Nodes start containerd early so that it can load images. */
export function childrenBeforeJoin(host: Machine): ChildSpec[] {
  return isNode(host) ? [containerd(host)] : [];
}

export function walDirOf(host: Pick<Machine, "dir">): string {
  return `${host.dir}/store/wal`;
}

function serverFlags(host: Machine): string[] {
  return [`--name=${host.name}`, `--address=${host.address}`, `--pki-dir=${host.dir}/pki`];
}

export function storeFlags(file: HostFile, host: Machine): string[] {
  return [
    ...serverFlags(host),
    `--data-dir=${host.dir}/store`,
    `--initial-cluster=${(file.store ?? initialStore(host)).initialCluster}`,
    // With "new", a store that has lost its files would found the cluster a second time.
    "--initial-cluster-state=existing",
    `--cluster-token=${file.cluster}`,
  ];
}

function serverChildren(file: HostFile, host: Machine, programs: Programs): ChildSpec[] {
  const control = [
    ...serverFlags(host),
    `--store-endpoints=${endpointsFor(file.servers, host, PORTS.storeClient)}`,
    `--api-servers=${endpointsFor(file.servers, host, PORTS.https)}`,
    ...(programs.withoutNats ? [] : [`--nats-urls=${endpointsFor(file.servers, host, PORTS.natsClient)}`]),
    `--nats-monitor-host=${natsMonitorHost(host.address)}`,
    `--servers-file=${serversFileOf(host)}`,
    `--audit-dir=${host.dir}/audit`,
    `--history-dir=${host.dir}/history`,
    `--service-cidr=${file.serviceCidr}`,
    `--pod-cidr=${file.podCidr}`,
    `--node-port-range=${file.nodePortRange}`,
    `--cluster-name=${file.cluster}`,
    `--host-dir=${host.dir}`,
    `--worker-dir=${programs.bundles}`,
  ];
  // The other servers reject the processes of a removed server, which would retry forever.
  const stopFile = removedFileOf(host);
  // Until a join is complete, the command that runs it changes the members.
  const store = [...storeFlags(file, host), ...(hasHadStore(file) ? [`--host-dir=${host.dir}`] : [])];
  const nats = {
    ...child(host, "nats", [findProgram("nats-server") ?? "nats-server", "--config", `${host.dir}/pki/nats.conf`]),
    // The control plane touches this file when it renews a certificate or changes the configuration.
    reloads: `${host.dir}/pki/nats.crt`,
    stopFile,
  };
  return [
    ...(programs.withoutNats ? [] : [nats]),
    {
      ...bundle(host, programs, "store", "state-store", store, STORE_NODE_FLAGS),
      env: STORE_ENVIRONMENT,
      nice: STORE_NICE,
      final: { code: EXIT_REMOVED, file: stopFile },
    },
    // Start the control plane only once the local store is a voting member, or it would depend on remote stores.
    ...(file.phase === "joined"
      ? [
          {
            ...bundle(host, programs, "control", "control", control, CONTROL_NODE_FLAGS),
            // A server that has lost its store may have been removed in the meantime.
            needsFile: walDirOf(host),
            env: CONTROL_ENVIRONMENT,
            nice: CONTROL_NICE,
            stopFile,
          },
        ]
      : []),
  ];
}

function nodeChildren(file: HostFile, host: Machine, programs: Programs): ChildSpec[] {
  const common = [
    `--name=${host.name}`,
    `--address=${host.address}`,
    `--pki-dir=${host.dir}/pki`,
    `--api-servers=${endpointsFor(file.servers, host, PORTS.https)}`,
    `--nats-urls=${endpointsFor(file.servers, host, PORTS.natsClient)}`,
    `--servers-file=${serversFileOf(host)}`,
    `--cluster-dns-domain=cluster.local`,
  ];
  const agent = [
    ...common,
    `--dir=${host.dir}`,
    `--cri-socket=${criSocketOf(host)}`,
    `--cgroup-parent=${host.cgroup}/pods`,
    ...(programs.runtimeReleases === undefined ? [] : [`--runtime-releases=${programs.runtimeReleases}`]),
    `--cluster-name=${file.cluster}`,
    `--shutdown-file=${shutdownFileOf(host)}`,
    ...(host.role === "server" ? ["--with-server"] : []),
    ...(file.externalAddress === undefined ? [] : [`--external-address=${file.externalAddress}`]),
    ...(file.cloud === undefined ? [] : ["--external-cloud-provider"]),
    ...(file.cloud?.providerId === undefined ? [] : [`--provider-id=${file.cloud.providerId}`]),
  ];
  const udpRoutes = `${host.dir}/relay/udp.json`;
  return [
    containerd(host),
    bundle(host, programs, "agent", "node-agent", agent, AGENT_NODE_FLAGS),
    bundle(host, programs, "dns", "dns", [...common, `--host-dir=${host.dir}`], SMALL_NODE_FLAGS),
    haproxy(host, "ingress"),
    haproxy(host, "relay"),
    { ...bundle(host, programs, "udp-relay", "udp-relay", [udpRoutes], SMALL_NODE_FLAGS), needsFile: udpRoutes },
  ];
}

/** The ingress proxy or the port relay. It starts once the agent writes its configuration, i.e. when it is needed. */
function haproxy(host: Machine, name: string): ChildSpec {
  const dir = `${host.dir}/${name}`;
  const config = `${dir}/current/haproxy.cfg`;
  return {
    ...child(host, name, ["haproxy", "-W", "-S", `${dir}/run/master.sock`, "-f", config]),
    needsFile: config,
    holdsConnections: true,
  };
}

function containerd(host: Machine): ChildSpec {
  return child(host, "containerd", containerdCommand(host));
}

/** Returns the path of the file in which a machine's processes store the current list of servers. */
export function serversFileOf(host: Pick<Machine, "dir">): string {
  return `${host.dir}/servers.json`;
}

/**
 * Returns the path of the shutdown marker file, which contains the grace period in seconds. While it exists, the node
 * terminates its pods and starts no new ones.
 */
export function shutdownFileOf(host: Pick<Machine, "dir">): string {
  return `${host.dir}/run/shutdown`;
}

/** Returns the path of the file that the agent creates once the machine may be powered off. */
export function shutdownDoneFileOf(shutdownFile: string): string {
  return `${shutdownFile}.done`;
}

export function criSocketOf(host: Pick<Machine, "dir">): string {
  return `${host.dir}/containerd/containerd.sock`;
}

/** The supervisor and the monitor hold little state, so keep their heaps small. */
const SUPERVISOR_NODE_FLAGS = ["--max-old-space-size=48", "--max-semi-space-size=1", "--v8-pool-size=1"];

/** Returns the command that supervises the processes in a spec file. */
export function supervisorCommand(programs: Programs, specFile: string): string[] {
  const flags = [`--spec-version=${SPEC_VERSION}`, `--spec=${specFile}`];
  return [programs.node, ...SUPERVISOR_NODE_FLAGS, `${programs.bundles}/supervisor.mjs`, ...flags];
}

/**
 * Returns all server endpoints, comma-separated. A server lists itself first. A node rotates the list by the numeric
 * suffix of its name, to spread load across servers.
 */
export function endpointsFor(servers: readonly ServerAddress[], host: Machine, port: number): string {
  const own = servers.findIndex((server) => server.name === host.name);
  const number = Number(/[0-9]{1,6}$/.exec(host.name)?.[0] ?? 1);
  const shift = host.role === "server" ? Math.max(0, own) : Math.max(0, number - 1) % Math.max(1, servers.length);
  const rotated = [...servers.slice(shift), ...servers.slice(0, shift)];
  return rotated.map((server) => `${server.address}:${port}`).join(",");
}

function bundle(
  host: Machine,
  programs: Programs,
  name: string,
  file: string,
  flags: readonly string[],
  nodeFlags: readonly string[],
): ChildSpec {
  const command = [programs.node, ...nodeFlags, `${programs.bundles}/${file}.mjs`, ...flags];
  return { ...child(host, name, command, { bundles: programs.bundles }), env: NODE_ENVIRONMENT };
}

function child(
  { dir }: Machine,
  name: string,
  command: readonly string[],
  more: Pick<Sandbox, "bundles"> = {},
): ChildSpec {
  const user = USERS[name as keyof typeof USERS];
  const access = ACCESS[name as keyof typeof USERS];
  const files = { logFile: `${dir}/log/${name}.log`, pidFile: `${dir}/run/${name}.pid` };
  return { name, command, ...files, ...(access && { sandbox: { user, dir, ...access, ...more } }) };
}
