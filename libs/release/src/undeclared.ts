/**
 * The parts of a project that the given files do not name, which compose calls orphans. They may belong to another
 * folder of the same name, so only `--remove-orphans` removes them. Pure.
 */
import { type Ingress, type KubeObject, type ProjectProblem, type ProjectSpec, podSpecOf } from "@trireme/api";
import { type Conversion, type Member, isAmong, isConverted, isVolume, usedBy } from "@trireme/compose";
import { VOLUME_ANNOTATIONS, exclusiveVolumes } from "@trireme/contracts";
import { writtenBy } from "./deletions.ts";
import { ownerOf, serviceNames } from "./selection.ts";

type Files = Pick<Conversion, "declared" | "objects">;

/** Returns the names of the deployed services that the files lack. */
export function undeclaredServices(members: readonly Member[], { declared }: Files): string[] {
  const released = members.filter(isConverted).map(({ object }) => object);
  return serviceNames(released).filter((name) => !declared.services.includes(name));
}

/** Returns the undeclared services with all that they use, and the volumes that the files lack. */
export function undeclaredMembers<T extends Member>(members: readonly T[], files: Files): T[] {
  const services = undeclaredServices(members, files);
  const used = usedBy(
    members.map(({ object }) => object),
    (name) => services.includes(name),
  );
  return members.filter((one) => used.includes(one.object) || (isVolume(one) && !isDeclaredVolume(one, files)));
}

/** Returns the services that a claim was created for, or undefined for a copy of configuration, which has no data. */
export function volumeUsers({ metadata }: KubeObject): string[] | undefined {
  const { [VOLUME_ANNOTATIONS.source]: source = "", [VOLUME_ANNOTATIONS.mounts]: mounts } = metadata.annotations ?? {};
  return mounts?.split("\n").map((mount) => mount.split(":")[0]!) ?? /^anonymous:([^:]+)/.exec(source)?.slice(1);
}

function isDeclaredVolume(claim: Member, { declared, objects }: Files): boolean {
  const source = claim.object.metadata.annotations?.[VOLUME_ANNOTATIONS.source];
  // A claim from a manifest or an import has no source.
  if (source === undefined) return isAmong(claim, objects);
  if (/^(?:volume|docker):/.test(source)) return declared.volumes.includes(source);
  const users = volumeUsers(claim.object);
  return users?.some((name) => declared.services.includes(name)) ?? true;
}

/** Returns a problem if a new service would share a host, or the volume of a single writer, with an undeclared one. */
export function undeclaredConflict(members: readonly Member[], conversion: Files): ProjectProblem | undefined {
  const services = undeclaredServices(members, conversion);
  const owned = conversion.objects.filter((one) => ownerOf(one) !== undefined);
  const wanted = Map.groupBy(owned.flatMap(usesOf), ({ subject }) => subject);
  for (const { object } of members.filter((one) => services.includes(ownerOf(one.object) ?? ""))) {
    for (const old of usesOf(object)) {
      const next = wanted.get(old.subject)?.find(({ isExclusive }) => isExclusive || old.isExclusive);
      if (next === undefined) continue;
      return {
        id: "conflict",
        message: `${next.service} would share ${old.subject} with ${old.service}, which is not in this file`,
        fix: `if it replaces ${old.service}, add --remove-orphans; if this is another project, name it with -p`,
      };
    }
  }
  return undefined;
}

/** A service's use of a route or a volume. Two uses of one subject conflict if either is exclusive. */
interface Use {
  readonly service: string | undefined;
  readonly subject: string;
  readonly isExclusive: boolean;
}

function usesOf(object: KubeObject): Use[] {
  const service = ownerOf(object);
  if (object.kind === "Ingress") {
    const { rules = [] } = (object as Ingress).spec ?? {};
    const routes = rules.flatMap(({ host = "", http }) => (http?.paths ?? []).map(({ path }) => `${host}${path}`));
    return routes.map((route) => ({ service, subject: `the route ${route}`, isExclusive: true }));
  }
  const pod = object.kind === "Job" ? undefined : podSpecOf(object);
  const exclusive = new Set(exclusiveVolumes(object));
  return (pod ? writtenBy(pod) : []).map((name) => {
    return { service, subject: `the volume ${name}`, isExclusive: exclusive.has(name) };
  });
}

export const undeclaredNote = (service: string): string =>
  `warning: service ${service} is not in this file, and is kept; --remove-orphans removes it`;

/**
 * Folders of the same name, such as `a/docker` and `b/docker`, name the same project. The Project records which of its
 * services and volumes came from which folder.
 */
export type Origin = NonNullable<ProjectSpec["origins"]>[number];

const MAX_ORIGINS = 16;

const isSamePlace = (a: Origin, b: Origin): boolean => a.folder === b.folder && a.machine === b.machine;

/** Returns the other origins that share names with `own`, each with only the shared names. */
export function rivalOrigins(recorded: readonly Origin[], own: Origin): Origin[] {
  return recorded
    .filter((one) => !isSamePlace(one, own))
    .map((one) => ({ ...one, names: one.names.filter((name) => own.names.includes(name)) }))
    .filter(({ names }) => names.length > 0);
}

/** Records `own`, and removes its names from other origins. It keeps its earlier names, which may be orphans now. */
export function withOrigin(recorded: readonly Origin[], own: Origin): Origin[] {
  const earlier = recorded.find((one) => isSamePlace(one, own))?.names ?? [];
  const others = withNames(recorded, (name) => !own.names.includes(name)).filter((one) => !isSamePlace(one, own));
  return [...others, { ...own, names: [...new Set([...earlier, ...own.names])] }].slice(-MAX_ORIGINS);
}

/** Filters the names of each origin, and drops the origins that are left without a name. */
export function withNames(origins: readonly Origin[], isKept: (name: string) => boolean): Origin[] {
  return origins.map((one) => ({ ...one, names: one.names.filter(isKept) })).filter(({ names }) => names.length > 0);
}
