import type { Bug } from "../../bugs.ts";

const SUMMARY = "release/src/summary/summary.ts";
const FAILURE = "controllers/src/workloads/project/failure.ts";
const ADVICE = "--to-revision ${good.revision}\\` restores";

function bug(name: string, file: string, from: string, to: string): Bug<string> {
  return { name, changes: [{ file, from, to }] };
}

/** Every bug that the pairs of versions must be able to find. */
export const BUGS: readonly Bug<string>[] = [
  bug("promise no downtime to a service that stops first", SUMMARY, "if (startsFirst(workload)) return", "return"),
  bug(
    "end the wait of visitors before the next pod has started",
    "controllers/src/network/endpointslice/waiting.ts",
    " && hasStarted(pod)",
    "",
  ),
  bug("leave a restart out of the plan", SUMMARY, " || !jsonEqual(old.template, next.template)", ""),
  bug("print a fix that the parser rejects", "release/src/plan.ts", "tri backup enable", "tri backup enable --now"),
  bug("advise a rollback to the failed revision", FAILURE, ADVICE, ADVICE.replace("}", " + 1}")),
  bug(
    "reset the replicas of a service that gets autoscale",
    "release/src/overrides.ts",
    "return (live as Partial<Deployment>).spec?.replicas;",
    "return undefined;",
  ),
  bug(
    "stop old replicas before new ones are ready",
    "compose/src/convert/workload.ts",
    "maxUnavailable: stopsFirst ? step : 0",
    "maxUnavailable: step",
  ),
  bug(
    "start a server before its task has completed",
    "controllers/src/workloads/dependency/decide.ts",
    "if (unmet.length === 0) return",
    "return",
  ),
  bug(
    "repeat a scheduled run that has failed",
    "compose/src/convert/workload.ts",
    "restarts && !isScheduled(source)",
    "restarts",
  ),
];
