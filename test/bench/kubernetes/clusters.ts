// Starts and removes the two clusters.
import { preloadKernelModules } from "@trireme/machine";
import { CLUSTER, adminCredentials, settledStatus, triOk } from "../../e2e/cluster.ts";
import type { Credentials } from "./client.ts";
import { CGROUP, Daemons, type Host, createHosts, removeHosts } from "./hosts.ts";
import { startNodes } from "./nodes.ts";
import type { Programs } from "./programs.ts";
import { createIdentity, startServers } from "./servers.ts";

export interface Shape {
  readonly servers: number;
  readonly nodes: number;
  /** If false, only Trireme has the nodes. */
  readonly hasKubelets: boolean;
}

/** A running cluster of either kind. */
export interface Cluster {
  readonly name: string;
  readonly cgroup: string;
  readonly servers: readonly Host[];
  readonly nodes: readonly Host[];
  readonly credentials: Credentials;
  /** For Trireme, the duration of `tri up`. For Kubernetes, the time until all apiservers are ready. */
  readonly startSeconds: number;
}

/** One value for each cluster. */
export type Pair<T> = readonly [trireme: T, kubernetes: T];

async function startKubernetes(daemons: Daemons, programs: Programs, shape: Shape): Promise<Cluster> {
  const startedAt = performance.now();
  const hosts = await createHosts(shape.servers, shape.hasKubelets ? shape.nodes : 0);
  const credentials = await createIdentity(hosts.servers);
  await startServers(daemons, programs, hosts.servers);
  const startSeconds = (performance.now() - startedAt) / 1000;
  if (shape.hasKubelets) await preloadKernelModules({ isolated: true });
  await startNodes(daemons, programs, hosts);
  return { name: "Kubernetes", cgroup: CGROUP, ...hosts, credentials, startSeconds };
}

async function startTrireme(shape: Shape): Promise<Cluster> {
  const startedAt = performance.now();
  await triOk("up", "--servers", String(shape.servers), "--nodes", String(shape.nodes));
  const startSeconds = (performance.now() - startedAt) / 1000;
  const { servers, nodes } = await settledStatus();
  const cgroup = `/trireme/${CLUSTER}`;
  const hostOf = ({ name, address, netns }: Omit<Host, "cgroup">): Host => {
    return { name, address, netns, cgroup: `${cgroup}/${name}` };
  };
  const { ca, cert, key } = await adminCredentials();
  const credentials = { ca: String(ca), cert: String(cert), key: String(key) };
  return { name: "Trireme", cgroup, servers: servers.map(hostOf), nodes: nodes.map(hostOf), credentials, startSeconds };
}

async function removeClusters(): Promise<void> {
  try {
    await removeHosts();
  } finally {
    await triOk("down", "--purge");
  }
}

/** Calls `use` with two new clusters, and always removes them. Its signal also aborts if a daemon exits. */
export async function withClusters(
  programs: Programs,
  shape: Shape,
  interrupt: AbortSignal,
  use: (clusters: Pair<Cluster>, signal: AbortSignal) => Promise<void>,
): Promise<void> {
  await removeClusters();
  const daemons = new Daemons(interrupt);
  try {
    interrupt.throwIfAborted();
    // Kubernetes starts first, so that its mount namespaces hold no copies of Trireme's mounts.
    const kubernetes = await startKubernetes(daemons, programs, shape);
    await use([await startTrireme(shape), kubernetes], daemons.signal);
  } catch (error) {
    throw daemons.signal.reason ?? error;
  } finally {
    await removeClusters();
  }
}
