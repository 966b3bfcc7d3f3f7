import type { Command, Option } from "commander";
import { FILES } from "./scripts.ts";

/** The argument or option value at the cursor. */
export interface Slot {
  readonly command: Command;
  /** The long flag of an option, or the name of an argument. */
  readonly name: string;
  readonly prefix: string;
  /** The preceding arguments. */
  readonly operands: readonly string[];
  /** The preceding options, by their attribute names. */
  readonly options: Readonly<Record<string, string | true>>;
}

const PATH_PLACEHOLDER = /[<[](?:file|dir|folder|path)/;

/**
 * Returns the completions for the last of `words`, based on the command definitions. `lookUp` provides dynamic values,
 * such as object names.
 */
export async function complete(
  program: Command,
  words: readonly string[],
  lookUp: (slot: Slot) => Promise<readonly string[]>,
): Promise<string[]> {
  const last = words.at(-1) ?? "";
  const before = words.slice(0, -1);
  if (before.includes("--")) return [];
  const [, flag, prefix = last] = /^(--[^=]+)=(.*)$/.exec(last) ?? [];
  const { pending, ...parsed } = parse(program, flag === undefined ? before : [...before, flag]);
  const { command, operands } = parsed;
  const help = command.createHelp();
  const valuesOf = async (name: string, usage: string, choices?: string[]): Promise<readonly string[]> =>
    choices ?? (PATH_PLACEHOLDER.test(usage) ? [FILES] : lookUp({ ...parsed, name, prefix }));
  const candidates: string[] = [];
  if (pending !== undefined) {
    candidates.push(...(await valuesOf(pending.long ?? "", pending.flags, pending.argChoices)));
  } else if (last.startsWith("-")) {
    const options = help.visibleOptions(command);
    candidates.push(...options.map(({ long, short, description }) => `${long ?? short}\t${description}`));
  } else {
    const children = operands.length === 0 ? help.visibleCommands(command) : [];
    candidates.push(...children.map((child) => `${child.name()}\t${child.description()}`));
    const { registeredArguments: all } = command;
    const argument = all[operands.length] ?? all.find(({ variadic }) => variadic);
    if (argument !== undefined) {
      candidates.push(...(await valuesOf(argument.name(), `<${argument.name()}>`, argument.argChoices)));
    }
  }
  const matching = [...new Set(candidates)].filter((one) => one !== FILES && one.startsWith(prefix));
  if (candidates.includes(FILES) && (matching.length === 0 || prefix === "")) return [FILES];
  return matching.map((one) => (flag === undefined ? one : `${flag}=${one}`));
}

/** Parses an incomplete command line, which commander would reject. `pending` is an option that lacks its value. */
function parse(
  program: Command,
  words: readonly string[],
): Omit<Slot, "name" | "prefix"> & { pending: Option | undefined } {
  let command = program;
  let pending: Option | undefined;
  const operands: string[] = [];
  const options: Record<string, string | true> = {};
  for (const word of words) {
    if (pending !== undefined) {
      options[pending.attributeName()] = word;
      pending = undefined;
    } else if (word.startsWith("-")) {
      const [, flag, value] = /^(--[^=]*|-.?)=?(.+)?$/.exec(word) ?? [];
      const option = command.options.find(({ long, short }) => flag === long || flag === short);
      if (option?.required === true && value === undefined) pending = option;
      else if (option !== undefined) options[option.attributeName()] = value ?? true;
    } else {
      const child = command.commands.find((one) => [one.name(), ...one.aliases()].includes(word));
      if (child !== undefined && operands.length === 0) command = child;
      else if (word !== "help") operands.push(word);
    }
  }
  return { command, operands, options, pending };
}
