/** A release is the rollout of one revision. It ends as good, or as failed and with a return to the last good one. */
import { isDeepStrictEqual } from "node:util";
import { PODS, type Pod, controllerOf } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { isSameVersion } from "@trireme/compose";
import { NAME_LABEL, stopsAfter } from "@trireme/extensions";
import { ignoreNotFound } from "../access/access.ts";
import { problemsOf } from "../errors/classify.ts";
import { CliError } from "../errors/problem.ts";
import { resolveManifests } from "../manifests/resolve.ts";
import { printLine, printNote } from "../objects/output.ts";
import { type ProjectVersion, type Revision, markRevision, readRevisions } from "./releases/history.ts";
import { manifestsOf } from "./source.ts";
import { InconclusiveError, readStates } from "./progress/wait.ts";

/**
 * Returns the last good revision. If nothing waited for the latest one, as with `--detach`, its outcome follows from
 * the present state of its services.
 */
export async function lastGoodRevision(client: ApiClient, name: string): Promise<Revision | undefined> {
  const history = await readRevisions(client, name);
  const latest = history.at(-1);
  if (latest !== undefined && latest.outcome === undefined) {
    const manifests = await resolveManifests(client, manifestsOf(latest.application), name);
    const states = [...(await readStates(client, manifests)).values()];
    if (states.every(({ phase }) => phase === "ready")) {
      await markRevision(client, latest, "good");
      return latest;
    }
    if (states.some(({ failure }) => failure !== undefined)) await markRevision(client, latest, "failed");
  }
  return history.findLast(({ outcome }) => outcome === "good");
}

export interface Release {
  readonly application: ProjectVersion;
  readonly good: Revision | undefined;
  /** Undefined if a failed release stays in place. */
  readonly recovery: Recovery | undefined;
}

interface Recovery {
  /** Throws if the return to a revision is not safe. */
  readonly check: (revision: Revision) => void;
  /** Applies an earlier revision and waits for it. */
  readonly returnTo: (revision: Revision) => Promise<void>;
}

/**
 * Runs `rollOut`, which applies the latest revision and waits for it, and records the outcome. `fallback` is the
 * revision to which a failure returns.
 */
export async function runRelease(
  client: ApiClient,
  { application, good, recovery }: Release,
  rollOut: (fallback: Revision | undefined) => Promise<void>,
): Promise<void> {
  const { name } = application;
  const latest = (await readRevisions(client, name)).at(-1);
  const target = good && !isSameVersion(good.application, application) ? good : undefined;
  const undo = target
    ? `; \`tri rollback ${name} --to-revision ${target.revision}\` restores the last good version`
    : "";
  try {
    await reportingInterrupt(`the update of ${name} continues in the cluster, and is not rolled back${undo}`, () =>
      rollOut(recovery && target),
    );
  } catch (cause) {
    if (!(cause instanceof CliError)) throw cause;
    // A revision that has been good is not the cause of a later failure.
    const hasFailed = !(cause instanceof InconclusiveError) || cause.hasFailed;
    if (hasFailed && latest !== undefined && latest.outcome !== "good") await markRevision(client, latest, "failed");
    if (cause instanceof InconclusiveError)
      throw withOutcome(cause, `nothing was rolled back, because ${cause.reason}${undo}`);
    if (target === undefined || recovery === undefined)
      throw withOutcome(cause, `${cause.outcome ?? "the release has failed"}${undo}`);
    throw await rollBack(cause, target, recovery);
  }
  if (latest !== undefined) await markRevision(client, latest, "good");
}

/** Returns to a revision after a failure. Returns the failure with the resulting state. */
async function rollBack(cause: CliError, target: Revision, { check, returnTo }: Recovery): Promise<CliError> {
  const { name } = target.application;
  const revision = `revision ${target.revision}`;
  try {
    check(target);
  } catch (obstacle) {
    return withOutcome(cause, `nothing was rolled back, because the return to ${revision} is not safe`, obstacle);
  }
  printLine(`the release failed; rolling back ${name} to ${revision}`);
  try {
    await returnTo(target);
  } catch (second) {
    return withOutcome(cause, `the rollback to ${revision} failed as well; see \`tri why -n ${name}\``, second);
  }
  const outcome = `${name} was rolled back to ${revision}, which is running; volumes and mounted folders keep their content`;
  return withOutcome(cause, outcome);
}

function withOutcome(cause: CliError, outcome: string, second?: unknown): CliError {
  const later = second === undefined ? [] : problemsOf(second, "tri rollback");
  const added = later.filter((a) => !cause.problems.some((b) => isDeepStrictEqual(a, b)));
  return new CliError([...cause.problems, ...added], { outcome, cause });
}

/** Prints `state` if the process is interrupted during `work`. The signal then has its usual effect. */
async function reportingInterrupt(state: string, work: () => Promise<void>): Promise<void> {
  const signals = ["SIGINT", "SIGTERM"] as const;
  const report = (signal: NodeJS.Signals): void => {
    printNote(`\ninterrupted: ${state}`);
    if (process.listenerCount(signal) === 0) process.kill(process.pid, signal);
  };
  for (const signal of signals) process.once(signal, report);
  try {
    await work();
  } finally {
    for (const signal of signals) process.off(signal, report);
  }
}

/** Replaces the pods of services that have ended, as `docker compose up` and `start` start them again. */
export async function restartEnded(client: ApiClient, name: string, services: readonly string[]): Promise<void> {
  if (services.length === 0) return;
  const pods = client.resource<Pod>(PODS, name);
  for (const pod of (await pods.list({ labelSelector: `${NAME_LABEL} in (${services.join(",")})` })).items) {
    const hasEnded = pod.status?.containerStatuses?.some((one) =>
      stopsAfter(pod, one.name, one.state?.terminated?.exitCode, one.restartCount),
    );
    if (!hasEnded || controllerOf(pod) === undefined || pod.metadata.deletionTimestamp !== undefined) continue;
    await ignoreNotFound(pods.delete(pod.metadata.name));
    printLine(`pod/${pod.metadata.name} had ended, and is replaced (${name})`);
  }
}
