/** Whether a cluster is whole, so that it can lose another machine. */
import {
  DEPLOYMENTS,
  type Deployment,
  ENDPOINTS,
  type Endpoints,
  type KubeObject,
  NODES,
  type Node,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  type Resource,
  SCOPE_LABEL,
  STATEFULSETS,
  type StatefulSet,
  isNodeReady,
  keyOf,
} from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import {
  type ServerStatus,
  activeReplacementOf,
  claimKeyOf,
  freshCopyOf,
  generationOf,
  handOverOf,
  maxLossOf,
  scopeOf,
} from "@trireme/contracts";
import { readServers } from "../../shared/access/verdict.ts";

/** The entries of the log by which a member may trail. The members are not read at the same instant. */
const MAX_LAG = 100;

export interface ClusterState {
  readonly servers: readonly ServerStatus[];
  readonly nodes: readonly Node[];
  readonly volumes: readonly PersistentVolume[];
  readonly workloads: readonly (Deployment | StatefulSet)[];
  /** The state of Patroni. */
  readonly endpoints: readonly Endpoints[];
}

/** One sentence for each part that is not whole. */
export interface Shortfalls {
  /** Of machines and of the copies of data. */
  readonly protection: readonly string[];
  /** Of workloads. A sentence does not change while its workload lacks replicas. */
  readonly replicas: readonly string[];
}

export async function readShortfalls(client: ApiClient): Promise<Shortfalls> {
  const list = async <T extends KubeObject>(resource: Resource<T>, labelSelector = ""): Promise<readonly T[]> =>
    (await client.resource<T>(resource).list({ labelSelector })).items;
  const [status, nodes, volumes, deployments, sets, endpoints] = await Promise.all([
    readServers(client),
    list<Node>(NODES),
    list<PersistentVolume>(PERSISTENTVOLUMES),
    list<Deployment>(DEPLOYMENTS),
    list<StatefulSet>(STATEFULSETS),
    list<Endpoints>(ENDPOINTS, SCOPE_LABEL),
  ]);
  if (status === undefined) throw new TriremeError("ServiceUnavailable", "failed to read the state of the servers");
  return shortfallsOf({ servers: status.servers, nodes, volumes, workloads: [...deployments, ...sets], endpoints });
}

/** Pure. */
export function shortfallsOf(state: ClusterState): Shortfalls {
  const { nodes, servers, volumes, workloads } = state;
  const committed = Math.max(...servers.map(({ raft }) => raft?.commitIndex ?? 0));
  return {
    protection: [
      ...servers.flatMap((server) => ofServer(server, committed) ?? []),
      ...nodes.flatMap((node) => ofNode(node) ?? []),
      ...volumes.flatMap((volume) => ofDatabase(volume, state) ?? ofCopy(volume, nodes) ?? []),
    ],
    replicas: workloads.filter(lacksReplicas).map((one) => `${keyOf(one)} lacks a ready replica`),
  };
}

const lacksReplicas = ({ spec, status }: Deployment | StatefulSet): boolean =>
  (status?.readyReplicas ?? 0) < (spec.replicas ?? 1);

function ofServer({ name, problem, raft }: ServerStatus, committed: number): string | undefined {
  if (raft === undefined) return `server ${name} does not respond: ${problem}`;
  const isCurrent = (raft.role === "leader" || raft.role === "follower") && committed - raft.appliedIndex <= MAX_LAG;
  return isCurrent ? undefined : `the store of server ${name} has not caught up`;
}

function ofNode(node: Node): string | undefined {
  const { name } = node.metadata;
  if (!isNodeReady(node)) return `node ${name} is not ready`;
  return handOverOf(node) && !node.spec?.unschedulable ? `node ${name} is shutting down` : undefined;
}

function ofDatabase(volume: PersistentVolume, { endpoints, workloads }: ClusterState): string | undefined {
  const generation = generationOf(volume);
  if (generation === undefined) return undefined;
  const namespace = volume.spec.claimRef?.namespace;
  const key = `${namespace}/${generation.workload}`;
  const set = workloads.find((one) => keyOf(one) === key);
  if (set === undefined || set.spec.replicas === 0) return undefined;
  const sync = endpoints.find((one) => keyOf(one) === `${namespace}/${scopeOf(generation)}-sync`);
  const standbys = (sync?.metadata.annotations?.["sync_standby"] ?? "").split(",").filter(Boolean);
  const isWhole = !lacksReplicas(set) && standbys.length >= generation.members.length - 1;
  return isWhole ? undefined : `database ${key} lacks a standby that is in sync`;
}

function ofCopy(volume: PersistentVolume, nodes: readonly Node[]): string | undefined {
  if (activeReplacementOf(volume)) return `volume ${claimKeyOf(volume)} is being moved or restored`;
  const isDue = maxLossOf(volume) !== undefined && nodes.length > 1;
  return isDue && freshCopyOf(volume) === undefined ? `volume ${claimKeyOf(volume)} has no current copy` : undefined;
}
