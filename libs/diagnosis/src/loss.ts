/** The cost of the permanent loss of nodes, for each namespace. Storage systems and backups are assumed to survive. */
import * as api from "@trireme/api";
import type { Node, PersistentVolume, Pod } from "@trireme/api";
import { createPrng } from "@trireme/base";
import * as contracts from "@trireme/contracts";
import * as scheduling from "@trireme/scheduling";
import { type List, type Lists, listEach } from "./facts.ts";

const RESOURCES = {
  nodes: api.NODES,
  pods: api.PODS,
  claims: api.PERSISTENTVOLUMECLAIMS,
  volumes: api.PERSISTENTVOLUMES,
  drivers: api.CSIDRIVERS,
  csiNodes: api.CSINODES,
  namespaces: api.NAMESPACES,
};

export interface LossFacts extends Required<Lists<typeof RESOURCES>> {
  /** Milliseconds since the epoch. */
  readonly now: number;
  /** A server with the name of a node is on its machine. */
  readonly servers: readonly { readonly name: string; readonly ready: boolean }[];
}

/** From the worst to the mildest. Unlike a pause, an outage does not end without an administrator. */
const COSTS = [
  "all data",
  "data since the last backup",
  "an outage",
  "writes that are only in memory",
  "recent writes",
  "a pause",
  "nothing",
] as const;

export interface Loss {
  readonly namespace: string;
  readonly cost: (typeof COSTS)[number];
  /** The volumes or workloads with that cost, each with its node. */
  readonly causes: readonly string[];
}

/** Host paths that hold no data of an application. */
const SYSTEM_PATH = /^\/(?:$|(?:dev|etc|lib|proc|run|sys|tmp|var\/(?:run|log|lib\/kubelet))(?:\/|$))/;
const MAX_CAUSES = 3;

/** Returns undefined unless the caller may read all that is needed. */
export async function gatherLossFacts(
  list: List,
  servers: LossFacts["servers"],
  now: number,
): Promise<LossFacts | undefined> {
  const lists = await listEach(list, RESOURCES, undefined);
  return Object.keys(RESOURCES).every((key) => key in lists) ? ({ ...lists, servers, now } as LossFacts) : undefined;
}

/**
 * Returns the worst cost for each namespace if the nodes `lost` fail together, or by default if any one node fails.
 * While a machine is down, an outage follows a loss of data, since it may hit services that usually fail over.
 */
export function lossesOf(facts: LossFacts, lost?: readonly string[]): Loss[] {
  const untied = facts.volumes.map((volume) => {
    const { nodeAffinity: _, ...spec } = volume.spec;
    return continues(volume, facts) ? { ...volume, spec } : volume;
  });
  const cluster = scheduling.clusterOf({ ...facts, volumes: untied });
  const pods = facts.pods.filter(isService);
  const workloads = [...Map.groupBy(pods, (pod) => `${pod.metadata.namespace}/${workloadName(pod)}`).values()];
  const volumes = dataVolumes(facts);
  const cases = lost
    ? [facts.nodes.filter(({ metadata }) => lost.includes(metadata.name))]
    : facts.nodes.map((node) => [node]);
  const found = [
    ...cases.flatMap((nodes) => {
      const copied = membersLeft(pods, nodes).flatMap((pod) => replicatedVolumeOf(pod, volumes));
      const exposed = volumes.filter((volume) => !copied.includes(volume));
      return nodes.flatMap((node) => dataLosses({ ...facts, pods, volumes: exposed }, node, nodes));
    }),
    ...cases.flatMap((nodes) => interruptions(facts, cluster, workloads, nodes)),
    ...pods.map(({ metadata }): Loss => ({ namespace: metadata.namespace!, cost: "nothing", causes: [] })),
  ];
  const terminating = facts.namespaces.flatMap(({ metadata }) => (metadata.deletionTimestamp ? metadata.name : []));
  const isDegraded = !facts.servers.every(({ ready }) => ready) || !facts.nodes.every(api.isNodeReady);
  return [...Map.groupBy(found, ({ namespace }) => namespace)]
    .filter(([namespace]) => namespace !== "kube-system" && !terminating.includes(namespace))
    .flatMap(([namespace, all]) =>
      COSTS.filter((cost) => all.some((loss) => loss.cost === cost))
        .filter((cost, index) => index === 0 || (isDegraded && cost === "an outage"))
        .map((cost) => {
          const causes = new Set(all.flatMap((loss) => (loss.cost === cost ? loss.causes : [])));
          return { namespace, cost, causes: [...causes].toSorted() };
        }),
    )
    .toSorted((a, b) => COSTS.indexOf(a.cost) - COSTS.indexOf(b.cost) || (a.namespace < b.namespace ? -1 : 1));
}

/** Returns a heading and a line for each loss. The lines contain text from objects. */
export function describeLosses(losses: readonly Loss[], lost: readonly string[] = ["one node"]): string[] {
  const width = Math.max(0, ...losses.map(({ namespace }) => namespace.length));
  const lines = losses.map(({ causes, cost, namespace }) => {
    const more = causes.length > MAX_CAUSES ? ` and ${causes.length - MAX_CAUSES} more` : "";
    const shown = causes.slice(0, MAX_CAUSES).join(", ");
    return `  ${namespace.padEnd(width)}  ${cost}${shown && `: ${shown}`}${more}`;
  });
  return lines.length === 0 ? [] : [`The loss of ${lost.join(" and ")} costs:`, ...lines];
}

function isService(pod: Pod): boolean {
  const { metadata, spec } = pod;
  const isTask =
    api.controllerOf(pod)?.kind === "Job" ||
    (spec.restartPolicy ?? "Always") !== "Always" ||
    contracts.isPodCompleted(pod);
  return Boolean(spec.nodeName) && !isTask && !api.isPodTerminal(pod) && metadata.deletionTimestamp === undefined;
}

function workloadName(pod: Pod): string {
  const { name } = api.controllerOf(pod) ?? pod.metadata;
  return name.replace(`-${pod.metadata.labels?.[api.POD_TEMPLATE_HASH]}`, "");
}

/** Leaves out configuration, which the project's folder can provide again. */
function dataVolumes({ claims, volumes }: LossFacts): PersistentVolume[] {
  const { mounts, source } = contracts.VOLUME_ANNOTATIONS;
  const withData = claims.filter(
    ({ metadata: { annotations = {} } }) =>
      mounts in annotations || !/^(?:configuration|file|folder):/.test(annotations[source] ?? ""),
  );
  const names = new Set(withData.map(({ spec }) => spec.volumeName));
  return volumes.filter(
    (one) => one.status?.phase === "Bound" && names.has(one.metadata.name) && !contracts.isOnAllNodes(one),
  );
}

/** Returns the members that work on other nodes than `lost`. */
function membersLeft(pods: readonly Pod[], lost: readonly Node[]): Pod[] {
  const isLeft = ({ spec }: Pod): boolean => !lost.some(({ metadata }) => metadata.name === spec.nodeName);
  return pods.filter((pod) => contracts.isMember(pod) && api.isPodReady(pod) && isLeft(pod));
}

function replicatedVolumeOf(member: Pod, volumes: readonly PersistentVolume[]): PersistentVolume[] {
  const { claim } = contracts.membershipOf(member)!;
  return scheduling.boundVolumesOf(member, volumes).filter(({ spec }) => spec.claimRef?.name === claim);
}

/** Returns what keeps a database from writing without the nodes `lost`, or undefined. */
function databaseObstacle(members: readonly Pod[], lost: readonly Node[]): string | undefined {
  const left = membersLeft(members, lost);
  if (left.length < 2) return "too few members remain";
  // Each commit is on the primary and one standby, so Patroni elects only if at most one of them is missing.
  const hasAllCommits = left.some(contracts.isPrimary) || members.filter(api.isPodReady).length - left.length < 2;
  return hasAllCommits ? undefined : "the last commits may be on these nodes only";
}

function isStoredOn(volume: PersistentVolume, node: Node, pods: readonly Pod[]): boolean {
  const terms = volume.spec.nodeAffinity?.required?.nodeSelectorTerms;
  if (contracts.isNodeLocal(volume))
    return terms
      ? scheduling.nodeCanAccessVolume(volume, node)
      : pods.some((pod) => scheduling.boundVolumesOf(pod, [volume]).length > 0);
  // The topology of a driver for local disks names the node. A cloud disk outlives even the only node of its zone.
  const names = [node.metadata.name, scheduling.hostnameOf(node)];
  return (
    terms?.every(({ matchExpressions }) =>
      matchExpressions?.some(({ values = [] }) => names.includes(values.join())),
    ) ?? false
  );
}

/** Whether a volume continues from its copy after the loss of these nodes. */
function continues(volume: PersistentVolume, { nodes }: LossFacts, lost: readonly Node[] = []): boolean {
  const holder = contracts.freshCopyOf(volume)?.holder;
  return nodes.some((node) => node.metadata.name === holder && api.isNodeReady(node) && !lost.includes(node));
}

function dataLosses(facts: LossFacts, node: Node, lost: readonly Node[]): Loss[] {
  const { now, pods, volumes } = facts;
  const { name } = node.metadata;
  const own = pods.filter(({ spec }) => spec.nodeName === name);
  const ofVolumes = volumes
    .filter((volume) => isStoredOn(volume, node, own))
    .map((volume): Loss => {
      const { name: claim, namespace = "" } = volume.spec.claimRef ?? {};
      if (continues(volume, facts, lost)) {
        const unsaved = own.find(
          (pod) =>
            scheduling.boundVolumesOf(pod, [volume]).length > 0 &&
            pod.spec.containers.some(contracts.keepsWritesInMemory),
        );
        if (unsaved !== undefined) {
          const cause = `${workloadName(unsaved)} on ${name} (it runs without --appendonly yes)`;
          return { namespace, cost: "writes that are only in memory", causes: [cause] };
        }
        const limit = contracts.formatMaxLoss(contracts.maxLossOf(volume)!);
        return { namespace, cost: "recent writes", causes: [`volume ${claim} on ${name} (up to ${limit})`] };
      }
      const [last] = contracts.protectingSnapshots(volume, now);
      const age = last ? ` (${api.humanDuration(Math.max(0, now - last.at))} ago)` : "";
      return {
        namespace,
        cost: last ? "data since the last backup" : "all data",
        causes: [`volume ${claim} on ${name}${age}`],
      };
    });
  const ofPaths = own
    .filter((pod) => api.controllerOf(pod)?.kind !== "DaemonSet")
    .flatMap((pod): Loss[] => {
      const causes = scheduling
        .writableVolumesOf(pod)
        .flatMap(({ hostPath }) => (hostPath && !SYSTEM_PATH.test(hostPath.path) ? `${hostPath.path} on ${name}` : []));
      return causes.length === 0 ? [] : [{ namespace: pod.metadata.namespace!, cost: "all data", causes }];
    });
  return [...ofVolumes, ...ofPaths];
}

/**
 * Schedules a replacement for each workload that has no ready pod left. A database with standbys fails over instead.
 * Leaves `cluster` as it was.
 */
function interruptions(
  facts: LossFacts,
  cluster: scheduling.ClusterState,
  workloads: readonly Pod[][],
  nodes: readonly Node[],
): Loss[] {
  const lost = nodes.map(({ metadata }) => metadata.name);
  const isLost = ({ spec }: Pod): boolean => lost.includes(spec.nodeName ?? "");
  const servers = facts.servers.filter(({ name, ready }) => ready && !lost.includes(name));
  const hasQuorum = 2 * servers.length > facts.servers.length;
  const gone = facts.pods.filter(isLost);
  for (const pod of gone) cluster.removePod(api.keyOf(pod));
  for (const name of lost) cluster.removeNode(name);
  const losses = workloads.flatMap((pods): Loss[] => {
    const pod = pods.find((one) => isLost(one) && contracts.isPrimary(one)) ?? pods.find(isLost);
    if (pod === undefined) return [];
    const isDatabase = contracts.isMember(pod);
    if (!isDatabase && pods.some((one) => !isLost(one) && api.isPodReady(one))) return [];
    const withQuorum = () => (isDatabase ? databaseObstacle(pods, nodes) : replace(facts, cluster, pod));
    const obstacle = hasQuorum ? withQuorum() : "too few servers remain";
    if (isDatabase && !obstacle && membersLeft(pods, nodes).some(contracts.isPrimary)) return [];
    const cause = `${workloadName(pod)} on ${pod.spec.nodeName}${obstacle ? ` (${obstacle})` : ""}`;
    return [{ namespace: pod.metadata.namespace!, cost: obstacle ? "an outage" : "a pause", causes: [cause] }];
  });
  for (const node of nodes) cluster.setNode(node);
  for (const pod of gone) cluster.setPod(pod);
  return losses;
}

/** Places the replacement of a pod, or returns the obstacle. */
function replace(facts: LossFacts, cluster: scheduling.ClusterState, pod: Pod): string | undefined {
  const unreachable = { key: "node.kubernetes.io/unreachable", effect: "NoExecute" };
  const stays = pod.spec.tolerations?.some(
    (one) => scheduling.tolerates(one, unreachable) && one.tolerationSeconds === undefined,
  );
  if (stays || api.controllerOf(pod) === undefined) return "is not replaced";
  const pending = { metadata: pod.metadata, spec: { ...pod.spec, nodeName: "" } };
  const result = scheduling.schedule(cluster, pending, createPrng(0));
  if (result.kind === "unschedulable") return "fits on no other node";
  cluster.assume(pending, result.node);
  const volumes = scheduling.boundVolumesOf(pod, facts.volumes);
  // The failover of a volume also deletes the pods of the lost node.
  if (volumes.some((volume) => continues(volume, facts))) return undefined;
  const failover = scheduling.failoverOf(pod, { ...facts, volumes });
  return failover === "manual" || failover === "pinned" ? "until the node is tainted out-of-service" : undefined;
}
