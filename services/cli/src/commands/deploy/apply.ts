import { Command, Option } from "commander";
import type { Access } from "../../shared/access/access.ts";
import { requireProjectFiles } from "../../shared/compose/read.ts";
import { localClusterOf } from "../../lab/local/api.ts";
import { chooseDriver } from "../../lab/local/drivers/choose.ts";
import { PROBES } from "../../lab/local/drivers/probes.ts";
import { buildImages, permittedFolders } from "../../lab/local/folder-images.ts";
import { createProgress } from "../../shared/progress.ts";
import { planDeploy, pushArchives } from "../../projects/project/deploy.ts";
import { describeFills, planFills } from "../../projects/project/fill.ts";
import { prepareDeploy } from "../../projects/project/prepare.ts";
import { type Source, readSource } from "../../projects/project/source.ts";
import { type Planned, describeStop, printPlan } from "../../projects/project/plan-output.ts";
import { withClient } from "../options/access-options.ts";
import {
  type ApplyOptions,
  type FileOptions,
  deployFiles,
  printDryRun,
  withApplyOptions,
  withFileOptions,
} from "../options/deploy-options.ts";
import { type ScopeOptions, withScope } from "../options/scope-options.ts";
import { cliError } from "../../shared/errors/problem.ts";

export function applyCommands(): Command[] {
  return [applyCommand(), planCommand()];
}

function applyCommand(): Command {
  const command = new Command("apply").description(
    "deploy compose files or manifests as up does, but start no cluster",
  );
  const dryRun = new Option("--dry-run [mode]", "check the files without a cluster, and list their objects");
  command.addOption(dryRun.choices(["client"]));
  command.option("--export <file>", "prepare images and volumes, and write the release to a file for kubectl or gRPC");
  return withScope(withApplyOptions(command)).action((services: string[], options: ApplyOptions & ScopeOptions) =>
    applyFiles({ ...options, services }),
  );
}

/** Deploys files to a running cluster. */
export async function applyFiles(
  options: ApplyOptions & ScopeOptions,
  source = readFiles(options),
  waitsForManifests = false,
): Promise<void> {
  if (options.export !== undefined && source.projectName === undefined)
    throw cliError("usage", "--export needs a compose file", { fix: "pass manifests to kubectl as they are" });
  if (options.dryRun) return printDryRun(source, source.convert("trireme"), options);
  await withClient(options, async (access) => {
    const local = localClusterOf(access);
    if (local?.shape.driver === "loopback" && source.projectName !== undefined) {
      // Throws, with the ways to a cluster that can run the project.
      const needsContainers = `the project ${source.projectName}`;
      chooseDriver({ cluster: local.name, requested: undefined, existing: "loopback", needsContainers }, PROBES);
    }
    const progress = createProgress();
    const archives = await buildImages(permittedFolders(source.imageFolders, options, progress), progress);
    await pushArchives(access, archives, progress);
    await deployFiles(access, source, {
      ...options,
      progress,
      waitsForManifests,
      mayMove: options.export === undefined,
    });
  });
}

function planCommand(): Command {
  const command = new Command("plan").description("show what up would create, change and delete");
  withFileOptions(command).option("--diff", "show the changes to a compose project as differences of its manifests");
  command.option("--no-import", "plan to start new volumes empty");
  return withScope(command).action(
    async (services: string[], options: FileOptions & ScopeOptions & { diff?: boolean }) => {
      const source = readFiles({ ...options, services });
      await withClient(options, async (access) => {
        await printPlan(access.client, await planFiles(access, source, options), options.diff);
      });
    },
  );
}

/** Returns the changes that applying the files would make. */
export async function planFiles(access: Access, source: Source, options: FileOptions & ScopeOptions): Promise<Planned> {
  const progress = createProgress();
  const desired = await prepareDeploy(access, source, { ...options, progress, isPlan: true, mayMove: true });
  const { changes, plan } = await planDeploy(access, desired, { ...options, progress });
  const stopping = (desired.old ?? []).map(({ name }) => name);
  for (const line of describeStop(stopping)) progress.note(line);
  const filling = { ...options, progress, stopping, isApply: true };
  const fills = plan ? await planFills(access.client, plan.version.name, { ...plan, changes }, filling) : [];
  for (const line of describeFills(fills)) progress.note(line);
  const built = (plan?.conversion?.builds ?? []).map(({ service }) => service);
  return { changes, plan, unbuilt: [...built, ...source.imageFolders] };
}

export function readFiles(options: FileOptions): Source {
  return readSource(options.file ?? requireProjectFiles(), options);
}
