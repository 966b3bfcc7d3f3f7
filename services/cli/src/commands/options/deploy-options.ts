import { type Command, Option } from "commander";
import type { Conversion } from "@trireme/compose";
import { DEFAULT_TIMEOUT_MS, skippedServices, withoutSkipped } from "@trireme/release";
import type { Access } from "../../shared/access/access.ts";
import { parseDuration } from "../../shared/access/duration.ts";
import { announceAccess } from "../../shared/compose/announce.ts";
import { withComposeOptions } from "../../shared/compose/read.ts";
import { printReport } from "../../shared/compose/report.ts";
import { printLine, printNote } from "../../kubectl/objects/output.ts";
import type { Progress } from "../../shared/progress.ts";
import { deploy } from "../../projects/project/deploy.ts";
import { type StorageOptions, prepareDeploy } from "../../projects/project/prepare.ts";
import type { Source, SourceOptions } from "../../projects/project/source.ts";
import { collect } from "./cluster-option.ts";
import { confirmUnless } from "./confirm.ts";
import { projectName } from "./project-name.ts";
import { withVerbose } from "./verbose.ts";

export interface FileOptions extends SourceOptions, StorageOptions {
  readonly file?: string[];
  readonly volumes?: boolean;
  readonly removeOrphans?: boolean;
}

export interface WaitOptions {
  readonly detach?: boolean;
  readonly wait?: boolean;
  /** Timeout in milliseconds. */
  readonly timeout: number;
}

export interface ApplyOptions extends FileOptions, WaitOptions {
  readonly build?: boolean;
  readonly imagesFrom?: string;
  readonly only?: readonly string[] | undefined;
  readonly pull?: "always" | "missing" | "never";
  readonly forceRecreate?: boolean;
  readonly renewAnonVolumes?: boolean;
  readonly import?: boolean;
  readonly yes?: boolean;
  readonly rollback?: boolean;
  readonly backup?: boolean;
  readonly export?: string;
  readonly runImagesTs?: boolean;
  readonly dryRun?: true | string;
}

const FILE_HELP = `
Several compose files are merged. A folder stands for its compose file or, if it has none, for its
*.yaml, *.yml and *.json files.`;

export function withFileOptions(command: Command): Command {
  command
    .argument("[services...]", "services of the compose file, with their dependencies (default: all)")
    .option("--no-deps", "leave the dependencies of the named services as they are")
    .option("-f, --file <file>", "compose file, manifest or folder, - for stdin; repeatable", collect)
    .option("--remove-orphans", "remove the project's services that the compose file does not name")
    .option("--volumes", "delete volumes that have left the compose file, with their data")
    .option(
      "--reuse-volume <volume>",
      "keep this volume behind its mount although the file names another; repeatable",
      collect,
    )
    .option(
      "--switch-volumes <service>",
      "let this service start without the data that it has now; repeatable",
      collect,
    );
  return withVerbose(withComposeOptions(command), "also print each step, and what becomes of each key of the file");
}

export function withWaitOptions(command: Command): Command {
  const timeout = new Option("--timeout <duration>", "maximum time to wait for the services");
  return command
    .option("-d, --detach", "do not wait for the services")
    .option("--wait", "wait for the services; the default, except for manifests in `tri apply`")
    .addOption(timeout.argParser(parseDuration).default(DEFAULT_TIMEOUT_MS, "5m"));
}

export function waitTimeout({ detach, wait, timeout }: WaitOptions, waitsByDefault = true): number | undefined {
  return wait || (waitsByDefault && !detach) ? timeout : undefined;
}

/** Adds the options that `up` and `apply` share. */
export function withApplyOptions(command: Command): Command {
  const pull = new Option("--pull [policy]", "ask the registries for the current version of each tag");
  const imagesFrom = new Option("--images-from <project>", "build nothing; use the images of that project's release");
  return withWaitOptions(withFileOptions(command))
    .addOption(pull.choices(["always", "missing", "never"]).preset("always"))
    .option("--build", "build the images of services with a build key (default)")
    .option("--no-build", "use the images that were last built or pushed")
    .addOption(imagesFrom.argParser(projectName).conflicts(["build", "pull"]))
    .option("--force-recreate", "replace the pods of the named services, or of all, even if they are unchanged")
    .option("-V, --renew-anon-volumes", "also give them new anonymous volumes; the old ones stay until --volumes")
    .option("--run-images-ts", "run the folder's images.ts with your permissions, and push the images that it defines")
    .option("--no-import", "start new volumes empty instead of copying local folders and Docker volumes")
    .option("-y, --yes", "stop the project's running Docker containers and copy their data without a prompt")
    .option("--no-rollback", "leave a failed release in place instead of returning to the last good one")
    .option("--no-backup", "take no backup before a new image or a changed task")
    .addHelpText("after", FILE_HELP);
}

export function printDryRun(
  { manifests, selected }: Source,
  conversion: Conversion | undefined,
  options: FileOptions,
): void {
  if (conversion !== undefined) {
    announceAccess(conversion);
    printReport(conversion, options);
  }
  const converted = conversion && withoutSkipped(conversion, skippedServices(conversion, selected)).objects;
  for (const { kind = "", metadata } of [...(converted ?? []), ...manifests.map(({ object }) => object)]) {
    printLine(`${kind.toLowerCase()}/${metadata.name} (dry run)`);
  }
  if (conversion?.volumes.some(({ origin }) => origin && "folder" in origin))
    printNote("warning: a cluster on this machine uses folders in place, and copies none; see `tri up --dry-run`");
}

/** Builds and applies the files of `up` or `apply`. `waitsForManifests` is the default without a compose file. */
export async function deployFiles(
  access: Access,
  source: Source,
  options: ApplyOptions & {
    readonly progress: Progress;
    readonly waitsForManifests: boolean;
    readonly mayMove?: boolean;
  },
): Promise<void> {
  const desired = await prepareDeploy(access, source, options);
  const timeoutMs = waitTimeout(options, options.waitsForManifests || desired.request !== undefined);
  await deploy(access, desired, { ...options, timeoutMs, confirm: confirmUnless(options.yes) });
}
