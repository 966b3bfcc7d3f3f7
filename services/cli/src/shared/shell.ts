import { runProgram } from "@trireme/system";

/** Runs a script with `sh -e`. */
export async function runScript(script: string): Promise<void> {
  if (script !== "") await runProgram(["sh", "-e"], { input: script });
}
