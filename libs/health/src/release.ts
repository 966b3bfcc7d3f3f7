import { type Project, findCondition } from "@trireme/api";
import { projectUser } from "@trireme/contracts";
import { sh } from "@trireme/diagnosis";
import { type Commit, PROBATION_MS, describeCommit, previousRevision } from "@trireme/release";
import type { LaterChange } from "./changes/later-changes.ts";
import type { Context, Finding } from "./facts.ts";
import { listed, quoted } from "./text.ts";

/** An outage that begins this soon after a failed release is its result. */
const AFTERMATH_MS = 60_000;

/** Each request has its own alert, so that each failure sends a message. */
const alertIdOf = ({ metadata }: Project): string => `release/${metadata.name}/${metadata.generation}`;

function isFinished({ metadata, status }: Project): boolean {
  return status?.observedGeneration === metadata.generation && findCondition(status, "Finished")?.status === "True";
}

/** Whether a release of an application is under way. It reports its own failure. */
export function isReleasing({ project }: Pick<Context, "project">, application: string): boolean {
  return project?.metadata.name === application && !isFinished(project);
}

/** Returns the id of the alert for the failed release that has left an application broken since `since`. */
export function releaseCause({ project, raised }: Context, application: string, since: string): string | undefined {
  if (project?.metadata.name !== application) return undefined;
  const { cause } = raised.get(`application/${application}`) ?? {};
  if (!isFinished(project)) return cause?.startsWith("release/") ? cause : undefined;
  const id = alertIdOf(project);
  const failedAt = Date.parse(findCondition(project.status, "Finished")?.lastTransitionTime ?? "");
  return project.status?.phase === "Failed" && Date.parse(since) <= failedAt + AFTERMATH_MS ? id : undefined;
}

/** Returns the good release that a problem has followed, the revision `before` it, and the command that undoes it. */
export function suspectRelease({ project }: Pick<Context, "project">, application: string, since: string) {
  const { revisions = [] } = project?.status ?? {};
  const latest = revisions.at(-1);
  if (project?.metadata.name !== application || latest?.outcome !== "good") return undefined;
  const before = latest.rollback ? undefined : previousRevision(revisions, { skipsFailing: true });
  if (before === undefined || !isSoonAfter(latest, since)) return undefined;
  return { ...latest, before: before.revision, fix: sh`tri rollback ${application} --to-revision ${before.revision}` };
}

function isSoonAfter({ time }: { readonly time: string }, since: string): boolean {
  const afterMs = Date.parse(since) - Date.parse(time);
  return afterMs >= 0 && afterMs <= PROBATION_MS;
}

/**
 * Returns the last change, if a problem has begun soon after it. Only a release has a fix. That fix stays if it was
 * `advised` for the same problem, since a user may try a restart first.
 */
export function suspectOf(
  context: Context,
  application: string,
  since: string,
  advised: string | undefined,
): { readonly time: string; readonly text: string; readonly fix?: string } | undefined {
  const { change, namespace } = context;
  const release = suspectRelease(context, application, since);
  if (release && (change === undefined || release.fix === advised)) {
    const { fix, revision, time } = release;
    return { time, fix, text: `the release of revision ${revision}${commitClause(release)}` };
  }
  if (change === undefined || application !== namespace || !isSoonAfter(change, since)) return undefined;
  return { time: change.time, text: describeChange(change) + commitClause(change) };
}

const CHANGE_WORDS = { restart: "the restart", restore: "the restore", newPods: "the start of new pods" };

export const describeChange = ({ names, type }: LaterChange): string => `${CHANGE_WORDS[type]} of ${listed(names)}`;

export const commitClause = (of: Commit): string => (of.commit ? `; its commit is ${quoted(describeCommit(of))}` : "");

/** A failed release is a problem until a release succeeds, or the project is removed. */
export function releaseFindings({ project, raised }: Context): Finding[] {
  if (project === undefined || project.spec.suspend) return [];
  const { name } = project.metadata;
  const { phase, problems = [], message, rollbackRevision } = project.status ?? {};
  const id = alertIdOf(project);
  const [before] = [...raised.values()]
    .filter(({ type }) => type === "ReleaseFailed")
    .toSorted((a, b) => b.since.localeCompare(a.since));
  if (!isFinished(project) || phase === "Interrupted") return before ? [{ ...before, delayMs: 0 }] : [];
  // The cluster itself has requested this rollback, so the failure still needs a person.
  if (before && phase === "Succeeded" && project.spec.author === projectUser(name)) {
    const fix = sh`tri logs --since ${project.status?.revisions?.at(-2)?.time ?? before.since} -p ${name}`;
    return [{ ...before, summary: `the last release of ${name} was rolled back`, fix, delayMs: 0 }];
  }
  if (phase !== "Failed" && phase !== "RolledBack") return [];
  return [
    {
      id,
      type: "ReleaseFailed",
      severity: "Warning",
      summary: `the last release of ${name} ${phase === "Failed" ? "failed" : "was rolled back"}`,
      reason: quoted(problems[0]?.message ?? message),
      fix: rollbackRevision ? sh`tri rollback ${name} --to-revision ${rollbackRevision}` : sh`tri why -p ${name}`,
      since: findCondition(project.status, "Finished")?.lastTransitionTime,
      delayMs: 0,
    },
  ];
}
