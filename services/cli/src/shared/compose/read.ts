import { existsSync } from "node:fs";
import { basename, delimiter, dirname, join, relative, resolve } from "node:path";
import {
  ComposeError,
  type ComposeErrorKind,
  type Conversion,
  type ConvertOptions,
  type LoadOptions,
  type Place,
  type Project,
  convert,
  dnsLabel,
  edgesOf,
  foldersOf,
  isReservedName,
  leftOutServices,
  loadProject,
  projectNameOf,
} from "@trireme/compose";
import type { Command } from "commander";
import type { ErrorId } from "../errors/catalogue.ts";
import { CliError, type SourcePlace, cliError } from "../errors/problem.ts";
import { confinedFiles, readInFolder, stat } from "../project-files.ts";

export interface ComposeOptions {
  readonly projectName?: string;
  readonly profile?: readonly string[];
  /** The services that the command names, whose profiles are active. */
  readonly named?: readonly string[];
  readonly envFile?: readonly string[];
  readonly strict?: boolean;
  readonly secrets?: LoadOptions["secrets"];
  /** The folders of the cluster's PersistentVolumes. */
  readonly mounted?: readonly string[] | undefined;
  readonly report?: boolean;
}

/** The default names, in compose's order of preference. */
const NAMES = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const OVERRIDES = NAMES.map((name) => name.replace(".", ".override."));

const ERROR_IDS: Readonly<Record<ComposeErrorKind, ErrorId>> = {
  syntax: "yaml-syntax",
  tab: "yaml-tab",
  file: "file-not-found",
  key: "compose-invalid",
  value: "compose-invalid",
  variable: "compose-invalid",
  reference: "compose-invalid",
  data: "data-at-risk",
};

export function withComposeOptions(command: Command): Command {
  const append = (value: string, previous: readonly string[] = []): string[] => [...previous, value];
  return command
    .option("-p, --project-name <name>", "name of the compose project and its namespace (default: its folder's name)")
    .option("--profile <name>", "also run the services of this compose profile; repeatable", append)
    .option("--env-file <file>", "read variables from this file instead of .env; repeatable", append)
    .option("--report", "print what becomes of each key, even if that has not changed")
    .option("--strict", "fail if a key of the compose file would be ignored");
}

/** Returns whether a path is a compose file or a folder with one. Does not parse it, so that it may be malformed. */
export function isCompose(path: string): boolean {
  const type = stat(path)?.type;
  if (type === "folder") return defaultFiles(path).length > 0;
  if (type !== "file" && path !== "-") return false;
  const text = readInFolder(path).toString();
  if (/^(?:apiVersion|kind):|^[\s{]*"apiVersion":/m.test(text)) return false;
  return (
    /^\uFEFF?(?:services|include|volumes|networks|secrets|configs)\s*:|^[\s{]*"services":/m.test(text) ||
    basename(path).includes("compose")
  );
}

/** Loads files or folders; `-` is stdin. Without any, uses COMPOSE_FILE or searches upwards, as compose does. */
export function readProject(given: readonly string[], options: ComposeOptions): Project {
  const project = withCliErrors(() => {
    // The first pass only finds the mounted folders, which may contain files that it has read.
    const first = loadOptions(given, options);
    return loadProject({
      ...first,
      files: { ...confinedFiles(foldersOf(loadProject(first))), mounted: options.mounted },
    });
  });
  if (!isReservedName(project.name) || options.projectName) return project;
  throw cliError(
    "compose-invalid",
    `the project is named ${project.name}, which is a namespace of the cluster itself`,
    {
      place: project.directory,
      fix: "choose another name with -p",
    },
  );
}

/** Returns the files that COMPOSE_FILE names, or else the folder if it has a compose file. */
export function projectFiles(folder = "."): string[] | undefined {
  return process.env.COMPOSE_FILE
    ? process.env.COMPOSE_FILE.split(delimiter)
    : isCompose(folder)
      ? [folder]
      : undefined;
}

/** Like {@link projectFiles}, but also searches the parent folders, as compose does. Throws if there is no project. */
export function requireProjectFiles(): string[] {
  const found = projectFiles(relative(".", nearestProject(resolve())) || ".");
  if (found !== undefined) return found;
  throw cliError("usage", "there is no compose file in this folder", { fix: "name a file or folder with -f" });
}

/** Returns the keys of the named services, by default with their dependencies, or without names those of all. */
export function selectServices(project: Project, names: readonly string[], withDependencies = true): string[] {
  const { root, services } = project;
  const selected = new Set(names.length === 0 ? services.keys() : names);
  for (const name of selected) {
    const service = services.get(name);
    if (service === undefined) {
      const [profile] = root.get("services")?.fields.get(name)?.list("profiles") ?? [];
      throw cliError("not-found", `no ${profile ? "active " : ""}service "${name}" in the project ${project.name}`, {
        fix: profile ? `add --profile ${profile.text}` : `use one of: ${[...services.keys()].join(", ")}`,
      });
    }
    for (const { key } of withDependencies ? withCliErrors(() => edgesOf(project, service)) : []) selected.add(key);
  }
  return [...selected];
}

export function leftOutError(service: string, reason: string): CliError {
  return cliError("usage", `${service} is left out, so it has no container: ${reason}`, {
    fix: "name another service; `tri up` applies changed routes, and `tri logs -c requests SERVICE` shows failed requests",
  });
}

/** Throws if the conversion leaves out all of these services. Otherwise warns of those that it leaves out. */
export function checkLeftOut(project: Project, keys: readonly string[]): void {
  const found = [...withCliErrors(() => leftOutServices(project))].filter(([key]) => keys.includes(key));
  if (found.length > 0 && found.length === new Set(keys).size) throw leftOutError(...found[0]!);
  for (const [key, reason] of found) process.stderr.write(`warning: ${key} is left out: ${reason}\n`);
}

/** Like {@link checkLeftOut}, for the project of the working directory. */
export function checkLeftOutHere(key: string): void {
  let project: Project;
  try {
    project = readProject([], { secrets: "unknown" });
  } catch (thrown) {
    // The commands for deployed services need no valid file.
    if (thrown instanceof CliError) return;
    throw thrown;
  }
  checkLeftOut(project, [key]);
}

/** Returns the name of the project that compose would use in the working directory, if there is one. */
export function currentProject(): string | undefined {
  const { COMPOSE_ENV_FILES, COMPOSE_FILE, COMPOSE_PROJECT_NAME } = process.env;
  if (COMPOSE_PROJECT_NAME) return dnsLabel(COMPOSE_PROJECT_NAME);
  if (!COMPOSE_FILE && !COMPOSE_ENV_FILES && !isCompose(nearestProject(resolve()))) return undefined;
  return withCliErrors(() => projectNameOf(loadOptions([], {})));
}

/** A command loads its project several times. */
const SYNTAX: NonNullable<LoadOptions["cache"]> = new Map();

function loadOptions(given: readonly string[], options: ComposeOptions): LoadOptions {
  const named = given.length > 0 ? given : (process.env.COMPOSE_FILE || nearestProject(resolve())).split(delimiter);
  const [first = "", ...rest] = named.flatMap((path) => {
    const found = stat(path)?.type === "folder" ? defaultFiles(path) : [path];
    if (found.length > 0) return found.map((file) => resolve(file));
    throw cliError("file-not-found", "no compose file found", {
      place: path,
      fix: "create compose.yaml, or name a file with -f",
    });
  });
  const environment = new Map(Object.entries(process.env).map(([name, value = ""]) => [name, value]));
  const { envFile, profile: profiles, projectName: name } = options;
  const inherited = process.env.COMPOSE_ENV_FILES ? process.env.COMPOSE_ENV_FILES.split(",") : undefined;
  const envFiles = (envFile ?? inherited)?.map((file) => resolve(file));
  return {
    paths: [first, ...rest],
    areDefaults: !process.env.COMPOSE_FILE && named.every((path) => stat(path)?.type === "folder"),
    files: { ...confinedFiles([dirname(first)]), mounted: options.mounted },
    environment,
    cache: SYNTAX,
    name,
    profiles,
    services: options.named,
    envFiles,
    secrets: options.secrets,
  };
}

export function convertProject(project: Project, options: ConvertOptions): Conversion {
  return withCliErrors(() => convert(project, options));
}

/** Returns the place with a relative path, if the file is below the current directory. */
export function shownPlace({ isSecret, ...place }: Place): SourcePlace {
  const file = relative(".", place.file);
  return { ...place, file: file.startsWith("..") ? place.file : file, text: isSecret ? "" : undefined };
}

export function withCliErrors<T>(work: () => T): T {
  try {
    return work();
  } catch (thrown) {
    if (!(thrown instanceof ComposeError)) throw thrown;
    const { fix, kind, message, place } = thrown;
    throw cliError(ERROR_IDS[kind], message, { place: place && shownPlace(place), fix, cause: thrown });
  }
}

/** Returns a folder's compose file, followed by its override file. */
function defaultFiles(folder: string): string[] {
  const [main, override] = [NAMES, OVERRIDES].map((names) => names.map((name) => join(folder, name)).find(existsSync));
  if (main === undefined) return [];
  return override === undefined ? [main] : [main, override];
}

function nearestProject(folder: string): string {
  if (defaultFiles(folder).length > 0) return folder;
  return folder === dirname(folder) ? resolve() : nearestProject(dirname(folder));
}
