import {
  type OwnerReference,
  PODS,
  type PersistentVolumeClaim,
  type Pod,
  STATEFULSETS,
  type StatefulSet,
  type Volume,
} from "@trireme/api";
import { canonical } from "../../shared/canonical.ts";
import { controllerReference } from "../../shared/ownership.ts";

/** Returns a pod's PVCs. They are named `<template>-<set>-<ordinal>`, so a recreated pod reuses them. */
export function claimsOf(set: StatefulSet, ordinal: number): PersistentVolumeClaim[] {
  const isOwned = set.spec.persistentVolumeClaimRetentionPolicy?.whenDeleted === "Delete";
  return (set.spec.volumeClaimTemplates ?? []).map(({ metadata, spec }) => {
    const { labels, annotations } = metadata;
    return {
      apiVersion: "v1",
      kind: "PersistentVolumeClaim",
      metadata: {
        name: claimName(set, metadata.name, ordinal),
        namespace: set.metadata.namespace ?? "",
        labels: { ...labels, ...set.spec.selector.matchLabels },
        ...(annotations === undefined ? {} : { annotations }),
        ...(isOwned ? { ownerReferences: [controllerReference(STATEFULSETS, set)] } : {}),
      },
      spec,
    };
  });
}

/** Returns the volumes of a pod. Claims replace volumes of the same name in the pod template. */
export function volumesOf(set: StatefulSet, volumes: readonly Volume[], ordinal: number): Volume[] {
  const templates = set.spec.volumeClaimTemplates ?? [];
  const names = new Set(templates.map(({ metadata }) => metadata.name));
  return [
    ...templates.map(({ metadata: { name } }) => ({
      name,
      persistentVolumeClaim: { claimName: claimName(set, name, ordinal) },
    })),
    ...volumes.filter(({ name }) => !names.has(name)),
  ];
}

function claimName({ metadata }: StatefulSet, template: string, ordinal: number): string {
  return `${template}-${metadata.name}-${ordinal}`;
}

/**
 * Returns the owner references that persistentVolumeClaimRetentionPolicy requires on a claim, or undefined if they are
 * up to date. The claim is garbage collected with its owner: either the set or a pod removed by scale-down.
 */
export function ownersOf(
  set: StatefulSet,
  pod: Pod,
  isScaledDown: boolean,
  claim: PersistentVolumeClaim,
): OwnerReference[] | undefined {
  const { whenDeleted = "Retain", whenScaled = "Retain" } = set.spec.persistentVolumeClaimRetentionPolicy ?? {};
  const byPod = isScaledDown && whenScaled === "Delete";
  const present = claim.metadata.ownerReferences ?? [];
  const isOurs = ({ kind, name }: OwnerReference): boolean =>
    (kind === STATEFULSETS.kind && name === set.metadata.name) || (kind === "Pod" && name === pod.metadata.name);
  const desired: OwnerReference[] = [];
  // The policy does not apply to a claim that another controller manages.
  if (!present.some((one) => one.controller === true && !isOurs(one))) {
    if (byPod) desired.push(controllerReference(PODS, pod));
    else if (whenDeleted === "Delete") desired.push(controllerReference(STATEFULSETS, set));
  }
  if (canonical(present.filter(isOurs)) === canonical(desired)) return undefined;
  return [...present.filter((one) => !isOurs(one)), ...desired];
}

/** Whether a claim is being deleted, or will be because a scale-down made an earlier pod with this name its owner. */
export function isCondemned({ metadata }: PersistentVolumeClaim, podName: string): boolean {
  const { deletionTimestamp, ownerReferences = [] } = metadata;
  const [owner, ...others] = ownerReferences;
  return deletionTimestamp !== undefined || (owner?.kind === "Pod" && owner.name === podName && others.length === 0);
}

/** Whether a claim is named after one of the set's templates. */
export function isClaimOf(set: StatefulSet, { metadata: { name } }: PersistentVolumeClaim): boolean {
  const ordinal = Number(name.slice(name.lastIndexOf("-") + 1));
  return (set.spec.volumeClaimTemplates ?? []).some(({ metadata }) => claimName(set, metadata.name, ordinal) === name);
}
