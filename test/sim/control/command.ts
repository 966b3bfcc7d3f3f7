import { enableCompileCache } from "node:module";
import { join } from "node:path";
import { dispatch, flags, printSeed, show } from "../command.ts";
import type { Simulation } from "../seed-report.ts";
import type { PlaySeed } from "./run-seed.ts";

/** Runs the command line of a simulation of the control plane. */
export async function runCommand(simulation: Simulation, load: () => Promise<PlaySeed>): Promise<void> {
  await dispatch(simulation);
  enableCompileCache(join(import.meta.dirname, "../../../.build/compile-cache"));
  // Import dynamically, after the bug is planted.
  const { runSeed } = await import("./run-seed.ts");
  const play = await load();
  if (flags.worker) {
    // Capturing stack traces is slow, and many requests fail in each seed.
    Error.stackTraceLimit = 0;
    process.on(
      "message",
      (seed: number) => void runSeed(play, seed).then((report) => process.connected && process.send!(report)),
    );
    process.send!("ready");
  } else {
    for (const seed of flags.seed!) printSeed(simulation, await runSeed(play, Number(seed), show));
  }
}
