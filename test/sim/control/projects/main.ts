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
  ciSeeds: 8,
};

await runCommand(simulation, async () => (await import("./run.ts")).playSeed);
