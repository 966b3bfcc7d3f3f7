/** Releases of the latest version, for a client without the project's files: an edit of one setting, or a restart. */
import { type Project, canonicalHost, isConditionTrue, podSpecOf } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { type Edit, type StoredSecret, withEdit } from "@trireme/compose";
import type { Deployed, ReleaseRequest } from "./plan.ts";
import { type Commit, type Revision, changedNames, commitOf } from "./revisions.ts";
import { rollbackProblems } from "./rollback-data.ts";
import { serviceNames } from "./selection.ts";
import { withDependencies } from "./stop.ts";
import type { ProjectRecord, ProjectStore } from "./store.ts";
import { submitRelease } from "./submit.ts";

/** Returns the revision that an edit starts from, or the reason why there is none. */
export function editedRevision({ project, revisions }: ProjectRecord): Revision | string {
  const latest = revisions.at(-1);
  if (project === undefined || project.spec.suspend || latest?.version.checksumKey === undefined)
    return "The project has no release of a compose file. Run `tri up` first.";
  const isLatest = latest.revision === project.status?.revisions?.at(-1)?.revision;
  return isLatest ? latest : "The latest revision cannot be read. Run `tri up`.";
}

export const isReleasing = ({ metadata, status }: Project): boolean =>
  status?.observedGeneration !== metadata.generation || !isConditionTrue(status, "Finished");

/**
 * Returns the request for an edit. As in `tri up SERVICE`, it applies only the changed services and their dependencies,
 * so the others stay stopped or scaled. Throws Invalid, or Conflict during a release, which it would supersede.
 */
export function editRequest(deployed: Deployed, given: Edit, secrets: readonly StoredSecret[]): ReleaseRequest {
  const base = editedRevision(deployed);
  if (typeof base === "string") throw new TriremeError("Invalid", base);
  if (isReleasing(deployed.project!))
    throw new TriremeError("Conflict", "A release is running. Try again once it has ended.");
  const edit = given.type === "host" ? { ...given, host: canonicalHost(given.host) } : given;
  const version = { ...base.version, objects: withEdit(base.version, edit, secrets) };
  const workloads = version.objects.filter(podSpecOf).map((object) => ({ object }));
  const changed = changedNames(base.version, version);
  const needed = withDependencies(
    workloads.filter(({ object }) => changed.includes(object.metadata.name)),
    workloads,
  );
  // Skip services only if the base is good: the controller records skipped services from the last good revision.
  const skipped = base.outcome === "good" ? workloads.filter((one) => !needed.includes(one)) : [];
  const spec = {
    cause: "edit in the web interface",
    ...commitOf(base),
    skipServices: serviceNames(skipped.map(({ object }) => object)),
    // The other hosts come from the history, which any user of the project may have written.
    ...(edit.type === "host" && edit.backend && { hosts: [edit.host] }),
  };
  return { deployed, version, spec, problems: rollbackProblems(deployed.members, { ...base, version }) };
}

/**
 * Requests a release that only replaces the pods of some services, and returns its Project. Returns undefined unless
 * they belong to a good revision that runs, to which a failed restart can return. `id` must be random. `commit` is that
 * of the project's folder, whose files the new pods may mount.
 */
export async function submitRestart(
  store: ProjectStore,
  record: ProjectRecord,
  services: readonly string[],
  { id, timeoutSeconds, commit }: { readonly id: string; readonly timeoutSeconds?: number; readonly commit?: Commit },
): Promise<Project | undefined> {
  const base = editedRevision(record);
  if (typeof base === "string" || base.outcome !== "good" || isReleasing(record.project!)) return undefined;
  const skipServices = serviceNames(base.version.objects);
  if (!services.every((name) => skipServices.includes(name))) return undefined;
  const { origins = [] } = record.project!.spec;
  const spec = { requestID: `tri-${id}`, cause: "restart", origins, skipServices, restartServices: [...services] };
  const options = { ...commit, ...(timeoutSeconds && { timeoutSeconds }) };
  return submitRelease(store, base.version, { ...spec, ...options }, record.project);
}
