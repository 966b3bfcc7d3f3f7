/** `tri test fuzz [TARGET...] [--minutes N]`: fuzzes each target for N minutes of CPU time. See DESIGN.md. */
import { execFileSync, spawnSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { getPriority, setPriority } from "node:os";
import { basename, join } from "node:path";
import { parseArgs } from "node:util";
import { Worker } from "node:worker_threads";
import { MAX_INPUT_BYTES } from "./mutate.ts";
import { type Job, saveFinding } from "./target.ts";

/** An input is aborted when the thread has computed or waited for this long. Time without a core does not count. */
const HANG_MS = 20_000;
/** The stack has about the size of a main thread's. */
const LIMITS = { stackSizeMb: 1.15, maxOldGenerationSizeMb: 1024 };

const here = (path: string): string => join(import.meta.dirname, path);
const targets = readdirSync(here("targets")).map((file) => basename(file, ".ts"));
const { values, positionals } = parseArgs({
  options: { minutes: { type: "string", default: "5" } },
  allowPositionals: true,
});
if (!positionals.every((name) => targets.includes(name)) || !(Number(values.minutes) >= 0)) {
  console.error(`usage: tri test fuzz [${targets.join("|")}]... [--minutes N]`);
  process.exit(2);
}

const cwd = here("jazzer");
if (spawnSync("npm", ["ls"], { cwd }).status !== 0) {
  execFileSync("npm", ["ci", "--ignore-scripts", "--no-audit", "--no-fund"], { cwd, stdio: "inherit" });
}

/** Returns whether nothing was found. */
function fuzz(name: string): Promise<boolean> {
  const shared = () => new Uint32Array(new SharedArrayBuffer(4));
  const input = new Uint8Array(new SharedArrayBuffer(MAX_INPUT_BYTES));
  const job: Job = { name, minutes: Number(values.minutes), input, inputLength: shared(), executions: shared() };
  const worker = new Worker(here("worker.ts"), {
    workerData: job,
    resourceLimits: LIMITS,
    execArgv: ["--no-warnings"],
  });
  const report = (problem: string): void => saveFinding(name, input.slice(0, job.inputLength[0]), problem);
  let last = { executions: 0, ms: 0 };
  const watchdog = setInterval(() => {
    const executions = job.executions[0]!;
    const ms = process.cpuUsage().user / 1000 + worker.performance.eventLoopUtilization().idle;
    if (executions === 0 || executions !== last.executions) last = { executions, ms };
    else if (ms - last.ms > HANG_MS) {
      report("does not return");
      void worker.terminate();
    }
  }, HANG_MS / 4);
  worker.on("error", (error: Error) => report(`crashed: ${error.stack}`));
  return new Promise((resolve) => {
    worker.on("exit", (code) => {
      clearInterval(watchdog);
      resolve(code === 0);
    });
  });
}

setPriority(Math.max(getPriority(), 10));
for (const name of positionals.length > 0 ? positionals : targets) {
  const isClean = await fuzz(name);
  console.log(`${isClean ? "ok" : "not ok"} ${name}`);
  if (!isClean) process.exitCode = 1;
}
