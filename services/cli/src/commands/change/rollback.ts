import { Command } from "commander";
import type { Access } from "../../access/access.ts";
import { isCompose } from "../../compose/read.ts";
import { cliError } from "../../errors/problem.ts";
import { printLine } from "../../objects/output.ts";
import { namedNamespace } from "../../objects/scope.ts";
import { createProgress } from "../../progress.ts";
import { deploy, planDeploy } from "../../project/deploy.ts";
import {
  type ProjectRecord,
  type Revision,
  changedNames,
  previousRevision,
  rollbackProblems,
  withCurrentClasses,
} from "@trireme/release";
import { printPlan } from "../../project/plan-output.ts";
import { readHistory } from "../../project/history.ts";
import { rejectProblems } from "../../project/release.ts";
import { listMembers } from "../../project/prune.ts";
import { readSource } from "../../project/source.ts";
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
A project returns to the services, settings, secrets and built images of one of its last 10
revisions, and Jobs that differ run again. Data in volumes is not rolled back. The result is a new
revision, so a second rollback undoes the first. Revisions that failed are skipped.

Examples:
  tri rollback blog
  tri rollback blog --history
  tri rollback blog --to-revision 3 --dry-run`;

export function rollbackCommand(): Command {
  const command = new Command("rollback")
    .description("return a project to its previous version")
    .argument("[project]", "default: the project in this folder")
    .option("-f, --file <file>", "compose file or folder of the project; repeatable", collect)
    .option("--to-revision <n>", "revision to return to", count(0))
    .option("--history", "only list the revisions")
    .option("--dry-run", "only show the changes")
    .option(
      "--force",
      "also return to a revision whose services have more access to nodes or addresses, or other volumes",
    )
    .addHelpText("after", HELP);
  return withScope(withWaitOptions(command)).action(async (given: string | undefined, options: RollbackOptions) => {
    await withClient(options, async (access) => {
      const name = given ?? options.namespace ?? projectOf(access, options);
      const record = name.includes("/") ? undefined : await readHistory(access.client, name);
      if (record?.revisions.length) return rollBackProject(access, name, record, options);
      const fix = "see `tri get projects -A`; a workload outside a project has `tri rollout undo`";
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
  { project, revisions: history }: ProjectRecord,
  options: RollbackOptions,
): Promise<void> {
  if (options.history) return void process.stdout.write(formatHistory(history));
  const { toRevision = 0 } = options;
  const found = toRevision === 0 ? previousRevision(history) : history.find(({ revision }) => revision === toRevision);
  if (found === undefined) {
    const wanted = toRevision === 0 ? "previous revision" : `revision ${toRevision}`;
    throw cliError("not-found", `project ${name} has no ${wanted}`, {
      fix: `see \`tri rollback ${name} --history\``,
    });
  }
  const target = { ...found, version: withCurrentClasses(found.version, history.at(-1)!.version) };
  const spec = { origins: project?.spec.origins ?? [], removeOrphans: true };
  const desired = { manifests: [], version: target.version, spec };
  const progress = createProgress();
  if (options.dryRun) {
    await printPlan(access.client, await planDeploy(access, desired, { progress }));
    return;
  }
  const current = (await listMembers(access.client, name)).map(({ object }) => object);
  if (!options.force) rejectProblems(rollbackProblems(current, target), `revision ${target.revision} of ${name}`);
  printLine(`rolling back ${name} to revision ${target.revision}`);
  await deploy(access, desired, {
    progress,
    timeoutMs: waitTimeout(options),
    timeout: options.timeout,
    cause: `rollback to ${target.revision}`,
  });
}

function formatHistory(history: readonly Revision[]): string {
  const rows = history.map(({ revision, time, author, cause, version, outcome }, i) => {
    const previous = history[i - 1]?.version;
    return [
      String(revision),
      time,
      author ?? "-",
      cause,
      outcome ?? "unknown",
      previous === undefined ? "" : changedNames(previous, version).join(", "),
    ];
  });
  return formatTable([["REVISION", "TIME", "AUTHOR", "CAUSE", "OUTCOME", "CHANGED"], ...rows]);
}
