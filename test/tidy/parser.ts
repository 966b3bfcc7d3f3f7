import { canonicalArguments } from "../../services/cli/src/commands/conventions.ts";
import { COMMAND_NAMES, createProgram } from "../../services/cli/src/commands/program.ts";

type Command = Awaited<ReturnType<typeof createProgram>>;

function disableActions(command: Command): void {
  command.action(() => {}).configureOutput({ writeOut: () => {} });
  command.commands.forEach(disableActions);
}

/** Returns the error of the parser of `tri` for these arguments, if there is one. No command runs. */
export async function rejectionOf(args: readonly string[]): Promise<string | undefined> {
  try {
    const canonical = canonicalArguments([...args], COMMAND_NAMES);
    const program = await createProgram(canonical);
    program.commands.forEach(disableActions);
    await program.parseAsync(canonical, { from: "user" });
    return undefined;
  } catch (error) {
    const { code, message } = error as { code?: string; message: string };
    return code === "commander.helpDisplayed" ? undefined : message;
  }
}
