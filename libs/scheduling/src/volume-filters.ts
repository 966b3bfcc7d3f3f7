import { type PersistentVolume, type PersistentVolumeClaim, SELECTED_NODE } from "@trireme/api";
import {
  VOLUME_ANNOTATIONS,
  VOLUME_GROUP_LABEL,
  generationOf,
  isNodeLocal,
  isSingleWriter,
  mayHostMember,
  membershipIn,
} from "@trireme/contracts";
import type { ClusterState } from "./cluster-state.ts";
import type { ClusterView } from "./cluster-view.ts";
import { type Filter, type Remedy, podKeys, resolvable, unresolvable } from "./filter.ts";
import type { NodeState } from "./node-state.ts";
import type { AffinityTerm, PodInfo } from "./pod-info.ts";
import { type VolumeNeeds, canHaveVolumeOn, lacksCapacityOn, nodeCanAccessVolume } from "./volumes.ts";

const CLAIM_IN_USE = resolvable(
  "VolumeRestrictions",
  "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by another pod",
);
const CLAIM_ON_OTHER_NODE = unresolvable(
  "VolumeRestrictions",
  "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOnce access mode in-use on another node or by a terminating pod",
);
const TOO_MANY_VOLUMES = resolvable("NodeVolumeLimits", "node(s) exceed max volume count");
const VOLUME_MISSING = "node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)";
const VOLUME_ELSEWHERE = "node(s) didn't match PersistentVolume's node affinity";
const OTHER_MEMBER = "node(s) were not the node of this member of the database";
const NO_CAPACITY = "node(s) did not have enough free storage";
const NO_VOLUME = "node(s) didn't find available persistent volumes to bind";

/** Rejects all nodes while another pod uses one of the pod's ReadWriteOncePod claims. */
export function volumeRestrictions(
  cluster: ClusterState,
  { namespace }: PodInfo,
  { exclusive }: VolumeNeeds,
): Filter | undefined {
  if (exclusive.length === 0) return undefined;
  const uses = (pod: PodInfo, claim: string): boolean => pod.namespace === namespace && pod.claims.includes(claim);
  const matches = (pod: PodInfo): boolean => exclusive.some((claim) => uses(pod, claim));
  const counts = cluster.count({ inputs: ["claims", namespace, exclusive], matches }).byNode;
  let users = [...counts.values()].reduce((sum, count) => sum + count, 0);
  return {
    reject: () => (users > 0 ? CLAIM_IN_USE : undefined),
    remedies: (node) =>
      exclusive.flatMap((claim) => {
        const pods = [...new Set(podKeys([node, ...counts.keys()], (pod) => uses(pod, claim)))];
        return pods.length === 0 ? [] : [{ type: "releaseClaim", claim, pods }];
      }),
    update(pod, _node, sign) {
      if (matches(pod)) users += sign;
    },
  };
}

/**
 * Keeps the pods of a single-writer volume on one node, which no attachment enforces for NFS. While all of them
 * terminate, no node passes, so that a replacement does not run beside its predecessor.
 */
export function singleWriters(
  cluster: ClusterState,
  { namespace }: PodInfo,
  { bound, exclusive }: VolumeNeeds,
): Filter[] {
  return [...bound].flatMap(([claim, volume]): Filter[] => {
    if (volume === undefined || !isSingleWriter(volume) || exclusive.includes(claim)) return [];
    const matches = (pod: PodInfo): boolean => pod.namespace === namespace && pod.claims.includes(claim);
    const nodes = [...cluster.count({ inputs: ["claims", namespace, [claim]], matches }).byNode.keys()];
    if (nodes.length === 0) return [];
    const active = nodes.filter(({ pods }) => pods.some((pod) => matches(pod) && !pod.isTerminating));
    return [
      {
        reject: (node) => (active.some(({ name }) => name === node.name) ? undefined : CLAIM_ON_OTHER_NODE),
        remedies: () => [{ type: "releaseClaim", claim, pods: podKeys(nodes, matches) }],
      },
    ];
  });
}

/** Enforces the number of volumes per driver that a node's CSINode allows. A shared volume counts once. */
export function nodeVolumeLimits(view: ClusterView, pod: PodInfo): Filter | undefined {
  if (pod.claims.length === 0) return undefined;
  const remedies = (node: NodeState): Remedy[] =>
    (view.csiNode(node.name)?.spec.drivers ?? []).flatMap(({ name: driver, allocatable }) => {
      const limit = allocatable?.count;
      if (limit === undefined) return [];
      const attached = new Set(node.pods.flatMap((other) => volumeIds(view, other, driver)));
      const { size } = new Set([...attached, ...volumeIds(view, pod, driver)]);
      return size > attached.size && size > limit ? [{ type: "reduceVolumes", driver, by: size - limit, limit }] : [];
    });
  return { reject: (node) => (remedies(node).length > 0 ? TOO_MANY_VOLUMES : undefined), remedies };
}

/** Identifies the pod's volumes of one driver. A volume that is not provisioned yet is identified by its claim. */
function volumeIds(view: ClusterView, { namespace, claims }: PodInfo, driver: string): string[] {
  return claims.flatMap((name) => {
    const { volumeName = "", storageClassName = "" } = view.claim(namespace, name)?.spec ?? {};
    const volume = view.volume(volumeName)?.spec;
    if (volume !== undefined) return volume.csi?.driver === driver ? [`volume ${volume.csi.volumeHandle}`] : [];
    return view.storageClass(storageClassName)?.provisioner === driver ? [`claim ${namespace}/${name}`] : [];
  });
}

/**
 * Returns the node that is selected for an unbound claim because a pod is assumed there. The claim shows it only later,
 * and a second choice meanwhile would spread the volumes of one pod over two nodes.
 */
function assumedNodeOf(cluster: ClusterState, { metadata }: PersistentVolumeClaim): string | undefined {
  const { annotations, name, namespace } = metadata;
  if (annotations?.[SELECTED_NODE] !== undefined) return undefined;
  const matches = (pod: PodInfo): boolean => pod.namespace === namespace && pod.claims.includes(name);
  const nodes = [...cluster.count({ inputs: ["claims", namespace, [name]], matches }).byNode.keys()];
  return nodes.find(({ pods }) => pods.some((one) => matches(one) && !one.pod.spec.nodeName))?.name;
}

/** Scheduling constraints imposed by a pod's volume group. */
interface GroupNeeds {
  /** The volumes of the group's other claims that the node must be able to access, by the claim's name. */
  readonly volumes: readonly (readonly [claim: string, volume: PersistentVolume])[];
  /** The pod's terms, without the group's affinity if a local volume selects the node. */
  readonly terms: readonly AffinityTerm[];
}

/** Bounds the names that are read from a claim, whose annotations a tenant writes. */
const MAX_GROUP_VOLUMES = 256;

/**
 * Compose services that share volumes, also through a third service, must run on one node. Their affinity alone lets
 * the first pod choose any node, so the volumes of the whole group take precedence.
 */
export function groupNeeds(view: ClusterView, { claims, labels, namespace, terms }: PodInfo): GroupNeeds {
  if (labels?.[VOLUME_GROUP_LABEL] === undefined) return { volumes: [], terms };
  const volumesOf = (names: readonly string[]): GroupNeeds["volumes"] =>
    names.flatMap((name) => {
      const volume = view.volume(view.claim(namespace, name)?.spec.volumeName ?? "");
      return volume?.spec.nodeAffinity === undefined ? [] : [[name, volume] as const];
    });
  const hasLocal = (volumes: GroupNeeds["volumes"]): boolean => volumes.some(([, volume]) => isNodeLocal(volume));
  const otherTerms = terms.filter(({ selector }) => selector?.matchLabels?.[VOLUME_GROUP_LABEL] === undefined);
  // Such a pod has no choice, so a further constraint could only keep it pending.
  if (hasLocal(volumesOf(claims))) return { volumes: [], terms: otherTerms };
  const own = new Set(claims);
  const listed = [...own].flatMap((name) => {
    const group = view.claim(namespace, name)?.metadata.annotations?.[VOLUME_ANNOTATIONS.group];
    return group?.split("\n", MAX_GROUP_VOLUMES) ?? [];
  });
  const volumes = volumesOf([...new Set(listed).difference(own)]);
  return { volumes, terms: hasLocal(volumes) ? otherTerms : terms };
}

/** Requires that each claim has, or can get, a volume that the node can access. */
export function volumeBinding(
  cluster: ClusterState,
  { pod }: PodInfo,
  { error, bound, unbound }: VolumeNeeds,
  group: GroupNeeds,
): Filter | undefined {
  if (error === undefined && bound.size + unbound.length === 0) return undefined;
  const assumed = new Map(unbound.map((one) => [one, assumedNodeOf(cluster, one.claim)]));
  const conflicts = ({ node }: NodeState): [reason: string, remedy: Remedy][] => {
    if (error !== undefined) return [[error.message, { type: "provideVolume", claim: error.claim }]];
    const found: [string, Remedy][] = [];
    for (const [claim, volume] of [...bound, ...group.volumes]) {
      const generation = volume && generationOf(volume);
      const member = generation && membershipIn(volume, pod);
      if (volume === undefined) found.push([VOLUME_MISSING, { type: "provideVolume", claim }]);
      else if (member && !mayHostMember(generation, member.ordinal, node))
        found.push([OTHER_MEMBER, { type: "useOwnNode", own: generation.members[member.ordinal]?.node }]);
      else if (!member && !nodeCanAccessVolume(volume, node))
        found.push([VOLUME_ELSEWHERE, { type: "moveVolume", claim, volume: volume.metadata.name }]);
    }
    for (const one of unbound) {
      const remedy: Remedy = { type: "provideVolume", claim: one.claim.metadata.name };
      const isElsewhere = (assumed.get(one) ?? node.metadata.name) !== node.metadata.name;
      if (isElsewhere || !canHaveVolumeOn(one, node)) found.push([NO_VOLUME, remedy]);
      else if (lacksCapacityOn(one, node)) found.push([NO_CAPACITY, remedy]);
    }
    return found;
  };
  return {
    reject(node) {
      const reasons = conflicts(node).map(([reason]) => reason);
      return reasons.length === 0 ? undefined : unresolvable("VolumeBinding", ...new Set(reasons));
    },
    remedies: (node) => conflicts(node).map(([, remedy]) => remedy),
  };
}
