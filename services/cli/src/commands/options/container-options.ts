import { type Command, Option } from "commander";
import { printNote } from "../../kubectl/objects/output.ts";
import type { Interaction } from "../../kubectl/pods/exec.ts";
import { collect, count } from "./cluster-option.ts";

export interface ProcessOptions {
  readonly stdin?: boolean;
  readonly tty?: boolean;
  readonly env?: string[];
  readonly user?: string;
  readonly workdir?: string;
}

/** Adds the options that select one container of a service. */
export function withContainer(command: Command): Command {
  return command
    .option("-c, --container <name>", "container of the pod")
    .option("--index <number>", "replica of the service, counted from 1 (default: the first ready one)", count(1));
}

/** Adds the options that `exec` and `run` share. Their actions must call {@link commandLineOf} first. */
export function withProcess(command: Command): Command {
  return command
    .passThroughOptions()
    .option("-i, --stdin", "pass standard input to the command")
    .addOption(new Option("--interactive").hideHelp())
    .on("option:interactive", () => command.setOptionValue("stdin", true))
    .option("-t, --tty", "allocate a terminal")
    .option("-T, --no-tty", "do not allocate a terminal")
    .addOption(new Option("--no-TTY").hideHelp())
    .on("option:no-TTY", () => command.setOptionValue("tty", false))
    .option("-u, --user <user[:group]>", "run as this user")
    .option("-e, --env <name=value>", "set an environment variable; repeatable", collect)
    .option("-w, --workdir <path>", "working directory of the command");
}

/**
 * Parses the options between the name and the container's command, as in `web -c app -- ls -l`. Options after the first
 * word of that command belong to it, as in `web ls -l`.
 */
export function commandLineOf(command: Command, words: string[]): { line: string[]; hasSeparator: boolean } {
  const { operands, unknown } = command.parseOptions(words);
  if (unknown.length > 0) {
    if (["-h", "--help"].includes(unknown[0]!)) command.help();
    command.error(`error: unknown option '${unknown[0]}'`);
  }
  return { line: operands, hasSeparator: words.at(-operands.length - 1) === "--" };
}

/** Compose connects standard input and a terminal by default; kubectl does so only with `-i` and `-t`. */
export function interactionOf({ stdin, tty }: ProcessOptions, isCompose: boolean): Interaction {
  const hasTerminal = process.stdin.isTTY === true;
  if (tty && !hasTerminal) printNote("Unable to use a TTY: input is not a terminal");
  return { stdin: stdin ?? isCompose, tty: hasTerminal && (tty ?? (isCompose && process.stdout.isTTY === true)) };
}

/** Returns the variables of `--env`. A name without a value takes it from the caller's environment. */
export function variablesOf({ env = [] }: ProcessOptions): { name: string; value: string }[] {
  return env.flatMap((text) => {
    const [name = "", value = process.env[name]] = text.split(/=(.*)/s);
    return value === undefined ? [] : [{ name, value }];
  });
}
