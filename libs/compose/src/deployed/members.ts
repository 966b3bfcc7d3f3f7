/** The objects of a project in a cluster. */
import { type KubeObject, type Secret, type StatefulSet, claimsOf, podSpecOf } from "@trireme/api";
import {
  COMPOSE_MANAGER,
  MANIFEST_MANAGER,
  MANIFEST_SERVICE,
  NAME_LABEL,
  NEVER_PRUNED,
  PART_OF_LABEL,
  SECRET_LABEL,
  VERSION_OF,
  VOLUME_ANNOTATIONS,
  isReleased,
} from "@trireme/contracts";
import type { StoredSecret } from "../load/stored-secrets.ts";

export interface Member {
  readonly resource: { readonly kind: string };
  readonly object: KubeObject;
}

/** Selects the objects with the label of a project, except for Secrets that `tri secret set` has taken over. */
export const memberSelector = (project: string): string => `${PART_OF_LABEL}=${project},!${SECRET_LABEL}`;

/** Describes `all` Secrets of a namespace, of which the metadata suffices. `managed` are those with {@link SECRET_LABEL}. */
export function storedSecretsOf(all: readonly KubeObject[], managed: readonly Secret[]): StoredSecret[] {
  return all.map(({ metadata: { name } }) => ({
    name,
    data: managed.find(({ metadata }) => metadata.name === name)?.data,
  }));
}

/** Returns the members that came from the compose file and have since been removed from it. */
export function orphansOf<T extends Member>(
  members: readonly T[],
  desired: readonly KubeObject[],
  inactive: readonly string[],
): T[] {
  // Volumes, configs and secrets belong to no service. Keep them while an inactive service refers to them.
  const objects = members.map(({ object }) => object);
  const kept = usedBy(objects, (name) => inactive.includes(name));
  const isWanted = (one: Member): boolean =>
    isAmong(one, desired) || isExternalVolume(one, desired) || isManifest(one) || isNeverPruned(one);
  return members.filter((one) => isConverted(one) && !isWanted(one) && !kept.includes(one.object) && !isVersion(one));
}

export const idOf = ({ kind, metadata }: KubeObject): string => `${kind}/${metadata.name}`;

export const ownerOf = ({ metadata }: KubeObject): string | undefined =>
  metadata.annotations?.[MANIFEST_SERVICE] ?? metadata.labels?.[NAME_LABEL];

/** Whether a project releases an object from a manifest, and not from a compose file. */
export const isFromManifest = ({ metadata }: KubeObject): boolean =>
  metadata.annotations?.[MANIFEST_SERVICE] !== undefined;

/** Returns the objects of some services, with the claims, configs and secrets that they refer to. */
export function usedBy(objects: readonly KubeObject[], isService: (name: string) => boolean): KubeObject[] {
  const own = objects.filter((object) => ownerOf(object) !== undefined && isService(ownerOf(object)!));
  const references = new Set(JSON.stringify(own).match(/"[a-z\d.-]+"/g));
  const prefixes = own.flatMap((object) =>
    ((object as Partial<StatefulSet>).spec?.volumeClaimTemplates ?? []).map(
      ({ metadata }) => `${metadata.name}-${object.metadata.name}-`,
    ),
  );
  const isReferenced = ({ kind, metadata: { name } }: KubeObject): boolean =>
    kind !== "Namespace" && (references.has(JSON.stringify(name)) || prefixes.some((one) => name.startsWith(one)));
  return objects.filter((object) => (ownerOf(object) === undefined ? isReferenced(object) : own.includes(object)));
}

const isNeverPruned = ({ object }: Member): boolean => object.metadata.annotations?.[NEVER_PRUNED] !== undefined;

/** Whether a manifest has taken a member over from the compose file. */
function isManifest({ object: { metadata } }: Member): boolean {
  const appliedAt = (name: string): string | undefined =>
    metadata.managedFields?.find(({ manager, operation }) => manager === name && operation === "Apply")?.time;
  const time = appliedAt(MANIFEST_MANAGER);
  return time !== undefined && time >= (appliedAt(COMPOSE_MANAGER) ?? "");
}

/** Whether the objects mount a claim without defining it. The project may have created it before it became external. */
export function isExternalVolume(one: Member, objects: readonly KubeObject[]): boolean {
  const mounted = objects.flatMap((object) => claimsOf(podSpecOf(object)));
  return isVolume(one) && mounted.includes(one.object.metadata.name) && !isAmong(one, objects);
}

/** Whether a member is a version of mounted files, which old pods may still use. */
export const isVersion = ({ object }: Pick<Member, "object">): boolean =>
  object.metadata.annotations?.[VERSION_OF] !== undefined;

export function isConverted({ object }: Pick<Member, "object">): boolean {
  // A StatefulSet creates the claims of the replicas that `scale` adds.
  if (object.metadata.annotations?.[VOLUME_ANNOTATIONS.source] !== undefined) return true;
  return isReleased(object);
}

export function isAmong({ resource, object }: Member, objects: readonly KubeObject[]): boolean {
  return objects.some(({ kind, metadata }) => kind === resource.kind && metadata.name === object.metadata.name);
}

export function isVolume({ resource }: Member): boolean {
  return resource.kind === "PersistentVolumeClaim";
}
