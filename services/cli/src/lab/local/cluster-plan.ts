import { TriremeError } from "@trireme/base";
import { DEFAULT_RANGES, type HostFile, type Machine, type Ranges } from "@trireme/machine";
import type { Disk } from "./faults/disk.ts";

export const DRIVERS = ["native", "docker", "loopback"] as const;

/**
 * Where a local cluster runs: in namespaces and cgroups of this machine, the same inside a Docker container, or as plain
 * processes on loopback addresses, without nodes.
 */
export type Driver = (typeof DRIVERS)[number];

/** The parameters of a local cluster, stored in `cluster.json`. */
export interface ClusterShape {
  readonly name: string;
  /** Default: native. */
  readonly driver?: Driver | undefined;
  /** With the driver docker, a container that the test kit has created. */
  readonly container?: string | undefined;
  /** The cluster's subnet is <prefix>.<index>.0/24. The index is unique on the machine. */
  readonly index: number;
  /** Default: {@link DEFAULT_PREFIX}. */
  readonly prefix?: string;
  readonly servers: number;
  readonly nodes: number;
  /** Whether the first servers are also the first nodes (`tri up --small`). Each counts as both. */
  readonly small?: true | undefined;
  /** The number of these servers: those that a small cluster was created with. Default: one. */
  readonly combined?: number | undefined;
  /** Whether the cluster has no route to the outside (`tri up --offline`). */
  readonly offline?: true | undefined;
  /** The size of the disk that each host has to itself (`tri up --disk-size`). Default: hosts share the machine's. */
  readonly diskBytes?: number | undefined;
  /** Names of bare hosts (`tri local add`), in order. */
  readonly added?: readonly string[];
  /** The load balancer's ports on 127.0.0.1. */
  readonly httpsPort: number;
  readonly grpcPort: number;
}

/** A host of a local cluster: a network namespace with its own address. */
export interface HostPlan extends Machine {
  /** MAC address of eth0. Constant, so that ARP entries of other hosts stay valid after a restart. */
  readonly mac: string;
  /** Empty with the driver loopback. */
  readonly netns: string;
  /** Mounted at `dir`. */
  readonly disk?: Disk | undefined;
  /** Added by `tri local add`: `up` starts no processes on it. */
  readonly isBare?: true;
}

/** All names, addresses and paths of a local cluster. */
export interface ClusterPlan {
  readonly shape: ClusterShape;
  readonly name: string;
  readonly dir: string;
  readonly cgroup: string;
  readonly fabric: FabricPlan;
  /** The ranges that the first server has stored, or the defaults before it exists. */
  readonly ranges: Ranges;
  readonly servers: readonly HostPlan[];
  /** Includes the first servers of a small cluster. */
  readonly nodes: readonly HostPlan[];
  /** Servers and nodes that `up` manages. */
  readonly managed: readonly HostPlan[];
  /** The managed hosts and the bare ones. */
  readonly hosts: readonly HostPlan[];
}

/** The hosts' network: a bridge in its own namespace, with one link to the root namespace. */
export interface FabricPlan {
  readonly netns: string;
  readonly bridge: string;
  readonly subnet: string;
  /** The bridge's address, the hosts' default gateway. */
  readonly gateway: string;
  /** Name and address of the link's interface in the root namespace. */
  readonly rootLink: string;
  readonly rootAddress: string;
  readonly prefixLength: number;
}

export const DEFAULT_PREFIX = "172.30";

/** With seven members each write needs four acknowledgements; more members only add latency. */
const MAX_SERVERS = 7;
/** Nodes use addresses .21 to .220 of the /24, far more than one machine can run. */
const MAX_NODES = 200;
export const FIRST_SERVER = 11;
const FIRST_NODE = 21;
/** Bare hosts use addresses .221 to .250. */
const FIRST_ADDED = 221;
const MAX_ADDED = 30;
const GATEWAY = 253;
const ROOT = 254;

/** Valid cluster names. The length is limited so that derived names fit, such as 108-byte Unix socket paths. */
const NAME = /^[a-z]([a-z0-9-]{0,18}[a-z0-9])?$/;

/** Throws BadRequest for invalid names, sizes and subnets. */
export function checkShape(shape: ClusterShape): void {
  if (!NAME.test(shape.name)) {
    throw new TriremeError(
      "BadRequest",
      `cluster name "${shape.name}" must be 1 to 20 lower-case letters, digits and dashes, starting with a letter`,
    );
  }
  // A cluster with bare hosts does not need a managed server.
  checkCount("servers", shape.servers, shape.added === undefined ? 1 : 0, MAX_SERVERS);
  checkCount("nodes", shape.nodes, shape.small ? 1 : 0, MAX_NODES);
  checkCount("added hosts", shape.added?.length ?? 0, 0, MAX_ADDED);
  checkCount("subnet index", shape.index, 1, 254);
}

function checkCount(name: string, count: number, min: number, max: number): void {
  if (!Number.isInteger(count) || count < min || count > max) {
    throw new TriremeError("BadRequest", `${name} must be an integer from ${min} to ${max}, got ${count}`);
  }
}

/** Derives a cluster's plan from its parameters. `fileOf` reads `host.json` from the data directory of a host. */
export function planCluster(
  shape: ClusterShape,
  stateRoot: string,
  fileOf: (dir: string) => Partial<HostFile> | undefined = () => undefined,
): ClusterPlan {
  checkShape(shape);
  const dir = `${stateRoot}/${shape.name}`;
  const cgroup = `/trireme/${shape.name}`;
  const network = `${shape.prefix ?? DEFAULT_PREFIX}.${shape.index}`;
  const diskOf = (name: string): Disk | undefined =>
    shape.diskBytes === undefined
      ? undefined
      : { image: `${dir}/disks/${name}.img`, bytes: shape.diskBytes, dir: `${dir}/hosts/${name}` };
  const combined = shape.small ? (shape.combined ?? 1) : 0;
  const host = (role: HostPlan["role"], number: number, first: number): HostPlan => {
    const name = `${role}${number}`;
    const last = first + number - 1;
    return {
      name,
      role,
      withNode: (role === "server" && number <= combined) || undefined,
      address: `${network}.${last}`,
      mac: `02:54:52:1e:${hex(shape.index)}:${hex(last)}`,
      netns: shape.driver === "loopback" ? "" : `tri-${shape.name}-${name}`,
      dir: `${dir}/hosts/${name}`,
      cgroup: `${cgroup}/${name}`,
      disk: diskOf(name),
    };
  };
  const servers = Array.from({ length: shape.servers }, (_, i) => host("server", i + 1, FIRST_SERVER));
  const nodes = Array.from({ length: shape.nodes }, (_, i) =>
    i < combined ? servers[i]! : host("node", i + 1, FIRST_NODE),
  );
  const managed = [...new Set([...servers, ...nodes])];
  // Until it has joined, a bare host counts as a node.
  const bare = (shape.added ?? []).map((name, i): HostPlan => {
    const { address, mac } = host("node", i + 1, FIRST_ADDED);
    const { role = "node", withNode } = fileOf(`${dir}/hosts/${name}`) ?? {};
    const netns = `tri-${shape.name}-${name}`;
    return {
      name,
      role,
      withNode,
      address,
      mac,
      netns,
      dir: `${dir}/hosts/${name}`,
      cgroup: `${cgroup}/${name}`,
      disk: diskOf(name),
      isBare: true,
    };
  });
  const { podCidr = DEFAULT_RANGES.podCidr, serviceCidr = DEFAULT_RANGES.serviceCidr } =
    fileOf(`${dir}/hosts/server1`) ?? {};
  return {
    shape,
    name: shape.name,
    dir,
    cgroup,
    fabric: {
      netns: `tri-${shape.name}-fabric`,
      bridge: "fabric",
      subnet: `${network}.0/24`,
      gateway: `${network}.${GATEWAY}`,
      rootLink: `tri${shape.index}`,
      rootAddress: `${network}.${ROOT}`,
      prefixLength: 24,
    },
    ranges: { podCidr, serviceCidr },
    servers,
    nodes,
    managed,
    hosts: [...managed, ...bare],
  };
}

function hex(byte: number): string {
  return byte.toString(16).padStart(2, "0");
}

/** Whether a host has a network namespace and cgroups of its own. */
export function isIsolated({ netns }: HostPlan): boolean {
  return netns !== "";
}

/** Returns a host by name. Throws a NotFound error that lists the valid names. */
export function hostOf(plan: ClusterPlan, name: string): HostPlan {
  const found = plan.hosts.find((host) => host.name === name);
  if (found !== undefined) return found;
  const names = plan.hosts.map((host) => host.name).join(", ");
  throw new TriremeError("NotFound", `cluster "${plan.name}" has no host "${name}"; it has ${names}`);
}

/** Returns the API URL served by the load balancer. */
export function apiAddressOf(plan: ClusterPlan): string {
  return `https://127.0.0.1:${plan.shape.httpsPort}`;
}

export function kubeconfigPath(plan: ClusterPlan): string {
  return `${plan.dir}/admin.kubeconfig`;
}
