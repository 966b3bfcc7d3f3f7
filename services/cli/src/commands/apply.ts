import type { Conversion } from "@trireme/compose";
import { Command } from "commander";
import type { Access } from "../access/access.ts";
import { painter } from "../colour.ts";
import { isCompose } from "../compose/read.ts";
import { printReport } from "../compose/report.ts";
import { cliError } from "../errors/problem.ts";
import { localClusterOf } from "../local/api.ts";
import { buildImages } from "../local/folder-images.ts";
import type { Change } from "../manifests/apply.ts";
import { formatPlan } from "../manifests/diff.ts";
import { createProgress } from "../progress.ts";
import { planStack, prepareApplication, pushArchives } from "../stack/deploy.ts";
import { type Source, readSource } from "../stack/source.ts";
import { withClient } from "./access-options.ts";
import {
  type ApplyOptions,
  type FileOptions,
  deployFiles,
  printDryRun,
  waitTimeout,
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
    if (options.dryRun) {
      const conversion = source.convert("trireme");
      if (conversion !== undefined) printReport(conversion, options);
      return printDryRun(source, conversion);
    }
    await withClient(options, async (access) => {
      const progress = createProgress();
      const conversion = convertFor(access, source);
      if (conversion !== undefined) printReport(conversion, options);
      const archives = await buildImages(options.build === false ? [] : source.imageFolders, progress);
      await pushArchives(access.client, archives, progress);
      const timeoutMs = waitTimeout(options, conversion !== undefined);
      await deployFiles(access, source, conversion, { ...options, progress, timeoutMs });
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
  const conversion = convertFor(access, source);
  if (conversion !== undefined) {
    const needsAttention =
      conversion.warnings.length > 0 || conversion.report.some(({ outcome }) => outcome === "ignored");
    if (needsAttention) printReport(conversion, options);
    for (const { service } of conversion.builds) progress.note(`the image of ${service} is not built for a plan`);
  }
  const application = conversion && (await prepareApplication(access.client, conversion, false, progress));
  return planStack(access, { ...source, application, conversion }, { ...options, progress });
}

export function readFiles(options: FileOptions): Source {
  if (options.file === undefined && !isCompose(".")) {
    throw cliError("usage", "there is no compose file in this folder", { fix: "name a file or folder with -f" });
  }
  return readSource(options.file ?? ["."], options);
}

function convertFor(access: Access, source: Source): Conversion | undefined {
  return source.convert(localClusterOf(access) === undefined ? "trireme" : "local");
}
