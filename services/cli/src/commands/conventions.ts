import { delimiter } from "node:path";
import { type Command, Option } from "commander";
import { painter } from "../colour.ts";
import { EXIT_MEANINGS } from "../errors/exit-codes.ts";
import { cliError } from "../errors/problem.ts";

/** The sections of `tri help`, with their commands in order. Commands that are not listed form a last section. */
const GROUPS: Readonly<Record<string, readonly string[]>> = {
  "Deploy projects:": [
    "up",
    "down",
    "config",
    "build",
    "pull",
    "watch",
    "create",
    "plan",
    "apply",
    "run",
    "compose",
    "image",
  ],
  "Inspect projects:": [
    "ps",
    "logs",
    "top",
    "events",
    "history",
    "diff",
    "get",
    "describe",
    "why",
    "trace",
    "open",
    "ui",
    "exec",
    "cp",
    "port-forward",
  ],
  "Change projects:": ["stop", "start", "scale", "restart", "rollout", "rollback", "undo", "delete", "volume"],
  "Work with others:": ["user", "secret", "audit"],
  "Local cluster:": ["status", "kubeconfig", "host"],
  "Machines:": [
    "cluster",
    "server",
    "agent",
    "token",
    "node",
    "cordon",
    "uncordon",
    "drain",
    "simulate",
    "upgrade",
    "uninstall",
    "doctor",
  ],
  "Data, keys and monitoring:": ["backup", "clone", "restore", "secrets", "certs", "notify", "metrics"],
  "Develop Trireme:": ["test", "bench", "dev"],
};

const FOOTER = `
Get started:
  tri up                   start a local cluster, and the compose project of this folder
  tri create app           write a manifest for an image
  tri help COMMAND         show the arguments and options of a command

Exit codes (exec and run return the code of the container's command):
${Object.entries(EXIT_MEANINGS)
  .map(([code, meaning]) => `  ${code.padEnd(4)} ${meaning}`)
  .join("\n")}

Environment:
  NO_COLOR        disables colour, which is used only on a terminal
  TRIREME_DEBUG   adds stack traces to errors`;

/** Options that kubectl and compose also accept before the command. */
const LEADING_OPTION =
  /^(?:-[npf]|--(?:namespace|project-name|file|profile|env-file|context|kubeconfig|cluster|progress))(=.*)?$/;

/** The commands of compose that have another name, or that mean something else in `tri`. */
const COUNTERPARTS: Readonly<Record<string, string>> = {
  attach: "logs -f",
  create: "up",
  images: "config --images",
  kill: "stop",
  ls: "ps -A",
  pause: "stop",
  port: "ps",
  push: "build",
  rm: "down",
  stats: "top",
  unpause: "start",
  wait: "up --wait",
};

/** Rewrites leading options, `help COMMAND` and `--version`, so that the first argument selects the module to load. */
export function canonicalArguments(args: readonly string[], commands: readonly string[]): string[] {
  const [first = "help", ...rest] = args;
  if (["--version", "-V", "-v"].includes(first)) return ["version", ...rest];
  if (first === "compose") return composeArguments(rest, commands);
  if (!commands.includes(first)) rejectCounterpart(first);
  const [leading = "", value] = LEADING_OPTION.exec(first) ?? [];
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
  if (first !== "help") return [...args];
  if (rest[0] === undefined || rest[0] === "help") return ["--help"];
  return commands.includes(rest[0]) ? [...rest, "--help"] : ["help", rest[0]];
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
    fix: `use \`tri ${COUNTERPARTS[word]}\``,
  });
}

/** Returns the words that invoke a command, such as "tri image push". */
export function commandPath(command: Command): string {
  return command.parent === null ? command.name() : `${commandPath(command.parent)} ${command.name()}`;
}

/** Adds the commands to the program, grouped for its help, and sets the behaviour that all commands share. */
export function assemble(program: Command, commands: readonly Command[]): Command {
  const remaining = new Map(commands.map((command) => [command.name(), command]));
  for (const [heading, names] of Object.entries({ ...GROUPS, "Other commands:": [...remaining.keys()] })) {
    for (const name of names) {
      const command = remaining.get(name);
      if (command !== undefined) program.addCommand(command.helpGroup(heading), { hidden: name.startsWith("__") });
      remaining.delete(name);
    }
  }
  program.commandsGroup("Other commands:").helpCommand("help [command]", "show the help of a command");
  program.usage("COMMAND [options]").option("-V, --version", "show the versions of client and server");
  applyConventions(program.configureHelp({ subcommandTerm: (command) => command.name() }));
  return program.addHelpText("after", FOOTER);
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
  acceptComposeFile(command);
  for (const child of command.commands) applyConventions(child);
}

/** Lets `--file` select the project of commands that read no file, as in `tri compose -f prod.yaml logs`. */
function acceptComposeFile(command: Command): void {
  const has = (name: string): boolean => command.options.some(({ long }) => long === name);
  if (!has("--namespace") || has("--file")) return;
  const files: string[] = [];
  command.addOption(new Option("--file <file>").hideHelp()).on("option:file", (file: string) => {
    files.push(file);
    process.env.COMPOSE_FILE = files.join(delimiter);
  });
}
