/**
 * Folders of the same name, such as `a/docker` and `b/docker`, name the same project. The Project records which of its
 * services and volumes came from which folder.
 */
import type { ProjectSpec } from "@trireme/api";

export type Origin = NonNullable<ProjectSpec["origins"]>[number];

const MAX_ORIGINS = 16;

const isSamePlace = (a: Origin, b: Origin): boolean => a.folder === b.folder && a.machine === b.machine;

/** Returns the other origins with those of their names that `own` also has. */
export function rivalOrigins(recorded: readonly Origin[], own: Origin): Origin[] {
  return recorded
    .filter((one) => !isSamePlace(one, own))
    .map((one) => ({ ...one, names: one.names.filter((name) => own.names.includes(name)) }))
    .filter(({ names }) => names.length > 0);
}

/** Assigns the names of `own` to it. It keeps its earlier names, which may still exist as orphans. */
export function withOrigin(recorded: readonly Origin[], own: Origin): Origin[] {
  const earlier = recorded.find((one) => isSamePlace(one, own))?.names ?? [];
  const others = withNames(recorded, (name) => !own.names.includes(name)).filter((one) => !isSamePlace(one, own));
  return [...others, { ...own, names: [...new Set([...earlier, ...own.names])] }].slice(-MAX_ORIGINS);
}

/** Keeps some of the names, and the origins that then have any. */
export function withNames(origins: readonly Origin[], isKept: (name: string) => boolean): Origin[] {
  return origins.map((one) => ({ ...one, names: one.names.filter(isKept) })).filter(({ names }) => names.length > 0);
}
