// Runs Debian's `etcdctl check perf` against the store.
import { spawn } from "node:child_process";
import { LoopbackStores } from "../bench/store/loopback.ts";
import { expectAtMost } from "./report.ts";

export async function boundPerf(load: string): Promise<void> {
  const stores = await LoopbackStores.start();
  try {
    const { member } = await stores.leader();
    const args = [...stores.etcdctlFlags([member]), "check", "perf", `--load=${load}`];
    const child = spawn("etcdctl", args, {
      env: { ...process.env, ETCDCTL_API: "3" },
      stdio: ["ignore", "pipe", "inherit"],
    });
    let output = "";
    child.stdout.on("data", (data: Buffer) => (output += data.toString()));
    const code = await new Promise<number>((resolve) => child.once("close", (exitCode) => resolve(exitCode ?? 1)));
    // Skip the progress bar, which is redrawn on one line.
    process.stdout.write(`${output.slice(output.lastIndexOf("\r") + 1).trim()}\n`);
    expectAtMost(`etcdctl check perf --load=${load}: exit code`, code, 0, "");
  } finally {
    await stores.stop();
  }
}
