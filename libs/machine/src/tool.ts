import { spawn } from "node:child_process";
import { TriremeError } from "@trireme/base";

const TIMEOUT_MS = 20_000;
/** Size limits for a tool's output. Lists of routes and rules are much shorter. */
const MAX_OUTPUT_BYTES = 16 * 1024 * 1024;
const MAX_ERROR_BYTES = 4096;

/** Runs a system tool with `input` on its standard input. Returns its output, or throws its error message. */
export function runTool(
  command: string,
  args: readonly string[],
  input = "",
  isSuccess: (code: number | null, output: string) => boolean = (code) => code === 0,
): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, { stdio: ["pipe", "pipe", "pipe"], timeout: TIMEOUT_MS });
    let output = "";
    let errors = "";
    child.stdout.setEncoding("utf8").on("data", (text: string) => {
      if (output.length < MAX_OUTPUT_BYTES) output += text;
    });
    child.stderr.setEncoding("utf8").on("data", (text: string) => {
      if (errors.length < MAX_ERROR_BYTES) errors += text;
    });
    child.stdin.on("error", () => undefined); // The tool exited before it read all input. Its exit code determines the result.
    child.on("error", (error) =>
      reject(new TriremeError("InternalError", `cannot run ${command}: is its package installed?`, { cause: error })),
    );
    child.on("close", (code) => {
      if (isSuccess(code, output)) resolve(output);
      else reject(new TriremeError("InternalError", `${command} ${args.join(" ")} failed: ${errors.trim()}`));
    });
    child.stdin.end(input);
  });
}

/** Runs a system tool and returns whether it succeeded. */
export async function tryTool(command: string, args: readonly string[], input = ""): Promise<boolean> {
  return runTool(command, args, input).then(
    () => true,
    () => false,
  );
}
