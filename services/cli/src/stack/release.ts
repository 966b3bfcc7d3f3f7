/** A release is the rollout of one revision. It ends as good, or as failed and with a return to the last good one. */
import { isDeepStrictEqual } from "node:util";
import { NAME_LABEL, PODS, type Pod, onSuccessOf } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { ignoreNotFound } from "../access/access.ts";
import { problemsOf } from "../errors/classify.ts";
import { CliError } from "../errors/problem.ts";
import type { Change } from "../manifests/apply.ts";
import { resolveManifests } from "../manifests/resolve.ts";
import { printLine, printNote } from "../objects/output.ts";
import { type Application, type Revision, isSameVersion, markRevision, readHistory } from "./history.ts";
import { manifestsOf } from "./source.ts";
import { StillStartingError, readStates } from "./wait.ts";

/**
 * Returns the last good revision. If nothing waited for the latest one, as with `--detach`, it is judged by the present
 * state of its services.
 */
export async function lastGoodRevision(client: ApiClient, name: string): Promise<Revision | undefined> {
  const history = await readHistory(client, name);
  const latest = history.at(-1);
  if (latest !== undefined && latest.outcome === undefined) {
    const states = await readStates(client, await resolveManifests(client, manifestsOf(latest.application), name));
    if (states.every(({ phase }) => phase === "ready")) {
      await markRevision(client, latest, "good");
      return latest;
    }
    if (states.some(({ failure }) => failure !== undefined)) await markRevision(client, latest, "failed");
  }
  return history.findLast(({ outcome }) => outcome === "good");
}

export interface Release {
  readonly application: Application;
  readonly good: Revision | undefined;
  /** Applies an earlier revision and waits for it. Undefined if a failed release stays in place. */
  readonly returnTo: ((revision: Revision) => Promise<void>) | undefined;
}

/**
 * Runs `rollOut`, which applies the latest revision and waits for it, and records the outcome. `isUndone` is set if a
 * failure will be rolled back.
 */
export async function runRelease(
  client: ApiClient,
  release: Release,
  rollOut: (isUndone: boolean) => Promise<void>,
): Promise<void> {
  const { application, good, returnTo } = release;
  const { name } = application;
  const latest = (await readHistory(client, name)).at(-1);
  const target = good && !isSameVersion(good.application, application) ? good : undefined;
  const undo = target
    ? `; \`tri rollback ${name} --to-revision ${target.revision}\` restores the last good version`
    : "";
  try {
    await reportingInterrupt(`the update of ${name} continues in the cluster, and is not rolled back${undo}`, () =>
      rollOut(Boolean(target && returnTo)),
    );
  } catch (cause) {
    if (!(cause instanceof CliError)) throw cause;
    const failure = (outcome: string): CliError => new CliError(cause.problems, { outcome, cause });
    if (cause instanceof StillStartingError) {
      throw failure(`nothing was rolled back, because ${cause.service} is still working on its volume${undo}`);
    }
    // A revision that has been good is not the cause of a later failure.
    if (latest !== undefined && latest.outcome !== "good") await markRevision(client, latest, "failed");
    if (target === undefined || returnTo === undefined)
      throw failure(`${cause.outcome ?? "the release has failed"}${undo}`);
    printLine(`the release failed; rolling back ${name} to revision ${target.revision}`);
    try {
      await returnTo(target);
    } catch (second) {
      const outcome = `the rollback to revision ${target.revision} failed as well; see \`tri why -n ${name}\``;
      const added = problemsOf(second, "tri rollback").filter(
        (a) => !cause.problems.some((b) => isDeepStrictEqual(a, b)),
      );
      throw new CliError([...cause.problems, ...added], { outcome, cause });
    }
    throw failure(
      `${name} was rolled back to revision ${target.revision}, which is running; volumes and mounted folders keep their content`,
    );
  }
  if (latest !== undefined) await markRevision(client, latest, "good");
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

/** Replaces the pods of unchanged servers that have ended with 0, as `docker compose up` starts them again. */
export async function restartEnded(client: ApiClient, name: string, changes: readonly Change[]): Promise<void> {
  const unchanged = changes.flatMap(({ manifest, result }) =>
    result === "unchanged" && manifest.resource.group === "apps" ? manifest.object.metadata.name : [],
  );
  if (unchanged.length === 0) return;
  const pods = client.resource<Pod>(PODS, name);
  for (const pod of (await pods.list({ labelSelector: `${NAME_LABEL} in (${unchanged.join(",")})` })).items) {
    const hasEnded = pod.status?.containerStatuses?.some(
      (one) => one.state?.terminated?.exitCode === 0 && onSuccessOf(pod, one.name) === "stop",
    );
    if (!hasEnded || pod.metadata.deletionTimestamp !== undefined) continue;
    await ignoreNotFound(pods.delete(pod.metadata.name));
    printLine(`pod/${pod.metadata.name} had ended, and is replaced (${name})`);
  }
}
