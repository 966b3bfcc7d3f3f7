/**
 * A move to another StorageClass. A temporary claim provisions the target, a replacement of both volumes fills it, and
 * one write of the claim switches to it. Pure.
 */
import {
  type PersistentVolume,
  type PersistentVolumeClaim,
  SELECTED_NODE,
  controllerOf,
  isMultiNode,
  isPodTerminal,
  jsonEqual,
  mayRebind,
  parseTime,
} from "@trireme/api";
import {
  BACKUP_FOLDER,
  BACKUP_NODE,
  LOCAL_PATH_PROVISIONER,
  type ReplaceRequest,
  type Replacement,
  VOLUME_ANNOTATIONS,
  VOLUME_HAS_DATA,
  hasReadWriteMany,
  isDriverVolume,
  recordOf,
  replaceRequestOf,
  replacementOf,
  withCopies,
  withRecord,
} from "@trireme/contracts";
import { canProvisionOn, isBound, storageOf } from "@trireme/scheduling";
import {
  type ClaimAction,
  type ClaimObserved,
  PROVISIONED_BY,
  ownedBy,
  withAnnotations,
  withProvisioner,
} from "./claim-decision.ts";
import { type Refusal, claimOf, isRefusal, refusal, startReplacement, usersOf } from "./start-replacement.ts";

const PREFIX = "tri-move-";
const PROVISION_TIMEOUT_MS = 5 * 60_000;

const sizeOf = ({ spec }: PersistentVolumeClaim) => storageOf(spec.resources?.requests);

/** Returns the access modes of a claim after its move. Only a shareable claim gets those that its target allows. */
function modesAfter({ metadata, spec }: PersistentVolumeClaim, isTargetShared: boolean): string[] {
  if (metadata.annotations?.[VOLUME_ANNOTATIONS.shareable] !== "true") return spec.accessModes ?? [];
  return [isTargetShared ? "ReadWriteMany" : "ReadWriteOnce"];
}

/** Returns the name of the temporary claim, if the claim has a request for another class. */
export function targetClaimOf(claim: PersistentVolumeClaim): string | undefined {
  const request = replaceRequestOf(claim);
  if (request?.source !== "class") return undefined;
  return `${PREFIX}${request.id.replaceAll(".", "-").slice(0, 36)}-${claim.metadata.uid?.slice(0, 8)}`;
}

/** Whether the claim is the temporary claim of a move that has ended, or has already taken over its volume. */
export function isSpentTarget({ claim, sibling, volumes }: ClaimObserved): boolean {
  const owner = controllerOf(claim);
  if (owner?.kind !== "PersistentVolumeClaim" || !claim.metadata.name.startsWith(PREFIX)) return false;
  const moved = sibling?.(owner.name)?.claim;
  if (moved === undefined || targetClaimOf(moved) !== claim.metadata.name) return true;
  return volumes.some(
    ({ metadata, spec }) => metadata.name === claim.spec.volumeName && spec.claimRef?.uid === owner.uid,
  );
}

/** Like {@link startReplacement}, but returns actions while the target is provisioned. */
export function startClassMove(
  observed: ClaimObserved,
  volume: PersistentVolume,
  { id, ref = "" }: ReplaceRequest,
): Replacement | ClaimAction[] | Refusal {
  const { claim, classes, now = 0 } = observed;
  const storageClass = classes.find(({ metadata }) => metadata.name === ref);
  if (storageClass === undefined) return refusal(`the cluster has no StorageClass "${ref}"`, "UnknownClass");
  const alone = startReplacement(observed, volume, { id, source: "class", ref });
  if (isRefusal(alone)) return alone;
  const { accessModes: present = [], resources = {} } = claim.spec;
  const accessModes = modesAfter(claim, hasReadWriteMany(storageClass));
  if (volume.spec.storageClassName === ref && jsonEqual(accessModes, present))
    return { ...alone, phase: "Done", message: `already of the class ${ref}` };
  // Pods on several nodes may have other volumes there, and could then not follow this one.
  const nodes = new Set(usersOf(observed, [volume]).map(({ spec }) => spec.nodeName));
  if (isMultiNode(present) && !isMultiNode(accessModes) && nodes.size > 1)
    return refusal(
      `volume ${claimOf(volume)} is in use on several nodes, which the class ${ref} does not support: stop its services`,
    );
  if (storageClass.provisioner === LOCAL_PATH_PROVISIONER && isMultiNode(accessModes))
    return refusal(`volume ${claimOf(volume)} is shared between nodes, which the class ${ref} does not support`);
  if (!canProvisionOn(storageClass, observed.node(alone.node)!))
    return refusal(`the class ${ref} cannot create a volume on node ${alone.node}`);
  const name = targetClaimOf(claim)!;
  const target = observed.sibling?.(name)?.claim;
  if (target === undefined) {
    const metadata = { ...ownedBy(claim, name), annotations: { [SELECTED_NODE]: alone.node } };
    const spec = { accessModes, resources, storageClassName: ref };
    return [{ type: "create", object: { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata, spec } }];
  }
  // A tenant can create a claim of that name, and quotas charge only the moved claim afterwards.
  if (sizeOf(target) !== sizeOf(claim))
    return refusal(`the size of volume ${name} differs from that of ${claimOf(volume)}`);
  // The cache of volumes can lag behind that of claims.
  if (isBound(target) && observed.volumes.some(({ spec }) => spec.claimRef?.uid === target.metadata.uid))
    return startReplacement(observed, volume, { id, source: "class", ref, others: [name] });
  const isLate = now - (parseTime(target.metadata.creationTimestamp ?? "") ?? now) > PROVISION_TIMEOUT_MS;
  if (!isLate) return [];
  return refusal(`the class ${ref} has not created a volume: see \`tri events -p ${claim.metadata.namespace}\``);
}

/** Returns the next write of the switch, or the reason why the claim stays on its volume. */
export function rebind(
  observed: ClaimObserved,
  volume: PersistentVolume,
  current: Replacement,
): ClaimAction[] | string {
  const { claim, pods, sibling, volumes } = observed;
  const volumeName = current.volumes[1]!;
  const storageClassName = current.ref!;
  const target = volumes.find(({ metadata }) => metadata.name === volumeName);
  if (target?.status?.phase !== "Bound" || target.metadata.deletionTimestamp) return "the new volume was deleted";
  if (replacementOf(target)?.id !== current.id || target.spec.storageClassName !== storageClassName)
    return "the new volume was changed";
  // Stop the pods before rebinding: unmounting and detaching find a pod's volume through its claim.
  const users = [...pods, ...(sibling?.(claimOf(target))?.pods ?? [])].filter((pod) => !isPodTerminal(pod));
  if (users.length > 0) return users.flatMap((pod) => (pod.metadata.deletionTimestamp ? [] : { type: "stopPod", pod }));
  if (!mayRebind(claim.status, volumeName, storageClassName)) return [];
  const accessModes = modesAfter(claim, target.spec.accessModes?.includes("ReadWriteMany") ?? false);
  if (target.spec.claimRef?.uid === claim.metadata.uid) {
    const provisioner = isDriverVolume(target) ? target.metadata.annotations?.[PROVISIONED_BY] : undefined;
    const spec = { ...claim.spec, volumeName, storageClassName, accessModes };
    return [{ type: "writeClaim", claim: withProvisioner({ ...claim, spec }, provisioner) }];
  }
  // A tenant can expand or replace the temporary claim during the move.
  const holder = sibling?.(claimOf(target))?.claim;
  if (holder === undefined || holder.metadata.uid !== target.spec.claimRef?.uid || sizeOf(holder) !== sizeOf(claim))
    return "a volume was resized or deleted during the move";
  // A release during the move may have given the claim a single writer, which a shared volume would not fence.
  if (!jsonEqual(holder.spec.accessModes, accessModes)) return "the writers of the volume changed during the move";
  if (replacementOf(target)?.phase !== "Done") {
    const done = withRecord(target, { operation: { ...current, volumes: [volumeName], phase: "Done" } });
    return [{ type: "writeRecord", volume: withCopies(done, { snapshots: recordOf(volume).copies?.snapshots }) }];
  }
  const handed = withAnnotations(target, {
    [VOLUME_HAS_DATA]: "true",
    [BACKUP_FOLDER]: volume.metadata.annotations?.[BACKUP_FOLDER],
    [BACKUP_NODE]: isDriverVolume(target) ? current.node : undefined,
  });
  return [{ type: "writeVolume", volume: { ...handed, spec: { ...target.spec, claimRef: volume.spec.claimRef! } } }];
}
