/** A release of the latest version with one setting changed, for a client without the project's files. */
import { isConditionTrue, podSpecOf } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { type Edit, type StoredSecret, withEdit } from "@trireme/compose";
import type { Deployed, ReleaseRequest } from "./plan.ts";
import { type Revision, changedNames } from "./revisions.ts";
import { rollbackProblems } from "./rollback-data.ts";
import { serviceNames } from "./selection.ts";
import { withDependencies } from "./stop.ts";
import type { ProjectRecord } from "./store.ts";

/** Returns the revision that an edit starts from, or the reason why there is none. */
export function editedRevision({ project, revisions }: ProjectRecord): Revision | string {
  const latest = revisions.at(-1);
  if (project === undefined || project.spec.suspend || latest?.version.checksumKey === undefined)
    return "The project has no release of a compose file. Run `tri apply` first.";
  const isLatest = latest.revision === project.status?.revisions?.at(-1)?.revision;
  return isLatest ? latest : "The latest revision cannot be read. Run `tri apply`.";
}

/**
 * Returns the request for an edit. As in `tri up SERVICE`, it applies only the changed services and their dependencies,
 * so the others stay stopped or scaled. Throws Invalid, or Conflict during a release, which it would supersede.
 */
export function editRequest(deployed: Deployed, edit: Edit, secrets: readonly StoredSecret[]): ReleaseRequest {
  const base = editedRevision(deployed);
  if (typeof base === "string") throw new TriremeError("Invalid", base);
  const { metadata, status } = deployed.project!;
  if (status?.observedGeneration !== metadata.generation || !isConditionTrue(status, "Finished"))
    throw new TriremeError("Conflict", "A release is running. Try again once it has ended.");
  const version = { ...base.version, objects: withEdit(base.version.objects, edit, secrets) };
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
    skipServices: serviceNames(skipped.map(({ object }) => object)),
    // The other hosts come from the history, which any user of the project may have written.
    ...(edit.type === "host" && edit.backend && { hosts: [edit.host] }),
  };
  return { deployed, version, spec, problems: rollbackProblems(deployed.members, { ...base, version }) };
}
