import { programError, tryProgram } from "@trireme/system";

const TIMEOUT_MS = 20_000;

/** Runs a system tool with the timeout for all such tools, and returns its output. */
export async function runTool(
  command: string,
  args: readonly string[],
  input = "",
  isSuccess: (code: number, output: string) => boolean = (code) => code === 0,
): Promise<string> {
  const result = await tryProgram([command, ...args], { input, timeout: TIMEOUT_MS });
  if (isSuccess(result.code, result.stdout) && !result.isTruncated) return result.stdout;
  throw programError([command, ...args].join(" "), result);
}

/** Runs a system tool and returns whether it succeeded. */
export async function tryTool(command: string, args: readonly string[], input = ""): Promise<boolean> {
  return runTool(command, args, input).then(
    () => true,
    () => false,
  );
}
