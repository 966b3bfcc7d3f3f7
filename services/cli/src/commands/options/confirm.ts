import { createInterface } from "node:readline/promises";
import { cliError } from "../../errors/problem.ts";

/** Prompts on a terminal. Throws unless the user confirms. */
export async function confirm(consequence: string): Promise<void> {
  if (process.stdin.isTTY) {
    const reader = createInterface({ input: process.stdin, output: process.stderr, terminal: false });
    const answer = await reader.question(`${consequence} Continue? [y/N] `).finally(() => reader.close());
    if (/^y(?:es)?$/i.test(answer.trim())) return;
  }
  throw cliError("usage", `not confirmed, so nothing was changed. ${consequence}`, { fix: "confirm with --yes" });
}
