import { createInterface } from "node:readline/promises";
import type { RestorePlan } from "@trireme/operations";
import { plainLine } from "../../shared/colour.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { printNote, printable } from "../../kubectl/objects/output.ts";
import { trackedFiles } from "../../projects/project/commit.ts";

/** Prompts on a terminal. Returns false without one. */
export async function prompt(question: string, byDefault = false): Promise<boolean> {
  if (!process.stdin.isTTY) return false;
  const reader = createInterface({ input: process.stdin, output: process.stderr, terminal: false });
  const answer = await reader.question(`${question} ${byDefault ? "[Y/n]" : "[y/N]"} `).finally(() => reader.close());
  return answer.trim() === "" ? byDefault : /^y(?:es)?$/i.test(answer.trim());
}

/** Throws unless the user confirms. */
export async function confirm(consequence: string): Promise<void> {
  if (await prompt(`${consequence} Continue?`)) return;
  throw cliError("not-confirmed", `not confirmed, so nothing was changed. ${consequence}`);
}

/** Returns {@link confirm}, or a function that agrees if the user has done so with `--yes`. */
export function confirmUnless(yes = false): typeof confirm {
  return yes ? async () => {} : confirm;
}

/** Shows what a restore costs. Throws unless the user confirms, or has done so with `--yes`. */
export async function confirmRestore(plan: RestorePlan, yes = false): Promise<void> {
  const { consequence, folders } = plan;
  const warnings = [...plan.warnings, ...(await Promise.all(folders.map(trackedWarning))).flat()];
  for (const line of yes ? [...warnings, consequence] : warnings) printNote(printable(line));
  if (!yes) await confirm(printable(consequence));
}

async function trackedWarning(folder: string): Promise<string[]> {
  const [first, ...others] = await trackedFiles(folder);
  if (first === undefined) return [];
  const files = others.length === 0 ? first : `${first} and ${others.length} more`;
  // A pod may have written that repository, with hooks and file names of its choice. So no git command is advised.
  return [plainLine(`warning: the backup also replaces files that git tracks in ${folder} (${files})`)];
}
