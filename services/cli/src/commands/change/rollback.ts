import { PROJECTBACKUPS, type ProjectBackup, isConditionTrue } from "@trireme/api";
import { backupOfRevision, readRestorePlan, requestName } from "@trireme/operations";
import { Command } from "commander";
import type { Access } from "../../shared/access/access.ts";
import { plainLine } from "../../shared/colour.ts";
import { isCompose } from "../../shared/compose/read.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { printLine, printNote } from "../../kubectl/objects/output.ts";
import { namedNamespace } from "../../kubectl/objects/scope.ts";
import { type Progress, createProgress } from "../../shared/progress.ts";
import { ImageApi } from "../../projects/images/image-api.ts";
import { deploy, planDeploy } from "../../projects/project/deploy.ts";
import { describeKeptRestrictions } from "@trireme/compose";
import {
  type Deployed,
  type ReleaseRequest,
  type Revision,
  changedNames,
  checkRollbackImages,
  defaultRollback,
  describeCommit,
  describeCrashes,
  hasReturned,
  isClaim,
  migrationRisk,
  previousRevision,
  rollbackRequest,
  unrestored,
} from "@trireme/release";
import { printPlan } from "../../projects/project/plan-output.ts";
import { readHistory, readProjectState } from "../../projects/project/history.ts";
import { rejectProblems } from "../../projects/project/release.ts";
import { readSource } from "../../projects/project/source.ts";
import { formatTable } from "../../shared/table.ts";
import { withClient } from "../options/access-options.ts";
import { collect, count } from "../options/cluster-option.ts";
import { confirmRestore, confirmUnless } from "../options/confirm.ts";
import { type WaitOptions, waitTimeout, withWaitOptions } from "../options/deploy-options.ts";
import { type ScopeOptions, withScope } from "../options/scope-options.ts";

interface RollbackOptions extends ScopeOptions, WaitOptions {
  readonly file?: string[];
  readonly toRevision?: number;
  readonly history?: boolean;
  readonly dryRun?: boolean;
  readonly force?: boolean;
  readonly data?: boolean;
  readonly yes?: boolean;
}

const HELP = `
A project returns to the services, variables, secrets, configs and images of one of its last 10
releases. No task runs again. Without --data, volumes and bind mounts keep their content,
and the command asks first if a newer task may have migrated it.
The revision that you leave is rejected, so a second rollback goes further back.

Examples:
  tri rollback blog
  tri rollback blog --history
  tri rollback blog --data
  tri rollback blog --to-revision 3 --dry-run`;

export function rollbackCommand(): Command {
  const command = new Command("rollback")
    .description("return a project to its previous version")
    .argument("[project]", "default: the project in this folder")
    .option("-f, --file <file>", "compose file or folder of the project; repeatable", collect)
    .option("--to-revision <n>", "revision to return to", count(0))
    .option("--data", "also return the volumes to the last backup of that revision")
    .option("-y, --yes", "do not prompt for confirmation: with --data, or after a migration")
    .option("--history", "only list the revisions")
    .option("--dry-run", "only show the changes")
    .option(
      "--force",
      "also return to a revision whose services have more access to nodes or addresses, other volumes, or no image",
    )
    .addHelpText("after", HELP);
  return withScope(withWaitOptions(command)).action(async (given: string | undefined, options: RollbackOptions) => {
    await withClient(options, async (access) => {
      const name = given ?? options.namespace ?? projectOf(access, options);
      const record = name.includes("/") ? undefined : await readHistory(access.client, name);
      if (record?.revisions.length && options.history)
        return void process.stdout.write(formatHistory(record.revisions));
      if (record?.revisions.length)
        return rollBackProject(access, name, await readProjectState(access.client, name), options);
      const fix = /^\d+$/.test(name)
        ? `to select a revision, use --to-revision ${name}`
        : "see `tri get projects -A`; a workload outside a project has `tri rollout undo`";
      throw cliError("not-found", `there is no project "${name}" with a history`, { fix });
    });
  });
}

function projectOf(access: Access, { file = isCompose(".") ? ["."] : [] }: RollbackOptions): string {
  const name = readSource(file, {}).projectName ?? namedNamespace(access, {});
  if (name !== undefined) return name;
  throw cliError("usage", "no project is named", { fix: "name one, or a compose file with -f" });
}

async function rollBackProject(
  access: Access,
  name: string,
  deployed: Deployed,
  options: RollbackOptions,
): Promise<void> {
  const history = deployed.revisions;
  const { toRevision = 0 } = options;
  if (options.data) rejectRepetition(name, deployed, toRevision);
  const found =
    toRevision === 0 ? defaultRollback(history) : history.findLast(({ revision }) => revision === toRevision);
  if (found === undefined) {
    const wanted =
      toRevision === 0 ? `good revision before revision ${history.at(-1)!.revision}` : `revision ${toRevision}`;
    throw cliError("not-found", `project ${name} has no ${wanted}`, {
      fix: `see \`tri rollback ${name} --history\``,
    });
  }
  if (toRevision === 0) reportSkipped(history, found, options);
  const request = rollbackRequest(deployed, found.revision);
  const data = options.data ? await planData(access, name, history, found.revision, options) : undefined;
  const restore = data && { name: requestName("rollback"), spec: data.spec };
  const spec = { ...request.spec, ...(restore && { restore, cause: `${request.spec.cause} with data` }) };
  const desired = { manifests: [], request: { ...request, spec, problems: [] } };
  const progress = createProgress();
  const { dryRun, timeout } = options;
  if (!dryRun && !options.force) rejectProblems(request.problems, `revision ${found.revision} of ${name}`);
  await checkImages(access, request, progress, options);
  const risk = migrationRisk(history, found.revision);
  if (data) await confirmRestore(data, options.yes || dryRun);
  else if (risk) await confirmUnless(options.yes || dryRun)(plainLine(`${risk} --data also returns the data.`));
  printLine(`${dryRun ? "would roll" : "rolling"} back ${name} to revision ${found.revision}`);
  if (found.commit) printLine(plainLine(`commit: ${describeCommit(found)}`));
  if (found.outcome === "rejected")
    progress.note(`warning: an earlier rollback has rejected revision ${found.revision}`);
  for (const line of describeKeptRestrictions(request.version, deployed.members)) progress.note(plainLine(line));
  if (!dryRun) await deploy(access, desired, { progress, timeoutMs: waitTimeout(options), timeout, rollback: false });
  else if (data && found === history.at(-1)) printLine("That revision is the current one, so only its data changes.");
  else await printPlan(access.client, await planDeploy(access, desired, { progress }));
  if (!data && request.version.objects.some(isClaim)) progress.note(plainLine(unrestored(request.version)));
}

/** With `--force` a missing image is only a warning, since the other services may be worth the rollback. */
async function checkImages(
  { client }: Access,
  request: ReleaseRequest,
  progress: Progress,
  { dryRun, force }: RollbackOptions,
): Promise<void> {
  const api = new ImageApi(client, request.version.name);
  const { problems, warnings } = await checkRollbackImages(request, {
    list: await api.list(),
    inspect: (one) => api.inspect(one, progress),
    isPlan: dryRun,
  });
  if (!force) rejectProblems(problems);
  for (const text of [...problems.map(({ message }) => message), ...warnings])
    progress.note(plainLine(`warning: ${text}`));
}

/** A visitor can cause failed requests or a crash, so they must not decide how much data a rollback discards. */
function reportSkipped(history: readonly Revision[], target: Revision, { data }: RollbackOptions): void {
  const previous = previousRevision(history, { skipsCrashed: false })!;
  const { crashed = [], failedRequests, revision } = previous;
  const hasCrashed = crashed.length > 0;
  const cause = hasCrashed ? plainLine(describeCrashes(previous)) : `revision ${revision} was failing requests`;
  if (revision === target.revision) {
    if (hasCrashed) printNote(`warning: ${cause}, but there is no better revision`);
    else if (failedRequests) printNote(`warning: ${cause} when it was replaced; --to-revision selects another`);
    return;
  }
  if (data) throw cliError("conflict", cause, { fix: `choose with --to-revision ${revision} or ${target.revision}` });
  printLine(`${cause}, ${hasCrashed ? "so that revision" : "and"} is skipped`);
}

/** After a rollback the previous revision is one further back, so a repeated command would lose more data. */
function rejectRepetition(name: string, { project, revisions }: Deployed, toRevision: number): void {
  const fix = `see \`tri rollback ${name} --history\`, and name a revision with --to-revision once no release runs`;
  const { metadata, spec, status } = project ?? {};
  if (spec?.restore && (status?.observedGeneration !== metadata?.generation || !isConditionTrue(status, "Finished")))
    throw cliError("conflict", `${name} is already returning to other code and data`, { fix });
  if (toRevision === 0 && hasReturned(revisions))
    throw cliError("conflict", `the last release of ${name} was itself a return to an earlier version`, { fix });
}

async function planData(
  { client }: Access,
  name: string,
  history: readonly Revision[],
  revision: number,
  { dryRun, force }: RollbackOptions,
) {
  const { items } = await client.resource<ProjectBackup>(PROJECTBACKUPS, name).list();
  const backup = backupOfRevision(history, items, revision);
  if (backup === undefined) {
    throw cliError("no-backup", `${name} has no backup from the time of revision ${revision}`, {
      fix: `select another with --to-revision, or restore any backup with \`tri backup restore ID -p ${name}\``,
    });
  }
  const plan = await readRestorePlan(client, name, { backup }, force ?? dryRun);
  return { ...plan, consequence: `${name} returns to revision ${revision}. ${plan.consequence}` };
}

function describeOutcome({ crashed = [], failedRequests, outcome }: Revision): string {
  if (outcome !== "good") return outcome ?? "unknown";
  if (crashed.length > 0) return "crashed";
  return failedRequests ? "failed requests" : outcome;
}

function formatHistory(history: readonly Revision[]): string {
  const rows = history.map((entry, i) => {
    const { revision, time, author, cause, version } = entry;
    const previous = history[i - 1]?.version;
    return [
      String(revision),
      time,
      author ?? "-",
      plainLine(describeCommit(entry) || "-"),
      cause,
      describeOutcome(entry),
      previous === undefined ? "" : changedNames(previous, version).join(", "),
    ];
  });
  return formatTable([["REVISION", "TIME", "AUTHOR", "COMMIT", "CAUSE", "OUTCOME", "CHANGED"], ...rows]);
}
