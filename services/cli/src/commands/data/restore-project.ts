import { readRestorePlan, restoreProject } from "@trireme/operations";
import { Command } from "commander";
import { printLine } from "../../kubectl/objects/output.ts";
import { selectedNamespace } from "../../kubectl/objects/scope.ts";
import { withClient } from "../options/access-options.ts";
import { confirmRestore } from "../options/confirm.ts";
import { type ScopeOptions, withScope } from "../options/scope-options.ts";
import { interruptible } from "../../shared/interrupt.ts";

const HELP = `
All volumes return to one instant, and their pods restart. That includes any code in a mounted
folder without :ro. The images and variables stay; \`tri rollback --data\` returns them too.
\`tri undo\` reverts the restore for a day.`;

/** `backup restore`. */
export function restoreProjectCommand(): Command {
  const command = new Command("restore")
    .description("restore all volumes of a project from one backup")
    .argument("[id]", "a backup, or one of its snapshots (default: the newest)")
    .option("-y, --yes", "do not prompt for confirmation")
    .option("--force", "restore the other volumes if one of the backup was deleted")
    .addHelpText("after", HELP);
  return withScope(command).action((backup: string | undefined) => {
    const options = command.optsWithGlobals<ScopeOptions & { yes?: boolean; force?: boolean }>();
    return withClient(options, async (access) => {
      const namespace = selectedNamespace(access, options);
      const plan = await readRestorePlan(access.client, namespace, backup ? { backup } : {}, options.force);
      await confirmRestore(plan, options.yes);
      await restoreProject(access.client, namespace, plan.spec, printLine, interruptible);
    });
  });
}
