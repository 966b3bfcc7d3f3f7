import type { Bug } from "../../bugs.ts";
import { BUGS as PAIR_BUGS } from "../pairs/bugs.ts";

function bug(name: string, file: string, from: string, to: string, profile = "races"): Bug<string> {
  return { name, profile, changes: [{ file: `controllers/src/workloads/project/${file}`, from, to }] };
}

/** Every bug that the simulation of projects must be able to find. */
export const BUGS: readonly Bug<string>[] = [
  bug("delete every volume that has left the version", "prune.ts", "!isClaim(one) || isRequested(one)", "true"),
  bug("remove orphans without a request", "prune.ts", "spec.removeOrphans === true", "true"),
  bug("leave a kept orphan out of the revision", "accept.ts", "!removeOrphans &&", "false &&"),
  bug("evaluate a workload that was changed by hand", "verify.ts", "=== stamp(workload)", "!== undefined"),
  bug(
    "gate no pod in a rollback",
    "apply.ts",
    "&& servesAny(workload, sites)",
    "&& servesAny(workload, sites) && release.kind !== 'AutomaticRollback'",
  ),
  bug("open every gate after a failed release", "endpoints.ts", "one.pod === pod && isWorse(one)", "false"),
  bug("roll back a site that serves after a task", "failure.ts", "serving.length === 0", "true"),
  bug("run the tasks of a rollback", "apply.ts", "isRollback: isReturn(release)", "isRollback: false"),
  bug("stop a service before its task has completed", "apply.ts", "changing.some(stops)", "false"),
  bug(
    "continue a release under a new spec",
    "release.ts",
    "!== project.metadata.generation)",
    "!== project.metadata.generation && !isUnderWay(project))",
  ),
  bug(
    "do not resume a release as the new leader",
    "controller.ts",
    'Message => ({ type: "changed" })',
    'Message => ({ type: this.context.caches.projects.get(name, name)?.status ? "acted" : "changed" })',
    "crashes",
  ),
  ...PAIR_BUGS,
];
