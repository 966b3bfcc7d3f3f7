/** Recognizes a request whose release would do nothing, so that a client need not submit it. Pure. */
import { COMMIT_FIELDS, type KubeObject, type Project, type ProjectSpec, controllerOf, jsonEqual } from "@trireme/api";
import { isVersion } from "@trireme/compose";
import { hasEnded, resumePatch, watchManagersOf } from "./overrides.ts";
import type { Plan, ReleaseRequest } from "./plan.ts";
import { isSameVersion } from "./revisions.ts";
import { idOf } from "./selection.ts";
import { type Dependents, isRolledOut, serviceState } from "./service-state.ts";
import { releaseProgress } from "./submit.ts";
import { isAwaited } from "./tasks.ts";

/** Whether a request equals the last one of its project, and the release of that one has succeeded. */
export function isRepeated({ deployed: { project, revisions }, spec, version }: ReleaseRequest): boolean {
  const latest = revisions.at(-1);
  if (project?.status?.phase !== "Succeeded" || releaseProgress(project, project) !== "finished") return false;
  // The API omits empty lists and false.
  const stored = (value: unknown): unknown => (value === false || jsonEqual(value, []) ? undefined : value);
  const keys = [...Object.keys(spec), ...COMMIT_FIELDS] as (keyof ProjectSpec)[];
  return (
    keys.every((key) => jsonEqual(stored(spec[key]), stored(project.spec[key]))) &&
    latest?.outcome === "good" &&
    isSameVersion(latest.version, version)
  );
}

/** Whether a plan repeats the last release, and finds each object as that release has left it. */
export function changesNothing(plan: Plan): boolean {
  const isOverridden = (live: KubeObject, object: KubeObject): boolean =>
    live.metadata.deletionTimestamp !== undefined ||
    resumePatch(live, object) !== undefined ||
    watchManagersOf(live).length > 0;
  // A release deletes the old versions of secrets once their pods are gone.
  const isOldSecret = (object: KubeObject): boolean =>
    object.kind === "Secret" && isVersion({ object }) && !plan.version.objects.map(idOf).includes(idOf(object));
  return (
    isRepeated(plan) &&
    plan.changes.every(({ before, object, result }) => result === "unchanged" && !isOverridden(before!, object)) &&
    !plan.deployed.members.some(isOldSecret)
  );
}

/**
 * Whether the services of such a plan are ready, in the states that the last release has recorded. `current` and
 * `dependents` must be read after the plan. A release would start an ended container again, and wait for other states.
 */
export function isAsReleased(plan: Plan, current: Project, dependents: Dependents): boolean {
  const workloads = plan.changes.flatMap(({ before }) => (before && isRolledOut(before) ? before : []));
  const isAsRecorded = (workload: KubeObject): boolean => {
    const members = plan.version.objects;
    const now = serviceState(workload, { ...dependents, members }, { isAwaited: isAwaited(workload, members) });
    const recorded = current.status?.services?.find(({ name }) => name === workload.metadata.name);
    return (["phase", "status", "ready", "desired"] as const).every((key) => now[key] === recorded?.[key]);
  };
  return (
    releaseProgress(plan.deployed.project!, current) === "finished" &&
    current.metadata.generation === plan.deployed.project!.metadata.generation &&
    workloads.every(isAsRecorded) &&
    !dependents.pods.some((pod) => hasEnded(pod) && controllerOf(pod)?.kind !== "Job")
  );
}
