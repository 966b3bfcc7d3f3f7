/** Replaces the programs that the agent runs on its folders. */
import type { ProgramResult } from "@trireme/system";
import { currentProcess, notSimulated } from "./globals.ts";
import { disk } from "./fs.ts";

export { notSimulated as programError, notSimulated as startProgram, notSimulated as tryProgramSync };

export async function runProgram(command: readonly string[]): Promise<string> {
  await currentProcess().work(2, 60);
  const line = command.join(" ");
  if (line.startsWith("sh -c du ")) return "4096";
  if (line.startsWith("du --summarize ")) return "4096\ttotal";
  // No process maps a file.
  if (line.startsWith("sh -c LC_ALL=C xargs ")) return "";
  if (line.startsWith("sync -f ")) disk().sync();
  else if (line.startsWith("rm -rf ")) disk().remove(command.at(-1)!);
  else if (/^find .* -name \S+ -delete$/.test(line)) disk().remove(`${command[1]}/${command.at(-2)}`);
  else notSimulated(command);
  return "";
}

export async function tryProgram(command: readonly string[]): Promise<ProgramResult> {
  const tool = currentProcess().machine.tools.get(command[0]!);
  const result = tool ? await tool(command.slice(1)) : { stdout: await runProgram(command) };
  return { code: 0, stdout: "", stderr: "", isTruncated: false, hasTimedOut: false, ...result };
}
