/**
 * Folders of the same name, such as `a/docker` and `b/docker`, name the same project. The Project records which of its
 * services and volumes came from which folder.
 */
import type { ProjectSpec } from "@trireme/api";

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
