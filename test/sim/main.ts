// ./tri test sim: simulates store clusters in virtual time. See DESIGN.md.
import { BUGS } from "./bugs.ts";
import { dispatch, flags, printSeed, show } from "./command.ts";
import { COUNTED } from "./coverage.ts";
import { simulateModules } from "./hooks.ts";
import { profileOf } from "./scenario.ts";

const simulation = {
  suite: "sim",
  main: import.meta.filename,
  bugs: BUGS,
  profileOf,
  counted: COUNTED,
  seeds: 200,
  ciSeeds: 1000,
};

await dispatch(simulation);
simulateModules();
// Import dynamically, after the module hooks are registered.
const { runSeed, serveSeeds, whenVirtual } = await import("./run-seed.ts");
if (flags.worker) serveSeeds();
else {
  whenVirtual(() => {
    for (const seed of flags.seed!) printSeed(simulation, runSeed(Number(seed), show));
    process.exit();
  });
}
