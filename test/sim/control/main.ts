// ./tri test sim-control: simulates the control plane in virtual time. See DESIGN.md.
import { enableCompileCache } from "node:module";
import { join } from "node:path";
import { dispatch, flags, printSeed, show } from "../command.ts";
import { BUGS } from "./bugs.ts";
import { COUNTED, profileOf } from "./profiles.ts";

const simulation = {
  suite: "sim-control",
  main: import.meta.filename,
  bugs: BUGS,
  profileOf,
  counted: COUNTED,
  seeds: 200,
  ciSeeds: 50,
};

await dispatch(simulation);
enableCompileCache(join(import.meta.dirname, "../../../.build/compile-cache"));
// Import dynamically, after the bug is planted.
const { runSeed } = await import("./run-seed.ts");
if (flags.worker) {
  // Capturing stack traces is slow, and many requests fail in each seed.
  Error.stackTraceLimit = 0;
  process.on(
    "message",
    (seed: number) => void runSeed(seed).then((report) => process.connected && process.send!(report)),
  );
  process.send!("ready");
} else {
  for (const seed of flags.seed!) printSeed(simulation, await runSeed(Number(seed), show));
}
