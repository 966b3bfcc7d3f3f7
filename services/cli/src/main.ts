import { searchPath } from "@trireme/machine";
import { CommanderError } from "commander";
import { canonicalArguments, commandPath } from "./commands/conventions.ts";
import { runInDocker } from "./commands/in-docker.ts";
import { COMMAND_NAMES, createProgram } from "./commands/program.ts";
import { recallRuntime } from "./commands/options/runtime.ts";
import { EXIT } from "./shared/errors/exit-codes.ts";
import { reportFailure } from "./shared/errors/report.ts";
import { checkAvailable } from "./shared/host/release.ts";
import { interruptHandled } from "./shared/interrupt.ts";

// All processes of a machine inherit this PATH.
if (process.platform === "linux") process.env.PATH = searchPath();

let running = "tri";
process.on("uncaughtException", (error) => process.exit(reportFailure(error, running)));
// A reader such as `head` may close the pipe early.
process.stdout.on("error", (error: NodeJS.ErrnoException) => {
  process.exitCode ??= error.code === "EPIPE" ? EXIT.brokenPipe : reportFailure(error, "stdout");
  process.exit();
});

try {
  const typed = process.argv.slice(2);
  const args = canonicalArguments(typed, COMMAND_NAMES);
  const program = await createProgram(args);
  program.hook("preAction", async (_, command) => {
    running = commandPath(command);
    checkAvailable(running, command.opts());
    recallRuntime(command);
    const code = await runInDocker(command, typed);
    if (code !== undefined) await exit(code);
  });
  await program.parseAsync(args, { from: "user" });
} catch (thrown) {
  await interruptHandled();
  // Commander throws after it has printed a help text.
  if (thrown instanceof CommanderError && thrown.code.startsWith("commander.help"))
    process.exitCode = thrown.exitCode === 0 ? EXIT.ok : EXIT.usage;
  else process.exitCode = reportFailure(thrown, running);
}
await exit(process.exitCode);

/** Exits explicitly: a connection attempt to an unreachable host would keep the process alive for 40 s. */
async function exit(code: typeof process.exitCode): Promise<never> {
  process.exitCode = code;
  for (const stream of [process.stdout, process.stderr]) await new Promise((resolve) => stream.write("", resolve));
  process.exit();
}
