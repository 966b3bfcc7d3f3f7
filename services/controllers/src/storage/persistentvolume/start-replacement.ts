import { posix } from "node:path";
import {
  CSI_NODE_ID_ANNOTATION,
  type Node,
  type PersistentVolume,
  type Pod,
  containersOf,
  controllerOf,
  isNodeReady,
  isPodTerminal,
  uniqueVolumeName,
} from "@trireme/api";
import type { ErrorReason } from "@trireme/base";
import {
  COPY_LABEL,
  LOCAL_PATH_PROVISIONER,
  type ReplaceRequest,
  type Replacement,
  activeReplacementOf,
  backupNodeOf,
  generationOf,
  homeOf,
  isDriverVolume,
  isImageName,
  isMountPod,
  isPinnedElsewhere,
  isReadOnlyFolder,
  isSavedDriverVolume,
  maxLossOf,
  projectOfImage,
  recordOf,
  savedFolderOf,
} from "@trireme/contracts";
import { conditionOfTaint, matchesNodeSelector, nodeCanAccessVolume, untoleratedTaint } from "@trireme/scheduling";
import { type ClaimObserved, PROVISIONED_BY } from "./claim-decision.ts";
import { copiesFor, failoverProblem } from "./failover-copy.ts";
import { roomProblem } from "./room.ts";

/** Bounds the record of a replacement. The node gets further images when their pods start. */
const MAX_IMAGES = 16;

export const nodeOfVolume = (volume: PersistentVolume): string => (isDriverVolume(volume) ? "" : homeOf(volume));
export const claimOf = ({ spec }: PersistentVolume): string => spec.claimRef?.name ?? "";

export function isAvailable({ node }: ClaimObserved, name: string): boolean {
  const found = node(name);
  return found !== undefined && isNodeReady(found);
}

/** Why a request cannot start or continue. */
export interface Refusal {
  readonly message: string;
  readonly reason?: ErrorReason | undefined;
}

export const refusal = (message: string, reason?: ErrorReason): Refusal => ({ message, reason });
export const isRefusal = (started: Replacement | Refusal): started is Refusal => !("phase" in started);
export const unavailable = (node: string): Refusal => refusal(`node "${node}" is not available`, "NodeUnavailable");

/** Returns the volumes of a request, starting with `first`. */
export function membersOf(
  observed: ClaimObserved,
  first: PersistentVolume,
  { others = [] }: ReplaceRequest,
): PersistentVolume[] | Refusal {
  const members = [first];
  for (const name of new Set(others.filter((one) => one !== claimOf(first)))) {
    const claim = observed.sibling?.(name)?.claim;
    const volume = observed.volumes.find(({ metadata }) => metadata.name === claim?.spec.volumeName);
    // A tenant can name any volume in a claim, so only the volume proves the binding.
    if (volume === undefined || volume.spec.claimRef?.uid !== claim?.metadata.uid)
      return refusal(`volume ${name} has no folder yet`);
    members.push(volume);
  }
  return members;
}

/** Returns the first phase of a request, or the reason for refusing it. `first` is the volume of the request's claim. */
export function startReplacement(
  observed: ClaimObserved,
  first: PersistentVolume,
  request: ReplaceRequest,
): Replacement | Refusal {
  const { id, source, ref } = request;
  const named = membersOf(observed, first, request);
  if (!Array.isArray(named)) return named;
  let members = named;
  if (source === "upload" && members.length > 1) return refusal("an import has one volume");
  const node = targetOf(observed, members, request);
  if (node === request.node && observed.node(node) === undefined)
    return refusal(`the cluster has no node "${node}"`, "UnknownNode");
  if (node === "" && isDriverVolume(first)) return refusal(`no ready node can mount volume ${claimOf(first)}`);
  const drivers = members.filter(isDriverVolume);
  const far = observed.node(node) && drivers.find((one) => !canMount(one, observed.node(node)!));
  if (far) return refusal(`node ${node} cannot mount volume ${claimOf(far)}`);
  const left = new Set(members.filter((one) => isPinnedElsewhere(one, node)).map(nodeOfVolume));
  const [from, second] = [...left].filter((name) => source === "move" || isAvailable(observed, name));
  if (second !== undefined)
    return refusal(`the volumes are on different nodes, ${from} and ${second}: name one at a time`);
  const arriving = members.filter((one) => isPinnedElsewhere(one, node));
  // A move leaves out the volumes that the target already reaches.
  if (source === "move") members = arriving;
  const copies = source === "snapshot" ? copiesFor(members, ref) : undefined;
  const images = observed.omitsImages ? [] : imagesToPrepare(usersOf(observed, arriving));
  const replacement: Replacement = {
    id,
    source,
    ref,
    node,
    from,
    ifEmpty: request.ifEmpty,
    ...(copies && {
      snapshots: copies.map((copy) => ({ id: copy.id, at: copy.at, bytes: copy.bytes })),
      isFromCopies: true,
    }),
    ...(request.isFailover === true && { isFailover: true }),
    ...(source === "move" && request.isHandOver && members.every(maxLossOf) && { isFromCopies: true }),
    ...(images.length > 0 && { images }),
    volumes: members.map(({ metadata }) => metadata.name),
    phase: "Checking",
    revision: Number(observed.claim.metadata.resourceVersion ?? 0),
    since: observed.now ?? 0,
  };
  const ofNode = nodeProblem(observed, replacement);
  if (ofNode !== undefined) return ofNode;
  const problem =
    members.map((one) => volumeProblem(observed, one, replacement)).find(Boolean) ??
    failoverProblem(members, replacement, (name) => isAvailable(observed, name)) ??
    podProblem(observed, members) ??
    placementProblem(observed, members, node) ??
    roomProblem(observed, replacement);
  if (problem !== undefined) return refusal(problem);
  if (members[0] === first) return replacement;
  if (members.length === 0 && nodeOfVolume(first) === node)
    return { ...replacement, phase: "Done", message: `already on node ${node}` };
  if (isDriverVolume(first))
    return refusal(`volume ${claimOf(first)} follows its pods, and needs no move to a node`, "NoMoveNeeded");
  if (first.spec.nodeAffinity === undefined)
    return refusal(`volume ${claimOf(first)} is a folder that all nodes share, and needs no move`, "NoMoveNeeded");
  return refusal(`node ${node} already has volume ${claimOf(first)}: name a volume that is on another node`);
}

/** Leaves out an image that must not be pulled, since a third party could own its name in a registry. */
function imagesToPrepare(pods: readonly Pod[]): string[] {
  const images = pods
    .flatMap((pod) => containersOf(pod))
    .flatMap(({ image = "", imagePullPolicy }) => (imagePullPolicy !== "Never" || projectOfImage(image) ? image : []));
  return [...new Set(images.filter((image) => isImageName(image)))].slice(0, MAX_IMAGES);
}

function canMount(volume: PersistentVolume, node: Node): boolean {
  const { csi } = volume.spec;
  const hasDriver = !csi || node.metadata.annotations?.[CSI_NODE_ID_ANNOTATION]?.includes(`"${csi.driver}":`) === true;
  return hasDriver && nodeCanAccessVolume(volume, node);
}

/** Returns a ready node that can mount all driver volumes. Prefers the node of their pods, then of their backups. */
export function mountNodeOf(observed: ClaimObserved, members: readonly PersistentVolume[]): string | undefined {
  const used = usersOf(observed, members).flatMap(({ spec }) => spec.nodeName ?? []);
  const others = (observed.nodes?.() ?? []).flatMap(({ metadata, spec }) => (spec?.unschedulable ? [] : metadata.name));
  return [...used.toSorted(), ...members.flatMap((one) => backupNodeOf(one) ?? []), ...others.toSorted()].find(
    (name) => isAvailable(observed, name) && members.every((one) => canMount(one, observed.node(name)!)),
  );
}

function targetOf(observed: ClaimObserved, members: readonly PersistentVolume[], request: ReplaceRequest): string {
  const { pods } = observed;
  const folders = members.filter((one) => !isDriverVolume(one));
  const folder = folders.find(({ spec }) => spec.nodeAffinity !== undefined) ?? folders[0];
  const present = folder ? nodeOfVolume(folder) : (mountNodeOf(observed, members) ?? "");
  if (request.source === "upload") return pods.find(({ metadata }) => metadata.uid === request.id)?.spec.nodeName ?? "";
  if (request.source !== "kept") return request.node ?? present;
  const kept = recordOf(members[0]!).copies?.kept;
  return kept !== undefined && kept.id === request.ref ? kept.node : present;
}

/** Returns why a node of the replacement cannot do its part. */
export function nodeProblem(observed: ClaimObserved, { node, from = node }: Replacement): Refusal | undefined {
  for (const name of [node, from]) {
    if (!isAvailable(observed, name)) return unavailable(name);
  }
  return undefined;
}

function volumeProblem(observed: ClaimObserved, volume: PersistentVolume, next: Replacement): string | undefined {
  const { metadata, spec } = volume;
  const subject = `volume ${claimOf(volume)}`;
  if (observed.volumes.some((one) => activeReplacementOf(one)?.volumes.includes(metadata.name)))
    return `${subject} is busy with another restore, import or move`;
  const isMove = next.source === "move" || next.source === "class";
  if (isMove && recordOf(volume).isTorn) return `${subject} is incomplete: restore it`;
  if (next.source === "class" && generationOf(volume)) return `${subject} has standbys, which need its present class`;
  if (isDriverVolume(volume)) return driverProblem(observed, volume, next);
  const leaves = isPinnedElsewhere(volume, next.node);
  if (leaves && next.source === "upload") return `${subject} is not on the node of the pod that receives the data`;
  const borrower = observed.volumes.find(
    (one) => spec.local && one.spec.hostPath?.path === spec.local.path && one.status?.phase !== "Released",
  );
  if (borrower && (isMove || (leaves && next.from !== undefined)))
    return `${subject} stays on its node while project ${borrower.spec.claimRef?.namespace} uses it as ${claimOf(borrower)}`;
  if (metadata.annotations?.[PROVISIONED_BY] === LOCAL_PATH_PROVISIONER) return undefined;
  if ((spec.hostPath ?? spec.local) === undefined) return `${subject} is not a folder of a node`;
  if (isMove || (leaves && next.from !== undefined))
    return `${subject} is a folder of a machine, and stays there unless the machine is lost`;
  if (isReadOnlyFolder(volume) && !leaves) return `${subject} is read-only: change the folder on its machine`;
  const isSaved = next.source !== "snapshot" || savedFolderOf(volume) !== undefined;
  return isSaved ? undefined : `${subject} is read-only or excluded from backups`;
}

function driverProblem({ volumes }: ClaimObserved, volume: PersistentVolume, next: Replacement): string | undefined {
  const subject = `volume ${claimOf(volume)}`;
  const { accessModes, csi, nfs } = volume.spec;
  const isReadOnly = (csi ?? nfs)?.readOnly || accessModes?.join() === "ReadOnlyMany";
  if (isReadOnly && next.source !== "class") return `${subject} is read-only`;
  if (next.source === "snapshot" && !isSavedDriverVolume(volume)) return `${subject} is excluded from backups`;
  // The pods of the other claim would keep running, and its files would be replaced too.
  const other = volumes.find((one) => one !== volume && one.status?.phase === "Bound" && sharesFiles(one, volume));
  return other && `${subject} shares its files with the PersistentVolume ${other.metadata.name}`;
}

function sharesFiles({ spec: a }: PersistentVolume, { spec: b }: PersistentVolume): boolean {
  if (a.csi && b.csi) return uniqueVolumeName(a.csi) === uniqueVolumeName(b.csi);
  if (!a.nfs || a.nfs.server !== b.nfs?.server) return false;
  const [outer, inner] = [a.nfs, b.nfs].map(({ path }) => posix.join(path, "/")).toSorted();
  return inner!.startsWith(outer!);
}

/** Returns the pods that may have one of the volumes mounted, except for mount pods. */
export function usersOf(observed: ClaimObserved, members: readonly PersistentVolume[]): Pod[] {
  return podsOf(observed, members).filter((pod) => !members.some((one) => isMountPod(pod, one)));
}

function podsOf({ claim, pods, sibling }: ClaimObserved, members: readonly PersistentVolume[]) {
  const all = members
    .map(claimOf)
    .flatMap((name) => (name === claim.metadata.name ? pods : (sibling?.(name)?.pods ?? [])));
  return [...new Set(all)].filter((pod) => !isPodTerminal(pod));
}

/** Returns an error if stopping the pods would end one for good, or if one cannot be stopped. */
export function podProblem(observed: ClaimObserved, members: readonly PersistentVolume[]): string | undefined {
  const lost = podsOf(observed, members.filter(isDriverVolume)).find(
    ({ spec }) => !isAvailable(observed, spec.nodeName ?? ""),
  );
  if (lost) return `pod ${lost.metadata.name} may still write on node ${lost.spec.nodeName}, which is not ready`;
  const alone = usersOf(observed, members).filter(
    (pod) => !controllerOf(pod) && !pod.metadata.deletionTimestamp && !pod.metadata.labels?.[COPY_LABEL],
  );
  if (alone.length === 0) return undefined;
  const command = `tri delete pod -p ${observed.claim.metadata.namespace} ${alone.map(({ metadata }) => metadata.name).join(" ")}`;
  return `no controller would restart these pods; delete them first: ${command}`;
}

/** Returns an error if a running pod could not start again on the node that has the volumes afterwards. */
function placementProblem(
  observed: ClaimObserved,
  members: readonly PersistentVolume[],
  name: string,
): string | undefined {
  const node = observed.node(name)!;
  const pinned = members.filter((one) => one.spec.nodeAffinity !== undefined && !isDriverVolume(one));
  for (const pod of usersOf(observed, pinned).filter(({ spec }) => isAvailable(observed, spec.nodeName ?? ""))) {
    if (pod.metadata.labels?.[COPY_LABEL]) continue;
    const subject = `pod ${pod.metadata.name} could not start on node ${name}`;
    if (node.spec?.unschedulable) return `${subject}, which is cordoned: tri node uncordon ${name}`;
    const taint = untoleratedTaint(node.spec?.taints, pod.spec.tolerations, ["NoSchedule", "NoExecute"]);
    const condition = taint && conditionOfTaint(taint);
    if (condition !== undefined) return `${subject}, which takes no new pods (${condition})`;
    if (taint !== undefined) return `${subject}, which has the taint ${taint.key}`;
    if (!matchesNodeSelector(pod, node)) return `${subject}: change its node selector or affinity first`;
  }
  return undefined;
}
