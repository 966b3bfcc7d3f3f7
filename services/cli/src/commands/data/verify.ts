import { randomUUID } from "node:crypto";
import { PROJECTCLONES, PROJECTS, type Project, type ProjectClone, isConditionTrue } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { verificationOf, verificationText } from "@trireme/contracts";
import { readCopyMark } from "@trireme/release";
import { Command } from "commander";
import { printable } from "../../shared/colour.ts";
import { CliError, type Problem, cliError } from "../../shared/errors/problem.ts";
import { printLine } from "../../kubectl/objects/output.ts";
import { namedNamespace } from "../../kubectl/objects/scope.ts";
import { createProgress } from "../../shared/progress.ts";
import { interruptible } from "../../shared/interrupt.ts";
import { withClient } from "../options/access-options.ts";
import { type ScopeOptions, withScope } from "../options/scope-options.ts";
import { awaitClone, cloneError, timeoutOption } from "../../projects/clones/follow.ts";

export function verifyCommand(): Command {
  const command = new Command("verify")
    .description("start an isolated copy of a project from its backups, check it, and remove it")
    .argument("[project]", "the project (default: that of -n or of the kubeconfig, or else all with volumes)")
    .addOption(timeoutOption());
  return withScope(command).action((given: string | undefined) => {
    const options = command.optsWithGlobals<ScopeOptions & { timeout: number }>();
    return withClient(options, async (access) => {
      const { client } = access;
      const project = given ?? namedNamespace(access, options);
      await verifyBackups(client, project === undefined ? await projectsWithData(client) : [project], options.timeout);
    });
  });
}

/** Verifies the backups of projects, one at a time. Throws unless all are verified. */
async function verifyBackups(client: ApiClient, projects: readonly string[], timeoutMs: number): Promise<void> {
  const problems: Problem[] = [];
  for (const project of projects) {
    const request = verificationOf(project, randomUUID().slice(0, 5));
    request.spec.timeoutSeconds = Math.ceil(timeoutMs / 1000);
    const created = await client.resource<ProjectClone>(PROJECTCLONES, project).create(request);
    const state = `the verification continues in the cluster; see \`tri get projectclones -p ${project}\``;
    const clone = await interruptible(state, () => awaitClone(client, created, createProgress()));
    const fix = verificationFix(project, clone.status);
    if (clone.status?.phase !== "Verified") problems.push(...cloneError(clone, fix).problems);
    printLine(
      printable(`backups of ${project}: ${verificationText([clone], Date.parse(clone.status!.completionTime!))}`),
    );
  }
  if (problems.length > 0) throw new CliError(problems);
}

/** Returns the advice after a verification that has not succeeded. */
export function verificationFix(project: string, status: ProjectClone["status"]): string {
  if (isConditionTrue(status, "Restored"))
    return `to inspect the backups in a copy that stays, run \`tri clone ${project} ${project}-test\``;
  if (status?.phase !== "Failed") return "see `tri backup status` for the backups and their destination";
  // restic does not upload data again that its index lists, even if the file with that data is damaged.
  return (
    "new backups can reuse damaged data, so run `tri backup enable REPOSITORY` with a new, empty directory or " +
    `bucket, and then \`tri backup verify ${project}\``
  );
}

/** Returns the projects with writable volumes, other than copies. */
async function projectsWithData(client: ApiClient): Promise<string[]> {
  const { items } = await client.resource<Project>(PROJECTS).list();
  const names: string[] = [];
  for (const { metadata, status: { folders = [], volumes = [] } = {} } of items) {
    const hasData = volumes.length > folders.filter(({ readOnly }) => readOnly).length;
    if (hasData && !(await readCopyMark(client, metadata.name))) names.push(metadata.name);
  }
  if (names.length > 0) return names;
  throw cliError("not-found", "no project has a volume", { fix: "deploy one with `tri up`" });
}
