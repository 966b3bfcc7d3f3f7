import { Command } from "commander";
import type { Access } from "../../access/access.ts";
import { isCompose } from "../../compose/read.ts";
import { cliError } from "../../errors/problem.ts";
import { printLine } from "../../objects/output.ts";
import { nameOf, resolveOne } from "../../objects/resolve.ts";
import { hasRollouts, undoRollout } from "../../objects/rollout.ts";
import { type Scope, createScope, ignoreForbidden } from "../../objects/scope.ts";
import { createProgress } from "../../progress.ts";
import { deploy, planDeploy } from "../../project/deploy.ts";
import { type Revision, changedNames, previousRevision, readRevisions } from "../../project/releases/history.ts";
import { withCurrentVolumes } from "../../project/releases/old-revisions.ts";
import { printPlan } from "../../project/plan-output.ts";
import { listMembers } from "../../project/prune.ts";
import { checkHostAccess } from "../../project/releases/revision.ts";
import { checkRollbackData } from "../../project/releases/rollback-data.ts";
import { readSource } from "../../project/source.ts";
import { waitForServices } from "../../project/progress/wait.ts";
import { formatTable } from "../../table.ts";
import { withClient } from "../options/access-options.ts";
import { collect, count } from "../options/cluster-option.ts";
import { type WaitOptions, waitTimeout, withWaitOptions } from "../options/deploy-options.ts";
import { type ScopeOptions, withScope } from "../options/scope-options.ts";

interface RollbackOptions extends ScopeOptions, WaitOptions {
  readonly file?: string[];
  readonly toRevision?: number;
  readonly history?: boolean;
  readonly dryRun?: boolean;
  readonly force?: boolean;
}

const HELP = `
An application returns to the services, settings, secrets and built images of one of its last 10
revisions, and Jobs that differ run again. Data in volumes is not rolled back. The result is a new
revision, so a second rollback undoes the first. Revisions that failed are skipped.

Examples:
  tri rollback blog                  the whole compose application
  tri rollback blog --history
  tri rollback blog --to-revision 3 --dry-run
  tri rollback deployment/backend    one workload, like tri rollout undo`;

export function rollbackCommand(): Command {
  const command = new Command("rollback")
    .description("return a compose application or one workload to its previous version")
    .argument("[name...]", "compose project, service or KIND/NAME (default: the project in this folder)")
    .option("-f, --file <file>", "compose file or folder of the project; repeatable", collect)
    .option("--to-revision <n>", "revision to return to", count(0))
    .option("--history", "only list the revisions of an application")
    .option("--dry-run", "only show the changes to an application")
    .option(
      "--force",
      "also return to a revision whose services have more access to nodes or addresses, or other volumes",
    )
    .addHelpText("after", HELP);
  return withScope(withWaitOptions(command)).action(async (words: string[], options: RollbackOptions) => {
    await withClient(options, async (access) => {
      const name = words[0] ?? options.namespace ?? projectOf(access, options);
      const mayBeProject = words.length < 2 && !name.includes("/") && name === (options.namespace ?? name);
      const mayBeWorkload = words.length > 0 && !options.history && !options.dryRun;
      const request = mayBeProject ? readRevisions(access.client, name) : Promise.resolve([]);
      const history = (await (mayBeWorkload ? ignoreForbidden(request) : request)) ?? [];
      if (history.length > 0) return rollBackProject(access, name, history, options);
      if (mayBeWorkload) return rollBackWorkload(createScope(access, options), words, options);
      const fix = "name a compose project that `tri` has applied; for one workload see `tri rollout history`";
      throw cliError("not-found", `there is no application "${name}" with a history`, { fix });
    });
  });
}

function projectOf({ namespace }: Access, { file = isCompose(".") ? ["."] : [] }: RollbackOptions): string {
  const name = readSource(file, {}).projectName ?? (namespace === "default" ? undefined : namespace);
  if (name !== undefined) return name;
  throw cliError("usage", "no application is named", { fix: "name a project or workload, or a compose file with -f" });
}

async function rollBackProject(
  access: Access,
  name: string,
  history: readonly Revision[],
  options: RollbackOptions,
): Promise<void> {
  if (options.history) return void process.stdout.write(formatHistory(history));
  const { toRevision = 0 } = options;
  const found = toRevision === 0 ? previousRevision(history) : history.find(({ revision }) => revision === toRevision);
  if (found === undefined) {
    const wanted = toRevision === 0 ? "previous revision" : `revision ${toRevision}`;
    throw cliError("not-found", `application ${name} has no ${wanted}`, {
      fix: `see \`tri rollback ${name} --history\``,
    });
  }
  const target = withCurrentVolumes(found, history.at(-1)!.application);
  const stack = { manifests: [], application: target.application };
  const progress = createProgress();
  if (options.dryRun) {
    await printPlan(access.client, await planDeploy(access, stack, { progress, dryRun: true }));
    return;
  }
  const current = (await listMembers(access.client, name)).map(({ object }) => object);
  if (!options.force) {
    checkHostAccess(current, target);
    checkRollbackData(current, target);
  }
  printLine(`rolling back ${name} to revision ${target.revision}`);
  await deploy(access, stack, {
    progress,
    timeoutMs: waitTimeout(options),
    cause: `rollback to ${target.revision}`,
  });
}

function formatHistory(history: readonly Revision[]): string {
  const rows = history.map(({ revision, time, cause, application, outcome }, i) => {
    const previous = history[i - 1]?.application;
    return [
      String(revision),
      time,
      cause,
      outcome ?? "unknown",
      previous === undefined ? "" : changedNames(previous, application).join(", "),
    ];
  });
  return formatTable([["REVISION", "TIME", "CAUSE", "OUTCOME", "CHANGED"], ...rows]);
}

async function rollBackWorkload(scope: Scope, words: readonly string[], options: RollbackOptions): Promise<void> {
  const target = await resolveOne(scope, words);
  const place = nameOf(target);
  if (!hasRollouts(target)) {
    throw cliError("usage", `${place} has no revisions`, {
      fix: "name a project, Deployment, StatefulSet or DaemonSet",
    });
  }
  printLine(`${place} ${await undoRollout(scope.client, target, options.toRevision)}`);
  const timeoutMs = waitTimeout(options);
  if (timeoutMs === undefined) return;
  await waitForServices(scope.client, [{ ...target, place }], {
    timeoutMs,
    settleMs: 0,
    urlsOf: () => [],
    outcome: "the rollback is applied",
  });
}
