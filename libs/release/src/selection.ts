/**
 * An apply of some services, as in `tri up web`. The whole project is converted, because a service's objects depend on
 * the others, and the result is then narrowed. Pure.
 */
import { type KubeObject, podSpecOf } from "@trireme/api";
import {
  type Conversion,
  type ProjectVersion,
  idOf,
  isFromManifest,
  ownerOf,
  savedFilesOf,
  serviceName,
  usedBy,
} from "@trireme/compose";

export { idOf, ownerOf };

/** Returns the services that are neither in `keys` nor in the same pod as a service in `keys`. */
export function skippedServices({ objects }: Conversion, keys: readonly string[] | undefined): string[] {
  if (keys === undefined) return [];
  return objects.flatMap((object) => {
    const names = podSpecOf(object)?.containers.map(({ name }) => name) ?? [];
    return keys.some((key) => names.includes(serviceName(key))) ? [] : names;
  });
}

/** Returns the objects without those that only the skipped services need. */
export function selectedObjects(objects: readonly KubeObject[], skipped: readonly string[]): KubeObject[] {
  if (skipped.length === 0) return [...objects];
  const needed = usedBy(objects, (name) => !skipped.includes(name));
  const dropped = usedBy(objects, (name) => skipped.includes(name)).filter((one) => !needed.includes(one));
  return objects.filter((one) => !dropped.includes(one));
}

/** Returns the names of the services that have a workload, or an object of a manifest, among `objects`. */
export function serviceNames(objects: readonly KubeObject[]): string[] {
  const services = objects.filter((object) => podSpecOf(object) !== undefined || isFromManifest(object));
  return [...new Set(services.flatMap((object) => ownerOf(object) ?? []))];
}

/** Removes what only the skipped services need, and lists them as inactive. */
export function withoutSkipped(whole: Conversion, skipped: readonly string[]): Conversion {
  if (skipped.length === 0) return whole;
  const objects = selectedObjects(whole.objects, skipped);
  const dropped = whole.objects.filter((one) => !objects.includes(one));
  const isDropped = (claim: string): boolean => dropped.some((one) => idOf(one) === `PersistentVolumeClaim/${claim}`);
  const images = whole.images.filter(({ service }) => !skipped.includes(service));
  return {
    ...whole,
    objects,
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
  whole: Pick<Conversion, "objects">,
  skipped: readonly string[],
  latest: readonly KubeObject[],
): KubeObject[] {
  const applied = selectedObjects(whole.objects, skipped);
  const kept = usedBy(latest, (name) => skipped.includes(name));
  const byId = new Map([...kept, ...applied].map((object) => [idOf(object), object]));
  // Objects are applied in this order.
  return [...new Set([...whole.objects, ...kept].map(idOf))].flatMap((id) => byId.get(id) ?? []);
}

/** Returns the version of a conversion, without its images. */
export function versionOf(whole: Conversion, skipped: readonly string[], latest: ProjectVersion | undefined) {
  const declared = whole.declared.services;
  const objects = revisionObjects(whole, skipped, latest?.objects ?? []);
  // A rollback prunes nothing of an inactive service, so this lists only the orphans that the revision lacks.
  const missing = skipped.filter((name) => !declared.includes(name) && !objects.some((one) => ownerOf(one) === name));
  // Only the machine with the files can save them.
  const savedFiles = savedFilesOf(objects, [...whole.savedFiles, ...(latest?.savedFiles ?? [])]);
  const inactive = [...whole.inactive, ...missing];
  return { name: whole.name, objects, inactive, declared, ...(savedFiles.length > 0 && { savedFiles }) };
}
