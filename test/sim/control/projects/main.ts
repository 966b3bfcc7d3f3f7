// ./tri test sim-projects: simulates the releases of a project in virtual time. See ../DESIGN.md.
import { runCommand } from "../command.ts";
import { BUGS } from "./bugs.ts";
import { COUNTED, profileOf } from "./profiles.ts";

const simulation = {
  suite: "sim-projects",
  main: import.meta.filename,
  bugs: BUGS,
  profileOf,
  counted: COUNTED,
  seeds: 200,
  ciSeeds: 20,
};

await runCommand(simulation, async () => {
  const { playSeed } = await import("./run.ts");
  const { playPair } = await import("../pairs/run.ts");
  return async (seed, recorder) => {
    await playPair(seed, recorder);
    await playSeed(seed, recorder);
  };
});
