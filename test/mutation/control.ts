/** Runs tests in the instrumented copy of the checkout. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { searchPath } from "@trireme/machine";
import type { Control } from "./mutants.ts";

const CONTROL_TIMEOUT_MS = 900_000;
const LOG = ".build/mutation.log";

/** A mutant may loop forever. The margin keeps a busy machine from killing mutants. */
const mutantTimeoutMs = (controlMs: number): number => 5 * controlMs + 60_000;

/** Runs a test file, or a script with its arguments, without a mutant. Returns undefined if it fails. */
export async function runControl(copy: string, test: string): Promise<Control | undefined> {
  const args = test.endsWith(".test.ts") ? ["test/mutation/run-file.ts", test] : test.split(" ");
  const executed = join(copy, ".build/executed-mutants.txt");
  writeFileSync(executed, "");
  const probe = { NODE_OPTIONS: `--import=${import.meta.resolve("./probe.ts")}`, TRIREME_EXECUTED_MUTANTS: executed };
  const start = performance.now();
  const result = await runNode(copy, args, probe, CONTROL_TIMEOUT_MS);
  if (result !== "passed") {
    console.error(`${test} ${result} without a mutant:\n${readFileSync(join(copy, LOG), "utf8")}`);
    return undefined;
  }
  const timeoutMs = mutantTimeoutMs(performance.now() - start);
  return {
    executed: new Set(readFileSync(executed, "utf8").split("\n")),
    async rerunWith({ id }) {
      const outcomes = { passed: "survived", failed: "killed", "timed out": "timed out" } as const;
      return outcomes[await runNode(copy, args, { __STRYKER_ACTIVE_MUTANT__: id }, timeoutMs)];
    },
  };
}

async function runNode(
  copy: string,
  args: readonly string[],
  variables: NodeJS.ProcessEnv,
  timeoutMs: number,
): Promise<"passed" | "failed" | "timed out"> {
  const env = {
    ...process.env,
    ...variables,
    PATH: searchPath(),
    TRIREME_OFFLINE: "1",
    NODE_COMPILE_CACHE: join(copy, ".build/compile-cache"),
  };
  const log = openSync(join(copy, LOG), "w");
  const child = spawn(process.execPath, args, {
    cwd: copy,
    env,
    detached: true,
    stdio: ["ignore", log, log],
    timeout: Math.ceil(timeoutMs),
    killSignal: "SIGKILL",
  });
  closeSync(log);
  const killWorkers = (): void => killGroup(child.pid!);
  process.prependListener("exit", killWorkers);
  await once(child, "exit");
  process.off("exit", killWorkers);
  killWorkers();
  if (child.killed) return "timed out";
  return child.exitCode === 0 ? "passed" : "failed";
}

function killGroup(leader: number): void {
  try {
    process.kill(-leader, "SIGKILL");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
  }
}
