/** What the checks of `tri cluster verify` share. */
import { CONFIGMAPS, type ConfigMap, HOST_LABEL, NODES, type Node, isNodeReady, publishedIpv4 } from "@trireme/api";
import { type ClusterSettings, SETTINGS_CONFIGMAP, clusterSettings } from "@trireme/contracts";
import type { Access } from "../../shared/access/access.ts";
import { readServers } from "../../shared/access/verdict.ts";
import type { Member } from "../cluster/machines.ts";
import { membersOf } from "../cluster/inventory.ts";

export interface VerifiedMachine extends Member {
  /** The address for clients outside the cluster. */
  readonly publicAddress: string;
  /** Undefined for a server that runs no pods. */
  readonly node: Node | undefined;
  /** Whether it works in each of its roles. */
  readonly isReady: boolean;
  /** Whether it leads the store. */
  readonly isLeader: boolean;
}

/** The cluster as it was when the command started. */
export interface Cluster {
  readonly client: Access["client"];
  readonly machines: readonly VerifiedMachine[];
  readonly settings: ClusterSettings;
  /** Aborted when the command is interrupted. */
  readonly signal: AbortSignal;
}

export async function readCluster(client: Access["client"], signal: AbortSignal): Promise<Cluster> {
  const { name, namespace } = SETTINGS_CONFIGMAP;
  const { data } = await client.resource<ConfigMap>(CONFIGMAPS, namespace).get(name);
  return { client, machines: await readMachines(client), settings: clusterSettings(data), signal };
}

export async function readMachines(client: Access["client"]): Promise<VerifiedMachine[]> {
  const [records, nodes, status] = await Promise.all([
    client.resource<ConfigMap>(CONFIGMAPS, SETTINGS_CONFIGMAP.namespace).list({ labelSelector: HOST_LABEL }),
    client.resource<Node>(NODES).list(),
    readServers(client),
  ]);
  return membersOf(records.items).map((member) => {
    const node = nodes.items.find(({ metadata }) => metadata.name === member.name);
    const role = status?.servers.find(({ name }) => name === member.name)?.raft?.role;
    const isVoting = role === "leader" || role === "follower";
    const isServing = member.role === "server" ? isVoting : node !== undefined;
    return {
      ...member,
      node,
      publicAddress: (node && publishedIpv4(node)) ?? member.address,
      isReady: isServing && (node === undefined || isNodeReady(node)),
      isLeader: role === "leader",
    };
  });
}

/** Returns the names of the machines that can run pods. */
export function readyNodes({ machines }: Cluster): string[] {
  return machines.filter(({ node }) => node !== undefined && isNodeReady(node)).map(({ name }) => name);
}
