import { TriremeError, pollUntil } from "@trireme/base";
import { createCgroup, readHostFile } from "@trireme/machine";
import { mkdirPrivate } from "@trireme/pki";
import {
  type ClusterPlan,
  type ClusterShape,
  type Driver,
  type HostPlan,
  hostOf,
  planCluster,
} from "./cluster-plan.ts";
import { attachDisk } from "./faults/disk.ts";
import { createNetwork } from "./network/network.ts";
import { recordSharedFolders } from "./shared-folders.ts";
import { STATE_ROOT, createShape, findCluster, tryLock, writeShape } from "./state.ts";
import { connectHost } from "./network/uplink.ts";

/** Options of `tri up`. Server and node counts default to the current counts, or to three for a new cluster. */
export interface UpOptions {
  readonly cluster: string;
  /** The driver of a new cluster. Default: native. */
  readonly driver?: Driver | undefined;
  readonly servers?: number;
  readonly nodes?: number;
  /** Makes the servers of a new cluster its first nodes. The default is then one server, and no other node. */
  readonly small?: true | undefined;
  /** Limits `small` to this many servers. */
  readonly combined?: number | undefined;
  /** Gives each host of a new cluster a disk of its own, of this many bytes. */
  readonly diskSize?: number | undefined;
  /** These two select the mode; see {@link isOffline}. */
  readonly offline?: true | undefined;
  readonly online?: true | undefined;
}

/**
 * Returns whether a cluster is to be offline. An option takes precedence over TRIREME_OFFLINE, and both over the
 * cluster's current mode. A new cluster is online.
 */
export function isOffline(
  options: Pick<UpOptions, "offline" | "online">,
  variable: string | undefined,
  current?: Pick<ClusterShape, "offline">,
): boolean {
  if (options.offline || options.online) return options.offline === true;
  return !["", "0", "false"].includes(variable ?? "") || current?.offline === true;
}

const DEFAULT_HOSTS = 3;

/** Returns the cluster's plan. Creates or changes it as requested, and saves any change to `cluster.json`. */
export async function choosePlan(options: UpOptions): Promise<ClusterPlan> {
  const found = findCluster(options.cluster);
  return withDisks(found === undefined ? await createPlan(options) : changePlan(found, options));
}

/** Mounts the disks of a cluster's hosts, and returns the plan that their files describe. */
async function withDisks({ hosts, shape }: ClusterPlan): Promise<ClusterPlan> {
  for (const { disk } of hosts) if (disk !== undefined) await attachDisk(disk);
  return planCluster(shape, STATE_ROOT, readHostFile);
}

function changePlan(found: ClusterPlan, options: UpOptions): ClusterPlan {
  const shape = found.shape;
  if ((options.diskSize ?? shape.diskBytes) !== shape.diskBytes) {
    throw new TriremeError("Invalid", `cluster "${shape.name}" exists, so --disk-size cannot change its disks`, {
      fix: "choose another name with --cluster",
    });
  }
  const servers = options.servers ?? shape.servers;
  const nodes = options.nodes ?? shape.nodes;
  if (servers < shape.servers || nodes < shape.nodes || (options.small && !shape.small)) {
    throw new TriremeError(
      "Invalid",
      `cluster "${shape.name}" has ${shape.servers} servers and ${shape.nodes} nodes; hosts can only be added. Run ` +
        `./tri down --purge --cluster ${shape.name} first, or choose another name with --cluster`,
    );
  }
  const offline = isOffline(options, process.env.TRIREME_OFFLINE, shape) || undefined;
  if (servers === shape.servers && nodes === shape.nodes && offline === shape.offline) return found;
  const changed: ClusterShape = { ...shape, servers, nodes, offline };
  const plan = planCluster(changed, STATE_ROOT, readHostFile);
  writeShape(changed);
  return plan;
}

/** Adds a bare host to a cluster: a network namespace without processes. Creates the cluster if it does not exist. */
export async function addHost(cluster: string, name: string): Promise<HostPlan> {
  const found = findCluster(cluster);
  const { shape } = found ?? (await createPlan({ cluster, servers: 0, nodes: 0 }));
  const added = shape.added ?? [];
  if (found?.hosts.some((host) => host.name === name) === true && !added.includes(name)) {
    throw new TriremeError("AlreadyExists", `cluster "${cluster}" already has a host "${name}"`);
  }
  const grown: ClusterShape = { ...shape, added: added.includes(name) ? added : [...added, name] };
  const plan = planCluster(grown, STATE_ROOT, readHostFile);
  const host = hostOf(plan, name);
  writeShape(grown);
  await withDisks(plan);
  await createNetwork(plan);
  await connectHost(plan, host);
  for (const group of ["system", "pods"]) createCgroup(`${host.cgroup}/${group}`);
  for (const dir of ["run", "log"]) mkdirPrivate(`${host.dir}/${dir}`);
  return host;
}

/** Creates a plan under a lock, so that two clusters do not choose the same subnet. */
async function createPlan(options: UpOptions): Promise<ClusterPlan> {
  const release = await waitForLock("allocation");
  try {
    const { driver, small, servers = small ? 1 : DEFAULT_HOSTS } = options;
    const { nodes = driver === "loopback" ? 0 : small ? servers : DEFAULT_HOSTS } = options;
    if ((driver ?? "native") === "native") recordSharedFolders();
    const offline = isOffline(options, process.env.TRIREME_OFFLINE) || undefined;
    const shape = await createShape(options.cluster, {
      driver,
      servers,
      nodes,
      small,
      combined: small && (options.combined ?? Math.min(servers, nodes)),
      offline,
      diskBytes: options.diskSize,
    });
    writeShape(shape);
    return planCluster(shape, STATE_ROOT);
  } finally {
    release();
  }
}

/** The lock is usually held for milliseconds. */
const LOCK_TIMEOUT_MS = 10_000;
const LOCK_POLL_MS = 25;

export async function waitForLock(name: string): Promise<() => void> {
  const message = `timed out waiting for lock "${name}", which another tri command holds`;
  return pollUntil(() => tryLock(name), { intervalMs: LOCK_POLL_MS, timeoutMs: LOCK_TIMEOUT_MS, message });
}
