import { type SpawnOptions, spawn } from "node:child_process";
import type { Readable } from "node:stream";
import { TriremeError } from "@trireme/base";

export interface CommandResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Output beyond this limit is discarded. */
const MAX_OUTPUT_BYTES = 64 * 1024 * 1024;

/** Runs a program with `input` as its stdin. Returns its exit code and output. */
export function run(
  command: readonly string[],
  input: string | Readable = "",
  options: SpawnOptions = {},
): Promise<CommandResult> {
  const [program = "", ...argv] = command;
  return new Promise((resolve, reject) => {
    const child = spawn(program, argv, { ...options, stdio: ["pipe", "pipe", "pipe"] });
    const out: Buffer[] = [];
    const err: Buffer[] = [];
    let size = 0;
    const keep = (into: Buffer[]) => (data: Buffer) => {
      size += data.length;
      if (size <= MAX_OUTPUT_BYTES) into.push(data);
    };
    child.stdout?.on("data", keep(out));
    child.stderr?.on("data", keep(err));
    child.on("error", (cause) => {
      reject(new TriremeError("InternalError", `failed to run ${program}: ${cause.message}`, { cause }));
    });
    child.on("close", (code, signal) => {
      resolve({
        code: code ?? (signal === null ? 1 : 128),
        stdout: Buffer.concat(out).toString(),
        stderr: Buffer.concat(err).toString(),
      });
    });
    // Ignore EPIPE if the program exits without reading its input. The exit code determines the result.
    child.stdin?.on("error", () => undefined);
    if (typeof input === "string") child.stdin?.end(input);
    else input.on("error", reject).pipe(child.stdin!);
  });
}

/** Like {@link run}, but throws if the exit code is not 0. */
export async function runOk(command: readonly string[], input = ""): Promise<string> {
  const result = await run(command, input);
  if (result.code === 0) return result.stdout;
  const output = result.stderr.trim() || result.stdout.trim() || `exit code ${result.code}`;
  throw new TriremeError("InternalError", `${command.slice(0, 3).join(" ")} failed: ${output}`);
}

/** Runs a script with `sh -e`. */
export async function runScript(script: string): Promise<void> {
  if (script !== "") await runOk(["sh", "-e"], script);
}
