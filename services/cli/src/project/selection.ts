/**
 * An apply of some services, as in `tri up web`. The whole project is converted, because a service's objects depend on
 * the others, and the result is then narrowed. Pure.
 */
import type { KubeObject, StatefulSet } from "@trireme/api";
import { type Conversion, serviceName } from "@trireme/compose";
import { NAME_LABEL } from "@trireme/extensions";
import { podSpecOf } from "../volumes/mounts.ts";

export const ownerOf = ({ metadata }: KubeObject): string | undefined => metadata.labels?.[NAME_LABEL];

const idOf = ({ kind, metadata }: KubeObject): string => `${kind}/${metadata.name}`;

/** Returns the names of the services that are not among `keys`, and share no pod with one that is. */
export function skippedServices({ objects }: Conversion, keys: readonly string[] | undefined): string[] {
  if (keys === undefined) return [];
  return objects.flatMap((object) => {
    const names = podSpecOf(object)?.containers.map(({ name }) => name) ?? [];
    return keys.some((key) => names.includes(serviceName(key))) ? [] : names;
  });
}

/** Returns the objects of some services, with the claims, configs and secrets that they refer to. */
export function usedBy(objects: readonly KubeObject[], isService: (name: string) => boolean): KubeObject[] {
  const own = objects.filter((object) => ownerOf(object) !== undefined && isService(ownerOf(object)!));
  const references = JSON.stringify(own);
  const prefixes = own.flatMap((object) =>
    ((object as Partial<StatefulSet>).spec?.volumeClaimTemplates ?? []).map(
      ({ metadata }) => `${metadata.name}-${object.metadata.name}-`,
    ),
  );
  const isReferenced = ({ kind, metadata: { name } }: KubeObject): boolean =>
    kind !== "Namespace" && (references.includes(JSON.stringify(name)) || prefixes.some((one) => name.startsWith(one)));
  return objects.filter((object) => (ownerOf(object) === undefined ? isReferenced(object) : own.includes(object)));
}

/** Removes what only the skipped services need, and lists them as inactive. */
export function withoutSkipped(whole: Conversion, skipped: readonly string[]): Conversion {
  if (skipped.length === 0) return whole;
  const needed = usedBy(whole.objects, (name) => !skipped.includes(name));
  const dropped = usedBy(whole.objects, (name) => skipped.includes(name)).filter((one) => !needed.includes(one));
  const isDropped = (claim: string): boolean => dropped.some((one) => idOf(one) === `PersistentVolumeClaim/${claim}`);
  const images = whole.images.filter(({ service }) => !skipped.includes(service));
  return {
    ...whole,
    objects: whole.objects.filter((one) => !dropped.includes(one)),
    volumes: whole.volumes.filter(({ claim }) => !isDropped(claim)),
    images,
    builds: whole.builds.filter(({ image }) => images.some((one) => one.image === image)),
    inactive: [...whole.inactive, ...skipped],
  };
}

/**
 * Returns the objects of the revision: those that are applied, and the skipped services as the `latest` revision has
 * them. A rollback to it thus restores all services.
 */
export function revisionObjects(
  whole: Conversion,
  skipped: readonly string[],
  latest: readonly KubeObject[],
): KubeObject[] {
  const applied = withoutSkipped(whole, skipped).objects;
  const kept = usedBy(latest, (name) => skipped.includes(name));
  const byId = new Map([...kept, ...applied].map((object) => [idOf(object), object]));
  // Revisions are equal only if their objects have the same order.
  return [...new Set([...whole.objects, ...kept].map(idOf))].flatMap((id) => byId.get(id) ?? []);
}
