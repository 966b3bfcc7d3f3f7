import {
  type CSIDriver,
  type CSIStorageCapacity,
  HOSTNAME_LABEL,
  NO_PROVISIONER,
  type Node,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  SELECTED_NODE,
  type StorageClass,
  type Volume,
  controllerOf,
  labelSelectorMatches,
  parseQuantity,
} from "@trireme/api";
import {
  FENCING,
  LOCAL_PATH_PROVISIONER,
  LOCAL_PATH_ROOT,
  UPLOAD_FOR,
  fencedPodsOf,
  generationProblem,
  isMountPod,
  isNodeLocal,
  isOnAllNodes,
  isSingleWriter,
  isUnfenceable,
  volumeBlockedReason,
} from "@trireme/contracts";
import { matchesNodeSelector, matchesTerm } from "./node-affinity.ts";
import type { ClusterView } from "./cluster-view.ts";

/** Scheduling constraints imposed by a pod's PVCs. */
export interface VolumeNeeds {
  /** Why the pod cannot be scheduled on any node, in Kubernetes' wording. If set, the other fields are empty. */
  readonly error?: { readonly claim: string; readonly message: string };
  /** The volume of each bound claim, by the claim's name. Undefined if the volume does not exist. */
  readonly bound: ReadonlyMap<string, PersistentVolume | undefined>;
  /** Unbound claims whose class binds volumes when the first consumer is scheduled. */
  readonly unbound: readonly UnboundClaim[];
  /** Names of the claims with access mode ReadWriteOncePod. */
  readonly exclusive: readonly string[];
}

/** An unbound claim with volumeBindingMode WaitForFirstConsumer. */
interface UnboundClaim {
  readonly claim: PersistentVolumeClaim;
  readonly storageClass: StorageClass;
  /** Existing volumes that match the claim. */
  readonly candidates: readonly PersistentVolume[];
  /** The reported capacities that suffice for the claim. Undefined if its driver reports none. */
  readonly capacities: readonly CSIStorageCapacity[] | undefined;
}

/** Returns the names of the claims in a pod's volumes, in order. */
export function claimNamesOf(pod: Pod): string[] {
  return (pod.spec.volumes ?? []).flatMap((volume) => claimNameOf(pod, volume) ?? []);
}

/** Returns those of the volumes that are bound to a claim of the pod. */
export function boundVolumesOf(pod: Pod, volumes: readonly PersistentVolume[]): PersistentVolume[] {
  const claims = claimNamesOf(pod);
  return volumes.filter(
    ({ spec: { claimRef }, status }) =>
      status?.phase === "Bound" &&
      claimRef?.namespace === pod.metadata.namespace &&
      claims.includes(claimRef?.name ?? ""),
  );
}

/** Returns the volumes that a container of the pod mounts for writing. */
export function writableVolumesOf({ spec }: Pod): Volume[] {
  const containers = [...spec.containers, ...(spec.initContainers ?? []), ...(spec.ephemeralContainers ?? [])];
  const mounts = containers.flatMap(({ volumeMounts = [] }) => volumeMounts.filter(({ readOnly }) => !readOnly));
  return (spec.volumes ?? []).filter(
    (one) => !one.persistentVolumeClaim?.readOnly && mounts.some(({ name }) => name === one.name),
  );
}

/** Returns the claim that a volume mounts. That of a generic ephemeral volume is named after pod and volume. */
export function claimNameOf({ metadata }: Pod, volume: Volume): string | undefined {
  return volume.ephemeral === undefined ? volume.persistentVolumeClaim?.claimName : `${metadata.name}-${volume.name}`;
}

/** Whether the name is that of the claim of one of the pod's generic ephemeral volumes. */
export function isEphemeralClaim(pod: Pod, name: string): boolean {
  return (pod.spec.volumes ?? []).some((volume) => volume.ephemeral !== undefined && claimNameOf(pod, volume) === name);
}

/** Returns an error if an ephemeral volume of the pod would mount a claim that only happens to have its name. */
export function foreignClaimProblem(pod: Pod, claim: PersistentVolumeClaim): string | undefined {
  const { name, namespace } = claim.metadata;
  if (!isEphemeralClaim(pod, name) || controllerOf(claim)?.uid === pod.metadata.uid) return undefined;
  return `PVC ${namespace}/${name} was not created for pod ${namespace}/${pod.metadata.name} (pod is not owner)`;
}

/** Whether one of a pod's claims names its volume, but the caches do not show both sides of that binding yet. */
export function awaitsBinding(pod: Pod, storage: ClusterView): boolean {
  return claimNamesOf(pod).some((name) => {
    const claim = storage.claim(pod.metadata.namespace ?? "", name);
    if (!claim?.spec.volumeName || claim.status?.phase === "Lost") return false;
    return !isBound(claim) || storage.volume(claim.spec.volumeName) === undefined;
  });
}

/** Returns the scheduling constraints imposed by a pod's PVCs. */
export function volumeNeeds(pod: Pod, storage: ClusterView): VolumeNeeds {
  const bound = new Map<string, PersistentVolume | undefined>();
  const unbound: UnboundClaim[] = [];
  const exclusive: string[] = [];
  for (const name of new Set(claimNamesOf(pod))) {
    const failed = (message: string): VolumeNeeds => ({
      error: { claim: name, message },
      bound: new Map(),
      unbound: [],
      exclusive: [],
    });
    const claim = storage.claim(pod.metadata.namespace ?? "", name);
    if (claim === undefined && isEphemeralClaim(pod, name)) {
      return failed(`waiting for ephemeral volume controller to create the persistentvolumeclaim "${name}"`);
    }
    if (claim === undefined) return failed(`persistentvolumeclaim "${name}" not found`);
    const foreign = foreignClaimProblem(pod, claim);
    if (foreign !== undefined) return failed(foreign);
    if (claim.metadata.deletionTimestamp !== undefined) {
      return failed(`persistentvolumeclaim "${name}" is being deleted`);
    }
    if (claim.status?.phase === "Lost") {
      return failed(
        `persistentvolumeclaim "${name}" bound to non-existent persistentvolume "${claim.spec.volumeName}"`,
      );
    }
    const isUpload = pod.metadata.annotations?.[UPLOAD_FOR] === name;
    if (claim.spec.accessModes?.includes("ReadWriteOncePod") && !isUpload) exclusive.push(name);
    if (isBound(claim)) {
      const volume = storage.volume(claim.spec.volumeName ?? "");
      // The volume may be on another node afterwards.
      const blocked =
        volume &&
        !isUpload &&
        !isMountPod(pod, volume) &&
        (volumeBlockedReason(volume) ?? generationProblem(volume, pod));
      if (blocked) return failed(`persistentvolumeclaim "${name}" is not ready: ${blocked}`);
      bound.set(name, volume);
      continue;
    }
    const storageClass = storage.storageClass(claim.spec.storageClassName ?? "");
    if (storageClass?.volumeBindingMode !== "WaitForFirstConsumer" || claim.spec.volumeName) {
      return failed("pod has unbound immediate PersistentVolumeClaims");
    }
    const candidates = storage.volumes().filter((one) => volumeSuits(claim, one));
    const capacities = storage.driver(storageClass.provisioner)?.spec.storageCapacity
      ? storage.capacities().filter((one) => capacitySuits(claim, one))
      : undefined;
    unbound.push({ claim, storageClass, candidates, capacities });
  }
  return { bound, unbound, exclusive };
}

/** Annotation on a claim whose binding is complete: claim and volume reference each other. */
export const BIND_COMPLETED = "pv.kubernetes.io/bind-completed";

export function isBound({ metadata, spec, status }: PersistentVolumeClaim): boolean {
  return Boolean(spec.volumeName) && (status?.phase === "Bound" || metadata.annotations?.[BIND_COMPLETED] === "yes");
}

/** Whether a volume's node affinity allows the node. */
export function nodeCanAccessVolume({ spec }: PersistentVolume, node: Node): boolean {
  const required = spec.nodeAffinity?.required;
  return required === undefined || required.nodeSelectorTerms.some((term) => matchesTerm(term, node));
}

/** Whether an unbound claim can bind to an existing volume, or be dynamically provisioned, on the node. */
export function canHaveVolumeOn({ claim, storageClass, candidates }: UnboundClaim, node: Node): boolean {
  const selected = claim.metadata.annotations?.[SELECTED_NODE];
  if (selected !== undefined) return selected === node.metadata.name;
  return candidates.some((one) => nodeCanAccessVolume(one, node)) || canProvisionOn(storageClass, node);
}

/** Whether the claim needs a new volume on the node, for which its driver reports no room. */
export function lacksCapacityOn({ claim, candidates, capacities }: UnboundClaim, node: Node): boolean {
  // Once provisioning has begun, the reported capacity may already exclude this volume.
  if (capacities === undefined || claim.metadata.annotations?.[SELECTED_NODE] !== undefined) return false;
  if (candidates.some((one) => nodeCanAccessVolume(one, node))) return false;
  return !capacities.some(({ nodeTopology }) => labelSelectorMatches(nodeTopology, node.metadata.labels));
}

function capacitySuits({ spec }: PersistentVolumeClaim, one: CSIStorageCapacity): boolean {
  const storage = one.maximumVolumeSize ?? one.capacity ?? "0";
  return (
    one.storageClassName === spec.storageClassName && storageOf({ storage }) >= storageOf(spec.resources?.requests)
  );
}

/** Whether a storage class can provision volumes on the node. */
export function canProvisionOn({ provisioner, allowedTopologies = [] }: StorageClass, node: Node): boolean {
  if (provisioner === NO_PROVISIONER) return false;
  if (provisioner === LOCAL_PATH_PROVISIONER && !node.metadata.annotations?.[LOCAL_PATH_ROOT]) return false;
  if (allowedTopologies.length === 0) return true;
  const labels = node.metadata.labels ?? {};
  return allowedTopologies.some(({ matchLabelExpressions = [] }) =>
    matchLabelExpressions.every(({ key, values }) => Object.hasOwn(labels, key) && values.includes(labels[key]!)),
  );
}

/** Whether a volume matches an unbound claim, like Kubernetes' findMatchingVolume but ignoring node affinity. */
export function volumeSuits(claim: PersistentVolumeClaim, volume: PersistentVolume): boolean {
  const { spec, status, metadata } = volume;
  if (spec.claimRef !== undefined || status?.phase !== "Available" || metadata.deletionTimestamp !== undefined) {
    return false;
  }
  if ((spec.storageClassName ?? "") !== (claim.spec.storageClassName ?? "")) return false;
  if ((spec.volumeAttributesClassName ?? "") !== (claim.spec.volumeAttributesClassName ?? "")) return false;
  if (claim.spec.selector !== undefined && !labelSelectorMatches(claim.spec.selector, metadata.labels)) return false;
  return volumeSatisfies(claim, volume);
}

/** Whether a volume satisfies a claim's volume mode, access modes and capacity, regardless of its binding. */
export function volumeSatisfies({ spec: claim }: PersistentVolumeClaim, { spec }: PersistentVolume): boolean {
  if ((spec.volumeMode ?? "Filesystem") !== (claim.volumeMode ?? "Filesystem")) return false;
  if (!(claim.accessModes ?? []).every((mode) => spec.accessModes?.includes(mode))) return false;
  return storageOf(spec.capacity) >= storageOf(claim.resources?.requests);
}

/** Returns the `storage` quantity in nano-units (bytes * 1e9), for exact comparison. */
export function storageOf(amounts: Readonly<Record<string, string>> | undefined): bigint {
  return parseQuantity(amounts?.["storage"] ?? "0").nanos;
}

/** Returns the hostname label, by which local volumes select their node. */
export function hostnameOf({ metadata }: Node): string {
  return metadata.labels?.[HOSTNAME_LABEL] ?? metadata.name;
}

/** What happens to a pod that is evicted from an unreachable node. */
export type Failover =
  /** No other node can run it. */
  | "pinned"
  /** Its controller, if it has one, replaces it at once. */
  | "replaced"
  /** It is replaced once its volumes are detached, which revokes the node's access. */
  | "detach"
  /** It is replaced once its node has killed it. */
  | "watchdog"
  /** It is replaced only after an administrator has confirmed that the node is off. */
  | "manual";

interface FailoverFacts {
  /** The volumes of the pod's bound claims. */
  readonly volumes: readonly PersistentVolume[];
  readonly drivers: readonly CSIDriver[];
  readonly nodes: readonly Node[];
}

/** Classifies a pod that is bound to a node. Ignores tolerations, and the health and capacity of the other nodes. */
export function failoverOf(pod: Pod, { volumes, drivers, nodes }: FailoverFacts): Failover {
  const own = nodes.find(({ metadata }) => metadata.name === pod.spec.nodeName);
  const suits = (node: Node): boolean =>
    node !== own && matchesNodeSelector(pod, node) && volumes.every((volume) => nodeCanAccessVolume(volume, node));
  if (volumes.some((one) => isNodeLocal(one) && !isOnAllNodes(one)) || !nodes.some(suits)) return "pinned";
  if (volumes.some((volume) => isUnfenceable(volume, drivers))) return "manual";
  if (own !== undefined && fencedPodsOf(own).includes(pod.metadata.uid ?? "")) return "watchdog";
  if (!volumes.some(isSingleWriter)) return controllerOf(pod)?.kind === "StatefulSet" ? "manual" : "replaced";
  // "true" requires the end of the processes, which a detach does not guarantee. A host path would stay behind.
  const hasChosen = pod.metadata.annotations?.[FENCING] !== undefined;
  return hasChosen || writableVolumesOf(pod).some(({ hostPath }) => hostPath) ? "manual" : "detach";
}

/** Groups bound volumes that are connected through the pods that mount them. */
export function groupByPods(volumes: readonly PersistentVolume[], pods: readonly Pod[]): PersistentVolume[][] {
  let groups = volumes.map((volume) => [volume]);
  for (const pod of pods) {
    const used = groups.filter((group) => boundVolumesOf(pod, group).length > 0);
    if (used.length > 1) groups = [...groups.filter((group) => !used.includes(group)), used.flat()];
  }
  return groups;
}
