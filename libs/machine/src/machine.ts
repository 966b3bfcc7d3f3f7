import type { ClusterFacts, HostRole } from "@trireme/pki";

/** How clients outside the cluster's network, and its cloud, identify a machine. */
export interface ExternalNames {
  /** The public IPv4 address, which NAT translates to the machine's address. */
  readonly externalAddress?: string | undefined;
  /** Additional DNS names and IP addresses in a server's API certificate. */
  readonly tlsSans?: readonly string[] | undefined;
  /** Set if an external cloud controller initializes the machine's Node. Without an ID, that controller finds it. */
  readonly cloud?: { readonly providerId?: string | undefined } | undefined;
}

/** A cluster host: either a real machine or, in a local cluster, a network namespace. */
export interface Machine extends ExternalNames {
  readonly name: string;
  readonly role: HostRole;
  /** Set on a server that is also a node, with the same name, address and data directory. */
  readonly withNode?: true | undefined;
  readonly address: string;
  /** The data directory (`--data-dir`): `host.json`, keys, data, logs. */
  readonly dir: string;
  /** The machine's cgroup path, the same in every hierarchy. Pods run in its `pods` child cgroup. */
  readonly cgroup: string;
}

/** Whether a machine runs pods. */
export function isNode({ role, withNode }: Pick<Machine, "role" | "withNode">): boolean {
  return role === "node" || withNode === true;
}

/** The default data directory of a machine. */
export const DATA_DIR = "/var/lib/trireme/host";

/** Bridge device that the pods of a node attach to. */
export const POD_BRIDGE = "cni0";
/** Tunnel devices for pod traffic between nodes. */
export const POD_TUNNELS = { vxlan: "trireme-vxlan", wireguard: "trireme-wg" } as const;
/** The only interfaces on which packets have the addresses of pods. */
export const POD_INTERFACES: readonly string[] = [POD_BRIDGE, ...Object.values(POD_TUNNELS)];

/** The folder of the data directory in which the agent records the namespace of each pod address. */
export const POD_NAMESPACES = "pod-namespaces";

/** The files of the data directory that define which sources the machine admits. */
export const ALLOW_LIST_FILES = {
  host: "host.json",
  knownServers: "servers.json",
  /** Written by the control process. */
  server: "machines.json",
  /** Written by the agent. */
  node: "nodes.json",
  /** Written by the machine's owner: IPv4 addresses and CIDRs. */
  trusted: "trusted-sources",
} as const;

/**
 * Protocol number that marks the agent's routes (`ip route ... proto`). Other routes are left alone.
 * Newer versions of iproute2 print it as `ovn`.
 */
export const ROUTE_PROTOCOL = "84";

/** Standard ports. Every host has its own address, so they never collide. */
export const PORTS = {
  natsClient: 4222,
  natsRoutes: 6222,
  storeClient: 2379,
  storePeer: 2380,
  storeMetrics: 2381,
  https: 6443,
  grpc: 6444,
  controlMetrics: 6445,
  agentHttps: 10250,
  agentGrpc: 10251,
  dns: 53,
  dnsMetrics: 9153,
} as const;

/**
 * Default address ranges for a new cluster. All local clusters use the same ones, since each has its own network
 * namespaces. Existing clusters have theirs in `host.json`.
 */
export const DEFAULT_RANGES = {
  serviceCidr: "10.96.0.0/16",
  podCidr: "10.244.0.0/14",
  nodePortRange: "30000-32767",
} as const;

/** The address ranges of a cluster, which are fixed when it is created. */
export type Ranges = Pick<ClusterFacts, "podCidr" | "serviceCidr">;

/** Returns the cluster IP of Service `default/kubernetes`: the first address after that of the network. */
export function apiServiceAddress(serviceCidr: string): string {
  return serviceCidr.replace(/(\d+)\/\d+$/, (_, last: string) => String(Number(last) + 1));
}
