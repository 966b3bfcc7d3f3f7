import { Command } from "commander";
import type { Access } from "../access/access.ts";
import { painter } from "../colour.ts";
import { isCompose } from "../compose/read.ts";
import { cliError } from "../errors/problem.ts";
import { buildImages, permittedFolders } from "../local/folder-images.ts";
import type { Change } from "../manifests/apply.ts";
import { formatPlan } from "../manifests/diff.ts";
import { createProgress } from "../progress.ts";
import { planStack, pushArchives } from "../stack/deploy.ts";
import { prepareStack } from "../stack/prepare.ts";
import { type Source, readSource } from "../stack/source.ts";
import { withClient } from "./access-options.ts";
import {
  type ApplyOptions,
  type FileOptions,
  deployFiles,
  printDryRun,
  withApplyOptions,
  withFileOptions,
} from "./deploy-options.ts";
import { type ScopeOptions, withScope } from "./scope-options.ts";

export function applyCommands(): Command[] {
  return [applyCommand(), planCommand()];
}

function applyCommand(): Command {
  const command = new Command("apply").description("create or update an application from compose files or manifests");
  return withScope(withApplyOptions(command)).action(async (options: ApplyOptions & ScopeOptions) => {
    const source = readFiles(options);
    if (options.dryRun) return printDryRun(source, source.convert("trireme"), options);
    await withClient(options, async (access) => {
      const progress = createProgress();
      const archives = await buildImages(permittedFolders(source.imageFolders, options, progress), progress);
      await pushArchives(access.client, archives, progress);
      await deployFiles(access, source, { ...options, progress, waitsForManifests: false });
    });
  });
}

function planCommand(): Command {
  const command = new Command("plan").description("show what apply would create, change and delete");
  return withScope(withFileOptions(command)).action(async (options: FileOptions & ScopeOptions) => {
    const source = readFiles(options);
    await withClient(options, async (access) => {
      const changes = await planFiles(access, source, options);
      process.stdout.write(formatPlan(changes, painter(process.stdout)));
    });
  });
}

/** Returns the changes that applying the files would make. */
export async function planFiles(
  access: Access,
  source: Source,
  options: FileOptions & ScopeOptions,
): Promise<Change[]> {
  const progress = createProgress();
  const stack = await prepareStack(access, source, { ...options, progress, isPlan: true });
  return planStack(access, stack, { ...options, progress });
}

export function readFiles(options: FileOptions): Source {
  if (options.file === undefined && !isCompose(".")) {
    throw cliError("usage", "there is no compose file in this folder", { fix: "name a file or folder with -f" });
  }
  return readSource(options.file ?? ["."], options);
}
