import { type Project, configOf } from "@trireme/compose";
import { Command, Option } from "commander";
import type { Access } from "../../shared/access/access.ts";
import { announceAccess } from "../../shared/compose/announce.ts";
import { formatDocument } from "../../shared/compose/manifests.ts";
import {
  type ComposeOptions,
  checkLeftOut,
  convertProject,
  readProject,
  selectServices,
  withComposeOptions,
} from "../../shared/compose/read.ts";
import { printReport } from "../../shared/compose/report.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { printLine, printNote } from "../../kubectl/objects/output.ts";
import { createProgress } from "../../shared/progress.ts";
import { resolveImages } from "../../projects/project/images.ts";
import { readStoredSecrets } from "../../projects/project/secrets.ts";
import { type AccessOptions, withAccess, withClient } from "../options/access-options.ts";
import { collect } from "../options/cluster-option.ts";

interface ProjectOptions extends ComposeOptions {
  readonly file?: readonly string[];
}

interface ConfigOptions extends ProjectOptions {
  readonly quiet?: boolean;
  readonly services?: boolean;
  readonly volumes?: boolean;
  readonly images?: boolean;
  readonly profiles?: boolean;
  readonly format: "yaml" | "json";
}

interface BuildOptions extends ProjectOptions, AccessOptions {
  readonly quiet?: boolean;
  readonly cache: boolean;
  readonly pull?: boolean;
  readonly buildArg?: readonly string[];
}

export function projectCommands(): Command[] {
  return [configCommand(), buildCommand()];
}

/** Adds the arguments and options with which compose selects a project and some of its services. */
export function withProject(command: Command): Command {
  command
    .argument("[services...]", "services of the compose file (default: all)")
    .option("-f, --file <file>", "compose file or its folder; repeatable (default: compose.yaml)", collect);
  return withComposeOptions(command);
}

function configCommand(): Command {
  const command = new Command("config").description("check a compose project, and print it merged and interpolated");
  withProject(command)
    .option("-q, --quiet", "only check the project")
    .option("--services", "print the names of the services")
    .option("--volumes", "print the names of the volumes")
    .option("--images", "print the names of the images")
    .option("--profiles", "print the names of the profiles")
    .addOption(new Option("--format <format>", "output format").choices(["yaml", "json"]).default("yaml"));
  // Accepted for scripts that pass the cluster to every command.
  return command.addOption(new Option("--cluster <name>").hideHelp()).action(config);
}

function config(names: string[], options: ConfigOptions): void {
  const project = readProject(options.file ?? [], options);
  const conversion = convertProject(project, { target: "trireme" });
  const keys = selectServices(project, names);
  if (options.strict || options.report) printReport(conversion, options);
  else for (const warning of project.warnings) printNote(`warning: ${warning}`);
  const images = conversion.images.flatMap(({ key, image }) => (keys.includes(key) ? image : []));
  const volumes = project.root.entries("volumes").map(([key]) => key);
  const list = options.services ? keys : options.volumes ? volumes : options.images ? images : undefined;
  if (options.quiet) return;
  if (list !== undefined || options.profiles) for (const name of new Set(list ?? profilesOf(project))) printLine(name);
  else if (options.format === "json") process.stdout.write(`${JSON.stringify(configOf(project, keys), null, 2)}\n`);
  else process.stdout.write(formatDocument(configOf(project, keys)));
}

function profilesOf({ root }: Project): string[] {
  return root.entries("services").flatMap(([, service]) => service.list("profiles").map(({ text }) => text));
}

function buildCommand(): Command {
  const command = new Command("build").description("build the images of a compose project and send them to the nodes");
  withProject(command)
    .option("-q, --quiet", "do not print the result for each service")
    .option("--no-cache", "do not use the builder's cache")
    .option("--pull", "pull newer base images")
    .option("--build-arg <name=value>", "set a build argument; repeatable", collect);
  return withAccess(command).action(build);
}

async function build(names: string[], options: BuildOptions): Promise<void> {
  const read = (secrets: ComposeOptions["secrets"]): Project =>
    readProject(options.file ?? [], { ...options, secrets });
  const { name } = read("unknown");
  await withClient(options, async (access) =>
    buildImages(access, read(await readStoredSecrets(access, name)), names, options),
  );
}

async function buildImages(
  { client }: Access,
  project: Project,
  names: string[],
  options: BuildOptions,
): Promise<void> {
  const draft = convertProject(project, { target: "trireme" });
  announceAccess(draft);
  if (options.strict || options.report) printReport(draft, options);
  const keys = selectServices(project, names, false);
  checkLeftOut(project, names);
  const images = draft.images.filter((one) => keys.includes(one.key) && project.services.get(one.key)?.get("build"));
  if (images.length === 0 && names.length === 0) return printNote("No service has the key build.");
  if (images.length === 0)
    throw cliError("usage", `${names.join(", ")}: nothing to build`, { fix: 'add the key "build"' });
  const flags = [
    ...(options.cache ? [] : ["--no-cache"]),
    ...(options.pull ? ["--pull"] : []),
    ...(options.buildArg ?? []).map((text) => `--build-arg=${text}`),
  ];
  const builds = draft.builds
    .filter(({ service }) => images.some((one) => one.service === service))
    .map((one) => ({ ...one, flags: [...one.flags, ...flags] }));
  await resolveImages(client, { ...draft, builds, images: [] }, [], { progress: createProgress() });
  for (const { key } of options.quiet ? [] : images) printLine(`${key}: built`);
}
