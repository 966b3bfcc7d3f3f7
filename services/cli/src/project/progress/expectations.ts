import type { Change } from "../../manifests/apply.ts";
import { type ProjectVersion, type Revision, changedNames } from "../releases/history.ts";
import { type ServiceState, isRunning } from "./service-state.ts";

/** What the state before a release means for its wait. The lists contain names of workloads. */
export interface Expectations {
  /** Those that ran another version before. */
  readonly updated?: readonly string[];
  /** Those that were running. A new version that exits at once has failed, even with code 0. */
  readonly servers?: readonly string[];
  /** Those that were not ready, and that a rollback would not change. Their failure is not that of the release. */
  readonly broken?: readonly string[];
  /** Whether a failure is followed by a rollback, which deletes the failed pods. */
  readonly isUndone?: boolean;
}

interface Release {
  readonly application: ProjectVersion;
  readonly changes: readonly Change[];
  /** Undefined for a rollback. */
  readonly conversion?: object | undefined;
}

/** `previous` has the states before the release, and `fallback` is the revision that follows a failure. Pure. */
export function expectationsOf(
  { application, changes, conversion }: Release,
  previous: ReadonlyMap<string, ServiceState>,
  fallback: Revision | undefined,
): Expectations {
  const workloads = changes.filter(({ manifest }) => manifest.resource.group === "apps");
  const changed = workloads.flatMap(({ manifest, result }) =>
    result === "unchanged" ? [] : manifest.object.metadata.name,
  );
  const running = [...previous].flatMap(([name, state]) => (isRunning(state) ? name : []));
  const unready = [...previous].flatMap(([name, { phase }]) => (phase === "ready" ? [] : name));
  const restored = fallback && changedNames(fallback.application, application);
  return {
    updated: workloads.flatMap(({ before }) => before?.metadata.name ?? []),
    // A rollback may return to a version in which the service was a task.
    servers: conversion === undefined ? [] : running.filter((name) => changed.includes(name)),
    broken: restored === undefined ? [] : unready.filter((name) => ![...restored, ...changed].includes(name)),
    isUndone: fallback !== undefined,
  };
}
