// `backup-job DIR` reads one job for the server with this data directory, and writes its result.
import { join } from "node:path";
import { createInterface } from "node:readline";
import { type SweepResult, pruneOffSite, runGateway } from "@trireme/apiserver";
import { errorFrom } from "@trireme/base";
import { onlyProxyVariables } from "@trireme/contracts";
import { runProgram } from "@trireme/system";
import { createLogger } from "@trireme/telemetry";
import type { BackupJob } from "./client.ts";

const SAVE_TIMEOUT_MS = 6 * 3600_000;

async function run(job: BackupJob, dir: string, signal: AbortSignal): Promise<SweepResult> {
  const pkiDir = join(dir, "pki");
  if (job.type === "prune") return pruneOffSite(job, { cacheDir: join(dir, "prune.tmp"), pkiDir }, signal);
  if (job.type === "serve") {
    const log = createLogger("backup-gateway", { sink: (line) => void process.stderr.write(line) });
    const send = (value: unknown): void => void process.stdout.write(`${JSON.stringify(value)}\n`);
    await runGateway({ ...job, dir: join(dir, "gateway.tmp"), pkiDir }, { lines, send }, log);
    // An exit would wait for the threads that a dead network file system blocks.
    process.kill(process.pid, "SIGKILL");
    return { problems: [], removed: [] };
  }
  const args = [join(import.meta.dirname, "cli.mjs"), "cluster", "backup", `--data-dir=${dir}/`];
  const env = { PATH: process.env["PATH"], TRIREME_NO_BUILD: "1", ...onlyProxyVariables(process.env) };
  await runProgram([process.execPath, ...args], { name: "tri cluster backup", env, timeout: SAVE_TIMEOUT_MS, signal });
  return { problems: [], removed: [] };
}

const cancelled = new AbortController();
const input = createInterface(process.stdin).on("close", () => cancelled.abort());
const lines = input[Symbol.asyncIterator]();
const line = (await lines.next()).value as string;
const result = await run(JSON.parse(line) as BackupJob, process.argv[2]!, cancelled.signal).catch(
  (thrown: unknown) => ({ problems: [errorFrom(thrown).message], removed: [] }),
);
process.stdout.write(`${JSON.stringify(result)}\n`, () => process.exit(0));
