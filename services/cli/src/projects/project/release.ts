/** Requests a release from the project's controller, and follows it. */
import { PROJECTS, type Project, type ProjectProblem, scheduleOf } from "@trireme/api";
import { hasCode, retryUntil } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { ACCEPT_MS, maxSilenceMs, releaseProgress, supersededBy } from "@trireme/release";
import { plainLine, printable } from "../../shared/colour.ts";
import { CATALOGUE, type ErrorId } from "../../shared/errors/catalogue.ts";
import { CliError, type Problem, cliError } from "../../shared/errors/problem.ts";
import type { ManifestObject } from "../../kubectl/manifests/parse.ts";
import { RETRY_MS, isTransient, waitFor } from "../../kubectl/objects/follow.ts";
import { printLine, printNote } from "../../kubectl/objects/output.ts";
import { interruptHandled, interruptible } from "../../shared/interrupt.ts";
import { isVerbose, progressMode } from "../../shared/progress.ts";
import { cancelRelease } from "./cancel.ts";
import { type Row, createTree } from "./progress/tree.ts";

/** Sends an idempotent request for a Project, and repeats it while a server fails over. */
export async function submit(request: () => Promise<Project>): Promise<Project> {
  const retryIf = (error: unknown): boolean => isTransient(error) || hasCode(error, "Unknown");
  await interruptHandled();
  return retryUntil(request, { intervalMs: RETRY_MS, timeoutMs: ACCEPT_MS, retryIf });
}

/** Waits until `isEnough` accepts the Project, or its release has ended. Throws if another request supersedes it. */
export async function follow(
  client: ApiClient,
  submitted: Project,
  isEnough: (current: Project) => boolean,
  deadline?: AbortSignal,
): Promise<Project> {
  if (releaseProgress(submitted, submitted) === "finished") return submitted;
  const { name } = submitted.metadata;
  const ignored = new AbortController();
  let timer = setTimeout(() => ignored.abort(), ACCEPT_MS);
  const check = (current: Project | undefined): Project | CliError | undefined => {
    const progress = releaseProgress(submitted, current);
    if (progress === "pending") return undefined;
    clearTimeout(timer);
    timer = setTimeout(() => ignored.abort(), maxSilenceMs(submitted, current));
    if (progress !== "superseded") return isEnough(current!) || progress === "finished" ? current : undefined;
    return cliError("conflict", plainLine(supersededBy(current ?? { ...submitted, spec: {} }).message), {
      fix: `see \`tri rollback ${name} --history\`; run this command again if it should prevail`,
    });
  };
  try {
    const result = await waitFor(
      client,
      { resource: PROJECTS, object: submitted },
      check,
      AbortSignal.any([ignored.signal, ...(deadline ? [deadline] : [])]),
    );
    if (result instanceof CliError) throw result;
    return result;
  } catch (cause) {
    if (!ignored.signal.aborted) throw cause;
    const fix = "see `tri status`, and finish any upgrade; the request stays, and runs once a controller is up";
    throw cliError("not-ready", `the controller reports no progress for ${name}`, { fix, cause });
  } finally {
    clearTimeout(timer);
  }
}

type UrlsOf = (service: string) => readonly string[];

/** Returns once a release has succeeded or, unless it `waits`, once its objects are applied. Throws if it fails. */
export function followRelease(
  client: ApiClient,
  submitted: Project,
  waits: boolean,
  manifests: readonly ManifestObject[] = [],
  readUrls?: () => Promise<UrlsOf>,
): Promise<void> {
  const state = `the release continues in the cluster; see \`tri ps -p ${submitted.metadata.name}\``;
  const work = async (): Promise<void> => {
    let last = "";
    const applied = await follow(client, submitted, ({ status: { phase, message = "" } = {} }) => {
      // The steps of a backup or a restore.
      if (phase === "Applying" && message !== "" && message !== last) printLine((last = message));
      return phase !== "Applying";
    });
    const hasFailed = Boolean(applied.status?.problems?.length);
    const urlsOf = waits && !hasFailed ? await readUrls?.() : undefined;
    if (waits || hasFailed) await awaitRelease(client, submitted, applied, manifests, urlsOf ?? (() => []));
  };
  return interruptible(state, work, () => cancelRelease(client, submitted));
}

/** Shows a release until it has ended, and throws unless it has succeeded. `manifests` locate its problems. */
async function awaitRelease(
  client: ApiClient,
  submitted: Project,
  applied: Project,
  manifests: readonly ManifestObject[],
  urlsOf: UrlsOf,
): Promise<void> {
  const namespace = submitted.metadata.name;
  let tree = createTree();
  let isBack = false;
  const rows = ({ status }: Project): Row[] =>
    (status?.services ?? []).map(({ kind: _kind, ...one }) => ({ namespace, ...one, urls: urlsOf(one.name) }) as Row);
  const show = (current: Project): boolean => {
    if (current.status?.phase === "RollingBack" && !isBack) {
      tree.abandon(rows(current));
      printLine(current.status.message ?? "");
      tree = createTree();
      isBack = true;
    } else tree.update(rows(current));
    return false;
  };
  const isOver = releaseProgress(submitted, applied) === "finished";
  const final = isOver ? applied : await follow(client, submitted, show);
  const { phase, message: outcome = "", problems = [], warnings = [] } = final.status ?? {};
  if (phase === "Succeeded") tree.finish([...rows(final), ...scheduledRows(namespace, manifests)], outcome);
  else tree.abandon(rows(final));
  // A request without changes shows an earlier release, whose warnings were printed then.
  if (final !== submitted) for (const text of warnings) printNote(plainLine(`warning: ${text}`));
  if (phase === "Succeeded") return;
  throw failureOf(
    problems.map((one) => locatedProblem(one, manifests)),
    outcome,
  );
}

/** A release does not wait for scheduled services, so its status omits them. */
function scheduledRows(namespace: string, manifests: readonly ManifestObject[]): Row[] {
  return manifests
    .filter(({ object }) => object.kind === "CronJob")
    .map(({ object }) => {
      const status = `Scheduled (${scheduleOf(object)})`;
      return { namespace, name: object.metadata.name, phase: "ready", ready: 0, desired: 0, status, urls: [] };
    });
}

/** Returns the error for services that did not start. Only the first has its log and its fix, unless all are wanted. */
export function failureOf(problems: readonly Problem[], outcome: string): CliError {
  const [first, ...others] = problems;
  if (first === undefined || isVerbose() || progressMode() === "json") return new CliError(problems, { outcome });
  const { unready = [], rest = [] } = Object.groupBy(others, ({ id }) => (id === "not-ready" ? "unready" : "rest"));
  const also = unready.map(({ message }) => `also: ${message.split("\n")[0]}`);
  return new CliError([{ ...first, message: [first.message, ...also].join("\n") }, ...rest], { outcome });
}

/** Throws if a check has found problems. */
export function rejectProblems(problems: readonly ProjectProblem[], place?: string): void {
  if (problems.length > 0) throw new CliError(problems.map((one) => ({ ...locatedProblem(one, []), place })));
}

export function locatedProblem(
  { id, message, fix, kind, name, field }: ProjectProblem,
  manifests: readonly ManifestObject[],
): Problem {
  const manifest = manifests.find(({ object }) => object.kind === kind && object.metadata.name === name);
  const found = manifest?.locate?.(field ?? "metadata.name") ?? manifest?.place;
  // The lines around the name of a service do not show why it has failed.
  const place = id === "not-ready" && typeof found === "object" ? { ...found, text: "" } : found;
  return { id: Object.hasOwn(CATALOGUE, id) ? (id as ErrorId) : "not-ready", message: printable(message), place, fix };
}
