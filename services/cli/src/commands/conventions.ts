import { delimiter } from "node:path";
import { type Command, Option } from "commander";
import { painter } from "../shared/colour.ts";
import { cliError } from "../shared/errors/problem.ts";
import { addComposeOptions } from "./compose-options.ts";
import { firstScreen } from "./help.ts";

/** The short names of commands, with the words that they stand for. No help lists them. */
export const ALIASES: Readonly<Record<string, string>> = {
  audit: "cluster audit",
  backup: "cluster backup",
  certs: "cluster certs",
  cordon: "node cordon",
  drain: "node drain",
  host: "local",
  kubeconfig: "cluster kubeconfig",
  metrics: "cluster metrics",
  restore: "cluster restore",
  secrets: "cluster keys",
  simulate: "node simulate",
  token: "cluster token",
  uncordon: "node uncordon",
};

/** After `backup`, these words select the backups of projects. Any other operand is the file of `cluster backup`. */
const PROJECT_BACKUP = /^(?:enable|disable|status|now|list|ls|restore|verify|help|-h|--help)$/;

/** Replaces a short name at the start of a command line. */
export function withoutAlias(args: readonly string[]): string[] {
  const [first = "", ...rest] = args;
  const isNoun = first === "backup" && (rest.length === 0 || rest.some((word) => PROJECT_BACKUP.test(word)));
  return Object.hasOwn(ALIASES, first) && !isNoun ? [...ALIASES[first]!.split(" "), ...rest] : [...args];
}

/** Options that kubectl and compose also accept before the command. */
const LEADING_OPTION =
  /^(?:-[npf]|--(?:namespace|project-name|file|profile|env-file|context|kubeconfig|cluster|progress|ansi|parallel|project-directory))(=.*)?$/;
const LEADING_SWITCH = /^--(?:all-resources|compatibility|dry-run)$/;

/** The commands of compose that have another name, or that mean something else in `tri`. */
const COUNTERPARTS: Readonly<Record<string, string>> = {
  attach: "`tri logs -f`",
  bridge: "`tri compose convert`",
  commit: "`tri build`",
  create: "`tri up`",
  export: "`tri cp` or `tri volume export`",
  images: "`tri config --images`",
  kill: "`tri stop`, or for a signal `tri exec SERVICE kill -s SIGNAL 1`",
  ls: "`tri ps -A`",
  pause: "`tri stop`",
  port: "`tri ps`",
  push: "`tri build`",
  rm: "`tri stop`, which removes the containers, `tri up -V` for new anonymous volumes, or `tri down` for the project",
  stats: "`tri top`",
  unpause: "`tri start`",
  volumes: "`tri volume ls`",
  wait: "`tri up --wait`",
};

/** Rewrites aliases, leading options, `help COMMAND` and `--version`, so that the first words select the modules. */
export function canonicalArguments(args: readonly string[], commands: readonly string[]): string[] {
  const [first = "help", ...rest] = args;
  if (["--version", "-V", "-v"].includes(first)) return ["version", ...rest];
  if (first === "deploy") throw cliError("usage", "unknown command 'deploy'", { fix: "use `tri up`" });
  if (first === "compose") return composeArguments(rest, commands);
  if (!commands.includes(first)) rejectCounterpart(first);
  const [leading = "", value] = LEADING_SWITCH.test(first) ? [first, ""] : (LEADING_OPTION.exec(first) ?? []);
  const option = [
    first.replace(/^-p/, "--project-name").replace(/^-f/, "--file"),
    ...rest.slice(0, value === undefined ? 1 : 0),
  ];
  if (leading !== "" && args.length > option.length) {
    const [command = "", ...others] = canonicalArguments(args.slice(option.length), commands);
    // For exec and run, insert the option first: trailing arguments belong to the container. So for files, whose order
    // matters. For other commands, append it: the first argument may be a subcommand.
    const isFirst = ["exec", "run"].includes(command) || /^--(?:env-)?file/.test(option[0]!);
    return isFirst ? [command, ...option, ...others] : [command, ...others, ...option];
  }
  if (first !== "help") return withoutAlias(args);
  const [topic = "--help", ...others] = withoutAlias(rest);
  if (["--all", "-a"].includes(topic)) return [...args];
  // With --help, an unknown command would print the first screen instead of a suggestion.
  return commands.includes(topic) ? [topic, ...others, "--help"] : [topic];
}

/** `tri compose COMMAND` is `tri COMMAND`, except that `up` and `down` always refer to a project. */
function composeArguments(args: readonly string[], commands: readonly string[]): string[] {
  const [command = "", ...rest] = canonicalArguments(args, commands);
  if (command === "convert") return ["compose", command, ...rest];
  rejectCounterpart(command);
  if (!commands.includes(command)) return ["compose", ...args];
  return [command, ...(["up", "down"].includes(command) ? ["--as-compose"] : []), ...rest];
}

function rejectCounterpart(word: string): void {
  if (!Object.hasOwn(COUNTERPARTS, word)) return;
  throw cliError("usage", `tri has no counterpart of \`docker compose ${word}\` by that name`, {
    fix: `use ${COUNTERPARTS[word]}`,
  });
}

/** Returns the words that invoke a command, such as "tri image push". */
export function commandPath(command: Command): string {
  return command.parent === null ? command.name() : `${commandPath(command.parent)} ${command.name()}`;
}

/** Sets the help of the program, and the behaviour that all its commands share. */
export function assemble(program: Command): Command {
  program.usage("COMMAND [options]").option("-V, --version", "show the versions of client and server");
  program.helpInformation = firstScreen;
  for (const command of program.commands) addComposeOptions(command);
  applyConventions(program);
  return program;
}

function applyConventions(command: Command): void {
  const paint = painter(process.stdout);
  const progress = new Option("--progress <mode>", "format of progress and errors on stderr, for every command");
  command
    .addOption(progress.choices(["auto", "tty", "plain", "json"]).hideHelp(command.parent !== null))
    .on("option:progress", (mode: string) => (process.env.TRIREME_PROGRESS = mode))
    .configureHelp({
      ...command.configureHelp(),
      styleTitle: (text) => paint("bold", text),
      styleSubcommandTerm: (text) => paint("cyan", text),
      styleOptionTerm: (text) => paint("cyan", text),
    })
    .configureOutput({
      outputError(text) {
        const [message = "", suggestion] = text
          .replace(/^error: /, "")
          .trim()
          .split("\n(Did you mean ");
        const place = commandPath(command);
        const help = `see \`${place.replace("tri", "tri help")}\`; usage: ${place} ${command.usage()}`;
        throw cliError("usage", message, {
          place,
          fix: suggestion === undefined ? help : `did you mean ${suggestion.slice(0, -1)}`,
        });
      },
    })
    .exitOverride();
  acceptAsVariable(command, "file", "COMPOSE_FILE", delimiter);
  acceptAsVariable(command, "env-file", "COMPOSE_ENV_FILES", ",");
  for (const child of command.commands) applyConventions(child);
}

/** Lets an option select the project of commands that read no file, as in `tri compose -f prod.yaml logs`. */
function acceptAsVariable(command: Command, option: string, variable: string, separator: string): void {
  const has = (name: string): boolean => command.options.some(({ long }) => long === name);
  if (!has("--namespace") || has(`--${option}`)) return;
  const files: string[] = [];
  command.addOption(new Option(`--${option} <file>`).hideHelp()).on(`option:${option}`, (file: string) => {
    files.push(file);
    process.env[variable] = files.join(separator);
  });
}
